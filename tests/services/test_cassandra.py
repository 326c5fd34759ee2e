"""services/cassandra on a real cluster: no write acknowledged at QUORUM is lost."""

import json
import os
import re
import struct
import subprocess
import sys
from collections.abc import Iterator
from contextlib import contextmanager
from functools import partial
from pathlib import Path

import pytest

from holdfast.ready_made.services.cassandra.cql import QUORUM, Access, Connection, CqlError
from holdfast.service.load import load
from tests.cluster.running_service import holdfast, wait_until
from tests.services import cassandra_software, harness, looks, makers
from tests.services.harness import Service, Write, Writes

pytestmark = harness.needs("java", "restic")

NODES = ("cassandra-0", "cassandra-1", "cassandra-2")
ALL = 5  # the consistency level
PASSWORD = "it's 50% long"
QUICK = (
    "-XX:TieredStopAtLevel=1 -XX:+UseSerialGC -XX:-AlwaysPreTouch -Xverify:none"
    " -Dcassandra.ring_delay_ms=8000"
    " -Dcassandra.superuser_setup_delay_ms=0 -Dcassandra.broadcast_interval_ms=5000"
    " -Dcassandra.gossip_settle_min_wait_ms=1000"
    " -Dcassandra.memtable_row_overhead_computation_step=1000"
)
"""Shorter waits, and less work for the compiler. It runs without them."""
SMALL = {
    "NODE_CPUS": "0.4",
    "NODE_MEM": "1024",
    "NODE_DISK": "1000",
    "JVM_OPTIONS": QUICK,
    "REPAIR_SCHEDULE": "0 0 29 2 *",
}


@pytest.fixture(scope="module")
def service(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Service]:
    settings = {"CASSANDRA_URI": str(cassandra_software.archive()), "BACKUP_REPOSITORY": "archive"}
    folder = tmp_path_factory.mktemp("cassandra")
    with harness.deployed("cassandra", folder, SMALL | settings, {"password": PASSWORD}) as service:
        yield service


def access(service: Service) -> Access:
    authority = harness.authority(service, "cassandra-0", "server.ca")
    return Access(9042, "cassandra", PASSWORD, str(authority))


def at(service: Service, name: str) -> Connection:
    return Connection(service.instances()[name]["agent"], access(service), 30)


@contextmanager
def connected(service: Service, seconds: float = 3) -> Iterator[Connection]:
    """Connect to the first node that answers, and wait so long for each of its answers."""
    for address in service.get("endpoints/client")["address"]:
        try:
            connection = Connection(address.partition(":")[0], access(service), seconds)
        except OSError:
            continue
        with connection:
            yield connection
        return
    raise ConnectionError("no node answers")


def make_table(node: Connection, keyspace: str) -> None:
    """Make `numbers` in a new keyspace with three copies."""
    node.query(f"CREATE KEYSPACE {keyspace} WITH replication = {copies('datacenter1', 3)}")
    node.query(f"CREATE TABLE {keyspace}.numbers (n int PRIMARY KEY)")


def fill(node: Connection, keyspace: str, many: int = 100) -> None:
    """Make a table, and write so many numbers to all their copies."""
    make_table(node, keyspace)
    for number in range(many):
        insert = f"INSERT INTO {keyspace}.numbers (n) VALUES ({number})"
        wait_until("all copies are written", partial(_succeeds, node, insert, ALL), 150)


def value(service: Service, name: str, query: str) -> str:
    with at(service, name) as node:
        ((text,),) = node.query(query)
    return (text or b"").decode()


def setting(service: Service, name: str, key: str) -> str:
    """Return a line of cassandra.yaml as the node has understood it."""
    return value(service, name, f"SELECT value FROM system_views.settings WHERE name = '{key}'")


def release_of(service: Service, name: str) -> str:
    return value(service, name, "SELECT release_version FROM system.local")


@contextmanager
def writing(service: Service, keyspace: str = "shop") -> Iterator[Write]:
    with connected(service) as node:
        yield lambda n: node.query(f"INSERT INTO {keyspace}.numbers (n) VALUES ({n})", QUORUM)


def written(service: Service, keyspace: str) -> set[int]:
    with connected(service, 60) as node:
        rows = node.query(f"SELECT n FROM {keyspace}.numbers LIMIT 1000000", QUORUM)
    return {struct.unpack(">i", value)[0] for (value,) in rows if value}


def _succeeds(node: Connection, statement: str, consistency: int = QUORUM) -> bool:
    try:
        node.query(statement, consistency)
    except CqlError:  # other nodes may not know the table yet
        return False
    return True


@pytest.mark.slow
@pytest.mark.timeout(600)
def test_ready_nodes_replicate(service: Service) -> None:
    holdfast(service.url, "exec", "cassandra-2", "--", "test", "-e", "met")
    assert holdfast(service.url, "connect", "nodetool", "--", "status").count("\nUN ") == 3
    with looks.calm(service), connected(service, 30) as node:
        fill(node, "first", 1)
        assert node.query("SELECT count(*) FROM first.numbers") == [[struct.pack(">q", 1)]], (
            "an answer with a warning has its rows"
        )
    assert release_of(service, "cassandra-1") == cassandra_software.DEFAULT
    assert setting(service, "cassandra-1", "storage_compatibility_mode") == "NONE"
    assert setting(service, "cassandra-1", "commitlog_sync") == "batch"
    harness.probe_works(service)
    await_no_fault(service)


@pytest.mark.slow
def test_clients_and_jmx_need_their_passwords(service: Service) -> None:
    host = service.instances()["cassandra-0"]["agent"]
    with pytest.raises(CqlError, match="password are incorrect"):
        Connection(host, access(service)._replace(password="cassandra"), 30)
    with pytest.raises((CqlError, ConnectionError)):
        Connection(host, access(service)._replace(authority=""), 30)
    script = "import jmx, cassandra_java as j; jmx.connected(j.jmx_port(), 30).__enter__()"
    assert "Credentials required" in inside(service, "cassandra-1", f"! python3 -c '{script}' 2>&1")
    own = value(service, "cassandra-1", "SELECT JSON host_id FROM system.local")
    assert json.loads(own)["host_id"] in inside(service, "cassandra-1", "*/bin/nodetool info")


@pytest.mark.slow
@pytest.mark.parametrize(("version", "java"), [("5.0.9", 17), ("5.0.9", 11), ("4.1.10", 11)])
def test_java_takes_the_default_options(tmp_path: Path, version: str, java: int) -> None:
    """The clusters of these tests have a cheaper garbage collector."""
    subprocess.run(["tar", "-xf", cassandra_software.archive(version)], cwd=tmp_path, check=True)
    (tmp_path / f"apache-cassandra-{version}/logs").mkdir()
    folders = (harness.SERVICES / each for each in ("cassandra", "shared"))
    variables = {
        **load(harness.SERVICES / "cassandra/svc.yml", SMALL).pods[0].task("server").env,
        **{"POD_INSTANCE": NODES[0], "POD_INSTANCE_INDEX": "0", "MESOS_CONTAINER_IP": "127.0.0.1"},
        **{"PATH": os.environ["PATH"], "PYTHONPATH": ":".join(map(str, folders))},
        "JAVA_HOME": str(makers.java_home(11)) if java == 11 else "",
        "JVM_OPTIONS": "-version",
    }
    script = (
        "import os, cassandra_java as j, cassandra_release as c; r = c.release();"
        " java = j.java_for(r); os.execv(java.program, j.server_command(r, java, []))"
    )
    done = subprocess.run(
        [sys.executable, "-c", script], cwd=tmp_path, env=variables, capture_output=True, text=True
    )
    assert (done.returncode, f'version "{java}.' in done.stderr) == (0, True), done


def faults(service: Service, name: str) -> dict[str, str]:
    return dict(looks.faults(service, name, "cassandra_alerts"))


def await_no_fault(service: Service) -> None:
    wait_until("no fault is left", lambda: not any(faults(service, n) for n in NODES), 150, 1)


def await_fault(service: Service, key: str, *names: str) -> str:
    """Return the text of the fault whose key begins so, without waiting for its grace time."""
    texts: list[str] = []

    def is_told() -> bool:
        texts.extend(v for n in names for k, v in faults(service, n).items() if k.startswith(key))
        return bool(texts)

    wait_until(f"one of {names} tells the fault '{key}'", is_told, 120, 1)
    (text,) = texts
    return text


def nodetool(service: Service, name: str, *arguments: str) -> None:
    holdfast(service.url, "connect", "nodetool", "--instance", name, "--", *arguments, warns=True)


def inside(service: Service, name: str, script: str) -> str:
    return holdfast(service.url, "exec", name, "watch", "--", "sh", "-ec", script)


@pytest.mark.slow
@pytest.mark.long
@pytest.mark.timeout(1200)
def test_nodes_that_run_warn_of_faults(service: Service) -> None:
    with connected(service, 30) as node:
        fill(node, "marked", 1)
        node.query("CREATE KEYSPACE odd WITH replication = " + copies("datacenter1", 1))
        assert "keyspace odd has one copy" in await_fault(service, "one copy", *NODES)
        node.query("ALTER KEYSPACE odd WITH replication = " + copies("datacenter1", 5))
        assert "keyspace odd has more copies" in await_fault(service, "too many", *NODES)
        node.query("ALTER KEYSPACE odd WITH replication = " + copies("datacenter1", 3))
    await_no_fault(service)

    nodetool(service, "cassandra-2", "disableautocompaction", "marked")
    off = await_fault(service, "compaction off", "cassandra-2")
    assert "off for marked.numbers," in off
    nodetool(service, "cassandra-2", "enableautocompaction", "marked")

    nodetool(service, "cassandra-1", "disablegossip")
    assert "sees cassandra-1 as down" in await_fault(service, "unseen", "cassandra-0")
    looks.await_warning(service, "gossip is off")
    with at(service, "cassandra-0") as node:
        make_table(node, "missed")
    looks.follow(service, await_fault(service, "gossip", "cassandra-1"))
    await_no_fault(service)

    nodetool(service, "cassandra-1", "flush")
    inside(service, "cassandra-1", "mkdir data/aside; mv data/sstables/marked/*/*.db data/aside")
    inside(service, "cassandra-2", "rm data/commitlog/*")
    looks.await_warning(service, "SSTables of marked.numbers are GONE")
    looks.await_warning(service, "files of its commit log are GONE")
    inside(service, "cassandra-1", "mv data/aside/* data/sstables/marked/*/; rmdir data/aside")
    looks.follow(service, await_fault(service, "commit log gone", "cassandra-2"))
    before = harness.running_tasks(service, "cassandra-2")
    holdfast(service.url, "pod", "restart", "cassandra-2", warns=True)
    service.wait_for(
        "the node was restarted",
        lambda: service.is_well() and before.isdisjoint(harness.running_tasks(service)),
    )

    address = service.instances()["cassandra-2"]["agent"]
    agent = harness.agent_of(service, "cassandra-2")
    before = harness.running_tasks(service, "cassandra-2")
    service.cluster.agent_kill(agent)
    assert f"node at {address} is in the ring" in await_fault(service, "down", *NODES[:2])
    told = inside(service, "cassandra-0", "! python3 cleanup.py cleanup 2>&1")
    assert f"{address} is DN. Nothing was removed" in told
    service.cluster.agent_start(agent)
    service.wait_for(
        "the node is back",
        lambda: service.is_well() and before.isdisjoint(harness.running_tasks(service)),
    )
    await_no_fault(service)
    looks.await_calm(service)
    assert written(service, "marked") == {0}


def copies(center: str, count: int) -> str:
    return f"{{'class': 'NetworkTopologyStrategy', '{center}': {count}}}"


@pytest.mark.slow
@pytest.mark.timeout(1200)
def test_deleted_rows_come_back_from_the_backups_of_all_nodes(service: Service) -> None:
    with looks.calm(service), connected(service, 30) as node:
        fill(node, "club")
        harness.return_to_backup(service, lambda: node.query("TRUNCATE club.numbers"))
    assert written(service, "club") == set(range(100))


@pytest.mark.slow
@pytest.mark.long
@pytest.mark.timeout(1200)
def test_nodes_move_under_load(service: Service) -> None:
    def known_members(name: str, _host: str) -> dict[str, str]:
        status = holdfast(service.url, "connect", "nodetool", "--instance", name, "--", "status")
        nodes = re.findall(r"^([UD][NLJM]) +(\S+) .* ([0-9a-f-]{36}) ", status, re.MULTILINE)
        assert [state for state, _, _ in nodes] == ["UN"] * 3, status
        return {id_: host for _, host, id_ in nodes}

    with connected(service, 30) as node:
        make_table(node, "moved")
    with Writes(lambda: writing(service, "moved"), (OSError,)) as writes:
        harness.move_all(service, "cassandra", writes, known_members)
    writes.judge("cassandra", written(service, "moved"))
    await_no_fault(service)


@pytest.mark.slow
@pytest.mark.timeout(1500)
def test_no_acknowledged_write_is_lost(service: Service) -> None:
    with looks.calm(service):
        harness.survive(service, lambda: NODES[0], lambda: release_of(service, NODES[0]))
    await_no_fault(service)  # the ring has forgotten the replaced node


@pytest.mark.slow
@pytest.mark.long
@pytest.mark.timeout(1200)
def test_growth_is_followed_by_a_cleanup_and_repairs_start_by_themselves(service: Service) -> None:
    """It is the last test, because it needs the free agent and changes the settings."""

    def is_proven(plan: str) -> bool:
        return bool(service.get(f"plans/{plan}")["triggers"]["last_complete"])

    def rows_on(name: str) -> int:
        """The estimate is exact for so few rows in one SSTable."""
        told = inside(service, name, "./nodetool flush grown; ./nodetool tablestats grown")
        return int(re.findall(r"Number of partitions \(estimate\): (\d+)", told)[0])

    def update(*settings: str) -> None:
        options = (word for each in settings for word in ("-o", each))
        holdfast(service.url, "update", "start", "cassandra", *options, warns=True)

    with connected(service, 30) as node:
        fill(node, "grown")
    before = harness.running_tasks(service)
    assert not is_proven("cleanup")
    update("NODE_COUNT=4", "REPAIR_SCHEDULE=* * * * *")
    wait_until("the cleanup is complete", partial(is_proven, "cleanup"), 600, 1)
    wait_until("a repair is complete", partial(is_proven, "repair"), 400, 1)
    holdfast(service.url, "plan", "stop", "repair")
    assert before < harness.running_tasks(service)
    mode = "storage_compatibility_mode"
    assert setting(service, "cassandra-3", mode) == setting(service, "cassandra-0", mode)
    assert sum(rows_on(name) for name in NODES) < 3 * 100, "they have removed what they gave away"
    assert written(service, "grown") == set(range(100))

    update("NODE_COUNT=3")
    service.wait_for("the node has left", lambda: not harness.running_tasks(service, "cassandra-3"))
    states = re.findall(r"^[UD][NLJM]", inside(service, "cassandra-0", "./nodetool status"), re.M)
    assert states == ["UN"] * 3
    assert written(service, "grown") == set(range(100))
