"""Decisions of the nodes of services/hdfs about data that may be lost."""

import io
import json
import os
import socket
import sys
from collections.abc import Callable
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import pytest

from tests.unit.services.conftest import Program
from tests.unit.services.hdfs_modules import imported_anew

Node = Callable[..., SimpleNamespace]
FINISHED, WRITTEN = (
    "edits_0000000000000000001-0000000000000000004",
    "edits_inprogress_0000000000000000005",
)
NEXT = "edits_inprogress_0000000000000000009"
DISK = 5000


@pytest.fixture
def node(program: Program, monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> Node:
    """Load the modules as those of one instance, in an empty sandbox."""
    monkeypatch.chdir(tmp_path)
    Path("data").mkdir()

    def load(instance: str, **variables: str) -> SimpleNamespace:
        for name, value in {
            "POD_INSTANCE": instance,
            "POD_PEERS": "",
            "MESOS_CONTAINER_IP": "10.0.0.4",
            "FRAMEWORK_NAME": "hdfs",
            "ZOOKEEPER": "zk1:2181,zk2:2181/hdfs",
            "JOURNAL_PORT": "8485",
            **variables,
        }.items():
            monkeypatch.setenv(name, value)
        modules = imported_anew(monkeypatch)
        monkeypatch.setattr(modules.addresses, "join", lambda: None)
        monkeypatch.setattr(modules.preparation.time, "sleep", lambda _seconds: None)
        return modules

    return load


def told(**changed: Any) -> dict[str, Any]:
    """The answer of an active name node for a healthy file system, but for the changes."""
    whole = {"MissingBlocks": 0, "UnderReplicatedBlocks": 0, "LiveNodes": alive(1)}
    whole["Total"] = DISK
    return {"FSState": "Operational", "DeadNodes": "{}", **whole, **changed}


def alive(seconds: int) -> str:
    """One data node, which was last heard of so long ago."""
    return f'{{"10.0.0.4:9866":{{"lastContact":{seconds},"capacity":{DISK}}}}}'


def test_no_data_node_stops_while_blocks_lack_copies(node: Node) -> None:
    program = node("data-1")
    Path("hosts").write_text("10.0.0.4 data-0\n10.0.0.5 data-1\n")
    assert program.watch_server.obstacle("data-0", told()) == ""
    weak = told(UnderReplicatedBlocks=3)
    assert program.watch_server.obstacle("data-0", weak) == "3 blocks are under-replicated"
    assert "safe mode" in program.watch_server.obstacle("data-0", told(FSState="safeMode"))


def test_a_lost_data_node_is_replaced_only_if_all_blocks_are_elsewhere(node: Node) -> None:
    program = node("data-1")
    Path("hosts").write_text("10.0.0.4 data-0\n10.0.0.5 data-1\n")
    assert "after ten minutes" in program.watch_server.obstacle("data-0", told(LiveNodes=alive(11)))
    lost = {"DeadNodes": '{"10.0.0.4:9866":{"lastContact":700}}', "UnderReplicatedBlocks": 3}
    assert program.watch_server.obstacle("data-0", told(**lost)) == ""
    assert program.watch_server.obstacle("data-1", told(**lost)) == "3 blocks are under-replicated"
    assert (
        program.watch_server.obstacle("data-0", told(**lost, MissingBlocks=1))
        == "1 blocks have no copy"
    )


@pytest.mark.parametrize("name", ["data-0", "data-1"])
def test_a_dead_data_node_is_not_given_up_while_its_copies_count(node: Node, name: str) -> None:
    """HDFS lists it as dead up to five minutes before it finds that blocks are missing."""
    program = node("data-1")
    Path("hosts").write_text("10.0.0.5 data-0\n10.0.0.4 data-1\n")
    dead = '{"10.0.0.5:9866":{"lastContact":640}}'
    assert program.watch_server.obstacle(name, told(DeadNodes=dead)) == ""
    assert "still counts" in program.watch_server.obstacle(
        name, told(DeadNodes=dead, Total=2 * DISK)
    )
    assert "still counts" in program.watch_server.obstacle(
        name, told(DeadNodes=dead, LiveNodes=alive(60))
    )


def test_a_name_node_stops_only_if_the_other_one_could_lead(
    node: Node, monkeypatch: pytest.MonkeyPatch
) -> None:
    program = node("name-1")
    states = {"name-1": told()}
    monkeypatch.setattr(program.hadoop_state, "name_node", lambda name: states[name])
    assert program.watch_server.may_stop("name-0") == ""
    states["name-1"] = told(FSState="safeMode")
    assert program.watch_server.may_stop("name-0") == "name-1 is in safe mode"


def test_no_second_journal_node_is_taken_away(node: Node) -> None:
    program = node("journal-1")
    Path("hosts").write_text("10.0.0.4 journal-0\n10.0.0.5 journal-1\n10.0.0.6 journal-2\n")
    journals = (
        "10.0.0.4:8485 (Written txid 7), 10.0.0.5:8485 (Written txid 3 (4 txns/9ms behind)"
        " (will try to re-sync on next segment)), 10.0.0.6:8485 (Written txid 7)"
    )
    state = told(NameJournalStatus=journals)
    assert program.watch_server.obstacle("journal-0", state) == "another journal node misses edits"
    assert program.watch_server.obstacle("journal-1", state) == "", "nothing depends on it"


def test_a_data_node_takes_blocks_where_name_nodes_see_it(node):
    """On loopback, every connection comes from 127.0.0.1."""

    def address(name, ip):
        Path("hosts").write_text("127.0.0.4 name-0\n")
        return node(name, MESOS_CONTAINER_IP=ip, DATA_PORT="9866").launch.data_address()

    first = address("data-0", "127.1.1.11")
    assert first.startswith("127.0.0.1:")
    assert address("data-0", "127.1.1.14") == first, "a move keeps it"
    assert first not in (address("data-1", "127.1.1.12"), address("data-0", "127.1.2.11"))


@pytest.mark.parametrize("kind", ["data", "journal"])
def test_no_node_stops_just_after_another_that_hdfs_still_counts_on(node, monkeypatch, kind):
    with socket.create_server(("127.0.0.5", 0)) as second:
        port = second.getsockname()[1]
        program = node(f"{kind}-1", JOURNAL_PORT=str(port))
        Path("hosts").write_text("".join(f"127.0.0.{4 + n} {kind}-{n}\n" for n in range(3)))
        servers = (f"127.0.0.{4 + n}:{port}" for n in range(3))
        live = {at: {"lastContact": 1, "xferaddr": at} for at in servers}
        state = told(LiveNodes=json.dumps(live), NameJournalStatus="", State="active")
        monkeypatch.setattr(program.hadoop_state, "name_node", lambda _name: state)
        journal = {"TxnsWritten": 7}
        monkeypatch.setattr(program.hadoop_state, "beans", lambda *_query: journal)
        with socket.create_server(("127.0.0.6", port)):
            assert program.watch_server.may_stop(f"{kind}-0") == ""
            journal.clear()  # as just after its start
            assert ("no edits" in program.watch_server.may_stop(f"{kind}-0")) == (kind == "journal")
        why = program.watch_server.may_stop(f"{kind}-0")
    assert why == f"the {kind} node at 127.0.0.6:{port} does not answer"


class Journals:
    """The files of the other journal nodes, as their `watch` answers, one look after the other."""

    def __init__(self, *looks: dict[str, list[str]], promised: tuple[int, int] = (3, 3)) -> None:
        self._looks = list(looks)
        self._promised = dict(zip(looks[0], promised, strict=False))
        self._asked: set[str] = set()

    def get(self, name: str, _port: str, path: str) -> io.BytesIO:
        if path != "/edits":
            file = path.rpartition("/")[2]
            return io.BytesIO(
                b"%d\n" % self._promised[name] if "epoch" in file else f"{file} of {name}".encode()
            )
        if name in self._asked and len(self._looks) > 1:
            self._asked.clear()
            self._looks.pop(0)
        self._asked.add(name)
        return io.BytesIO(json.dumps(self._looks[0][name]).encode())


def test_only_an_unused_service_gets_a_new_file_system(
    node: Node, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    made: list[str] = []
    program = node("name-0")
    monkeypatch.setattr(program.preparation, "make_image", lambda what, *_more: made.append(what))
    nothing: dict[str, list[str]] = {name: [] for name in program.addresses.JOURNALS}
    monkeypatch.setattr(program.hadoop_state, "get", Journals(nothing).get)
    program.preparation.prepare()
    monkeypatch.setattr(
        program.hadoop_state, "get", Journals({**nothing, "journal-2": [FINISHED]}).get
    )
    with pytest.raises(SystemExit):
        program.preparation.prepare()
    assert "journal-2 has the edits of a file system" in capsys.readouterr().err
    monkeypatch.setenv("POD_PEERS", "name-1=10.0.0.5")
    program.preparation.prepare()
    Path("data/name").mkdir()
    program.preparation.prepare()
    assert made == ["-format", "-bootstrapStandby"], "and nothing where there is one"


def test_an_interrupted_format_leaves_nothing(
    node: Node, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    """A name node with VERSION and no image never started again (stackable hdfs-operator 750)."""
    program = node("name-1")
    monkeypatch.setattr(
        program.launch, "java", lambda *_what: ["sh", "-c", "mkdir data/unfinished; exit 1"]
    )
    with pytest.raises(SystemExit):
        program.preparation.prepare()
    assert "Nothing was started" in capsys.readouterr().err
    assert not Path("data/name").exists()
    monkeypatch.setattr(program.launch, "java", lambda *_what: ["mkdir", "data/unfinished"])
    program.preparation.prepare()
    assert Path("data/name").exists()


def test_a_replaced_journal_node_gets_all_that_any_other_has(
    node: Node, monkeypatch: pytest.MonkeyPatch
) -> None:
    program = node("journal-1")
    before = {"journal-0": ["VERSION", FINISHED, WRITTEN], "journal-2": ["VERSION", WRITTEN]}
    second = "edits_0000000000000000005-0000000000000000008"
    after = {
        "journal-0": ["VERSION", FINISHED, second, NEXT],
        "journal-2": ["VERSION", second, NEXT],
    }
    half = {**before, "journal-0": after["journal-0"]}
    monkeypatch.setattr(
        program.hadoop_state, "get", Journals(before, half, after, promised=(3, 4)).get
    )
    program.preparation.prepare()
    held = {path.name: path.read_text() for path in Path("data/journal/hdfs/current").glob("*-*")}
    assert set(held) == {FINISHED, second, "last-promised-epoch", "last-writer-epoch"}
    assert held["last-promised-epoch"] == "4\n", "else it would accept a former name node"
    assert program.hadoop_state.last_segment([*held, NEXT]) == 9


def test_a_journal_node_waits_for_new_edits(
    node: Node, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    """Else edits that only the lost one and one other had could be missing."""
    program = node("journal-1", REPLACE_WAIT_S="0")
    old = {"journal-0": ["VERSION", WRITTEN], "journal-2": ["VERSION", WRITTEN]}
    monkeypatch.setattr(program.hadoop_state, "get", Journals(old).get)
    with pytest.raises(SystemExit):
        program.preparation.prepare()
    assert "get no new edits" in capsys.readouterr().err
    assert not Path("data/journal").exists()


def test_a_server_of_zookeeper_without_a_name_is_left_out(
    node: Node, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Name nodes crashed when the machine of one of three was gone (kubernetes-HDFS 40)."""
    program = node("name-1")

    def resolve(host: str, port: int, _family: int) -> list[tuple[Any, ...]]:
        if host == "zk1":
            raise OSError("unknown")
        return [(2, 1, 6, "", ("10.0.0.9", port))]

    monkeypatch.setattr(program.addresses.socket, "getaddrinfo", resolve)
    assert program.launch.servers(program.addresses.SERVERS) == [("10.0.0.9", 2181)]


def test_a_data_node_is_ready_only_if_the_active_name_node_hears_from_it(
    node: Node, monkeypatch: pytest.MonkeyPatch
) -> None:
    data = node("data-0")
    monkeypatch.setattr(
        data.hadoop_state, "beans", lambda *_: {"NamenodeAddresses": '{"name-0": "BP-1"}'}
    )
    monkeypatch.setattr(data.hadoop_state, "active", lambda: "name-0")
    answers = iter(["{}", alive(60), alive(1)])
    monkeypatch.setattr(data.hadoop_state, "name_info", lambda *_: json.loads(next(answers)))
    silent = "name-0 gets no reports from it"
    assert [data.readiness.data_waits() for _ in range(3)] == [silent, silent, ""]


def test_a_standby_name_node_is_ready_only_once_it_reads_the_edits(
    node: Node, monkeypatch: pytest.MonkeyPatch
) -> None:
    name, last = node("name-1"), {"name-0": 9, "name-1": 4}
    monkeypatch.setattr(
        name.hadoop_state, "name_node", lambda _: {"FSState": "Operational", "State": "standby"}
    )
    monkeypatch.setattr(name.hadoop_state, "active", lambda: "name-0")
    monkeypatch.setattr(name.hadoop_state, "last_transaction", last.get)
    assert "has not read the edits of name-0" in name.readiness.name_waits()
    last.update({"name-0": 20, "name-1": 9})
    assert name.readiness.name_waits() == "", "a standby is always a segment behind"
    assert name.readiness.name_waits() == ""
    os.utime(name.launch.WANTED, (0, 0))
    assert "has stopped reading the edits" in name.readiness.name_waits()
    last["name-1"] = 20
    assert name.readiness.name_waits() == ""


def test_a_journal_node_that_misses_edits_is_not_ready(node, monkeypatch):
    journal = node("journal-1")
    journal.launch.BEGUN.write_text("0")
    monkeypatch.setattr(journal.hadoop_state, "beans", lambda *_: {})
    monkeypatch.setattr(journal.hadoop_state, "active", lambda: "name-0")
    monkeypatch.setattr(
        journal.hadoop_state, "own_edits", lambda: ["edits_inprogress_0000000000000000007"]
    )
    monkeypatch.setattr(journal.addresses, "address", lambda _: "10.0.0.6")
    for behind, why in (("5", ""), ("6", "does not replicate: it misses edits of name-0")):
        stream = f"10.0.0.7:8485 (Written txid 9), 10.0.0.{behind}:8485 (will try to re-sync)"
        monkeypatch.setattr(
            journal.hadoop_state, "name_info", lambda *_, told=stream: [{"stream": told}]
        )
        assert journal.readiness.journal_waits() == why


def test_a_standby_that_is_restarted_in_its_sandbox_must_read_the_edits_again(node, monkeypatch):
    name, last = node("name-1"), {"name-0": 9, "name-1": 9}
    monkeypatch.setattr(
        name.hadoop_state, "name_node", lambda _: {"FSState": "Operational", "State": "standby"}
    )
    monkeypatch.setattr(name.hadoop_state, "active", lambda: "name-0")
    monkeypatch.setattr(name.hadoop_state, "last_transaction", last.get)
    assert name.readiness.name_waits() == ""
    name.hadoop_state.IMAGE.mkdir()
    monkeypatch.setattr(name.launch, "java", lambda *_: [])
    monkeypatch.setattr(name.launch, "become", lambda _command: None)
    monkeypatch.setattr(sys, "argv", ["node.py", "run"])
    name.addresses.instance.run_command("node.py", {"run": name.launch.run})
    last["name-0"] = 20
    assert "has not read the edits of name-0" in name.readiness.name_waits()


def test_a_name_node_that_hands_over_stays_ready(node, monkeypatch):
    name, state = node("name-1"), {"FSState": "Operational", "State": "active"}
    monkeypatch.setattr(name.hadoop_state, "name_node", lambda _: state)
    monkeypatch.setattr(name.hadoop_state, "active", lambda: "name-0")
    monkeypatch.setattr(name.hadoop_state, "last_transaction", {"name-0": 10, "name-1": 9}.get)
    assert name.readiness.name_waits() == ""
    state["State"] = "standby"
    assert name.readiness.name_waits() == ""


def test_only_a_name_node_with_a_rollback_image_reads_an_earlier_layout(node, monkeypatch):
    name, started = node("name-1"), []
    monkeypatch.setattr(name.launch, "java", lambda _program, _image, *options: options)
    monkeypatch.setattr(name.launch, "become", started.append)
    (name.hadoop_state.IMAGE / "current").mkdir(parents=True)
    name.launch.run()
    (name.hadoop_state.IMAGE / "current/fsimage_rollback_0000000000000000042").touch()
    name.launch.run()
    assert started == [(), ("-rollingUpgrade", "started")]
