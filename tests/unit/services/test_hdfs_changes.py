"""When services/hdfs lets a data node leave, and its name nodes get another release."""

import fnmatch
import socket
import sys
import threading
from http.server import HTTPServer
from pathlib import Path

import pytest

from holdfast.ready_made import FILE, SERVICES
from holdfast.service.changes import refusals
from holdfast.service.encode import with_all_keys
from holdfast.service.load import load
from holdfast.service.settings.staying import with_staying
from tests.unit.services.test_released_definitions import loaded, released

HOSTS = "".join(f"10.0.0.{index} data-{index}\n" for index in range(4))
NOW = 1000.0
DISK = 5000


@pytest.fixture
def hdfs(program, monkeypatch, tmp_path):
    """Load a program of the service in a sandbox that knows four data nodes."""
    monkeypatch.chdir(tmp_path)
    variables = {"POD_INSTANCE": "data-3", "FRAMEWORK_NAME": "hdfs", "ZOOKEEPER": "zk/hdfs"}
    for name, value in {**variables, "PROPERTIES": ""}.items():
        monkeypatch.setenv(name, value)
    Path("hosts").write_text(HOSTS)

    def load_anew(name):
        monkeypatch.delitem(sys.modules, f"holdfast.ready_made.services.hdfs.{name}", raising=False)
        return program("hdfs", name)

    return load_anew


def data_nodes(last="Decommissioned", **silent):
    states = ("In Service", "In Service", "In Service", last)
    return {
        f"10.0.0.{index}:9866": {"adminState": state, "lastContact": silent.get(f"d{index}", 1)}
        | {"capacity": DISK, "usedSpace": 70, "xferaddr": f"10.0.0.{index}:9866"}
        for index, state in enumerate(states)
        if state
    }


def why(shrinking, known, **changed):
    none = dict.fromkeys(("MissingBlocks", "CorruptBlocks", *shrinking.LACKING), 0)
    state = {"State": "active", "FSState": "Operational", "LastHATransitionTime": 0}
    sizes = {"BlocksTotal": 9, "Total": 3 * DISK}
    return shrinking.obstacle("data-3", known, {**none, **state, **sizes, **changed}, NOW)


def test_a_data_node_leaves_only_when_hdfs_has_decommissioned_it(hdfs):
    shrinking = hdfs("shrinking")
    assert "has not begun" in why(shrinking, data_nodes("In Service"))
    assert "has not begun" in why(shrinking, data_nodes("In Service", d3=700))
    assert "is copying" in why(shrinking, data_nodes("Decommission In Progress"))
    assert why(shrinking, data_nodes()) == ""


@pytest.mark.parametrize("known", [data_nodes(), data_nodes(d3=700), data_nodes("")])
@pytest.mark.parametrize(
    ("changed", "words"),
    [
        ({"MissingBlocks": 2}, "2 blocks have no copy"),
        ({"UnderReplicatedBlocks": 2}, "2 blocks have too few"),
        ({"PendingReplicationBlocks": 2}, "2 blocks have too few"),
        ({"UnderReplicatedBlocks": 2, "CorruptBlocks": 1}, "1 blocks have corrupt copies"),
        ({"FSState": "safeMode"}, "safe mode"),
        ({"LastHATransitionTime": 1000 * (NOW - 5)}, "still counts"),
    ],
)
def test_a_live_a_dead_and_a_forgotten_node_wait_for_all_copies(hdfs, known, changed, words):
    shrinking = hdfs("shrinking")
    assert why(shrinking, known) == ""
    assert words in why(shrinking, known, **changed)


@pytest.mark.parametrize(
    ("now", "words"),
    [
        ({}, ""),
        ({"UnderReplicatedBlocks": 1}, "1 blocks have too few"),
        ({"LowRedundancyReplicatedBlocks": 1}, "1 blocks have too few"),
        ({"LowRedundancyECBlockGroups": 1}, "1 blocks have too few"),
        ({"MissingReplicatedBlocks": 1}, "1 blocks have no copy"),
        ({"UnderReplicatedBlocks": 1, "CorruptReplicatedBlocks": 1}, "have corrupt copies"),
    ],
)
def test_the_proof_does_not_rest_on_cached_numbers(hdfs, monkeypatch, now, words):
    """The only good copy of a block was on the node that left (apache/hadoop 4410)."""
    shrinking = hdfs("shrinking")
    kinds = ("Missing", "Corrupt", "LowRedundancy")
    exact = {kind + of: 0 for kind in kinds for of in ("ReplicatedBlocks", "ECBlockGroups")}
    renewed = dict.fromkeys(shrinking.LACKING, 0)
    beans = {
        "NameNodeStatus": {"State": "active", "LastHATransitionTime": 0},
        "FSNamesystemState": {"FSState": "Operational", "BlocksTotal": 9, **renewed},
        "ReplicatedBlocksState": {**exact, **now},
        "FSNamesystem": {"MissingBlocks": 0, "CorruptBlocks": 0, **renewed, **exact},
    }

    def ask(_name, _port, query):
        found = (beans[each] for each in fnmatch.filter(beans, query.rpartition("=")[2]))
        return {key: value for bean in found for key, value in bean.items()}

    monkeypatch.setattr(shrinking.hadoop_state, "beans", ask)
    monkeypatch.setattr(shrinking, "data_nodes", lambda _: data_nodes())
    monkeypatch.setattr(shrinking.hadoop_state, "name_attribute", lambda *_: 3 * DISK)
    said = shrinking.may_leave("data-3")
    assert words in said
    assert bool(said) == bool(words)


def test_enough_data_nodes_must_stay_and_answer(hdfs, monkeypatch):
    shrinking = hdfs("shrinking")
    assert "10.0.0.1:9866 does not answer" in why(shrinking, data_nodes(d1=60))
    replaced = {"10.0.0.9:9866": {"adminState": "In Service", "lastContact": 9000}}
    assert why(shrinking, data_nodes() | replaced) == ""
    assert why(shrinking, data_nodes() | replaced, Total=3 * DISK + 70) == "", "as in Hadoop 2.7"
    assert "still counts the copies on" in why(shrinking, data_nodes() | replaced, Total=4 * DISK)
    monkeypatch.setenv("PROPERTIES", "dfs.replication=4")
    assert "3 data nodes would stay, and dfs.replication is 4" in why(shrinking, data_nodes())


@pytest.mark.parametrize(
    ("setting", "folder"),
    [
        ("", "data/blocks"),
        ("dfs.datanode.data.dir=data/a,[SSD]file://${user.dir}/data/b", "data/b"),
    ],
)
def test_a_data_node_stays_for_the_last_block_of_an_open_file(hdfs, monkeypatch, setting, folder):
    """HDFS decommissions a node without a copy of such a block (apache/hadoop 7179)."""
    shrinking, live = hdfs("shrinking"), data_nodes()
    monkeypatch.setenv("PROPERTIES", setting)
    monkeypatch.setattr(shrinking.hadoop_state, "active", lambda: "name-0")
    monkeypatch.setattr(shrinking.hadoop_state, "name_info", lambda *_: live)
    written = Path(folder, "current/BP-1/current/rbw")
    written.mkdir(parents=True)
    (written / "blk_7_1001.meta").touch()
    assert shrinking.hadoop_state.open_blocks() == []
    (written / "blk_7").touch()
    assert "open file, such as blk_7," in shrinking.open_file(
        "data-3", shrinking.hadoop_state.open_blocks()
    )
    del live["10.0.0.3:9866"]
    assert shrinking.open_file("data-3", ["blk_7"]) == "", "HDFS has given it up"


def test_the_disruption_check_asks_the_leaving_node_for_open_blocks(hdfs, monkeypatch):
    """`plan force` skips the task `leave`."""
    shrinking = hdfs("shrinking")
    Path("hosts").write_text("127.0.0.1 data-4\n")
    monkeypatch.setattr(shrinking, "may_leave", lambda _: "")
    monkeypatch.setattr(shrinking.hadoop_state, "active", lambda: "name-0")
    monkeypatch.setattr(shrinking.hadoop_state, "name_info", lambda *_: {"127.0.0.1:9866": {}})
    monkeypatch.setattr(shrinking.hadoop_state, "open_blocks", lambda: ["blk_7"])
    with HTTPServer(("127.0.0.1", 0), hdfs("watch_server").Handler) as watch:
        monkeypatch.setenv("WATCH_PORT", str(watch.server_port))
        threading.Thread(target=watch.handle_request, daemon=True).start()
        assert "open file, such as blk_7," in shrinking.check("data-4")
    assert shrinking.check("data-4") == "", "its agent is lost"


def test_only_addresses_of_surplus_nodes_are_excluded(hdfs):
    shrinking = hdfs("shrinking")
    for count, wanted in (("", set()), ("4", set()), ("3", {"10.0.0.3"})):
        Path("data-count").write_text(count)
        assert shrinking.surplus() == wanted
    Path("hosts").write_text(HOSTS.replace("10.0.0.1", "10.0.0.3"))
    assert shrinking.surplus() == set(), "data-1 has moved to where data-3 was"


@pytest.mark.parametrize(
    ("own", "running", "former", "downgrade", "words"),
    [
        ("3.5.0", ["3.3.6"], "", False, ""),
        ("3.10.0", ["3.9.1"], "", False, ""),
        ("3.5.0", ["3.3.6", "3.5.0"], "3.3.6", False, ""),
        ("3.3.6", ["3.3.6", "3.5.0"], "3.3.6", True, ""),
        ("3.3.6", ["3.5.0"], "3.3.6", False, "DOWNGRADE=true"),
        ("3.5.0", ["3.3.6"], "", True, "DOWNGRADE=false"),
        ("3.3.6", ["3.5.0"], "", True, "is older than 3.5.0"),
        ("3.3.5", ["3.3.6"], "", False, "is older than 3.3.6"),
        ("3.4.1", ["3.3.6", "3.5.0"], "3.3.6", True, "can only go back to 3.3.6"),
        ("3.5.0", ["2.7.4"], "", False, "no rolling upgrade"),
    ],
)
def test_which_release_may_follow_which(hdfs, own, running, former, downgrade, words):
    said = hdfs("upgrade").refusal(own, running, former, downgrade)
    assert words in said
    assert bool(said) == bool(words)


@pytest.mark.parametrize(
    ("downgrade", "order"),
    [("", ["client", "journal", "name", "data"]), ("true", ["client", "data", "name", "journal"])],
)
def test_the_release_is_checked_first_and_name_nodes_are_never_the_older(downgrade, order):
    service = load(SERVICES / "hdfs" / FILE, {"DOWNGRADE": downgrade, "BACKUP_REPOSITORY": "a"})
    (plan,) = (each for each in service.plans if each.name == "update")
    assert [phase.pod for phase in plan.phases] == order
    assert service.steps_in("update", "client", 0)[-1] == ("prepare-upgrade",)


def test_an_existing_service_keeps_its_release_and_what_its_nodes_run():
    file, own = SERVICES / "hdfs" / FILE, "https://files.example/hadoop-3.3.6.tar.gz"
    before = loaded(released("hdfs"), "hdfs", {"HADOOP_URI": own})
    now = load(file, with_staying(file.read_text(), {}, with_all_keys(before)))
    assert refusals(before, now) == ()
    for pod in before.pods:
        assert now.pod(pod.type).uris == pod.uris == (own,)
        for task in pod.tasks:
            same = now.pod(pod.type).task(task.name)
            assert (same.cmd, same.env, same.ports) == (task.cmd, task.env, task.ports)


def test_an_upgrade_is_not_finalized_without_an_answer_of_each_data_node(hdfs, monkeypatch):
    upgrade = hdfs("upgrade")
    live = {f"10.0.0.{index}:9866": {"lastContact": 1, "version": "3.5.0"} for index in range(3)}
    monkeypatch.setattr(upgrade.hadoop_state, "name_attribute", lambda *_: "3.5.0")
    monkeypatch.setattr(upgrade.hadoop_state, "beans", lambda *_: {"Version": "3.3.6, r1be78"})
    monkeypatch.setattr(upgrade.hadoop_state, "name_info", lambda *_: live)
    monkeypatch.setenv("DATA_COUNT", "3")
    found = upgrade.releases_of_all("name-0")
    assert (found["data-2"], found["journal-2"]) == ("3.5.0", "3.3.6")
    monkeypatch.setenv("DATA_COUNT", "4")
    with pytest.raises(OSError, match="no reports from data-3"):
        upgrade.releases_of_all("name-0")


def test_finalize_names_the_node_that_does_not_answer(hdfs, monkeypatch, capsys):
    upgrade = hdfs("upgrade")
    Path("hosts").write_text("127.0.0.1 journal-0\n")
    monkeypatch.setattr(upgrade.addresses, "join", lambda: None)
    monkeypatch.setattr(upgrade, "own_release", lambda: "3.5.0")
    monkeypatch.setattr(upgrade.hadoop_state, "active", lambda: "name-0")
    monkeypatch.setattr(upgrade.hadoop_state, "name_attribute", lambda *_: "3.5.0")
    with socket.socket() as deaf:
        deaf.bind(("127.0.0.1", 0))
        monkeypatch.setenv("JOURNAL_HTTP_PORT", str(deaf.getsockname()[1]))
        with pytest.raises(SystemExit):
            upgrade.finalize()
    assert "all nodes must run: the request to journal-0 has failed" in capsys.readouterr().err
