"""Analyses the writes of a drill: which writes are lost, and for how long writes paused.

A *drill* causes a fault on purpose. Meanwhile *writers* (test clients on several executors) write
consecutive numbers to the service, and report which numbers the service has acknowledged. The
drill's record keeps these as ranges, each with the times of its first and last acknowledgement.
After the fault the numbers are read back. An acknowledged number that is missing is a lost write.

All functions are pure. The drill's checks, the API and the metrics call them.
"""

from bisect import bisect_right
from collections.abc import Iterable, Iterator, Sequence
from typing import NamedTuple

from holdfast.core.records.drills import DrillCheck, DrillRun, WriteRange

NumberRanges = Sequence[tuple[int, int]]
"""A set of numbers, as pairs of the first and the last number of a range. Both are included."""


class WriteGap(NamedTuple):
    """A period in which the service acknowledged no write."""

    began: float
    """The time of the last acknowledgement before the gap."""
    ended: float
    """The time of the next acknowledgement, or the end of the observation."""

    @property
    def seconds(self) -> float:
        return self.ended - self.began


class DrillFigures(NamedTuple):
    """The key numbers in the report of a drill."""

    acknowledged: int
    """The number of writes that the service has acknowledged."""
    unanswered: int
    """The number of writes that were sent but not acknowledged. Such a write may exist or not."""
    lost: int | None
    """The number of acknowledged writes that are missing. None until the writes were read back."""
    longest_gap: float | None
    """The longest pause of writes, in seconds. None until the fault was requested."""
    seconds_until_noticed: float | None
    """Seconds from the fault until the service's status showed a problem. None if it has not."""
    seconds_until_notified: float | None
    """Seconds from the fault until a receiver accepted a notification. None if no receiver has."""
    seconds_until_recovered: float | None
    """Seconds from the fault until the service had recovered. None if that was not confirmed."""


def acknowledged_writes(run: DrillRun) -> list[WriteRange]:
    """Return the acknowledged ranges of all writers, sorted by time."""
    ranges: list[WriteRange] = []
    for writer in run.writers:
        ranges.extend(writer.acknowledged)
    return sorted(ranges, key=lambda writes: writes.began)


def count_writes(ranges: Iterable[WriteRange]) -> int:
    """Return how many single writes the ranges contain."""
    return sum(writes.count for writes in ranges)


def lost_writes(acknowledged: Iterable[WriteRange], read_back: NumberRanges) -> list[WriteRange]:
    """Return the acknowledged writes that were not read back. Their times are interpolated.

    Example: 1-10 were acknowledged, and 1-4 and 8-12 were read back. The result is 5-7.
    """
    present = _merge_ranges(read_back)
    lost = []
    for writes in acknowledged:
        for first, last in _missing_numbers(writes, present):
            lost.append(_subrange(writes, first, last))
    return lost


def _merge_ranges(ranges: Iterable[tuple[int, int]]) -> list[tuple[int, int]]:
    """Return the ranges sorted, with overlapping and adjacent ranges joined."""
    merged: list[tuple[int, int]] = []
    for first, last in sorted(ranges):
        if merged and first <= merged[-1][1] + 1:
            previous_first, previous_last = merged[-1]
            merged[-1] = (previous_first, max(last, previous_last))
        else:
            merged.append((first, last))
    return merged


def _missing_numbers(writes: WriteRange, present: NumberRanges) -> Iterator[tuple[int, int]]:
    """Yield the ranges within `writes` that `present` lacks. `present` is sorted and merged."""
    next_expected = writes.first
    # Skip the ranges that end before `writes`. The range before the insertion point may overlap.
    start = max(bisect_right(present, (next_expected, next_expected)) - 1, 0)
    for first, last in present[start:]:
        if first > writes.last:
            break
        if first > next_expected:
            yield next_expected, first - 1
        next_expected = max(next_expected, last + 1)
    if next_expected <= writes.last:
        yield next_expected, writes.last


def _subrange(writes: WriteRange, first: int, last: int) -> WriteRange:
    """Return a part of `writes`. Its times assume that the writes came at an even pace."""
    seconds_per_write = (writes.ended - writes.began) / max(writes.count - 1, 1)
    began = writes.began + (first - writes.first) * seconds_per_write
    ended = writes.began + (last - writes.first) * seconds_per_write
    return WriteRange(first, last, began, ended)


def find_gaps(
    acknowledged: Iterable[WriteRange], since: float, until: float | None = None
) -> list[WriteGap]:
    """Return the gaps between the ranges, as far as they end after the time `since`.

    The ranges must be sorted by time, and may overlap. If `until` is given, the period from the
    last write to `until` is a gap too.
    """
    gaps: list[WriteGap] = []
    last_write_at = None
    for writes in acknowledged:
        if last_write_at is None:
            last_write_at = writes.ended
            continue
        if writes.began > max(last_write_at, since):
            gaps.append(WriteGap(last_write_at, writes.began))
        last_write_at = max(last_write_at, writes.ended)
    if last_write_at is not None and until is not None and until > last_write_at:
        gaps.append(WriteGap(last_write_at, until))
    return gaps


def gaps_since_fault(run: DrillRun) -> list[WriteGap]:
    """Return the gaps between the request for the fault and the writers' latest report."""
    # `ordered_at` is when the fault was requested. The writes are known up to the time `observed`.
    if run.ordered_at is None:
        return []
    return find_gaps(acknowledged_writes(run), since=run.ordered_at, until=run.observed)


def drill_figures(run: DrillRun) -> DrillFigures:
    """Return the key numbers of a drill. The drill may still be running."""

    def seconds_after_fault(at: float | None) -> float | None:
        if at is None or run.fault_at is None:
            return None
        return max(at - run.fault_at, 0.0)

    acknowledged_count = count_writes(acknowledged_writes(run))
    sent_count = sum(writer.sent for writer in run.writers)
    longest_gap = max((gap.seconds for gap in gaps_since_fault(run)), default=0.0)
    # `well_at` is when the drill stopped waiting for the service to be healthy. That alone proves
    # no recovery, because a drill that was stopped ignores open problems. So the check must have
    # passed.
    has_recovered = any(
        finding.check is DrillCheck.RECOVERY and finding.passed for finding in run.findings
    )
    return DrillFigures(
        acknowledged=acknowledged_count,
        unanswered=max(sent_count - acknowledged_count, 0),
        lost=None if run.lost is None else run.lost_count,
        longest_gap=None if run.ordered_at is None else longest_gap,
        seconds_until_noticed=seconds_after_fault(run.noticed_at),
        seconds_until_notified=seconds_after_fault(run.told_at),
        seconds_until_recovered=seconds_after_fault(run.well_at) if has_recovered else None,
    )


def format_ranges(ranges: Sequence[WriteRange], limit: int = 10) -> str:
    """Return the first `limit` ranges as a text such as `1000017-1000040, 2000005`."""
    texts = (
        f"{writes.first}-{writes.last}" if writes.count > 1 else str(writes.first)
        for writes in ranges[:limit]
    )
    ellipsis = ", ..." if len(ranges) > limit else ""
    return ", ".join(texts) + ellipsis
