"""Ways in which services/zookeeper/server.py joins an ensemble."""

from pathlib import Path
from types import ModuleType
from typing import Any
from unittest.mock import MagicMock

import pytest

from tests.unit.services.conftest import Program

LIST = """server.1=10.0.0.5:2888:2889:participant
server.2=10.0.0.6:2888:2889:participant
server.3=10.0.0.7:2888:2889:participant
version=10000000a"""


@pytest.fixture
def server(program: Program, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> ModuleType:
    (tmp_path / "data").mkdir()
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("QUORUM_PORT", "2888")
    monkeypatch.setenv("ELECTION_PORT", "2889")
    return program("zookeeper", "server")


def test_a_replaced_server_removes_the_lost_one_and_has_no_vote_at_first(
    server: ModuleType, monkeypatch: pytest.MonkeyPatch
) -> None:
    """A restarted leader began anew, and its data was lost (pravega/zookeeper-operator 577)."""
    changes: list[Any] = []

    class Session:
        def __init__(self, _host: str) -> None:
            pass

        def __enter__(self) -> Session:
            return self

        def __exit__(self, *_raised: object) -> None:
            pass

        def members(self) -> object:
            return server.Members.read(LIST)

        def change(self, members: object) -> None:
            changes.append(members)

    monkeypatch.setattr(server, "Session", Session)
    assert server.join() == ""
    (others,) = changes
    assert set(others.by_id) == {1, 3}
    assert others.version == 0x10000000A, "refused if the list has changed since"
    assert "server.2=127.0.0.1:2888:2889:observer" in server.MEMBERS.read_text()


def test_without_a_leader_nothing_is_begun(
    server: ModuleType, monkeypatch: pytest.MonkeyPatch
) -> None:
    def refused(_host: str) -> None:
        raise ConnectionError("refused")

    monkeypatch.setattr(server, "Session", refused)
    assert "No member with a leader answers" in server.join()
    assert not server.MEMBERS.exists()


def test_a_server_without_a_leader_is_not_ready(
    server: ModuleType, monkeypatch: pytest.MonkeyPatch
) -> None:
    connected = MagicMock()
    lines = connected.return_value.__enter__.return_value.makefile.return_value.__enter__
    lines.return_value = ["This ZooKeeper instance is not currently serving requests\n"]
    monkeypatch.setattr("ensemble.connected", connected)
    with pytest.raises(ConnectionError, match="not currently serving"):
        server.ready()
    assert not server.SERVED.exists()


def test_a_server_that_has_lost_its_vote_is_not_ready_and_does_not_take_it_back(
    server, monkeypatch
):
    session, state = MagicMock(), {"zk_server_state": "follower"}
    session.return_value.__enter__().members().by_id = {server.ID: server.own("participant")}
    monkeypatch.setattr(server, "Session", session)
    monkeypatch.setattr(server, "monitor", lambda _host: state)
    server.ready()
    server.ready()
    state["zk_server_state"] = "observer"
    with pytest.raises(SystemExit):
        server.ready()
    assert session.call_count == 1


def test_a_check_says_in_plain_words_that_the_server_is_starting(server, monkeypatch, capsys):
    monkeypatch.setattr("sys.argv", ["server.py", "ready"])
    monkeypatch.setattr(
        "ensemble.connected", MagicMock(side_effect=ConnectionRefusedError(111, ""))
    )
    with pytest.raises(SystemExit):
        server.instance.run_command("server.py", {"ready": server.ready})
    assert capsys.readouterr().err.endswith("it is starting, or has stopped\n")


WELL = {
    "zk_server_state": "leader",
    "zk_synced_followers": "2",
    "zk_synced_non_voting_followers": "0",
    "zk_digest_mismatches_count": "0",
    "zk_approximate_data_size": str(380 << 20),
    "zk_outstanding_requests": "100",
    "zk_sum_fsynctime": "9000",
    "zk_cnt_fsynctime": "3",
    "zk_looking_count": "20",
    "zk_connection_rejected": "7",
    "zk_open_file_descriptor_count": "800",
    "zk_max_file_descriptor_count": "1000",
}


@pytest.mark.parametrize(
    ("changed", "key", "words"),
    [
        ({"zk_synced_followers": "1"}, "voters", "2 of 3 voters take part, without server.3 at"),
        ({"zk_synced_non_voting_followers": "1"}, "voters", "2 of 3 voters"),
        ({"zk_digest_mismatches_count": "1"}, "digest", "DIFFERS"),
        ({"zk_approximate_data_size": str(390 << 20)}, "heap", "768 MB"),
        ({"zk_outstanding_requests": "101"}, "waiting", "requests wait"),
        ({"zk_sum_fsynctime": "9600", "zk_cnt_fsynctime": "4"}, "slow disk", "500 ms"),
        ({"zk_looking_count": "26"}, "elections", "lost the leader"),
        ({"zk_connection_rejected": "8"}, "refusals", "maxClientCnxns"),
        ({"zk_open_file_descriptor_count": "801"}, "files", "1000 files"),
    ],
)
def test_a_server_that_serves_has_faults(server, program, monkeypatch, changed, key, words):
    module, told = program("zookeeper", "zookeeper_alerts"), dict(WELL)
    monkeypatch.setenv("MEMORY_MB", "1024")
    monkeypatch.setenv("JVM_OPTIONS", "")
    monkeypatch.setattr(module, "monitor", lambda host: {} if host == "10.0.0.7" else told)
    server.DATA.mkdir()
    for name in ("currentEpoch", "snapshot.0"):
        (server.DATA / name).touch()
    server.MEMBERS.write_text(LIST)
    faults = module.Faults()
    assert list(faults()) == []
    told |= changed
    (found,) = faults()
    assert found.key == key
    assert words in found.text
    assert len(found.text) <= 300


def ensemble_with(server, monkeypatch, text):
    """Let all peers answer with that list. Return the session, which raises the version."""
    session = MagicMock()
    session.__enter__.return_value = session
    session.members.return_value = server.Members.read(text)

    def change(members):
        session.members.return_value = members._replace(version=members.version + 1)

    session.change.side_effect = change
    monkeypatch.setattr(server, "Session", lambda _host: session)
    return session


def test_a_moved_server_changes_its_address_once_and_keeps_its_vote(server, monkeypatch):
    Path("data/zoo.cfg.dynamic.10000000a").write_text(LIST)
    Path("data/zoo.cfg.dynamic.10000000c.tmp").touch()  # left by a crash
    session = ensemble_with(server, monkeypatch, LIST)
    for _ in range(2):
        server.follow_move()
    assert session.change.call_count == 1
    assert server.latest_members().name == "zoo.cfg.dynamic.10000000b"
    assert "server.2=127.0.0.1:2888:2889:participant" in server.latest_members().read_text()


def test_a_server_that_returns_to_its_former_volume_tells_the_others(server, monkeypatch):
    Path("data/zoo.cfg.dynamic.100000005").write_text(LIST.replace("10.0.0.6", "127.0.0.1"))
    session = ensemble_with(server, monkeypatch, LIST)
    monkeypatch.setenv("MOVED_FROM_IP", "10.0.0.6")
    server.follow_move()
    assert session.members().host(2) == "127.0.0.1"


def test_the_only_server_moves_without_asking_anybody(server):
    file = Path("data/zoo.cfg.dynamic.100000000")
    file.write_text("server.2=10.0.0.6:2888:2889:participant\n")
    server.follow_move()
    assert file.read_text() == "server.2=127.0.0.1:2888:2889:participant\n"


def test_a_removed_server_does_not_come_back_by_a_move(server, monkeypatch):
    without = LIST.replace("server.2=10.0.0.6:2888:2889:participant\n", "")
    Path("data/zoo.cfg.dynamic.10000000a").write_text(without)
    session = ensemble_with(server, monkeypatch, without)
    server.follow_move()
    session.change.assert_not_called()


@pytest.mark.parametrize(
    ("answer", "has_data", "members"), [(OSError, True, 1), (None, True, 3), (OSError, False, 3)]
)
def test_only_a_server_with_data_goes_on_alone_and_only_without_a_leader(
    server, monkeypatch, answer, has_data, members
):
    server.write_members(server.Members.read(LIST))
    for file in (server.FIRST, server.SERVED) if has_data else (server.FIRST,):
        file.touch()
    monkeypatch.setattr(server, "Session", MagicMock(side_effect=answer))
    proposed = Path("data/zoo.cfg.dynamic.next")
    proposed.write_text(LIST)
    server.go_on_alone()
    assert proposed.exists() == (members == 3)
    assert len(server.Members.read(server.latest_members().read_text()).by_id) == members
    assert not server.FIRST.exists()
