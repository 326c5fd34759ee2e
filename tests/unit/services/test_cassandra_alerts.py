"""The warnings of services/cassandra, from answers of Cassandra 5.0.5."""

import base64
import json
import re
import sys
from contextlib import nullcontext
from io import BufferedRWPair, BytesIO
from pathlib import Path
from types import SimpleNamespace
from unittest.mock import Mock

import pytest

from tests.services.looks import LONGEST

RECORDED = json.loads(Path(__file__).with_name("cassandra_answers.json").read_text())
"""`rmi` has answers of JMX in base64. Of the keyspaces of 5.0.5, `one` and `five` have faults."""
NODES = {"datacenter1": 3}
TOPOLOGY = "org.apache.cassandra.locator.NetworkTopologyStrategy"


@pytest.fixture
def cassandra(program, monkeypatch, tmp_path):
    monkeypatch.chdir(tmp_path)
    monkeypatch.setitem(sys.modules, "server", program("cassandra", "server"))
    module = program("cassandra", "cassandra_alerts")
    monkeypatch.setattr(module, "pod_at", lambda _host: "cassandra-12")
    monkeypatch.setattr(module, "serves", lambda _host: True)
    return module


@pytest.fixture
def told():
    return RECORDED["5.0.5"]


@pytest.fixture
def ring(cassandra, told, monkeypatch):
    """The sound ring, on the node that tells its faults."""
    monkeypatch.setattr(cassandra.instance, "HOST", min(told["members"]))
    return cassandra.Ring(told["members"], set(told["members"]), [])


def texts(alerts):
    found = [each.text for each in alerts if each.tells]
    assert all(len(text) <= LONGEST for text in found), found
    return "\n".join(found)


def create(name):
    file = Path(name)
    file.parent.mkdir(parents=True, exist_ok=True)
    file.touch()
    return file


def beans(cassandra, monkeypatch, *answers):
    """Return a client whose server greets it, and then sends these recorded answers."""
    sent = b"\x4e\x00\x09127.0.0.1\x00\x00\xc0\x00" + b"".join(b"\x51" + each for each in answers)
    file = BufferedRWPair(BytesIO(sent), BytesIO())
    connection = nullcontext(SimpleNamespace(makefile=lambda _mode: file))
    monkeypatch.setattr(cassandra.jmx.socket, "create_connection", lambda *_where: connection)
    return cassandra.jmx.Beans(cassandra.jmx.Line(7199, 1), bytes(22))


def rmi(name):
    return base64.b64decode(RECORDED["rmi"][name])


def test_answers_of_jmx_become_plain_data(cassandra, monkeypatch):
    client = beans(cassandra, monkeypatch, *map(rmi, ("map", "names", "composite")))
    assert client.get(cassandra.MESSAGES, "DroppedMessages")["MUTATION"] == 0
    assert client.names(cassandra.STORAGE) == [cassandra.STORAGE]
    assert client.get("java.lang:name=Tenured Gen", "CollectionUsage")["max"] == 178978816


def test_an_attribute_is_missing(cassandra, monkeypatch):
    client = beans(cassandra, monkeypatch, *map(rmi, ("true", "missing")))
    assert client.get(cassandra.STORAGE, "GossipRunning") is True
    with pytest.raises(cassandra.jmx.Missing, match="GossipRunning"):
        client.get(cassandra.STORAGE, "GossipRunning")


def test_a_node_that_stops_in_the_middle_of_an_answer_counts_as_down(cassandra, monkeypatch):
    whole = rmi("composite")
    for size in range(len(whole)):
        with pytest.raises(ConnectionError):
            beans(cassandra, monkeypatch, whole[:size]).get("java.lang:type=Memory", "Usage")


def test_a_sound_ring_has_no_fault(cassandra, told, ring):
    keyspaces = {k: v for k, v in told["keyspaces"].items() if k not in ("one", "five")}
    keyspaces.pop("system_auth")
    assert not texts([*cassandra.of_peers(ring), *cassandra.of_schema(told["states"], ring)])
    assert not texts([*cassandra.of_hints(ring), *cassandra.of_replication(keyspaces, NODES)])


def test_a_node_that_is_down(cassandra, ring, monkeypatch):
    lost = max(ring.live)
    ring = ring._replace(live=ring.live - {lost})
    assert "sees cassandra-12 as down" in texts(cassandra.of_peers(ring))
    monkeypatch.setattr(cassandra, "serves", lambda _host: False)
    assert not texts(cassandra.of_peers(ring)), "it starts, and the scheduler knows that"
    monkeypatch.setattr(cassandra, "pod_at", lambda _host: "")
    assert f"{lost} is in the ring" in texts(cassandra.of_peers(ring))
    assert not texts(cassandra.of_peers(ring._replace(joining=["10.0.0.9"]))), "it is replaced"
    monkeypatch.setattr(cassandra.instance, "HOST", max(ring.live))
    assert [each.tells for each in cassandra.of_peers(ring)] == [False]


def test_schemas_count_among_live_nodes_of_one_release(cassandra, told, ring, monkeypatch):
    monkeypatch.setattr(cassandra, "pod_at", lambda _host: "")
    odd = told["states"].splitlines()[0].lstrip("/")
    states = re.sub(r"(SCHEMA:\S+)\w{4}\n", r"\g<1>0000\n", told["states"], count=1)
    assert f"{odd} has another one" in texts(cassandra.of_schema(states, ring))
    assert not list(cassandra.of_schema(states, ring._replace(live=ring.live - {odd})))
    upgraded = re.sub(r"(RELEASE_VERSION:\S+)", r"\g<1>1", states, count=1)
    assert not list(cassandra.of_schema(upgraded, ring))


def test_hints_count_only_for_a_node_that_is_up(cassandra, ring):
    host = max(ring.live)
    first = create(f"data/hints/{ring.members[host]}-1798501075146-2.hints")
    create(f"data/hints/{ring.members[host]}-1798501135155-2.hints")
    assert not texts(cassandra.of_hints(ring._replace(live=ring.live - {host})))
    (before,) = cassandra.of_hints(ring)
    assert "hints to cassandra-12" in texts([before])
    first.unlink()
    (after,) = cassandra.of_hints(ring)
    assert after.key != before.key, "the time starts again with each file that is delivered"


def test_keyspaces_with_faults(cassandra, monkeypatch):
    keyspaces = RECORDED["5.0.5"]["keyspaces"]
    found = texts(cassandra.of_replication(keyspaces, NODES))
    assert "keyspace one has one copy" in found
    assert "keyspace five has more copies" in found
    monkeypatch.setenv("SCRATCH_KEYSPACES", "one, other")
    assert not texts(cassandra.of_replication(keyspaces, {"datacenter1": 5}))


@pytest.mark.parametrize(
    ("copies", "flaw"),
    [
        ({"datacenter1": "1"}, "one copy"),
        ({"datacenter1": "4"}, "too many"),
        ({"datacenter1": "3", "dc1": "3"}, "no center"),
        ({"datacenter1": "3", "dc1": "0"}, None),
        ({"datacenter1": "3/1"}, None),
    ],
)
def test_replication(cassandra, copies, flaw):
    keyspaces = {letter * 48: {"class": TOPOLOGY, **copies} for letter in "ab"}
    found = list(cassandra.of_replication(keyspaces, NODES))
    assert [each.key for each in found] == ([flaw] if flaw else [])
    assert ("and 1 more" in texts(found)) is bool(flaw)


def test_the_copies_of_roles_count_only_if_clients_log_in(cassandra, monkeypatch):
    keyspaces = {"system_auth": {"class": TOPOLOGY, "datacenter1": "1"}}
    assert "system_auth has one copy" in texts(cassandra.of_replication(keyspaces, NODES))
    monkeypatch.setenv("INSECURE_CLIENTS", "true")
    assert not texts(cassandra.of_replication(keyspaces, NODES))


def test_only_a_refused_password_is_told_as_that(cassandra, monkeypatch):
    monkeypatch.setenv("CASSANDRA_PASSWORD", "former")
    monkeypatch.setenv("CLIENT_PORT", "9042")
    refusals = (
        "Provided username cassandra and/or password are incorrect",
        "Cannot achieve consistency level QUORUM",
    )
    errors = map(cassandra.cql.CqlError, refusals)
    monkeypatch.setattr(cassandra.cql, "Connection", Mock(side_effect=errors))
    assert "cannot log in" in texts(cassandra.of_keyspaces())
    with pytest.raises(OSError, match="QUORUM"):
        list(cassandra.of_keyspaces())


def test_a_snapshot_does_not_make_up_for_a_deleted_sstable(cassandra):
    folder = "data/sstables/shop/t-5bc52802de2535edaeab188eecebb090"
    tables = [cassandra.Table("shop", "t", 1, True), cassandra.Table("shop", "empty", 0, True)]
    file = create(f"{folder}/nb-1-big-Data.db")
    create(f"{folder}/snapshots/holdfast/nb-1-big-Data.db")
    assert not texts(cassandra.of_sstables(tables))
    file.unlink()
    assert "SSTables of shop.t are GONE" in texts(cassandra.of_sstables(tables))


def lost_sstables(cassandra, monkeypatch, read_tables):
    """Return the warning of SSTables on a node that is sound otherwise."""
    monkeypatch.setattr(cassandra, "read_tables", read_tables)
    answers = {"ActiveSegmentNames": [], "DroppedMessages": {}, "MaxFileDescriptorCount": 100}
    node = Mock(get=lambda _bean, name: answers.get(name, 0), names=lambda _pattern: [])
    return texts(cassandra.Faults()._of_node(node))


def test_sstables_that_are_compacted_during_a_look_are_not_gone(cassandra, monkeypatch):
    files = [create(f"data/sstables/shop/t-5bc5/nb-{n}-big-Data.db") for n in range(4)]

    def read_tables(*_node):
        yield cassandra.Table("shop", "t", 4, True)
        create("data/sstables/shop/t-5bc5/nb-4-big-Data.db")
        for file in files:
            file.unlink(missing_ok=True)

    assert not lost_sstables(cassandra, monkeypatch, read_tables)
    assert "GONE" in lost_sstables(cassandra, monkeypatch, read_tables), "it still counts four"


def test_system_tables_may_have_a_folder_of_their_own(cassandra, monkeypatch):
    monkeypatch.setenv("CASSANDRA_YAML_LOCAL_SYSTEM_DATA_FILE_DIRECTORY", "data/system")
    names = ("system", "system_schema", "shop")
    tables = [cassandra.Table(each, "t", 1, True) for each in names]
    assert "of shop.t are GONE" in lost_sstables(cassandra, monkeypatch, lambda *_node: tables)


def test_a_node_that_joins_is_no_member_yet(cassandra, told, monkeypatch):
    new, *others = sorted(told["members"])
    answers = {"EndpointToHostId": told["members"], "LiveNodes": [new, *others]}
    answers["JoiningNodes"] = [new]
    ring = cassandra.read_ring(Mock(get=lambda _bean, name: answers[name]))
    assert sorted(ring.members) == sorted(ring.live) == others
    monkeypatch.setattr(cassandra.instance, "HOST", others[0])
    assert ring.tells, "the new one takes no clients, and so tells nothing"


def test_a_deleted_commit_log(cassandra):
    file = create("data/commitlog/CommitLog-7-1798500699521.log")
    assert not texts(cassandra.of_commit_log([file.name]))
    file.unlink()
    assert "-- flush`" in texts(cassandra.of_commit_log([file.name]))


def test_compaction_that_is_off(cassandra, monkeypatch):
    tables = [cassandra.Table("shop", "t", 1, False), cassandra.Table("club", "t", 1, True)]
    tables.append(cassandra.Table("system", "hints", 0, False))
    assert "off for shop.t," in texts(cassandra.of_compaction(tables))
    monkeypatch.setenv("SCRATCH_KEYSPACES", "shop")
    assert not texts(cassandra.of_compaction(tables))


@pytest.mark.parametrize(
    ("pending", "warns"),
    [([900, 800, 850, 700, 600], False), ([200, 300, 250], True), ([200, 0, 300], False)],
)
def test_compactions_that_wait_are_no_fault_while_they_get_fewer(cassandra, pending, warns):
    backlog, numbers = cassandra.Backlog(), iter(pending)
    lookout = cassandra.alerts.Lookout(lambda: backlog.of(next(numbers)))
    assert any(lookout.warnings(1800 * at) for at in range(len(pending))) is warns


@pytest.mark.parametrize(("step", "warns"), [(0, False), (1, True)])
def test_writes_dropped_in_a_single_pause_are_no_fault(cassandra, monkeypatch, step, warns):
    clock = Mock(return_value=0)
    monkeypatch.setattr(cassandra.alerts, "time", Mock(monotonic=clock))
    growth = cassandra.alerts.Growth(cassandra.DROP_SECONDS)

    def look():
        return cassandra.of_dropped(growth.of("writes", clock() and 50 + step * clock()))

    lookout, found = cassandra.alerts.Lookout(look), []
    for clock.return_value in range(0, 1200, 10):
        found += lookout.warnings(clock())
    assert bool(found) is warns


def test_a_full_heap(cassandra):
    heap = RECORDED["5.0.5"]["heap"]
    assert not texts(cassandra.of_heap(heap))
    assert not texts(cassandra.of_heap(heap | {"max": -1}))
    assert "NODE_MEM" in texts(cassandra.of_heap(heap | {"used": heap["max"] - 1}))
