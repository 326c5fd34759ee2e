"""The record of a plan that starts by itself: what it still has to do, and its latest run."""

from collections.abc import Mapping
from dataclasses import dataclass, field
from enum import StrEnum
from typing import Any

from holdfast.codec import Codec
from holdfast.core.records.runs import Suspension
from holdfast.releases import REQUIRES

TRIGGERS = "triggers/"


class Trigger(StrEnum):
    """What has started a run."""

    SCHEDULE = "schedule"
    GROWTH = "growth"
    CHANGE = "change"
    OPERATOR = "operator"


class RunState(StrEnum):
    """Whether a run is under way, or how it ended."""

    OPEN = "open"
    COMPLETE = "complete"
    FORCED = "forced"
    STOPPED = "stopped"


@dataclass(frozen=True, slots=True)
class PlanRun:
    """One run. Its `number` is that in the overrides of the plan, which have its progress.

    One that is not `whole` had parameters or only some steps, or lost an instance, and proves
    nothing. `counts` are the counts of pods that it takes care of. It is `current` while nothing
    has changed that its tasks get. `timed_out` names the last task that was stopped for its
    `timeout`, at `timed_out_at`.
    """

    number: int
    trigger: Trigger
    began: float
    whole: bool = True
    counts: Mapping[str, int] = field(default_factory=dict)
    current: bool = False
    state: RunState = RunState.OPEN
    ended: float = 0.0
    timed_out: str = ""
    timed_out_at: float = 0.0


@dataclass(frozen=True, slots=True)
class TriggerRecord:
    """Times are seconds since the epoch, and 0 for what is not so.

    The plan has a schedule since `scheduled_at`; its next time is the first after `due_from`.
    `proven` is when the last run began of which every step has done its work.

    `counts` are those of pods that need no run; one has more instances since `grown_at`. `inputs`
    has a mark for each thing that its tasks get, as last seen. One has changed at `changed_at`, and
    no run has ended with it yet; `change` says which.
    """

    plan: str
    run: PlanRun | None = None
    proven: float = 0.0
    suspended: Suspension | None = None
    suspended_at: float = 0.0
    scheduled_at: float = 0.0
    due_from: float = 0.0
    counts: Mapping[str, int] = field(default_factory=dict)
    grown_at: float = 0.0
    inputs: Mapping[str, str] = field(default_factory=dict)
    change: str = ""
    changed_at: float = 0.0

    @property
    def open(self) -> PlanRun | None:
        """The run that is under way, also if it is paused."""
        return self.run if self.run is not None and self.run.state is RunState.OPEN else None


TRIGGER_RECORD = Codec(TriggerRecord)


def triggers_to_json(record: TriggerRecord) -> dict[str, Any]:
    return {**TRIGGER_RECORD.to_json(record), REQUIRES: ["plan-triggers"]}
