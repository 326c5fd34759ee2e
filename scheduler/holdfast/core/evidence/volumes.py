"""The last measurement of a volume, and what it runs short of.

Each shortage begins at one limit and ends at a lower one, so that it does not come and go.
"""

from collections.abc import Iterator, Mapping
from dataclasses import dataclass, field, replace
from enum import Enum, auto
from math import inf
from typing import NamedTuple

from holdfast.core.evidence.history import History, Point, growth
from holdfast_executor.contract.report import EVERY_SECONDS
from holdfast_executor.contract.volume_use import NO_SPACE, VolumeState, VolumeUse

SILENT_SECONDS = 300.0
"""Evidence that should come once a minute is too old after so long."""

OLD_EXECUTOR_SECONDS = 3600.0
"""Executors up to 0.4.0 are silent while they count and rest, and do not say for how long. They
get that much time, or three times their last pause."""


class Limits(NamedTuple):
    begins: float
    ends: float

    def reached(self, amount: float, already: bool) -> bool:
        return amount >= (self.ends if already else self.begins)


SIZE_USED = Limits(0.9, 0.85)
DISK_USED = Limits(0.95, 0.93)
INODES_USED = Limits(0.9, 0.85)
TREND_USED = Limits(0.5, 0.45)
"""Shares of the whole. A trend counts only beyond the last: new volumes fill fast at first."""

LEAST_MB, ENOUGH_MB = 1.0, 4.0
ENOUGH_INODES = 16
FULL_WITHIN_SECONDS, NOT_FULL_WITHIN_SECONDS = 12 * 3600.0, 24 * 3600.0


class Short(Enum):
    """What a volume runs short of."""

    SIZE = auto()  # of its own size
    DISK = auto()  # of room on its file system
    INODES = auto()
    FULL = auto()  # its file system takes no more
    SIZE_SOON = auto()
    DISK_SOON = auto()


class Fault(NamedTuple):
    """`kind` is one of the faults in the executor's `volume_use.py`, or one of a later release."""

    kind: str
    since: float
    error: str


@dataclass(frozen=True, slots=True)
class Measured:
    """All that is known of a volume besides its last use. Times are seconds since the epoch.

    Its executor was `heard` last then. Its file system was `probed`, which is too old at
    `probe_expires`; its files were `counted`, which is too old at `count_expires`. `disk`, `free`
    and the inodes are those of its file system; 0 if unknown. `short` has the begin of each
    shortage, and `rates` the MB per second of those that are a trend. Files that are
    `deleted` but still open take so many MB of its use. A write to a replicated volume that is
    mounted with that `epoch` `hangs` since then. It `is_empty` if its folder had no entry.
    """

    heard: float = 0.0
    probed: float = 0.0
    probe_expires: float = inf
    counted: float | None = None
    count_expires: float = inf
    disk: float = 0.0
    free: float = 0.0
    inodes: int = 0
    inodes_free: int = 0
    deleted: float = 0.0
    fault: Fault | None = None
    epoch: int = 0
    hangs: float | None = None
    is_empty: bool = False
    stamp_error: str = ""
    """Why its executor could not write its stamp."""
    history: History = field(default_factory=History)
    short: Mapping[Short, float] = field(default_factory=dict)
    rates: Mapping[Short, float] = field(default_factory=dict)

    @property
    def next_report(self) -> float:
        """When its executor should report again."""
        return self.heard + EVERY_SECONDS


def measured_after(
    before: Measured | None,
    size_mb: float,
    use: VolumeUse | None,
    state: VolumeState | None,
    now: float,
) -> Measured:
    """Return what is known after a report. That of an earlier release has only a `use`."""
    known = before or Measured()
    if state is not None:
        known = _with_state(known, state, now)
    else:
        pause = now - before.heard if before else 0.0
        expires = now + max(OLD_EXECUTOR_SECONDS, 3 * pause)
        known = replace(
            known, heard=now, probed=now, probe_expires=expires, counted=now, count_expires=inf
        )
    if use is not None:
        point = Point(known.counted or now, use.used, use.free)
        known = replace(known, disk=use.disk, free=use.free)
        known = replace(known, history=known.history.with_point(point))
    used = use.used if use else _last_used(known)
    rates = dict(_trends(known, size_mb, used))
    found = [*shortages(known, size_mb, used), *rates]
    return replace(known, short={each: known.short.get(each, now) for each in found}, rates=rates)


def shortages(known: Measured, size_mb: float, used_mb: float) -> Iterator[Short]:
    """Yield what a volume of that size is short of now."""
    short = known.short
    if SIZE_USED.reached(used_mb / size_mb, Short.SIZE in short):
        yield Short.SIZE
    if known.disk and DISK_USED.reached(1 - known.free / known.disk, Short.DISK in short):
        yield Short.DISK
    inodes = 1 - known.inodes_free / known.inodes if known.inodes else 0.0
    if INODES_USED.reached(inodes, Short.INODES in short):
        yield Short.INODES
    least_mb, least_inodes = (ENOUGH_MB, ENOUGH_INODES) if Short.FULL in short else (LEAST_MB, 1)
    if (
        (known.disk and known.free < min(least_mb, known.disk / 20))
        or (known.inodes and known.inodes_free < least_inodes)
        or (known.fault and known.fault.kind == NO_SPACE)
    ):
        yield Short.FULL


def _with_state(known: Measured, state: VolumeState, now: float) -> Measured:
    probed = now - state.probed_ago
    counted = None if state.counted_ago is None else now - state.counted_ago
    if counted is None or abs(counted - (known.counted or 0.0)) < EVERY_SECONDS / 4:
        counted = known.counted  # the same count: reports differ in how long they travel
    known = replace(
        known,
        heard=now,
        probed=probed,
        probe_expires=probed + SILENT_SECONDS,
        counted=counted,
        count_expires=now + state.count_due + SILENT_SECONDS,
        deleted=state.deleted,
        is_empty=bool(state.disk) and not (state.has_files or state.fault),
        stamp_error=state.stamp_error,
        epoch=state.epoch,
        hangs=now - state.hangs_for if state.hangs_for > 0 else None,
    )
    if state.disk:
        known = replace(
            known,
            disk=state.disk,
            free=state.free,
            inodes=state.inodes,
            inodes_free=state.inodes_free,
        )
    if state.fault:
        same = known.fault if known.fault and known.fault.kind == state.fault else None
        since = same.since if same else now - state.fault_for
        return replace(known, fault=Fault(state.fault, since, state.error))
    return replace(known, fault=None) if state.disk else known  # else it has not answered yet


def _last_used(known: Measured) -> float:
    points = known.history.points()
    return points[-1].used if points else 0.0


def _trends(known: Measured, size_mb: float, used_mb: float) -> Iterator[tuple[Short, float]]:
    """Yield the shortages that come soon if it goes on like this, with their MB per second."""
    for kind, taken, whole in (
        (Short.SIZE_SOON, used_mb, size_mb),
        (Short.DISK_SOON, known.disk - known.free, known.disk),
    ):
        already = kind in known.short
        if not whole or not TREND_USED.reached(taken / whole, already):
            continue
        points = known.history.points()
        rate = growth([(p.at, p.used if kind is Short.SIZE_SOON else -p.free) for p in points])
        within = NOT_FULL_WITHIN_SECONDS if already else FULL_WITHIN_SECONDS
        speed = rate.usual if already else rate.steady
        if speed > 0 and whole - taken < speed * within:
            yield kind, rate.usual
