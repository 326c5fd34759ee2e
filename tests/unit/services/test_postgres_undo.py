"""Which member of services/postgres leads after a restore was undone, and on which timeline."""

from datetime import UTC, datetime

import pytest
import wal
from wal_rules import PROMOTED, continues, timeline_at

RESTORED = "1\t0/3000100\tbefore 2026-01-01 00:00:00+00\n\n"
HISTORIES = {
    2: RESTORED,
    3: f"{RESTORED}2\t0/4000100\t{PROMOTED}\n",
    4: f"1\t0/5000100\t{PROMOTED}\n",  # the restore is undone
    5: f"1\t0/5000100\t{PROMOTED}\n\n4\t0/6000100\t{PROMOTED}\n",
    6: f"{RESTORED}2\t0/4000100\t{PROMOTED}\n\n3\t0/7000100\t{PROMOTED}\n",  # and that, too
}


@pytest.fixture
def undo(program, monkeypatch):
    monkeypatch.syspath_prepend(wal.__file__.rpartition("/")[0])
    return program("postgres", "undo")


def day(number):
    return datetime(2026, 1, number, tzinfo=UTC)


@pytest.mark.parametrize(("own", "followed"), [(1, [4, 5]), (2, [3, 6]), (3, [6]), (5, [])])
def test_a_standby_follows_only_its_own_failovers(own, followed):
    assert [each for each, history in HISTORIES.items() if continues(history, own)] == followed


@pytest.mark.parametrize(
    ("wanted", "pruned", "timeline"),
    [(1, 0, 1), (2, 0, 3), (3, 0, 3), (4, 0, 5), (7, 0, 6), (5, 2, 5), (5, 4, 3)],
)
def test_a_time_belongs_to_the_data_that_served_then(wanted, pruned, timeline):
    def began(timeline, _):
        return None if timeline == pruned else day(timeline)

    assert timeline_at(day(wanted), 1, HISTORIES, began) == timeline


@pytest.mark.parametrize(
    ("found", "has_waited", "leaders"),
    [
        ({"a": (1, 5), "b": (1, 9), "c": (1, 9)}, False, ["b"]),
        ({"a": (1, 9), "b": (2, 5), "c": (0, 0)}, False, ["b"]),
        ({"a": (1, 5), "b": (1, 9), "c": None}, False, []),
        ({"a": (1, 5), "b": (1, 9), "c": None}, True, ["b"]),
        ({"a": (1, 5), "b": (0, 0), "c": None}, True, []),
        ({"a": (1, 5)}, True, []),
        ({"a": (1, 5), "b": (1, 5), "c": (1, 5), "d": None, "e": None}, True, []),
    ],
)
def test_only_a_member_with_all_acknowledged_writes_leads(undo, found, has_waited, leaders):
    assert [name for name in found if not undo.obstacle(name, found, has_waited)] == leaders


@pytest.mark.parametrize(("recorded", "fits"), [(3, False), (4, True), (5, True)])
def test_records_of_other_data_are_recognized(undo, monkeypatch, tmp_path, recorded, fits):
    (tmp_path / "pg_wal").mkdir()
    (tmp_path / "pg_wal/00000004.history").write_text(HISTORIES[4])
    (tmp_path / "pg_wal/00000005.history").write_bytes(wal.RESERVED)
    switches = undo.wal_rules.switches(HISTORIES[recorded])
    rows = [dict(zip(("TL", "LSN", "Reason"), each, strict=True)) for each in switches]
    monkeypatch.setattr(undo, "DATABASE", tmp_path)
    monkeypatch.setattr(undo, "read", lambda _: rows)
    assert undo.records_fit() == fits


def test_a_leader_that_is_still_to_be_restarted_is_not_ready(program, monkeypatch, tmp_path):
    member = program("postgres", "member")
    monkeypatch.setattr(member, "HELD", tmp_path / "undo.yml")
    monkeypatch.setattr(member, "ask_patroni", lambda _: {"role": "primary"})
    member.require_ready()
    member.HELD.touch()
    with pytest.raises(SystemExit):
        member.require_ready()
