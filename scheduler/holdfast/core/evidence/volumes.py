"""Keeps the last measurement of a volume, and finds out whether the volume runs out of space.

An executor sends a *report* about its volumes once a minute. It measures in two ways: a quick
*probe* of the file system (free space, inodes, faults), and a *count* of the volume's files, which
can take long. `core/tasks/reports.py` passes each report to `measurement_after_report`.
The result of a probe is a `VolumeState`. The result of a count is a `VolumeUse`, with the MB that
the files take (`used`), and the file system's size (`disk`) and free MB (`free`).

A *shortage* begins at one threshold and ends at a lower one, so that a warning does not come and
go. For example, a shortage begins when the files take 90 % of the volume's size, and ends below
85 %. A shortage is also *predicted* if the space will soon be used up at the present growth rate.
"""

from collections.abc import Iterator, Mapping
from dataclasses import dataclass, field, replace
from enum import Enum, auto
from math import inf
from typing import NamedTuple

from holdfast.core.evidence.history import UsageHistory, UsagePoint, growth_rate
from holdfast_executor.contract.report import EVERY_SECONDS
from holdfast_executor.contract.volume_use import NO_SPACE, VolumeState, VolumeUse

STALE_RESULT_SECONDS = 300.0
"""A result that should be renewed once a minute is too old after this many seconds."""

OLD_EXECUTOR_SECONDS = 3600.0
"""The minimum time for which a measurement by an executor up to release 0.4.0 stays valid.

Such an executor sends nothing while it counts files and rests, and does not say for how long.
"""

_OLD_EXECUTOR_PAUSES = 3
"""Such an executor's measurement also stays valid for this many times the pause between its last
two reports, if that is longer."""

_SAME_COUNT_SECONDS = EVERY_SECONDS / 4
"""Two reports are about the same count of files if the times that they give for it differ by less
than this. A report only says how long ago the count was, and reports differ in how long they
travel. So the computed times are never exactly equal."""


class ShortageThresholds(NamedTuple):
    """The used shares, from 0 to 1, at which a shortage begins and ends."""

    begins: float
    """A shortage begins at this share."""
    ends: float
    """An existing shortage ends below this share."""

    def reached(self, used_share: float, was_short: bool) -> bool:
        """Return whether there is a shortage now. `was_short` is the previous result."""
        return used_share >= (self.ends if was_short else self.begins)


SIZE_USED = ShortageThresholds(0.9, 0.85)
"""For the share of the volume's own size that its files take."""

DISK_USED = ShortageThresholds(0.95, 0.93)
"""For the used share of the file system, which the volume may share with other volumes."""

INODES_USED = ShortageThresholds(0.9, 0.85)
"""For the used share of the file system's inodes."""

TREND_USED = ShortageThresholds(0.5, 0.45)
"""Below this used share nothing is predicted, because a new volume fills fast at first."""

LEAST_MB = 1.0
"""A file system with less free space is full."""

ENOUGH_MB = 4.0
"""A full file system counts as full until it has this much free space."""

ENOUGH_INODES = 16
"""A full file system also counts as full until it has this many free inodes."""

_SMALL_DISK_PARTS = 20
"""LEAST_MB and ENOUGH_MB are limited to the file system's size divided by this number, so that a
tiny file system does not always count as full."""

FULL_WITHIN_SECONDS = 12 * 3600.0
"""A predicted shortage begins when the space will be used up within this time."""

NOT_FULL_WITHIN_SECONDS = 24 * 3600.0
"""A predicted shortage ends when the space will last for this time."""


class VolumeShortage(Enum):
    """The kinds of shortage of a volume."""

    SIZE = auto()
    """The files take most of the volume's own size."""
    DISK = auto()
    """The file system has little free space."""
    INODES = auto()
    """The file system has few free inodes."""
    FULL = auto()
    """The file system accepts no more data."""
    SIZE_SOON = auto()
    """At the present growth rate, the files will soon take the volume's entire size."""
    DISK_SOON = auto()
    """At the present growth rate, the file system will soon be full."""


class FileSystemFault(NamedTuple):
    """A fault of a volume's file system, as the executor reports it."""

    kind: str
    """A code from the executor's `volume_use.py`, such as "read-only", or from a later release."""
    since: float
    """When the fault began, in seconds since the epoch."""
    error: str
    """The error message of the operating system."""


@dataclass(frozen=True, slots=True)
class VolumeMeasurement:
    """The state of a volume according to its executor. Times are seconds since the epoch.

    The last `VolumeUse`, with the size of the volume's files, is kept in `ledger.observed`.
    """

    reported_at: float = 0.0
    """When the last report arrived."""
    probed_at: float = 0.0
    """When the file system last answered a probe."""
    probe_expires: float = inf
    """When that probe becomes too old to rely on."""
    counted_at: float | None = None
    """When the executor last counted the files; None if it never has."""
    count_expires: float = inf
    """When that count becomes too old to rely on."""
    disk: float = 0.0
    """The size of the file system in MB; 0 if it is not known."""
    free: float = 0.0
    """The free MB of the file system."""
    inodes: int = 0
    """The number of inodes of the file system; 0 if it is not known, or has no limit."""
    inodes_free: int = 0
    """The number of free inodes."""
    deleted: float = 0.0
    """The MB of the volume's use that belong to deleted files which a process still has open."""
    fault: FileSystemFault | None = None
    """The present fault of the file system, if any."""
    epoch: int = 0
    """For a replicated volume, which is an image in Ceph: the number of the launch that has
    mounted it. A later launch has a higher number."""
    hangs_since: float | None = None
    """Since when a write to a replicated volume hangs; None if no write hangs."""
    is_empty: bool = False
    """Whether the last probe found no entry in the volume's directory."""
    stamp_error: str = ""
    """Why the executor could not write the stamp that identifies the volume; "" if it could."""
    history: UsageHistory = field(default_factory=UsageHistory)
    """The used and the free space over the last hours."""
    shortages: Mapping[VolumeShortage, float] = field(default_factory=dict)
    """The present shortages, each with the time at which it began."""
    growth_rates: Mapping[VolumeShortage, float] = field(default_factory=dict)
    """The predicted shortages among them, each with the growth rate in MB per second."""

    @property
    def next_report(self) -> float:
        """When the executor should report again."""
        return self.reported_at + EVERY_SECONDS


def measurement_after_report(
    before: VolumeMeasurement | None,
    size_mb: float,
    use: VolumeUse | None,
    state: VolumeState | None,
    now: float,
) -> VolumeMeasurement:
    """Return the state of a volume of `size_mb` after a report. `before` is the previous state.

    `use` is the result of the count, and `state` the result of the probe. Either may be missing
    from the report. An executor up to release 0.4.0 sends only `use`.
    """
    measurement = before or VolumeMeasurement()
    if state is not None:
        measurement = _with_times_and_flags(measurement, state, now)
        measurement = _with_file_system_state(measurement, state, now)
    else:
        # An old executor reports right after each count, so all results are from now.
        pause = now - before.reported_at if before else 0.0
        measurement = replace(
            measurement,
            reported_at=now,
            probed_at=now,
            probe_expires=now + max(OLD_EXECUTOR_SECONDS, _OLD_EXECUTOR_PAUSES * pause),
            counted_at=now,
            count_expires=inf,
        )
    if use is not None:
        point = UsagePoint(measurement.counted_at or now, use.used, use.free)
        history = measurement.history.with_point(point)
        measurement = replace(measurement, disk=use.disk, free=use.free, history=history)

    used_mb = use.used if use else _last_used_mb(measurement)
    growth_rates = dict(_predicted_shortages(measurement, size_mb, used_mb))
    kinds = [*current_shortages(measurement, size_mb, used_mb), *growth_rates]
    short_since = {kind: measurement.shortages.get(kind, now) for kind in kinds}
    return replace(measurement, shortages=short_since, growth_rates=growth_rates)


def current_shortages(
    measurement: VolumeMeasurement, size_mb: float, used_mb: float
) -> Iterator[VolumeShortage]:
    """Yield the shortages that a volume of `size_mb` has now, without the predicted ones."""
    previous = measurement.shortages
    if SIZE_USED.reached(used_mb / size_mb, VolumeShortage.SIZE in previous):
        yield VolumeShortage.SIZE
    if measurement.disk:
        disk_share = 1 - measurement.free / measurement.disk
        if DISK_USED.reached(disk_share, VolumeShortage.DISK in previous):
            yield VolumeShortage.DISK
    inode_share = 1 - measurement.inodes_free / measurement.inodes if measurement.inodes else 0.0
    if INODES_USED.reached(inode_share, VolumeShortage.INODES in previous):
        yield VolumeShortage.INODES
    if _is_full(measurement):
        yield VolumeShortage.FULL


def _is_full(measurement: VolumeMeasurement) -> bool:
    """Return whether the file system lacks space or inodes, or has refused a write as full."""
    was_full = VolumeShortage.FULL in measurement.shortages
    needed_mb = min(ENOUGH_MB if was_full else LEAST_MB, measurement.disk / _SMALL_DISK_PARTS)
    if measurement.disk and measurement.free < needed_mb:
        return True
    needed_inodes = ENOUGH_INODES if was_full else 1
    if measurement.inodes and measurement.inodes_free < needed_inodes:
        return True
    return measurement.fault is not None and measurement.fault.kind == NO_SPACE


def _with_times_and_flags(
    measurement: VolumeMeasurement, state: VolumeState, now: float
) -> VolumeMeasurement:
    """Return the measurement with the fields that each report has.

    A report gives times in seconds relative to itself, because the clocks of the machines may
    differ: `..._ago` is in the past, `..._for` has lasted so long, and `count_due` is the time
    until the next count. `state.disk` is 0 if the file system has never answered a probe.
    """
    probed_at = now - state.probed_ago
    counted_at = measurement.counted_at
    if state.counted_ago is not None:
        reported_count_time = now - state.counted_ago
        if abs(reported_count_time - (counted_at or 0.0)) >= _SAME_COUNT_SECONDS:
            counted_at = reported_count_time
    return replace(
        measurement,
        reported_at=now,
        probed_at=probed_at,
        probe_expires=probed_at + STALE_RESULT_SECONDS,
        counted_at=counted_at,
        count_expires=now + state.count_due + STALE_RESULT_SECONDS,
        deleted=state.deleted,
        is_empty=bool(state.disk) and not (state.has_files or state.fault),
        stamp_error=state.stamp_error,
        epoch=state.epoch,
        hangs_since=now - state.hangs_for if state.hangs_for > 0 else None,
    )


def _with_file_system_state(
    measurement: VolumeMeasurement, state: VolumeState, now: float
) -> VolumeMeasurement:
    """Return the measurement with the space, the inodes and the fault of the file system.

    If the file system has not answered this executor yet, the previous values stay.
    """
    has_answered = bool(state.disk)
    if has_answered:
        measurement = replace(
            measurement,
            disk=state.disk,
            free=state.free,
            inodes=state.inodes,
            inodes_free=state.inodes_free,
        )
    if not state.fault:
        return replace(measurement, fault=None) if has_answered else measurement
    since = now - state.fault_for
    if measurement.fault is not None and measurement.fault.kind == state.fault:
        since = measurement.fault.since
    return replace(measurement, fault=FileSystemFault(state.fault, since, state.error))


def _last_used_mb(measurement: VolumeMeasurement) -> float:
    points = measurement.history.points()
    return points[-1].used if points else 0.0


def _predicted_shortages(
    measurement: VolumeMeasurement, size_mb: float, used_mb: float
) -> Iterator[tuple[VolumeShortage, float]]:
    """Yield each shortage that comes soon at the present growth, with the rate in MB per second.

    A prediction begins only if the use grew fast enough during the entire period (the lowest rate).
    It then lasts while the median rate is fast enough.
    """
    for kind, taken_mb, total_mb in (
        (VolumeShortage.SIZE_SOON, used_mb, size_mb),
        (VolumeShortage.DISK_SOON, measurement.disk - measurement.free, measurement.disk),
    ):
        was_short = kind in measurement.shortages
        if not total_mb or not TREND_USED.reached(taken_mb / total_mb, was_short):
            continue
        points = measurement.history.points()
        if kind is VolumeShortage.SIZE_SOON:
            rate = growth_rate([(point.at, point.used) for point in points])
        else:  # the use of the file system grows as fast as its free space shrinks
            rate = growth_rate([(point.at, -point.free) for point in points])
        horizon_seconds = NOT_FULL_WITHIN_SECONDS if was_short else FULL_WITHIN_SECONDS
        mb_per_second = rate.median if was_short else rate.lowest
        if mb_per_second > 0 and total_mb - taken_mb < mb_per_second * horizon_seconds:
            yield kind, rate.median
