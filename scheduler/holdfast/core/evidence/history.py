"""Keeps the disk usage of a volume over the last hours, and computes how fast it grows.

Executors measure their volumes and report the results once a minute. `volumes.py` adds each
measurement to the volume's history, and uses the growth rate to predict a full volume. The history
is kept only in memory. It is packed into bytes, because a service may have thousands of volumes.
"""

import struct
from collections.abc import Iterator, Sequence
from itertools import pairwise
from typing import NamedTuple

STEP_SECONDS = 300.0
"""The minimum distance between two points of a history. Only the newest point may be closer."""

KEPT_SECONDS = 6 * 3600.0
"""How long a history keeps a point."""

TREND_SECONDS = 2 * 3600.0
"""The growth rate is computed from the points of this period."""

LEAST_TREND_SECONDS = 1200.0
"""The points must span this many seconds to give a growth rate."""

_TREND_INTERVALS = 3
"""Into how many intervals the points are divided. Each interval gives one rate."""

_TREND_POINTS = _TREND_INTERVALS + 1
"""How many points are needed to bound these intervals."""

_POINT = struct.Struct("<Iff")
"""The packed form of a point: the time in seconds as an integer, the used MB and the free MB."""


class UsagePoint(NamedTuple):
    """One measurement of a volume."""

    at: float
    """The time of the measurement, in seconds since the epoch."""
    used: float
    """The MB that the files of the volume took."""
    free: float
    """The MB that were free on the volume's file system."""


class UsageHistory(NamedTuple):
    """The measurements of one volume, about one in STEP_SECONDS, and always the newest one."""

    packed: bytes = b""
    """The points in the form `_POINT`, the oldest first. They take less than 1 KB."""

    def points(self) -> list[UsagePoint]:
        """Return the points, the oldest first."""
        return [UsagePoint(*numbers) for numbers in _POINT.iter_unpack(self.packed)]

    def used_mb_over_time(self) -> Iterator[tuple[int, float]]:
        """Yield the time and the used MB of each point, the oldest first."""
        return ((at, round(used, 2)) for at, used, _ in _POINT.iter_unpack(self.packed))

    def with_point(self, point: UsagePoint) -> UsageHistory:
        """Return the history with this point as the newest, and without the expired points.

        A point that is not at least one second later than the newest point is ignored.
        """
        packed = self.packed
        point_size = _POINT.size
        last_two_times = [at for at, _, _ in _POINT.iter_unpack(packed[-2 * point_size :])]
        if last_two_times and point.at < last_two_times[-1] + 1:
            return self
        if len(last_two_times) == 2 and last_two_times[1] - last_two_times[0] < STEP_SECONDS:
            packed = packed[:-point_size]  # this point was kept only because it was the newest
        while packed and _POINT.unpack_from(packed)[0] < point.at - KEPT_SECONDS:
            packed = packed[point_size:]
        return UsageHistory(packed + _POINT.pack(max(0, int(point.at)), point.used, point.free))


class GrowthRate(NamedTuple):
    """How fast an amount grows, in MB per second.

    The rate is measured separately in three consecutive intervals. A single large write raises only
    one of the three rates, and so changes neither field.
    """

    median: float = 0.0
    """The middle one of the three rates."""
    lowest: float = 0.0
    """The lowest of the three rates. It is positive only if the amount grew in all intervals."""


def growth_rate(points: Sequence[tuple[float, float]]) -> GrowthRate:
    """Return how fast an amount has grown lately; zero rates if the points do not suffice.

    `points` are pairs of time and amount, the oldest first.
    """
    recent = [point for point in points if point[0] >= points[-1][0] - TREND_SECONDS]
    if len(recent) < _TREND_POINTS:  # a huge volume is measured seldom, so use older points too
        recent = list(points[-_TREND_POINTS:])
    if len(recent) < _TREND_POINTS or recent[-1][0] - recent[0][0] < LEAST_TREND_SECONDS:
        return GrowthRate()
    # Four evenly spaced points, from the first to the last, bound the three intervals.
    last_index = len(recent) - 1
    bounds = [recent[last_index * number // _TREND_INTERVALS] for number in range(_TREND_POINTS)]
    rates = sorted(
        (end_amount - start_amount) / (end_time - start_time)
        for (start_time, start_amount), (end_time, end_amount) in pairwise(bounds)
    )
    return GrowthRate(median=rates[1], lowest=rates[0])
