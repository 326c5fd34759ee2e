"""Plans, phases and steps, and the rules for their statuses.

A plan, such as `deploy` or `recovery`, is the work that brings a service to its definition. A plan
has phases, and a phase has steps. Each step brings some tasks of one pod instance to their goal.
`core/plans/` derives these values anew from the records, and they are never stored.

The statuses and their aggregation follow dcos-commons, so that its tools can still read them.
"""

from collections.abc import Sequence
from dataclasses import dataclass
from enum import StrEnum

from holdfast.service.model import Strategy

ONE_BY_ONE = (Strategy.SERIAL, Strategy.SERIAL_CANARY)
"""The strategies that work on only one step, or one phase, at a time."""


class Status(StrEnum):
    """The progress of a step, a phase or a plan."""

    ERROR = "ERROR"
    """The work has failed, or cannot begin."""
    WAITING = "WAITING"
    """The work waits for an operator: it is paused, or it is a canary that is not released."""
    DELAYED = "DELAYED"
    """A task has failed, and waits for its next try."""
    PENDING = "PENDING"
    """The tasks are not launched yet."""
    PREPARED = "PREPARED"
    """The step has begun, but has not launched its tasks. For example, old tasks are stopping."""
    STARTING = "STARTING"
    """The tasks are launched, but are not running yet."""
    STARTED = "STARTED"
    """The tasks are running, but have not reached their goal yet."""
    IN_PROGRESS = "IN_PROGRESS"
    """A phase or a plan is partly done."""
    COMPLETE = "COMPLETE"


UNDER_WAY = frozenset({Status.STARTING, Status.STARTED})
"""The statuses of a step whose tasks are launched, so that the step only needs time."""

AT_WORK = frozenset({Status.PREPARED, Status.STARTING, Status.STARTED})
"""The statuses of a step that has begun, and is not complete."""


@dataclass(frozen=True, slots=True)
class Step:
    """The work that brings some tasks of one pod instance to their goal together."""

    name: str
    pod: str
    """The name of the instance."""
    tasks: tuple[str, ...]
    """The names of the tasks."""
    status: Status
    message: str = ""
    """What the step is doing or waiting for, as a message for operators."""
    held: bool = False
    """Whether the step is a canary that no operator has released yet."""


@dataclass(frozen=True, slots=True)
class Phase:
    """A list of steps, with a strategy for the order in which they are worked on."""

    name: str
    strategy: Strategy
    steps: tuple[Step, ...]
    interrupted: bool = False
    """Whether an operator has paused the phase, so that it starts no new steps."""
    passes: bool = False
    """Whether the other steps go ahead while one instance fails. This is so in a run of backups."""

    @property
    def status(self) -> Status:
        if self.interrupted and not self.steps:
            return Status.WAITING  # not COMPLETE, because the pause also holds future steps
        candidate_statuses = [step.status for step in self.candidates()]
        waits_for_canary = not candidate_statuses and any(step.held for step in self.steps)
        step_statuses = [step.status for step in self.steps]
        return aggregate(step_statuses, candidate_statuses, self.interrupted or waits_for_canary)

    def candidates(self) -> tuple[Step, ...]:
        """Return the steps that may be worked on now.

        In every strategy, the steps of one instance follow each other. While a canary waits, only
        the steps before that canary are worked on.
        """
        open_steps = self.released()
        if self.passes:
            # One step at a time. A step that pauses after a failure comes after all others.
            begun = [step for step in open_steps if step.status in AT_WORK]
            pending = [step for step in open_steps if step.status is Status.PENDING]
            return tuple((begun or pending or open_steps)[:1])
        if self.strategy in ONE_BY_ONE:
            return open_steps[:1]
        first_step_by_instance: dict[str, Step] = {}
        for step in open_steps:
            first_step_by_instance.setdefault(step.pod, step)
        return tuple(first_step_by_instance.values())

    def released(self) -> tuple[Step, ...]:
        """Return the incomplete steps that neither a pause nor a waiting canary holds back."""
        if self.interrupted:
            return ()
        open_steps = []
        for step in self.steps:
            if step.status is Status.COMPLETE:
                continue
            if step.held:
                break
            open_steps.append(step)
        return tuple(open_steps)


@dataclass(frozen=True, slots=True)
class Plan:
    """A list of phases, with a strategy for the order in which they are worked on."""

    name: str
    strategy: Strategy
    phases: tuple[Phase, ...]
    errors: tuple[str, ...] = ()
    """Why a new definition of the service was refused, or why a run of backups has failed."""
    interrupted: bool = False
    """Whether an operator has paused the plan, so that it starts no new steps."""
    stopped: str = ""
    """Why an update does not continue by itself: an instance fails under the new definition."""

    @property
    def status(self) -> Status:
        if self.errors:
            return Status.ERROR
        if self.interrupted and not self.phases:
            return Status.WAITING  # not COMPLETE, because the pause also holds future steps
        phase_statuses = [phase.status for phase in self.phases]
        candidate_statuses = [phase.status for phase in self.candidate_phases()]
        status = aggregate(phase_statuses, candidate_statuses, self.interrupted)
        if self.stopped and status not in (Status.COMPLETE, Status.WAITING):
            return Status.DELAYED
        return status

    @property
    def has_runs(self) -> bool:
        """Whether the plan shows the latest run of backups or of their test restores."""
        return any(phase.passes for phase in self.phases)

    def candidates(self) -> tuple[Step, ...]:
        """Return the steps that may be worked on now, in order."""
        return tuple(step for phase in self.candidate_phases() for step in phase.candidates())

    def phase(self, name: str) -> Phase | None:
        """Return the phase with that name; None if the plan has none."""
        return next((phase for phase in self.phases if phase.name == name), None)

    def steps(self) -> tuple[Step, ...]:
        """Return the steps of all phases, in order."""
        return tuple(step for phase in self.phases for step in phase.steps)

    def candidate_phases(self) -> tuple[Phase, ...]:
        """Return the phases that may be worked on now."""
        if self.interrupted:
            return ()
        open_phases = tuple(phase for phase in self.phases if phase.status is not Status.COMPLETE)
        return open_phases[:1] if self.strategy in ONE_BY_ONE else open_phases


def aggregate(
    children: Sequence[Status], candidates: Sequence[Status], interrupted: bool = False
) -> Status:
    """Return the status of a phase from its steps, or the status of a plan from its phases.

    `children` has the statuses of all steps or phases, and `candidates` has the statuses of those
    that may be worked on now. The first rule that matches decides. The rules have the same order as
    in dcos-commons (PlanUtils.getAggregateStatus).
    """
    if Status.ERROR in children:
        return Status.ERROR
    if all(status is Status.COMPLETE for status in children):
        return Status.COMPLETE
    if interrupted:
        return Status.WAITING
    if candidates and all(status is Status.DELAYED for status in candidates):
        return Status.DELAYED
    if Status.PREPARED in children:
        return Status.IN_PROGRESS
    if Status.WAITING in candidates:
        return Status.WAITING
    if Status.IN_PROGRESS in candidates:
        return Status.IN_PROGRESS
    unfinished = {Status.PENDING, Status.STARTING, Status.STARTED, Status.DELAYED}
    if Status.COMPLETE in children and not unfinished.isdisjoint(candidates):
        return Status.IN_PROGRESS
    if Status.PENDING in candidates:
        return Status.PENDING
    if Status.WAITING in children:
        return Status.WAITING
    if Status.STARTING in candidates:
        return Status.STARTING
    if Status.STARTED in candidates:
        return Status.STARTED
    return Status.IN_PROGRESS
