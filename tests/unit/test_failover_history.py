"""The checks of `python -m tests.storage.failovers` see what is wrong, and nothing else."""

import pytest

from tests.storage.failovers.history import Write, lost, overlaps

OLD = Write("a", 1, "old", "here", 0, 1)
NEW = Write("c", 3, "new", "there", 10, 11)


@pytest.mark.parametrize(
    ("position", "sent", "acknowledged", "is_overlap"),
    [
        pytest.param(2, 2, 3, False, id="before the failover"),
        pytest.param(2, 2, 20, False, id="stored before, answered after waking"),
        pytest.param(3, 2, 9, True, id="stored after the successor has read the volume"),
        pytest.param(2, 12, 13, True, id="sent when the successor served"),
    ],
)
def test_overlaps(position, sent, acknowledged, is_overlap):
    write = Write("b", position, "old", "here", sent, acknowledged)
    assert overlaps([OLD, NEW, write]) == [write] * is_overlap


def test_a_successor_that_starts_empty_overlaps_with_all_before_it():
    assert overlaps([OLD, NEW, Write("d", 1, "third", "here", 20, 21)]) == [OLD, NEW]


@pytest.mark.parametrize(
    ("kept", "missing"), [("a?c", []), ("a?", [NEW]), ("ac?", [NEW]), ("", [OLD, NEW])]
)
def test_a_write_is_lost_unless_it_is_at_its_position(kept, missing):
    assert lost([OLD, NEW], list(kept)) == missing
