"""Plans, phases and steps, and the rules for their statuses.

A plan, such as `deploy` or `recovery`, is the work that brings a service to its definition. A plan
has phases, and a phase has steps. Each step brings some tasks of one pod instance to their goal.
`core/plans/` derives these values anew from the records, and they are never stored.

A *canary* is one of the first steps of a phase with a canary strategy. It waits until an operator
releases it. The *candidates* are the steps or phases that may be worked on now.

The statuses and their aggregation follow dcos-commons, so that its tools can still read them.
"""

from collections.abc import Sequence
from dataclasses import dataclass
from enum import StrEnum

from holdfast.service.model import Strategy

SERIAL_STRATEGIES = (Strategy.SERIAL, Strategy.SERIAL_CANARY)
"""The strategies that work on only one step, or one phase, at a time."""


class PlanStatus(StrEnum):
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


LAUNCHED_STATUSES = frozenset({PlanStatus.STARTING, PlanStatus.STARTED})
"""The statuses of a step whose tasks are launched, so that the step only needs time."""

BEGUN_STATUSES = frozenset({PlanStatus.PREPARED, PlanStatus.STARTING, PlanStatus.STARTED})
"""The statuses of a step that has begun, and is not complete."""


@dataclass(frozen=True, slots=True)
class Step:
    """The work that brings some tasks of one pod instance to their goal together."""

    name: str
    pod: str
    """The name of the instance."""
    tasks: tuple[str, ...]
    """The names of the tasks."""
    status: PlanStatus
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
    skips_failing: bool = False
    """Whether the other steps go ahead while one instance fails. This is so in a run of backups."""

    @property
    def status(self) -> PlanStatus:
        if self.interrupted and not self.steps:
            return PlanStatus.WAITING  # not COMPLETE, because the pause also holds future steps
        candidate_statuses = [step.status for step in self.candidates()]
        waits_for_canary = not candidate_statuses and any(step.held for step in self.steps)
        step_statuses = [step.status for step in self.steps]
        return aggregate_status(
            step_statuses, candidate_statuses, self.interrupted or waits_for_canary
        )

    def candidates(self) -> tuple[Step, ...]:
        """Return the steps that may be worked on now.

        In every strategy, the steps of one instance follow each other. While a canary waits, only
        the steps before that canary are worked on.
        """
        open_steps = self.unblocked_steps()
        if self.skips_failing:
            # One step at a time: the step that has begun, or else the first pending one. So a step
            # that waits for its next try after a failure comes after all others.
            begun = [step for step in open_steps if step.status in BEGUN_STATUSES]
            pending = [step for step in open_steps if step.status is PlanStatus.PENDING]
            return tuple((begun or pending or open_steps)[:1])
        if self.strategy in SERIAL_STRATEGIES:
            return open_steps[:1]
        first_step_by_instance: dict[str, Step] = {}
        for step in open_steps:
            first_step_by_instance.setdefault(step.pod, step)
        return tuple(first_step_by_instance.values())

    def unblocked_steps(self) -> tuple[Step, ...]:
        """Return the incomplete steps that neither a pause nor a waiting canary holds back."""
        if self.interrupted:
            return ()
        open_steps = []
        for step in self.steps:
            if step.status is PlanStatus.COMPLETE:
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
    """Why an update does not continue by itself, because an instance fails under the new
    definition; "" if the update is not stopped."""

    @property
    def status(self) -> PlanStatus:
        if self.errors:
            return PlanStatus.ERROR
        if self.interrupted and not self.phases:
            return PlanStatus.WAITING  # not COMPLETE, because the pause also holds future steps
        phase_statuses = [phase.status for phase in self.phases]
        candidate_statuses = [phase.status for phase in self.candidate_phases()]
        status = aggregate_status(phase_statuses, candidate_statuses, self.interrupted)
        if self.stopped and status not in (PlanStatus.COMPLETE, PlanStatus.WAITING):
            return PlanStatus.DELAYED
        return status

    @property
    def is_backup_plan(self) -> bool:
        """Whether the plan shows the latest run of backups or of their test restores."""
        return any(phase.skips_failing for phase in self.phases)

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
        open_phases = tuple(
            phase for phase in self.phases if phase.status is not PlanStatus.COMPLETE
        )
        return open_phases[:1] if self.strategy in SERIAL_STRATEGIES else open_phases


def aggregate_status(
    children: Sequence[PlanStatus], candidates: Sequence[PlanStatus], interrupted: bool = False
) -> PlanStatus:
    """Return the status of a phase from its steps, or the status of a plan from its phases.

    `children` has the statuses of all steps or phases, and `candidates` has the statuses of those
    that may be worked on now. The first rule that matches decides. The rules have the same order as
    in dcos-commons (PlanUtils.getAggregateStatus).
    """
    if PlanStatus.ERROR in children:
        return PlanStatus.ERROR
    if all(status is PlanStatus.COMPLETE for status in children):
        return PlanStatus.COMPLETE
    if interrupted:
        return PlanStatus.WAITING
    if candidates and all(status is PlanStatus.DELAYED for status in candidates):
        return PlanStatus.DELAYED
    if PlanStatus.PREPARED in children:
        return PlanStatus.IN_PROGRESS
    if PlanStatus.WAITING in candidates:
        return PlanStatus.WAITING
    if PlanStatus.IN_PROGRESS in candidates:
        return PlanStatus.IN_PROGRESS
    unfinished = {PlanStatus.PENDING, PlanStatus.STARTING, PlanStatus.STARTED, PlanStatus.DELAYED}
    if PlanStatus.COMPLETE in children and not unfinished.isdisjoint(candidates):
        return PlanStatus.IN_PROGRESS
    if PlanStatus.PENDING in candidates:
        return PlanStatus.PENDING
    if PlanStatus.WAITING in children:
        return PlanStatus.WAITING
    if PlanStatus.STARTING in candidates:
        return PlanStatus.STARTING
    if PlanStatus.STARTED in candidates:
        return PlanStatus.STARTED
    return PlanStatus.IN_PROGRESS
