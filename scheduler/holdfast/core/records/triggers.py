"""The stored record of a custom plan that starts automatically: why it is due, and its latest run.

A custom plan in svc.yml may have triggers. The plan then runs on a schedule, after a pod type has
got more instances (for example to rebalance data), or after an input of its tasks has changed.
`core/triggers/` compares this record with the service, and starts the runs.

Times are in seconds since the epoch, and are 0 if their event has not happened. The names of the
fields are stored keys.
"""

from collections.abc import Mapping
from dataclasses import dataclass, field
from enum import StrEnum
from typing import Any

from holdfast.codec import Codec
from holdfast.core.records.backup_runs import Suspension
from holdfast.releases import REQUIRES

TRIGGERS_FOLDER = "triggers/"
"""The folder of the `TriggerRecord`s in ZooKeeper. Each record is named after its plan."""


class Trigger(StrEnum):
    """The event that has started a run."""

    SCHEDULE = "schedule"
    """The plan's schedule was due."""
    GROWTH = "growth"
    """A pod type has got more instances."""
    CHANGE = "change"
    """An input of the plan's tasks has changed."""
    OPERATOR = "operator"
    """An operator has started the plan."""


class RunState(StrEnum):
    """The state of a run."""

    OPEN = "open"
    """The run is under way, or is paused."""
    COMPLETE = "complete"
    """Every step has done its work."""
    FORCED = "forced"
    """The run has ended, but an operator has declared some steps complete."""
    STOPPED = "stopped"
    """The run was stopped before its end."""


@dataclass(frozen=True, slots=True)
class PlanRun:
    """One run of a plan with triggers."""

    number: int
    """The same number as in `PlanOverrides.run`. That record has the progress of the steps."""
    trigger: Trigger
    began: float
    whole: bool = True
    """Whether the run does the plan's entire work, so that it satisfies a trigger that is due. It
    does not if it had parameters, ran only some steps, or lost an instance."""
    counts: Mapping[str, int] = field(default_factory=dict)
    """By pod type, the number of instances that the run takes care of."""
    current: bool = False
    """Whether no input has changed since the run began. Only then does the end of the run clear
    `TriggerRecord.change`."""
    state: RunState = RunState.OPEN
    ended: float = 0.0
    timed_out: str = ""
    """The last task that was stopped for exceeding the plan's `timeout`, with its instance."""
    timed_out_at: float = 0.0
    """When a task of this run was first stopped for that reason."""


@dataclass(frozen=True, slots=True)
class TriggerRecord:
    """The state of one plan's triggers."""

    plan: str
    """The name of the plan."""
    run: PlanRun | None = None
    """The latest run; None if no run is on record."""
    proven: float = 0.0
    """When the last run began in which every step has done its work."""
    suspended: Suspension | None = None
    """The operator's command that has suspended the triggers; None if they are active."""
    suspended_at: float = 0.0
    """When the triggers were suspended."""
    scheduled_at: float = 0.0
    """Since when the plan has had a schedule."""
    due_from: float = 0.0
    """The next scheduled run is due at the schedule's first time after this time."""
    counts: Mapping[str, int] = field(default_factory=dict)
    """By pod type, the number of instances for which no further run is needed."""
    grown_at: float = 0.0
    """Since when a pod type has had more instances than `counts` says."""
    inputs: Mapping[str, str] = field(default_factory=dict)
    """By the name of each input of the plan's tasks, a text that stands for its last seen value.
    Another text means that the input has changed."""
    change: str = ""
    """A description of the input that has changed. It is "" once a run with the new input has
    ended."""
    changed_at: float = 0.0
    """When that change was first seen."""

    @property
    def open_run(self) -> PlanRun | None:
        """The run that is under way or paused; None if there is none."""
        return self.run if self.run is not None and self.run.state is RunState.OPEN else None


TRIGGER_RECORD_CODEC = Codec(TriggerRecord)
"""Converts a `TriggerRecord` to JSON and back."""


def triggers_to_json(record: TriggerRecord) -> dict[str, Any]:
    """Return the JSON to store. A release without the feature `plan-triggers` refuses it."""
    return {**TRIGGER_RECORD_CODEC.to_json(record), REQUIRES: ["plan-triggers"]}
