"""The disruption check of services/etcd, in states that real members are hard to hold in."""

from types import SimpleNamespace


def test_an_election_is_waited_for_but_a_stuck_member_may_restart(program, monkeypatch) -> None:
    watch = program("etcd", "watch")
    voters = [watch.Voter(str(n), f"etcd-{n}", "", "") for n in range(3)]
    monkeypatch.setenv("PEER_PORT", "1")
    monkeypatch.setattr(watch, "voters_at", lambda _url: ("cluster", voters))
    monkeypatch.setattr(watch, "probe", lambda *_: (set(voters[:2]), set()))  # two run, none serves
    check = watch.Check()

    def refusal(at):
        monkeypatch.setattr(watch, "time", SimpleNamespace(monotonic=lambda: at))
        return check.may_stop(SimpleNamespace(pod="etcd-1"))

    assert "electing a leader" in refusal(0)
    assert "electing a leader" in refusal(5)
    assert refusal(15) == ""
    assert "electing a leader" in refusal(3600), "that is another election"
