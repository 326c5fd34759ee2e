"""Decisions of services/rabbitmq/server.py when nodes are stopped or lost."""

import io
import json
import os
import socket
from collections.abc import Callable
from pathlib import Path
from types import ModuleType
from typing import Any
from urllib.error import HTTPError

import certifi
import pytest

from tests.unit.services.conftest import Program

HOSTS = {"node-0": "10.0.0.5", "node-1": "10.0.0.6", "node-2": "10.0.0.7"}
CRITICAL = {
    "reason": "There are queues that would lose their quorum",
    "queues": [{"readable_name": "queue 'orders' in vhost '/'"}],
}


@pytest.fixture
def server(program: Program) -> ModuleType:
    return program("rabbitmq", "server")


MayStop = Callable[..., str]


@pytest.fixture
def may_stop(server: ModuleType, monkeypatch: pytest.MonkeyPatch) -> MayStop:
    """Return what the check answers about node-1, which runs and has these metrics."""

    def answer(action: str, metrics: str = "", critical: bool = False, copy: str = "") -> str:
        def ask(_host: str, page: str) -> Any:
            if critical:
                body = io.BytesIO(json.dumps(CRITICAL).encode())
                raise HTTPError(page, 503, "Service Unavailable", None, body)  # type: ignore[arg-type]

        monkeypatch.setenv("METRICS_PORT", "15692")
        monkeypatch.setenv("WATCH_PORT", "15670")
        monkeypatch.setattr(server, "ask", ask)
        monkeypatch.setattr(server.instance, "get_json", lambda _url: {"copies": [copy]})
        monkeypatch.setattr("rabbitmq_queues.metrics", lambda _host: metrics.splitlines())
        return str(server.may_stop(server.instance.Question("node-1", action, HOSTS)))

    return answer


def test_a_node_stops_only_while_all_queues_keep_their_majority(may_stop: MayStop) -> None:
    assert may_stop("restart") == ""
    why = may_stop("restart", critical=True)
    assert why == "There are queues that would lose their quorum: queue 'orders' in vhost '/'"


def test_the_only_copy_of_a_message_is_not_given_up(may_stop: MayStop) -> None:
    orders = '{vhost="/",queue="orders"}'
    classic = f"rabbitmq_detailed_queue_messages{orders} 7"
    quorum = f"rabbitmq_detailed_raft_term_total{orders} 4\n{classic}"
    assert may_stop("restart", classic) == "", "it comes back with its messages"
    assert may_stop("replace", classic).endswith("of these queues: 'orders' in vhost '/'")
    assert may_stop("replace", classic.replace(" 7", " 0")) == ""
    assert may_stop("replace", quorum) == ""
    of_4_2 = f'rabbitmq_detailed_raft_term{{queue="orders",vhost="/"}} 4.0\n{classic}'
    assert may_stop("replace", of_4_2) == ""
    assert may_stop("replace", "rabbitmq_detailed_raft_term_total 1") == "", "that is no queue"


def test_the_leader_of_a_stream_may_be_replaced_if_another_node_has_it(may_stop: MayStop) -> None:
    led = 'rabbitmq_detailed_queue_messages{vhost="/",queue="a.\\"ä"} 7'
    for folder in ("__a_____1694433841988", "__a____1694433841988"):
        assert may_stop("replace", led, copy=f"data/database/stream/{folder}") == ""
    assert "only it has" in may_stop("replace", led, copy="data/database/stream/__b_169443384")


@pytest.mark.parametrize(("release", "flags"), [("3.10.8", None), ("4.2.5", "-khepri_db")])
def test_definitions_stay_in_mnesia(
    program: Program, monkeypatch: pytest.MonkeyPatch, tmp_path: Path, release: str, flags: str
) -> None:
    node = program("rabbitmq", "rabbitmq_node")
    monkeypatch.setattr(os, "environ", {"RABBITMQ_BIN": str(tmp_path / "sbin")})
    (tmp_path / f"plugins/rabbit-{release}").mkdir(parents=True)
    node.keep_mnesia()
    assert os.environ.get("RABBITMQ_FEATURE_FLAGS") == flags
    (tmp_path / "plugins/rabbit-4.3.0").mkdir()
    with pytest.raises(SystemExit):
        node.keep_mnesia()


def test_the_readiness_check_starts_no_program_once_it_has_succeeded(
    server: ModuleType, monkeypatch: pytest.MonkeyPatch, tmp_path: Path
) -> None:
    evaluated: list[str] = []
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("CLIENT_PORT", "5671")
    monkeypatch.setattr(server, "ask", lambda *_question: {})
    monkeypatch.setattr(server, "evaluate", evaluated.append)
    monkeypatch.setattr(server, "require_caught_up", lambda: evaluated.append("caught up"))
    (server.DATABASE / "stream/__events_1").mkdir(parents=True)
    server.STARTING.touch()
    server.ready()
    server.ready()
    assert evaluated == [server.START_COORDINATOR, "caught up"]


def test_a_restarted_node_is_not_ready_before_it_has_caught_up(
    server: ModuleType,
    monkeypatch: pytest.MonkeyPatch,
    tmp_path: Path,
    capsys: pytest.CaptureFixture[str],
) -> None:
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("CLIENT_PORT", "5671")
    monkeypatch.setattr(server, "ask", lambda *_question: {})
    monkeypatch.setattr("rabbitmq_node.evaluate", lambda _code: "['%2F_orders']")
    server.DATABASE.mkdir(parents=True)
    server.STARTING.touch()
    for _ in range(2):
        with pytest.raises(SystemExit):
            server.ready()
        assert "has not caught up with these queues yet" in capsys.readouterr().err


def test_a_node_that_waits_or_does_not_answer_is_not_killed(
    server: ModuleType, monkeypatch: pytest.MonkeyPatch
) -> None:
    def silent(*_question: str) -> None:
        raise ConnectionError("refused")

    monkeypatch.setattr(server, "ask", silent)
    for evaluate in (silent, lambda _code: "true"):
        monkeypatch.setattr(server, "evaluate", evaluate)
        server.health()
    monkeypatch.setattr(server, "evaluate", lambda _code: "false")
    with pytest.raises(SystemExit):
        server.health()


def test_a_moved_node_tells_its_address_through_any_node_that_runs(server, monkeypatch):
    def get(url):
        if "10.0.0.5" in url:
            raise ConnectionRefusedError
        return "rabbit@node-2\n"

    told = []
    monkeypatch.setenv("WATCH_PORT", "15670")
    monkeypatch.setattr(server.instance, "get", get)
    monkeypatch.setattr(server, "control", lambda *words: told.append(words))
    monkeypatch.setattr(server, "HOSTS_SECONDS", 0)
    server.announce_move()
    ((node, *_, code),) = told
    assert (node, "127.0.0.1 node-1" in code) == ("rabbit@node-2", True)

    monkeypatch.setattr(server.instance, "get", lambda url: url)
    server.announce_move()
    assert len(told[1:]) == len(server.instance.peers()) == 2


def test_a_node_that_is_down_may_be_replaced(server: ModuleType) -> None:
    others = {name: host for name, host in HOSTS.items() if name != "node-1"}
    assert server.may_stop(server.instance.Question("node-1", "replace", others)) == ""


def test_a_node_that_may_still_run_is_not_removed(
    server: ModuleType, monkeypatch: pytest.MonkeyPatch
) -> None:
    """The cluster would have two nodes for one instance."""
    removed: list[str] = []
    monkeypatch.setattr(server, "control", lambda *words: removed.append(words[-1]))
    nodes = [{"name": f"rabbit@{name}", "running": name != "node-2"} for name in HOSTS]
    monkeypatch.setattr(server, "ask", lambda *_question: nodes)
    assert "its machine may run" in server.forget_former("rabbit@node-0")
    assert not removed
    nodes[1]["running"] = False
    assert server.forget_former("rabbit@node-0") == ""
    assert removed == ["rabbit@node-1"] * 2, "from the queues, then from the cluster"


def test_others_start_without_a_lost_node_only_if_all_of_them_are_there(
    server: ModuleType, monkeypatch: pytest.MonkeyPatch
) -> None:
    """After a loss of power of all, each waits for the others, also for a lost one, for ever."""
    running, asked = {"10.0.0.5": "rabbit@node-0", "10.0.0.7": "rabbit-17@node-2"}, []

    def get(url: str) -> str:
        host = url.split("/")[2].split(":")[0]
        if host not in running:
            raise ConnectionError(host)
        return f"{running[host]}\n"

    monkeypatch.setenv("WATCH_PORT", "15670")
    monkeypatch.setattr(server.instance, "get", get)
    monkeypatch.setattr(server, "control", lambda *words: asked.append(words))
    server.start_without_lost()
    (words,) = asked
    assert words[0] == "rabbit@node-0"
    assert "['rabbit@node-0', 'rabbit-17@node-2'] -- mnesia:system_info(running_" in words[-1]
    del running["10.0.0.7"]
    with pytest.raises(ConnectionError):
        server.start_without_lost()
    assert len(asked) == 1


def test_only_nodes_that_no_instance_starts_again_are_strangers(program):
    running = {"rabbit@node-0": False, "rabbit@node-1": False, "rabbit-17@node-1": True}
    running |= {"rabbit@test": False, "rabbit@guest": True}
    nodes = [{"name": name, "running": runs} for name, runs in running.items()]
    found = program("rabbitmq", "rabbitmq_alerts").of_strangers(nodes)
    assert [each.key for each in found] == ["stranger rabbit@node-1", "stranger rabbit@test"]


@pytest.mark.parametrize(
    ("kind", "name", "command"),
    [
        ("quorum", "a b", "queues -- quorum_status -p / 'a b'"),
        ("rabbit_quorum_queue", "rabbitmq_metadata", "quorum_status -p / rabbitmq_metadata"),
        ("rabbit_stream_queue", "log", "queues -- stream_status -p / log"),
        ("process", "rabbit_stream_coordinator", "diagnostics -- coordinator_status"),
        ("process", "rabbitmq_metadata", "diagnostics -- metadata_store_status"),
        ("process", "other", "diagnostics -- cluster_status"),
    ],
)
def test_the_advice_for_too_few_members_fits_the_type(program, monkeypatch, kind, name, command):
    alerts = program("rabbitmq", "rabbitmq_alerts")
    listed = [{"type": kind, "name": name, "readable_name": name, "virtual_host": "/"}]
    monkeypatch.setattr(alerts, "failure_of", lambda _: {"queues": listed})
    (found,) = alerts.of_members()
    assert found.text.endswith(f"{command}`")


def test_a_node_warns_near_its_limits(program):
    def keys(**changed):
        node = {"mem_alarm": False, "mem_used": 85, "mem_limit": 100, "disk_free_alarm": False}
        node |= {"fd_used": 80, "fd_total": 100, "proc_used": 80, "proc_total": 100, **changed}
        found = program("rabbitmq", "rabbitmq_alerts").of_resources(node)
        return [each.key for each in found if each.tells]

    assert keys() == []
    assert keys(mem_used=91, fd_used=81, proc_used=81) == ["memory", "fd", "proc"]
    assert keys(mem_used=101, mem_alarm=True) == ["memory alarm"]


def test_a_look_at_the_queues_that_keeps_failing_becomes_a_warning(program, monkeypatch, tmp_path):
    def ask(host, page):
        if page.startswith("nodes"):
            return [{"name": "rabbit@node-1", "running": True, "partitions": []}]
        raise HTTPError(page, 500, "Internal Server Error", {}, None)

    faults = program("rabbitmq", "rabbitmq_alerts")
    (tmp_path / "node").write_text("rabbit@node-1")
    monkeypatch.setattr(faults, "NODE", tmp_path / "node")
    monkeypatch.setattr(faults, "ask", ask)
    monkeypatch.setattr(faults, "of_resources", lambda node: ())
    monkeypatch.setattr(faults, "of_clients", tuple)
    lookout = program("shared", "alerts").Lookout(faults.Faults())
    *_, (warning,) = (lookout.warnings(now) for now in range(0, 310, 10))
    assert warning.startswith("some of its faults are not watched: <HTTPError 500")


def test_a_node_that_leaves_clients_in_the_backlog_warns(program, monkeypatch, tmp_path):
    faults = program("rabbitmq", "rabbitmq_alerts")
    monkeypatch.setattr(faults, "failure_of", lambda _: {})
    monkeypatch.setattr(faults.instance, "SECONDS", 0.2)
    monkeypatch.chdir(tmp_path)
    (tmp_path / "server.ca").write_text(Path(certifi.where()).read_text())
    with socket.create_server((faults.instance.HOST, 0)) as full:
        monkeypatch.setenv("CLIENT_PORT", str(full.getsockname()[1]))
        assert [each.key for each in faults.of_clients()] == ["full"]
    assert [each.key for each in faults.of_clients()] == ["closed"]
