"""The record of a failure drill: what it hit, what the probe saw, and the verdict.

Times are seconds since the epoch, and None for what has not happened.
"""

from collections.abc import Sequence
from dataclasses import dataclass
from enum import StrEnum

from holdfast.codec import Codec
from holdfast.core.records.failures import LastFailure
from holdfast.service.model import DrillSpec

DRILLS = "drills/"
KEPT_RUNS = 30
BY_SCHEDULE = "schedule"


class Phase(StrEnum):
    """How far a drill is. One that fails or is stopped still goes through those that remain."""

    STARTING = "starting"  # the probe shows that it writes and reads back
    FAULT = "fault"
    UNDOING = "undoing"
    RECOVERING = "recovering"
    READING = "reading"
    ENDED = "ended"


class Result(StrEnum):
    PASSED = "passed"
    FAILED = "failed"
    STOPPED = "stopped"  # by an operator or another change, and no check has failed


class Check(StrEnum):
    """What a drill has to show."""

    PLACEMENT = "placement"  # no host or zone has more than the service can do without
    PROBE = "probe"  # before the fault it writes, and reads back what it wrote
    FAULT = "fault"  # it took effect
    NOTICED = "noticed"  # a condition showed it
    TOLD = "told"  # a receiver accepted a notification
    GAP = "gap"  # writes never paused for longer than `max-gap`
    OTHERS = "others"  # no other instance went down
    UNDONE = "undone"  # the fault is over
    RECOVERY = "recovery"  # all was well again within `max-recovery`
    DATA = "data"  # each acknowledged write was read back


@dataclass(frozen=True, slots=True)
class Finding:
    """The outcome of a check. A check that does not apply, or was not reached, has none."""

    check: Check
    passed: bool
    text: str
    at: float


class Happening(StrEnum):
    """The kinds of entries in the timeline."""

    BEGAN = "began"
    FAULT = "fault"
    NOTICED = "noticed"
    TOLD = "told"
    LEADER = "leader"
    SCHEDULER = "scheduler"
    UNDONE = "undone"
    WELL = "well"
    FAILED = "failed"
    STOPPED = "stopped"
    ENDED = "ended"


@dataclass(frozen=True, slots=True)
class Moment:
    at: float
    kind: Happening
    text: str


@dataclass(frozen=True, slots=True)
class Writes:
    """The numbers from `first` to `last`, which were acknowledged between `began` and `ended`."""

    first: int
    last: int
    began: float
    ended: float

    @property
    def count(self) -> int:
        return self.last - self.first + 1


@dataclass(frozen=True, slots=True)
class Place:
    """The executor of an instance, and those of its tasks that a drill is concerned with."""

    instance: str
    host: str
    agent_id: str
    executor_id: str
    task_ids: tuple[str, ...]


@dataclass(frozen=True, slots=True)
class Writer:
    """One job of the probe that writes. Its executor last reported when it was `heard`.

    It has sent `sent` numbers, and `failure` is its last error.
    """

    job: int
    place: Place
    acknowledged: tuple[Writes, ...] = ()
    sent: int = 0
    heard: float | None = None
    ended: bool = False
    failure: str = ""


@dataclass(frozen=True, slots=True)
class Before:
    """How a task had failed before the drill hit it."""

    instance: str
    task: str
    task_id: str
    failures: int
    failed: LastFailure | None


@dataclass(frozen=True, slots=True)
class DrillRun:
    """One run of the drill `spec`, which `words` describes. `by` is who ordered it.

    `targets` are the instances that it hits, on `hosts` and in `zone` if it hits those. `only_copy`
    says that no other instance can serve for them. `expects_failure` is False for a fault that
    nobody needs to be told of. The fault was `ordered_at`, is proven since `fault_at`, and ends by
    itself at `deadline`. `stopped` says why it was cut short. `jobs` counts those of the probe,
    whose writes are known until `observed`. `lost` is None until they were read back.
    """

    id: str
    spec: DrillSpec
    by: str
    words: str
    began: float
    config_id: str
    number: int = 0
    """Counts the runs of the service."""
    targets: tuple[Place, ...] = ()
    hosts: tuple[str, ...] = ()
    zone: str = ""
    only_copy: bool = False
    expects_failure: bool = True
    phase: Phase = Phase.STARTING
    phase_at: float = 0.0
    ordered_at: float | None = None
    deadline: float | None = None
    fault_at: float | None = None
    noticed_at: float | None = None
    told_at: float | None = None
    undone_at: float | None = None
    well_at: float | None = None
    ended_at: float | None = None
    stopped: str = ""
    cancelled: bool = False
    """An operator has stopped it."""
    jobs: int = 0
    writers: tuple[Writer, ...] = ()
    observed: float | None = None
    before: tuple[Before, ...] = ()
    lost: tuple[Writes, ...] | None = None
    lost_count: int = 0
    """Of all lost writes: `lost` names the first ranges only."""
    findings: tuple[Finding, ...] = ()
    timeline: tuple[Moment, ...] = ()
    seen: bool = False
    """An operator has taken note that it failed."""

    @property
    def name(self) -> str:
        return self.spec.name

    @property
    def is_running(self) -> bool:
        return self.phase is not Phase.ENDED

    @property
    def instances(self) -> tuple[str, ...]:
        """The names of the instances that it hits."""
        return tuple(each.instance for each in self.targets)

    @property
    def failures(self) -> tuple[Finding, ...]:
        return tuple(each for each in self.findings if not each.passed)

    @property
    def is_not_undone(self) -> bool:
        """Whether its fault may still be in effect, although its time is over."""
        return self.undone_at is None and any(each.check is Check.UNDONE for each in self.failures)

    @property
    def awaits_undo_by_hand(self) -> bool:
        """Whether its fault is not undone, and nobody has dismissed that."""
        return self.is_not_undone and not self.seen

    @property
    def lacks_writes(self) -> bool:
        """Whether acknowledged writes are lost, or could not be read back."""
        return bool(self.lost) or any(each.check is Check.DATA for each in self.failures)

    @property
    def result(self) -> Result | None:
        """The verdict; None while it runs."""
        if self.is_running:
            return None
        if self.failures:
            return Result.FAILED
        return Result.STOPPED if self.stopped else Result.PASSED


DRILL_RUN = Codec(DrillRun)


def open_failures(runs: Sequence[DrillRun]) -> list[DrillRun]:
    """Return for each drill the failure that nobody has dismissed, and no later run has mended.

    A run that passes mends no writes that were lost or unreadable: it may have been lucky.
    """
    found: dict[str, DrillRun] = {}
    for run in runs:
        has_lost = run.name in found and found[run.name].lacks_writes
        if run.result is Result.FAILED and not run.seen and (run.lacks_writes or not has_lost):
            found[run.name] = run
        elif run.result is Result.PASSED and not has_lost:
            found.pop(run.name, None)
    return list(found.values())
