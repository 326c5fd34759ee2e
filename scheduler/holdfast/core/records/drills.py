"""The stored record of a failure drill: its targets, the writes of its probe, and its verdict.

A drill causes a fault on purpose, for example by killing a task. Meanwhile a probe, which is a test
client, writes consecutive numbers to the service. The drill then undoes the fault, waits for the
service to recover, and reads the numbers back. `core/drills/` runs the drill and updates this
record, so that another scheduler can continue the drill after a takeover.

The drill also checks that the scheduler shows the fault as a *condition*, which is a problem listed
for operators, and that it notifies a *receiver*, such as a webhook. `open_failures` finds the
failed runs that operators must still look at.

Times are in seconds since the epoch. A time is None while its event has not happened. The names of
all fields are stored keys.
"""

from collections.abc import Sequence
from dataclasses import dataclass
from enum import StrEnum

from holdfast.codec import Codec
from holdfast.core.records.failures import LastFailure
from holdfast.service.model import DrillSpec

DRILLS_FOLDER = "drills/"
"""The folder of the `DrillRun` records in ZooKeeper."""

KEPT_RUNS = 30
"""The number of recent runs that a service keeps."""

BY_SCHEDULE = "schedule"
"""The value of `DrillRun.by` for a run that the schedule has started."""


class DrillPhase(StrEnum):
    """The phases of a drill, in order. A failed or stopped drill still passes the later phases."""

    STARTING = "starting"
    """The probe shows that it can write and read back."""
    FAULT = "fault"
    """The fault is being caused, or is in effect."""
    UNDOING = "undoing"
    """The fault is being undone."""
    RECOVERING = "recovering"
    """The drill waits until the service is healthy again."""
    READING = "reading"
    """The probe reads its writes back."""
    ENDED = "ended"


class DrillResult(StrEnum):
    """The verdict of a drill that has ended."""

    PASSED = "passed"
    FAILED = "failed"
    """At least one check has failed."""
    STOPPED = "stopped"
    """An operator or another change has cut the drill short, and no check has failed."""


class DrillCheck(StrEnum):
    """The checks of a drill. Each member says what must be true for the check to pass."""

    PLACEMENT = "placement"
    """No host or zone has more instances than the service can do without."""
    PROBE = "probe"
    """Before the fault, the probe writes and reads back its writes."""
    FAULT = "fault"
    """The fault took effect."""
    NOTICED = "noticed"
    """The scheduler showed the fault as a condition, which is a problem listed for operators."""
    TOLD = "told"
    """A receiver accepted a notification about the fault."""
    GAP = "gap"
    """Writes never paused for longer than `max-gap` in svc.yml."""
    OTHERS = "others"
    """No instance other than the targets went down."""
    UNDONE = "undone"
    """The fault is over."""
    RECOVERY = "recovery"
    """The service was healthy again within `max-recovery` in svc.yml."""
    DATA = "data"
    """Each acknowledged write was read back."""


@dataclass(frozen=True, slots=True)
class DrillFinding:
    """The outcome of a check. A check that does not apply, or was not reached, has no finding."""

    check: DrillCheck
    passed: bool
    text: str
    """The outcome as a message for operators."""
    at: float
    """When the check was decided."""


class TimelineEntryKind(StrEnum):
    """The kinds of entries in a drill's timeline."""

    BEGAN = "began"
    """The drill has begun."""
    FAULT = "fault"
    """Something has happened with the fault, for example it took effect."""
    NOTICED = "noticed"
    """The scheduler has shown the fault to operators as a condition."""
    TOLD = "told"
    """A receiver has accepted a notification."""
    LEADER = "leader"
    """An instance has become the service's leader."""
    SCHEDULER = "scheduler"
    """Another scheduler continues the drill."""
    UNDONE = "undone"
    """The fault is over."""
    WELL = "well"
    """No condition is open, and writes are acknowledged."""
    FAILED = "failed"
    """A check has failed."""
    STOPPED = "stopped"
    """The drill was cut short."""
    ENDED = "ended"
    """The drill has ended."""


@dataclass(frozen=True, slots=True)
class TimelineEntry:
    """One entry in a drill's timeline."""

    at: float
    kind: TimelineEntryKind
    text: str
    """The event as a message for operators."""


@dataclass(frozen=True, slots=True)
class WriteRange:
    """A range of consecutive numbers that the probe wrote, and that the service acknowledged."""

    first: int
    """The first number of the range."""
    last: int
    """The last number of the range, inclusive."""
    began: float
    """The beginning of the period in which these writes were acknowledged."""
    ended: float
    """The end of that period."""

    @property
    def count(self) -> int:
        return self.last - self.first + 1


@dataclass(frozen=True, slots=True)
class DrillExecutor:
    """The executor of an instance that a drill hits, or in which the probe runs."""

    instance: str
    """The name of the instance, such as `db-0`."""
    host: str
    """The hostname of the agent."""
    agent_id: str
    executor_id: str
    task_ids: tuple[str, ...]
    """The ids of those tasks of the instance that the drill is concerned with."""


@dataclass(frozen=True, slots=True)
class ProbeWriter:
    """One job of the probe that writes numbers."""

    job: int
    """The number of the job within the run."""
    place: DrillExecutor
    """The executor that runs the job."""
    acknowledged: tuple[WriteRange, ...] = ()
    """The writes that the service has acknowledged."""
    sent: int = 0
    """How many numbers the job has sent, acknowledged or not."""
    heard: float | None = None
    """When the executor last reported on the job."""
    ended: bool = False
    """Whether the job has ended."""
    failure: str = ""
    """The job's last error; "" if it had none."""


@dataclass(frozen=True, slots=True)
class FailuresBeforeDrill:
    """A task's failures before the drill hit it.

    The drill restores these values afterwards, so that its own fault does not count as a crash.
    """

    instance: str
    """The name of the task's instance."""
    task: str
    """The name of the task."""
    task_id: str
    """The id of the launch that the drill hit."""
    failures: int
    """The previous value of `Task.failure_count`."""
    failed: LastFailure | None
    """The previous value of `Task.last_failure`."""


@dataclass(frozen=True, slots=True)
class DrillRun:
    """One run of a drill."""

    id: str
    spec: DrillSpec
    """The definition of the drill: its fault and its limits."""
    by: str
    """The operator who started the run, or `BY_SCHEDULE`."""
    words: str
    """A description of the drill for operators."""
    began: float
    """When the run began."""
    config_id: str
    """The id of the service's definition when the run began."""
    number: int = 0
    """The position of this run among all drill runs of the service."""
    targets: tuple[DrillExecutor, ...] = ()
    """The instances that the fault hits."""
    hosts: tuple[str, ...] = ()
    """The hostnames that the fault hits, if it hits entire hosts."""
    zone: str = ""
    """The zone that the fault hits, if it hits an entire zone."""
    only_copy: bool = False
    """Whether no other instance can serve in place of the targets."""
    expects_failure: bool = True
    """False for a fault of which operators need not be notified."""
    phase: DrillPhase = DrillPhase.STARTING
    phase_at: float = 0.0
    """When the present phase began."""
    ordered_at: float | None = None
    """When the scheduler requested the fault."""
    deadline: float | None = None
    """When the fault ends by itself."""
    fault_at: float | None = None
    """Since when the fault is proven to be in effect."""
    noticed_at: float | None = None
    """When the scheduler first showed the fault as a condition."""
    told_at: float | None = None
    """When a receiver first accepted a notification."""
    undone_at: float | None = None
    """When the fault was over."""
    well_at: float | None = None
    """When the service was healthy again."""
    ended_at: float | None = None
    """When the run ended."""
    stopped: str = ""
    """Why the run was cut short; "" if it was not."""
    cancelled: bool = False
    """Whether an operator has stopped the run."""
    jobs: int = 0
    """How many jobs the probe has started."""
    writers: tuple[ProbeWriter, ...] = ()
    """The probe's jobs that write."""
    observed: float | None = None
    """The time until which the probe's writes are known."""
    before: tuple[FailuresBeforeDrill, ...] = ()
    """The failures that the targets' tasks had before the fault."""
    lost: tuple[WriteRange, ...] | None = None
    """The acknowledged writes that were lost, cut off after the first ranges. It is None until the
    probe has read its writes back."""
    lost_count: int = 0
    """The number of all lost writes, also of those that `lost` does not list."""
    findings: tuple[DrillFinding, ...] = ()
    """The outcomes of the checks so far."""
    timeline: tuple[TimelineEntry, ...] = ()
    """The events of the run, for operators."""
    seen: bool = False
    """Whether an operator has dismissed the failure of this run."""

    @property
    def name(self) -> str:
        """The name of the drill. All runs of one drill have the same name."""
        return self.spec.name

    @property
    def is_running(self) -> bool:
        return self.phase is not DrillPhase.ENDED

    @property
    def instances(self) -> tuple[str, ...]:
        """The names of the instances that the fault hits."""
        return tuple(target.instance for target in self.targets)

    @property
    def failures(self) -> tuple[DrillFinding, ...]:
        """The findings of the checks that have failed."""
        return tuple(finding for finding in self.findings if not finding.passed)

    @property
    def fault_may_persist(self) -> bool:
        """Whether the fault may still be in effect, although its time is over."""
        return self.undone_at is None and self._has_failed(DrillCheck.UNDONE)

    @property
    def awaits_undo_by_hand(self) -> bool:
        """Whether the fault may still be in effect, and no operator has dismissed that failure."""
        return self.fault_may_persist and not self.seen

    @property
    def lacks_writes(self) -> bool:
        """Whether acknowledged writes are lost, or could not be read back."""
        return bool(self.lost) or self._has_failed(DrillCheck.DATA)

    @property
    def result(self) -> DrillResult | None:
        """The verdict; None while the drill runs."""
        if self.is_running:
            return None
        if self.failures:
            return DrillResult.FAILED
        return DrillResult.STOPPED if self.stopped else DrillResult.PASSED

    def _has_failed(self, check: DrillCheck) -> bool:
        return any(finding.check is check for finding in self.failures)


DRILL_RUN_CODEC = Codec(DrillRun)
"""Converts a `DrillRun` to JSON and back."""


def open_failures(runs: Sequence[DrillRun]) -> list[DrillRun]:
    """Return the failed runs that still need an operator's attention, at most one for each drill.

    `runs` has the oldest run first. A failure is closed when an operator dismisses it, or when a
    later run of the same drill passes. But a failure with lost or unreadable writes stays open
    after a run that passes, because that run may have been lucky. Only a later run that also lacks
    writes replaces it in the result.
    """
    failure_by_drill: dict[str, DrillRun] = {}
    for run in runs:
        open_failure = failure_by_drill.get(run.name)
        data_loss_is_open = open_failure is not None and open_failure.lacks_writes
        if run.result is DrillResult.FAILED and not run.seen:
            if run.lacks_writes or not data_loss_is_open:
                failure_by_drill[run.name] = run
        elif run.result is DrillResult.PASSED and not data_loss_is_open:
            failure_by_drill.pop(run.name, None)
    return list(failure_by_drill.values())
