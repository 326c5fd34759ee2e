"""The checker of writes says what a plain set would."""

from hypothesis import given
from hypothesis import strategies as st

from holdfast.core.drills import checker
from holdfast.core.drills.checker import WriteGap
from holdfast.core.drills.probe import MAX_RANGES_PER_WRITER, _join_closest_ranges
from holdfast.core.records.drills import (
    DrillCheck,
    DrillExecutor,
    DrillFinding,
    ProbeWriter,
    WriteRange,
)
from tests.sampling import examples
from tests.simulation.parts.drills.executors import as_ranges
from tests.unit.core.drills.made_up import ran

NUMBER = st.integers(1, 40)
PLACE = DrillExecutor("db-0", "host", "agent", "executor", ("task",))


def numbers(writes):
    return [number for each in writes for number in range(each.first, each.last + 1)]


@examples(100)
@given(st.sets(NUMBER), st.lists(st.tuples(NUMBER, st.integers(0, 8))))
def test_what_is_lost_is_what_was_acknowledged_and_not_found(acknowledged, spans):
    """A read's ranges may overlap, and come in any order."""
    written = [WriteRange(a, b, float(a), float(b)) for a, b in as_ranges(acknowledged)]
    found = [(first, first + more) for first, more in spans]
    lost = checker.lost_writes(written, found)
    assert numbers(written) == sorted(acknowledged)
    assert numbers(lost) == sorted(acknowledged - {n for a, b in found for n in range(a, b + 1)})
    assert all((each.began, each.ended) == (each.first, each.last) for each in lost)


@examples(50)
@given(st.lists(st.tuples(NUMBER, st.integers(0, 5)), min_size=1))
def test_gaps_are_the_seconds_in_which_no_writer_had_an_answer(spans):
    written = [WriteRange(1, 1, began, began + more) for began, more in sorted(spans)]
    busy = {second for each in written for second in range(each.began, each.ended)}
    gaps = checker.find_gaps(written, since=0, until=50)
    idle = [second for gap in gaps for second in range(gap.began, gap.ended)]
    assert idle == [second for second in range(written[0].began, 50) if second not in busy]


def test_a_gap_counts_whole_if_it_ends_after_the_fault():
    written = [WriteRange(1, 1, 0, 1), WriteRange(2, 2, 4, 5), WriteRange(3, 3, 9, 10)]
    assert checker.find_gaps(written, since=6) == [WriteGap(5, 9)]


def test_the_figures_of_a_run():
    one = ProbeWriter(1, PLACE, (WriteRange(1, 10, 0, 10), WriteRange(14, 20, 17, 20)), sent=20)
    other = ProbeWriter(2, PLACE, (WriteRange(101, 105, 5, 12),), sent=6)
    times = {"ordered_at": 9.0, "fault_at": 10.0, "noticed_at": 9.5, "told_at": 13.0}
    run = ran(1, writers=(one, other), observed=20.0, lost=(), **times)
    assert checker.drill_figures(run) == (22, 4, 0, 5, 0.0, 3.0, None)


def test_the_time_until_all_was_well_needs_a_passed_recovery():
    times = {"ordered_at": 9.0, "fault_at": 10.0, "well_at": 14.0}
    recovered = (DrillFinding(DrillCheck.RECOVERY, True, "all was well again", 14.0),)
    assert checker.drill_figures(ran(1, **times, findings=recovered)).seconds_until_recovered == 4.0
    assert (
        checker.drill_figures(
            ran(1, **times, stopped="on the order of an operator")
        ).seconds_until_recovered
        is None
    )


def test_what_was_not_read_back_or_never_began_is_unknown():
    assert checker.drill_figures(ran(1)) == (0, 0, None, None, None, None, None)


def test_only_the_first_ranges_are_named():
    writes = [WriteRange(1, 3, 0, 0), WriteRange(5, 5, 0, 0), WriteRange(9, 9, 0, 0)]
    assert (checker.format_ranges(writes), checker.format_ranges(writes, 2)) == (
        "1-3, 5, 9",
        "1-3, 5, ...",
    )


def test_a_long_record_keeps_all_numbers_and_the_longest_pause():
    firsts = [number for number in range(1, 300) if number != 50]
    times = [number + 30.0 * (number > 200) for number in firsts]
    stretches = [WriteRange(n, n, at, at) for n, at in zip(firsts, times, strict=True)]
    kept = _join_closest_ranges(stretches)
    assert (len(kept), numbers(kept)) == (MAX_RANGES_PER_WRITER, firsts)
    assert max(gap.seconds for gap in checker.find_gaps(kept, 0)) == 31
