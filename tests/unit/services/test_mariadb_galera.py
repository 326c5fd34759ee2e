"""Decisions of services/mariadb-galera/mariadb.py after all servers were down."""

import os
import signal
import socket
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path
from types import ModuleType
from typing import Any

import pytest

from holdfast_executor.output import telling_line
from tests.services.harness import SERVICES
from tests.unit.services.conftest import Program

NO_POSITION = "00000000-0000-0000-0000-000000000000"
CLUSTER = "de8b27d9-6d6b-11f0-8b0c-1b0e1c1f0a01"
FORMER = "aa8b27d9-6d6b-11f0-8b0c-1b0e1c1f0a02"


@pytest.fixture
def port(monkeypatch: pytest.MonkeyPatch) -> Iterator[socket.socket]:
    """The port of a server that does not listen yet."""
    with socket.socket() as bound:
        bound.bind(("127.0.0.1", 0))
        monkeypatch.setenv("MYSQL_PORT", str(bound.getsockname()[1]))
        yield bound


@pytest.fixture
def server(program: Program, port: socket.socket) -> ModuleType:
    return program("mariadb-galera", "mariadb")


def waiting(server: ModuleType, index: int, seqno: int, cluster: str = CLUSTER) -> Any:
    return server.State(number=index, cluster=cluster, seqno=seqno, waits=True)


def test_the_server_with_the_newest_data_begins(server: ModuleType) -> None:
    """Instance 0 began although others had more (kubeblocks-addons 2996)."""
    own, others = waiting(server, 1, 9), {"node-0": waiting(server, 0, 7)}
    assert server.obstacle(own, others, []) == ""
    others["node-2"] = waiting(server, 2, 10)
    assert "node-2 has the newest data" in server.obstacle(own, others, [])
    others = {"node-0": waiting(server, 0, 9)}
    assert "node-0 has the newest data" in server.obstacle(own, others, []), "one of two equals"


def test_nobody_begins_while_a_server_is_missing(server: ModuleType) -> None:
    own, others = waiting(server, 1, 9), {"node-0": waiting(server, 0, 7)}
    assert "node-2 does not answer" in server.obstacle(own, others, ["node-2"])
    others["node-2"] = server.State(number=2, cluster=CLUSTER)
    assert "node-2 has lost the majority" in server.obstacle(own, others, [])


def test_a_server_joins_a_cluster_that_runs(server: ModuleType) -> None:
    """Two servers began clusters of their own (kubeblocks-addons 2731)."""
    others = {"node-0": server.State(number=0, cluster=CLUSTER, has_majority=True)}
    assert server.obstacle(waiting(server, 1, 9), others, ["node-2"]) == ""
    assert server.obstacle(server.State(number=1, waits=True), others, ["node-2"]) == ""


def test_data_of_another_cluster_is_kept(server: ModuleType) -> None:
    """Servers that joined another cluster lost their data (mariadb-operator 1108)."""
    others = {"node-0": server.State(number=0, cluster=FORMER, has_majority=True)}
    assert "data of another cluster" in server.obstacle(waiting(server, 1, 9), others, [])
    others = {"node-0": waiting(server, 0, 7, FORMER)}
    assert "not known which" in server.obstacle(waiting(server, 1, 9), others, [])


def test_a_server_without_complete_data_never_begins(server: ModuleType) -> None:
    """One that was killed while it copied the data was chosen (mariadb-operator 1701)."""
    own, others = server.State(number=1, waits=True), {"node-0": waiting(server, 0, 1)}
    assert "node-0 has the newest data" in server.obstacle(own, others, [])
    empty = {"node-0": server.State(number=0, waits=True)}
    assert "not known which" in server.obstacle(own, empty, [])


def test_a_server_that_starts_is_not_taken_for_lost_data(
    server: ModuleType,
    monkeypatch: pytest.MonkeyPatch,
    tmp_path: Path,
    capsys: pytest.CaptureFixture[str],
) -> None:
    monkeypatch.chdir(tmp_path)

    def told() -> str:
        with pytest.raises(SystemExit):
            server.ready()
        return capsys.readouterr().err

    assert told() == "node-1: is still starting\n"
    server.DATABASE.mkdir(parents=True)
    assert told() == "node-1: is still starting\n"
    with socket.socket(socket.AF_UNIX) as former:  # left by a server that was killed
        former.bind("data/mysql/mysqld.sock")
    assert told() == "node-1: is still starting\n"
    (server.DATABASE / "sst_in_progress").touch()
    assert told() == "node-1: copies the data of another server\n"


def test_operators_can_set_any_setting(server: ModuleType, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("SETTINGS", "max_connections=500 init_connect='SET @a=1'")
    assert server.instance.settings() == {"max_connections": "500", "init_connect": "SET @a=1"}


def test_long_names_are_shortened_for_galera_and_stay_distinct(server: ModuleType) -> None:
    assert server.cluster_name("x" * 32) == "x" * 32, "running clusters keep their names"
    names = {server.cluster_name("x" * 32 + ending) for ending in "ab"}
    assert [len(name) for name in names] == [32, 32]


def test_a_server_is_not_ready_while_an_operator_has_desynced_it(server, monkeypatch, capsys):
    told = {"wsrep_desync": "OFF"}
    monkeypatch.setattr(server, "own_state", lambda: server.State(0, CLUSTER, serves=True))
    monkeypatch.setattr(server, "ask", lambda statement: told)
    server.ready()  # a donor
    told["wsrep_desync"] = "ON"
    with pytest.raises(SystemExit):
        server.ready()
    assert "SET GLOBAL wsrep_desync=OFF" in capsys.readouterr().err


@pytest.fixture
def faults(program, monkeypatch, tmp_path, port):
    """Return the grace times by key of the faults that a server with this status has."""
    alerts = program("mariadb-galera", "galera_alerts")
    look = alerts.Faults()
    monkeypatch.setattr(alerts.table_files, "without_file", set)
    monkeypatch.setattr(alerts.table_files, "other_engines", dict)
    monkeypatch.chdir(tmp_path)
    alerts.DATABASE.mkdir(parents=True)
    for name in ("ibdata1", "ib_logfile0"):
        (alerts.DATABASE / name).touch()
    variables = {name: normal for name, (normal, _) in alerts.NORMAL.items()}
    variables |= {"max_connections": "151", "wsrep_desync": "OFF", "read_only": "ON"}
    variables["wsrep_provider_options"] = "pc.version = 0; pc.weight = 2; protonet.backend = asio"
    monkeypatch.setenv("SETTINGS", "read-only=ON")
    hosts = {"node-0": "10.0.0.5", "node-1": "127.0.0.1", "node-2": "10.0.0.7"}

    def found(members=tuple(hosts), serving=tuple(hosts), waiting=0, **changed):
        counts = {"Threads_connected": 3, "sessions": waiting}
        status = {"ready": "ON", "local_state_comment": "Synced", "flow_control_sent": 0}
        status |= {"local_recv_queue": 0, "last_committed": 7}
        status |= {"flow_control_paused_ns": 0, "cluster_size": 3, "cluster_weight": 6, **changed}
        told = {f"wsrep_{name}": value for name, value in status.items()}
        states = {at: alerts.State(int(n[-1]), serves=n in serving) for n, at in hosts.items()}
        answer = {**counts, **variables, **told, "wsrep_mode": ""}
        monkeypatch.setattr(alerts, "ask", lambda _: answer)
        monkeypatch.setattr(alerts, "members", lambda: {name: hosts[name] for name in members})
        monkeypatch.setattr(alerts, "state_of", states.get)
        return {each.key: each.grace for each in look()}

    return found


def test_a_server_that_serves_outside_the_cluster_is_a_fault_and_one_that_restarts_is_none(faults):
    two = ("node-0", "node-1")
    assert faults() == faults(members=two, serving=two) == {}
    assert faults(members=two) == {"two clusters": 30}


def test_writes_that_wait_are_a_fault_that_each_commit_ends(faults):
    assert faults(waiting=1) == faults(local_recv_queue=4) == {"standstill 7": 60}
    assert faults(waiting=1, last_committed=8) == {"standstill 8": 60}
    assert faults(local_recv_queue=4, local_state_comment="Donor/Desynced") == {"not synced": 600}


def test_a_donor_gets_hours_while_another_server_copies_its_data(faults):
    state = {"local_state_comment": "Donor/Desynced"}
    assert faults(**state) == {"not synced": 600}
    assert faults(serving=("node-0", "node-1"), **state) == {"donor": 6 * 3600}


def test_only_the_server_that_asks_for_flow_control_warns(faults):
    assert faults() == faults(flow_control_paused_ns=10**10) == {}
    assert faults(flow_control_paused_ns=10**10, flow_control_sent=9) == {"flow control": 120}
    assert faults(flow_control_requested="true") == {"flow control": 120}


def test_a_server_that_the_majority_needs_is_a_fault(faults):
    assert faults(cluster_weight=4) == {"weight": 60}
    assert faults(cluster_weight=5) == faults(cluster_weight=4, cluster_size=2) == {}


def test_a_deleted_system_tablespace_is_a_fault(faults, tmp_path):
    (tmp_path / "data/mysql/ibdata1").unlink()
    assert faults() == {"files gone": 10}


def test_a_server_whose_socket_is_gone_is_not_taken_for_one_that_starts(
    server, port, monkeypatch, tmp_path, capsys
):
    monkeypatch.chdir(tmp_path)
    server.DATABASE.mkdir(parents=True)
    port.listen()
    (warning,) = (lookout := server.alerts.Lookout(server.Faults())).warnings(0) + lookout.warnings(
        10
    )
    assert "ibdata1 is GONE" in warning
    assert "backup now" not in warning, "that needs the socket"
    with pytest.raises(SystemExit):
        server.ready()
    assert warning in capsys.readouterr().err
    for name in ("ibdata1", "ib_logfile0"):
        (server.DATABASE / name).touch()
    assert [each.key for each in server.lost_socket()] == ["socket"]
    (server.DATABASE / "sst_in_progress").touch()
    assert list(server.lost_socket()) == []


@pytest.fixture
def run_server(server, tmp_path):
    """Start a shell script as `run` does the server."""
    (tmp_path / "data").mkdir()
    variables = {**os.environ, "PYTHONPATH": f"{SERVICES}/mariadb-galera:{SERVICES}/shared"}
    code = "import sys, inconsistency; inconsistency.run_server(['sh', '-c', *sys.argv[1:]])"
    return lambda *script: subprocess.Popen(
        (sys.executable, "-c", code, *script), cwd=tmp_path, env=variables, stderr=subprocess.PIPE
    )


@pytest.mark.parametrize(
    ("logged", "is_kept"),
    [
        (f"[ERROR] WSREP: Vote 0 (success) on {CLUSTER}:5 is inconsistent with group.", True),
        (f"[ERROR] WSREP: Got negative vote on successfully applied {CLUSTER}:5", True),
        (f"[ERROR] WSREP: Inconsistency detected: Inconsistent by consensus on {CLUSTER}:5", True),
        (
            "[ERROR] WSREP: gcs_group.cpp:group_post_state_exchange():434: Reversing history: 5",
            True,
        ),
        (f"[Note] WSREP: Vote 0 (success) on {CLUSTER}:5 is consistent with group.", False),
        ("[ERROR] WSREP: Application state transfer failed. This is unrecoverable", False),
        ("[ERROR] Slave SQL: Duplicate entry '[ERROR] WSREP: Inconsistency detected'", False),
    ],
)
def test_only_a_server_that_ends_as_inconsistent_stays_down(run_server, tmp_path, logged, is_kept):
    line = f"2026-01-02  2:57:47 0 {logged}"
    process = run_server('echo "$0" >&2; kill -9 $$', line)
    _, log = process.communicate(timeout=60)
    assert log.startswith(line.encode())
    assert (tmp_path / "data/inconsistent").exists() == is_kept
    assert process.returncode == (1 if is_kept else 128 + signal.SIGKILL)
    assert telling_line(log).endswith("`holdfast pod replace node-1`") == is_kept


@pytest.mark.parametrize(("position", "is_kept"), [(CLUSTER, False), (NO_POSITION, True)])
def test_a_failed_replay_counts_if_the_position_is_lost(run_server, tmp_path, position, is_kept):
    (tmp_path / "data/mysql").mkdir()
    (tmp_path / "data/mysql/grastate.dat").write_text(f"uuid:    {position}\n")
    line = "2026-01-02  2:57:47 12 [ERROR] WSREP: trx_replay failed for: 7, schema: shop"
    run_server('echo "$0" >&2; exit 1', line).communicate(timeout=60)
    assert (tmp_path / "data/inconsistent").exists() == is_kept


def test_an_expulsion_is_seen_also_while_wsrep_is_off(server, monkeypatch, tmp_path):
    monkeypatch.chdir(tmp_path)
    server.DATABASE.mkdir(parents=True)
    for connected, position in (("ON", NO_POSITION), ("OFF", CLUSTER), ("OFF", NO_POSITION)):
        assert not server.inconsistency.MARK.exists()
        (server.DATABASE / "grastate.dat").write_text(f"uuid:    {position}\n")
        server.inconsistency.look_at({"wsrep_connected": connected})
    assert server.inconsistency.MARK.exists()


def test_a_stop_reaches_the_server_and_waits_for_it(run_server):
    process = run_server("trap 'echo ends >&2; exit 0' TERM; echo >&2; while sleep 0.1; do :; done")
    process.stderr.readline()
    process.terminate()
    assert process.communicate(timeout=60)[1] == b"ends\n"
    assert process.returncode == 0


def test_the_health_check_keeps_an_inconsistent_server_from_starting_again(
    server, monkeypatch, tmp_path, capsys
):
    monkeypatch.chdir(tmp_path)
    server.DATABASE.mkdir(parents=True)
    told = {"wsrep_connected": "OFF", "wsrep_local_state_comment": "Initialized"}
    monkeypatch.setattr(server, "ask", lambda statement: told)
    with pytest.raises(SystemExit):
        server.alive()
    assert not server.inconsistency.MARK.exists()
    told["wsrep_local_state_comment"] = "Inconsistent"
    for command in (server.alive, server.run):
        with pytest.raises(SystemExit):
            command()
        assert "INCONSISTENT" in capsys.readouterr().err


@pytest.mark.parametrize(
    ("weights", "warning"),
    [((1, 1, 1), []), ((2, 1, 1), [2]), ((1, 1, 0), [0]), ((1, 1, 1, 0), []), ((2, 1), [])],
)
def test_the_server_warns_whose_weight_must_change(program, weights, warning):
    of_weight = program("mariadb-galera", "galera_alerts").of_weight
    status = {"wsrep_cluster_size": len(weights), "wsrep_cluster_weight": sum(weights)}
    assert [each for each in weights if list(of_weight(f"pc.weight = {each};", status))] == warning


def test_a_link_that_was_left_behind_does_not_hide_the_file_of_a_table(
    program, monkeypatch, tmp_path
):
    files = program("mariadb-galera", "table_files")
    monkeypatch.setattr(files, "DATABASE", tmp_path)
    (tmp_path / "orders.frm").touch()
    (tmp_path / "orders.isl").write_text(str(tmp_path / "gone.ibd"))
    assert not files._has_files("orders")
    (tmp_path / "orders.ibd").touch()
    assert files._has_files("orders")


def test_a_table_of_an_engine_that_the_mode_replicates_is_no_fault(program):
    of_engines = program("mariadb-galera", "galera_alerts").of_engines
    (alert,) = of_engines({"a.b": "MyISAM", "a.c": "Aria"}, "STRICT_REPLICATION,REPLICATE_MYISAM")
    assert "a.c is of Aria" in alert.text
    assert not list(of_engines({"a.b": "MyISAM"}, "REPLICATE_MYISAM"))


@pytest.mark.parametrize("watch_answers", [True, False])
def test_a_server_that_copies_the_data_does_not_end_the_primary(
    server: ModuleType, monkeypatch: pytest.MonkeyPatch, watch_answers: bool
) -> None:
    """Server 0 is a member while it copies, but has no socket. Only its watch can confirm that."""
    without_socket = server.starting()
    assert without_socket == "true"

    def get(url: str) -> str:
        if url == "http://first:1/starting" and watch_answers:
            return str(without_socket)
        if url == "http://third:1/state":
            return '{"number": 2, "serves": true}'
        raise ConnectionError("no answer")

    hosts = {"node-0": "first", "node-1": "second", "node-2": "third"}
    monkeypatch.setenv("WATCH_PORT", "1")
    monkeypatch.setattr(server.instance, "INDEX", 1)
    monkeypatch.setattr(server.instance, "get", get)
    monkeypatch.setattr(server, "members", lambda: hosts)
    monkeypatch.setattr(server, "own_state", lambda: server.State(number=1, serves=True))
    if watch_answers:
        assert server.primary() == f'"{server.instance.NAME}"'
    else:
        with pytest.raises(ConnectionError, match="server 0 is the primary"):
            server.primary()
