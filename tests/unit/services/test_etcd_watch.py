"""The watch of services/etcd, in states that real members are hard to hold in."""

from types import SimpleNamespace
from unittest.mock import Mock

import pytest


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


@pytest.fixture
def hashes(program):
    return program("etcd", "etcd_hashes")


def voters_of(hashes):
    return [hashes.Member(str(n), f"node-{n}", "", "") for n in range(3)]


@pytest.mark.parametrize(
    ("by_number", "latest", "same"),
    [
        ((9, 5, 77), None, True),
        ((9, 5, 78), None, False),
        (None, (9, 5, 77), True),
        ((9, 2, 11), (9, 5, 77), True),
        (None, (8, 2, 11), False),
        (None, (12, 10, 11), None),
        ((9, 7, 11), (9, 7, 11), None),
    ],
)
def test_only_hashes_of_the_same_revisions_or_lost_writes_count(
    hashes, monkeypatch, by_number, latest, same
):
    def hash_at(_member, revision=0):
        if revision and not by_number:
            raise hashes.NoSuchRevision
        return hashes.Hash(*(by_number if revision else latest))

    monkeypatch.setattr(hashes, "hash_at", hash_at)
    member, first = voters_of(hashes)[0], hashes.Hash(9, 5, 77)
    if same is None:
        with pytest.raises(OSError, match="compacted another"):
            hashes.comparable(member, first)
    else:
        assert (hashes.comparable(member, first) == first) == same


@pytest.mark.parametrize("behind", range(3))
def test_lost_writes_are_found_whichever_member_lacks_them(hashes, monkeypatch, behind):
    voters = voters_of(hashes)
    latest = dict.fromkeys(voters, 5) | {voters[behind]: 2}

    def hash_at(member, revision=0):
        if revision > latest[member]:
            raise hashes.NoSuchRevision
        return hashes.Hash(revision or latest[member], -1, 77)

    monkeypatch.setattr(hashes, "hash_at", hash_at)
    monkeypatch.setattr(hashes, "latest_revision", latest.get)
    monkeypatch.setattr(hashes, "reaches_quorum", lambda _: True)
    found = hashes.verdicts(hashes.hashes(voters), 3)
    assert [each for each in voters if found[each]] == [voters[behind]]


def test_a_difference_is_confirmed_and_stays_until_it_is_disproved(hashes, monkeypatch):
    voters, comparison = voters_of(hashes), hashes.Comparison()

    def keys(at, values, leads=True):
        """`values` has a letter for the hash of each voter that serves; None: none may be asked."""
        found = dict(zip(voters, values or "", strict=False))
        error = AssertionError if values is None else None if values else OSError("compacted")
        monkeypatch.setattr(hashes, "hashes", Mock(return_value=found, side_effect=error))
        monkeypatch.setattr(hashes, "time", SimpleNamespace(monotonic=lambda: at))
        alerts = comparison.alerts(voters, set(voters), leads)
        assert all(len(each.text) <= 300 for each in alerts)
        return [each.key for each in alerts]

    assert keys(0, None) == keys(60, None, leads=False) == []
    assert keys(60, "aab") == keys(120, "aaa") == keys(3700, None) == []
    assert keys(3720, "aab") == []
    assert keys(3780, "aab") == ["differs 2"]
    assert keys(8000, "") == keys(8060, "aa") == ["differs 2", "uncompared"]
    assert keys(8120, "abc") == keys(8180, "abc") == ["no majority"]
    assert keys(12000, "baa") == ["differs 0"]
    assert keys(16000, "aaa") == []
