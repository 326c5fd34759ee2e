"""After a move the Sentinels forget the former address, but never their quorum."""

import pytest

HOSTS = ("127.0.0.1", "10.0.0.5", "10.0.0.7")
FORMER = "10.0.0.6"


@pytest.fixture
def move(program, monkeypatch, tmp_path):
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("MOVED_FROM_IP", FORMER)
    return program("redis-sentinel", "redis_move")


def sentinels(program, move, monkeypatch, leaders, counts, flags="slave,disconnected", **more):
    """Let Sentinels name these leaders, and know so many of them. Return those that get reset."""
    choice, reset = program("redis-sentinel", "redis_leader"), []

    def sentinel(host, command, _group):
        if command == "reset":
            reset.append(host)
        if command == "master":
            return ["flags", more.get("leader", "master")]
        known = ["name", "a", "ip", HOSTS[2], "flags", "slave"]
        if host in reset:
            return more.get("found", known)
        return [*known, "name", "b", "ip", FORMER, "flags", flags]

    found = [choice.Leader(1, *each) for each in zip(leaders, HOSTS, counts, strict=False)]
    monkeypatch.setattr(move, "ask_sentinels", lambda _hosts: choice.Answers(found, [], []))
    monkeypatch.setattr(move, "sentinel", sentinel)
    return reset


@pytest.mark.parametrize("flags", ["slave,disconnected", "s_down,slave"])
def test_one_sentinel_is_reset_at_a_time(program, move, monkeypatch, flags):
    reset = sentinels(program, move, monkeypatch, [HOSTS[1]] * 3, (3, 3, 3), flags)
    for count in (1, 2, 3):
        assert "was reset" in move.forget_former_address()
        assert reset == list(HOSTS[:count])
    assert move.forget_former_address() == ""


@pytest.mark.parametrize(
    ("leaders", "counts", "waits"),
    [
        ((FORMER, HOSTS[1], HOSTS[1]), (3, 3, 3), True),
        ([HOSTS[1]] * 3, (3, 1, 3), True),
        ([HOSTS[1]] * 2, (3, 3), False),
    ],
    ids=["in a failover", "after a reset", "one is down"],
)
def test_none_is_reset_while_that_could_cost_the_quorum(
    program, move, monkeypatch, leaders, counts, waits
):
    reset = sentinels(program, move, monkeypatch, leaders, counts)
    assert (bool(move.forget_former_address()), reset) == (waits, [])


def test_the_next_reset_waits_until_the_replicas_are_found(program, move, monkeypatch):
    reset = sentinels(program, move, monkeypatch, [HOSTS[1]] * 3, (3, 3, 3), found=[])
    move.forget_former_address()
    assert "has not found the replicas" in move.forget_former_address()
    assert reset == [HOSTS[0]]


def test_a_sentinel_that_runs_a_failover_is_not_reset(program, move, monkeypatch):
    leader = "s_down,o_down,master,failover_in_progress"
    reset = sentinels(program, move, monkeypatch, [HOSTS[1]] * 3, (3, 3, 3), leader=leader)
    assert (bool(move.forget_former_address()), reset) == (True, [])


def test_a_moved_leader_does_not_follow_its_former_address(program, move, monkeypatch):
    server, choice = (program("redis-sentinel", name) for name in ("server", "redis_leader"))
    found = [choice.Leader(1, FORMER, host, 3) for host in HOSTS]
    monkeypatch.setattr(server, "ask_sentinels", lambda _hosts: choice.Answers(found, [], []))
    with pytest.raises(ConnectionError, match="led before its move"):
        server.leader_to_start_with()
