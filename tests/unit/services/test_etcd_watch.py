"""The watch of services/etcd, in states that real members are hard to hold in."""

from types import SimpleNamespace


def test_an_election_is_waited_for_but_a_stuck_member_may_restart(program, monkeypatch) -> None:
    watch = program("etcd", "watch")
    voters = [program("etcd", "etcd_members").Member(str(n), f"etcd-{n}", "", "") for n in range(3)]
    monkeypatch.setattr(watch, "known_members", lambda: ("cluster", voters))
    monkeypatch.setattr(watch, "probe", lambda *_: (set(voters[:2]), set()))  # two run, none serves
    check = watch.Check()

    def refusal(at):
        monkeypatch.setattr(watch, "time", SimpleNamespace(monotonic=lambda: at))
        return check.may_stop(SimpleNamespace(pod="etcd-1"))

    assert "electing a leader" in refusal(0)
    assert "electing a leader" in refusal(5)
    assert refusal(15) == ""
    assert "electing a leader" in refusal(3600), "that is another election"


def test_a_slow_disk_and_many_elections_count_from_the_first_look(program):
    faults = program("etcd", "etcd_alerts").Faults()

    def keys(writes, slow, elections):
        told = {"etcd_server_leader_changes_seen_total": elections}
        for kind, seconds in (("wal_fsync", 0.512), ("backend_commit", 0.256)):
            name = f"etcd_disk_{kind}_duration_seconds"
            told |= {f"{name}_count": writes, f'{name}_bucket{{le="{seconds}"}}': writes - slow}
        return [each.key for each in (*faults.of_disk(told), *faults.of_elections(told))]

    assert keys(1000, 500, 50) == []
    assert keys(2000, 505, 54) == []
    assert keys(3000, 530, 55) == ["wal_fsync", "backend_commit", "elections"]


def test_own_members_get_time_to_restart_and_to_copy_the_data(program):
    alerts = program("etcd", "etcd_alerts")

    def grace(name, runs, learns=False):
        member = alerts.Member("1f", name, "http://10.0.0.9:2380", "", learns)
        return [each.grace for each in alerts.of_member(member, runs)]

    assert grace("node-2", runs=True) == []
    assert grace("node-2", runs=False) == grace("", runs=False, learns=True) == [300]
    assert grace("node-2", runs=True, learns=True) == [1800]
    assert grace("node-two", runs=True) == grace("", runs=False) == [20]
