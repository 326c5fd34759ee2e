"""Decisions of services/redis-sentinel when servers are stopped or lost."""

import io
from types import ModuleType
from unittest.mock import Mock
from urllib.error import HTTPError

import pytest

from tests.unit.services.conftest import Program


@pytest.fixture
def server(program: Program) -> ModuleType:
    return program("redis-sentinel", "server")


@pytest.fixture
def choice(program: Program) -> ModuleType:
    return program("redis-sentinel", "redis_leader")


def replicas(leader: int, *offsets: int) -> dict[str, str]:
    """The answer of a leader about its replicas."""
    return {
        **{"master_repl_offset": str(leader), "connected_slaves": str(len(offsets))},
        **{f"slave{n}": f"ip=10.0.0.{n},offset={each},lag=0" for n, each in enumerate(offsets)},
    }


def test_a_leader_hands_over_only_once_replicas_have_all(choice: ModuleType) -> None:
    """Writes were lost when a leader was changed by order (redis 6062)."""
    assert choice.replicas_have_all(replicas(100, 100, 100))
    assert not choice.replicas_have_all(replicas(100, 100, 10))
    assert not choice.replicas_have_all(replicas(100))


def test_an_empty_server_waits_until_another_one_leads(
    choice: ModuleType, monkeypatch: pytest.MonkeyPatch
) -> None:
    """A leader that came back empty emptied its replicas (kubeblocks 10753)."""
    asked: list[tuple[str, ...]] = []
    monkeypatch.setattr(choice, "server", lambda *words: asked.append(words))
    told = [choice.Leader(3, "10.0.0.9", host, 3) for host in ("10.0.0.5", "10.0.0.7")]
    monkeypatch.setattr(choice, "ask_sentinels", lambda _: choice.Answers(told, [], ["10.0.0.7"]))
    monkeypatch.setenv("WATCH_PORT", "6380")
    monkeypatch.setattr(choice.instance, "get", lambda url: "20" if "10.0.0.7" in url else "3")
    assert "10.0.0.9 led, and no other one does" in choice.known_server()
    assert {words[0] for words in asked} == {"10.0.0.7"}, "the one with the latest data may lead"

    told = told[:1]
    assert "has no answer from node-2" in choice.known_server()


def test_no_sentinel_is_reset_during_a_failover(choice, monkeypatch):
    told = [
        choice.Leader(4, "10.0.0.1", "10.0.0.5", 3),
        choice.Leader(4, "10.0.0.7", "10.0.0.7", 3),
    ]
    monkeypatch.setattr(choice, "ask_sentinels", lambda _: choice.Answers(told, [], []))
    monkeypatch.setattr("redis_client.ask", Mock(side_effect=AssertionError))
    assert "do not agree" in choice.known_server()


def test_no_replica_is_chosen_while_one_cannot_tell_how_recent_its_data_is(choice, monkeypatch):
    def answers(status):
        error = HTTPError("", status, "", {}, io.BytesIO(b"node-2 has no answer: LOADING"))
        monkeypatch.setattr(choice.instance, "get", Mock(side_effect=["5", error]))

    monkeypatch.setenv("WATCH_PORT", "6380")
    answers(503)
    with pytest.raises(ConnectionError, match="LOADING"):
        choice.most_recent(["a", "b"])
    answers(404)
    assert choice.most_recent(["a", "b"]) == ["a", "b"], "an earlier release never tells"


def test_a_replica_that_never_had_the_data_is_the_least_recent(server, monkeypatch, tmp_path):
    monkeypatch.chdir(tmp_path)
    server.FILES.mkdir(parents=True)
    (server.FILES / "appendonly.aof.1.incr.aof").touch()
    monkeypatch.setattr(server, "server", lambda *_: ["0"])
    monkeypatch.setattr(server, "replication", lambda _: {})
    assert server.last_write() == "0"
    server.SERVED.touch()  # clients have deleted all keys
    assert int(server.last_write()) == server.files_written() > 0


@pytest.mark.parametrize(("answers", "priority"), [(True, "0"), (False, "100")])
def test_a_replacement_is_advised_only_if_nothing_else_helps(
    server, monkeypatch, answers, priority
):
    """A leader that answers is not lost, and a replica that may lead needs no operator."""
    error = None if answers else server.Silent("10.0.0.5 does not answer")
    monkeypatch.setattr(server, "replication", Mock(side_effect=error))
    said = server.why_no_link({"master_host": "10.0.0.5", "slave_priority": priority})
    assert "leader" in said
    assert "replace" not in said


def test_a_leader_is_believed_if_most_sentinels_that_it_knows_of_answer(
    choice: ModuleType,
) -> None:
    """After a restore the first server is alone; one that is cut off knows of others."""

    def told(sentinels: int) -> object:
        return choice.Leader(3, "10.0.0.5", "10.0.0.5", sentinels)

    assert choice.are_most([told(1)])
    assert not choice.are_most([told(3)])
    assert choice.are_most([told(3), told(2)])
    assert not choice.are_most([])


def test_a_leader_hands_over_through_the_sentinel_of_a_replica(
    choice: ModuleType, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    """Its own Sentinel stops at the same moment, and the other one refuses the first order."""
    orders = []

    def sentinel(host, command, _group):
        if host != "10.0.0.1":
            raise ConnectionError("Connection refused")
        leader = "10.0.0.0" if len(orders) > 1 else "127.0.0.1"
        if command == "failover":
            orders.append(host)
            if len(orders) == 1:
                raise ConnectionError("NOGOODSLAVE")
        if command == "master":
            return f"ip {leader} flags master config-epoch 1 num-other-sentinels 2".split()
        return [leader]

    monkeypatch.setattr(choice, "sentinel", sentinel)
    monkeypatch.setattr(choice, "server", lambda *_: [])
    monkeypatch.setattr(choice, "replication", lambda _: {"role": "master", **replicas(9, 9, 9)})
    choice.hand_over()
    assert len(orders) == 2
    assert "handed the lead to 10.0.0.0" in capsys.readouterr().err


def test_a_leader_that_has_lost_its_quorum_is_no_longer_ready(server, monkeypatch, tmp_path):
    (tmp_path / "data").mkdir()
    monkeypatch.chdir(tmp_path)
    none = ConnectionError("NOQUORUM 1 usable Sentinels")
    monkeypatch.setattr(server, "sentinel", Mock(side_effect=[none, ["OK"], none]))
    monkeypatch.setattr(server, "replication", lambda _host: {"role": "master"})
    monkeypatch.setattr(server, "known_healthy", lambda host: [host])
    server.ready()  # the first one of a new service
    server.ready()
    with pytest.raises(SystemExit):
        server.ready()


def test_a_sentinel_that_is_restarted_in_its_sandbox_has_had_no_quorum(
    server, monkeypatch, tmp_path
):
    (tmp_path / "data").mkdir()
    monkeypatch.chdir(tmp_path)
    server.STATE.touch()
    monkeypatch.setattr(server, "sentinel", Mock(side_effect=[["OK"], ConnectionError()]))
    monkeypatch.setattr(server, "sentinel_settings", lambda _state: [])
    monkeypatch.setattr(server.os, "execvp", Mock())
    server.require_quorum()
    server.run_sentinel()
    server.require_quorum()
    assert server.sentinel.call_count == 2
