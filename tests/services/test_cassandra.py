"""services/cassandra on a real cluster: no write acknowledged at QUORUM is lost."""

import re
import struct
from collections.abc import Iterator
from contextlib import contextmanager
from functools import partial

import pytest

from holdfast.ready_made.services.cassandra.cql import QUORUM, Access, Connection, CqlError
from tests.cluster.running_service import holdfast, wait_until
from tests.services import cassandra_software, harness, looks
from tests.services.harness import Service, Write, Writes

pytestmark = harness.needs("java", "restic")

NODES = ("cassandra-0", "cassandra-1", "cassandra-2")
ALL = 5  # the consistency level
QUICK = "-Dcassandra.ring_delay_ms=8000 -XX:TieredStopAtLevel=1 -XX:+UseSerialGC"


@pytest.fixture(scope="module")
def service(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Service]:
    settings = {"NODE_CPUS": "0.4", "NODE_MEM": "512", "NODE_DISK": "1000", "JVM_OPTIONS": QUICK}
    settings |= {"CASSANDRA_URI": str(cassandra_software.archive()), "INSECURE_CLIENTS": "true"}
    settings |= {"BACKUP_REPOSITORY": "archive", "CLEANUP_AFTER_GROWTH": "true"}
    settings["REPAIR_SCHEDULE"] = "0 0 29 2 *"
    for name, value in cassandra_software.SETTINGS.items():
        settings[f"TASKCFG_ALL_CASSANDRA_YAML_{name}"] = value
    folder = tmp_path_factory.mktemp("cassandra")
    with harness.deployed("cassandra", folder, settings, {"password": "unused"}) as service:
        yield service


@contextmanager
def connected(service: Service, seconds: float = 3) -> Iterator[Connection]:
    """Connect to the first node that answers, and wait so long for each of its answers."""
    for address in service.get("endpoints/client")["address"]:
        host, _, port = address.partition(":")
        try:
            connection = Connection(host, Access(int(port)), seconds)
        except OSError:
            continue
        with connection:
            yield connection
        return
    raise ConnectionError("no node answers")


def make_table(node: Connection, keyspace: str) -> None:
    """Make `numbers` in a new keyspace with three copies."""
    node.query(
        f"CREATE KEYSPACE {keyspace} WITH replication ="
        " {'class': 'NetworkTopologyStrategy', 'datacenter1': 3}"
    )
    # Release 1.2.0 cannot stream compressed tables, and its repair waits for that for ever.
    node.query(
        f"CREATE TABLE {keyspace}.numbers (n int PRIMARY KEY)"
        " WITH compression = {'sstable_compression': ''}"
    )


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
        make_table(node, "first")
        insert = "INSERT INTO first.numbers (n) VALUES (1)"
        # A node that missed the new table asks for it only after a minute.
        wait_until("all three nodes acknowledge", partial(_succeeds, node, insert, ALL), 150)
    await_no_fault(service)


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


def inside(service: Service, name: str, script: str) -> None:
    holdfast(service.url, "exec", name, "watch", "--", "sh", "-ec", script)


@pytest.mark.slow
@pytest.mark.long
@pytest.mark.timeout(1200)
def test_nodes_that_run_warn_of_faults(service: Service) -> None:
    with connected(service, 30) as node:
        make_table(node, "marked")
        insert = "INSERT INTO marked.numbers (n) VALUES (1)"
        wait_until("all three nodes acknowledge", partial(_succeeds, node, insert, ALL), 150)
        node.query("CREATE KEYSPACE odd WITH replication = " + copies("datacenter1", 1))
        assert "keyspace odd has one copy" in await_fault(service, "one copy", *NODES)
        node.query("ALTER KEYSPACE odd WITH replication = " + copies("datacenter1", 5))
        assert "keyspace odd has more copies" in await_fault(service, "too many", *NODES)
        node.query("ALTER KEYSPACE odd WITH replication = " + copies("dc1", 3))
        assert "keyspace odd names a data center" in await_fault(service, "no center", *NODES)
        node.query("ALTER KEYSPACE odd WITH replication = " + copies("datacenter1", 3))
    await_no_fault(service)

    # So release 1.2.0 turns compaction off.
    nodetool(service, "cassandra-2", "setcompactionthreshold", "marked", "numbers", "0", "0")
    assert "off for marked.numbers," in await_fault(service, "compaction off", "cassandra-2")
    nodetool(service, "cassandra-2", "setcompactionthreshold", "marked", "numbers", "4", "32")

    nodetool(service, "cassandra-1", "disablegossip")
    assert "sees cassandra-1 as down" in await_fault(service, "unseen", "cassandra-0")
    looks.await_warning(service, "gossip is off")
    with Connection(service.instances()["cassandra-0"]["agent"], Access(9042), 30) as node:
        make_table(node, "missed")
    looks.follow(service, await_fault(service, "gossip", "cassandra-1"))
    # It asks for the table that it has missed only after a minute.
    assert "schema: cassandra-1 has another one" in await_fault(service, "schema", *NODES)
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
    service.cluster.agent_start(agent)
    service.wait_for(
        "the node is back",
        lambda: service.is_well() and before.isdisjoint(harness.running_tasks(service)),
    )
    await_no_fault(service)
    looks.await_calm(service)
    assert written(service, "marked") == {1}


def copies(center: str, count: int) -> str:
    return f"{{'class': 'NetworkTopologyStrategy', '{center}': {count}}}"


@pytest.mark.slow
def test_deleted_rows_come_back_from_the_backups_of_all_nodes(service: Service) -> None:
    with looks.calm(service), connected(service, 30) as node:
        make_table(node, "club")
        for number in range(100):
            insert = f"INSERT INTO club.numbers (n) VALUES ({number})"
            wait_until("the node is written to", partial(_succeeds, node, insert))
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
@pytest.mark.timeout(900)  # release 1.2.0 waits for a minute before it replaces a node
def test_no_acknowledged_write_is_lost(service: Service) -> None:
    with connected(service, 30) as node:
        make_table(node, "shop")
    with looks.calm(service), Writes(lambda: writing(service), (OSError,)) as writes:
        harness.survive(service, writes, lambda: "cassandra-0")
    writes.judge("cassandra", written(service, "shop"))
    await_no_fault(service)  # the ring has forgotten the replaced node


@pytest.mark.slow
@pytest.mark.long
@pytest.mark.timeout(1200)
def test_growth_is_followed_by_a_cleanup_and_repairs_start_by_themselves(service: Service) -> None:
    """It is the last test, because it leaves a fourth node."""

    def is_proven(plan: str) -> bool:
        return bool(service.get(f"plans/{plan}")["triggers"]["last_complete"])

    before = harness.running_tasks(service)
    assert not is_proven("cleanup")
    settings = ("-o", "NODE_COUNT=4", "-o", "REPAIR_SCHEDULE=* * * * *")
    holdfast(service.url, "update", "start", "cassandra", *settings, warns=True)
    wait_until("the cleanup is complete", partial(is_proven, "cleanup"), 600, 1)
    wait_until("a repair is complete", partial(is_proven, "repair"), 300, 1)
    holdfast(service.url, "plan", "stop", "repair")
    assert before < harness.running_tasks(service)
