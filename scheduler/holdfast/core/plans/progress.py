"""Caches the steps of all plans, and keeps them up to date one pod instance at a time.

The coordinator must know which plan steps it may work on. To derive complete plans for that would
inspect every instance each time. Here a changed record only causes the steps of that one instance
to be derived again. The steps are the same as those of `all_plans`, but they have no messages.

A step is *open* if it is not complete. An open step is a *candidate* if it may be worked on now.
That depends on the serial or parallel strategies of its plan and phase, and on the *overrides* of
operators: pauses, and *canaries*. Those are the first steps of a phase, each of which waits until
an operator releases it.

`ProgressTracker` has a `PlanProgress` for each plan, which has a `PhaseProgress` for each phase.

When the steps of one instance change, another instance may get its turn. For example, in a serial
phase `db-1` gets a candidate when the step of `db-0` completes. `update` finds such instances by
comparing each phase's `Frontier` before and after the change.
"""

from collections.abc import Iterable, Iterator, Sequence
from dataclasses import replace
from typing import NamedTuple

from sortedcontainers import SortedDict, SortedSet

from holdfast.core.plans.derive import (
    DEPLOY,
    RECOVERY,
    PlanInputs,
    custom_overrides,
    custom_specs,
    deploy_overrides,
    deploy_spec,
    instance_steps,
    is_backup_plan,
    last_indexes,
    phase_aim,
)
from holdfast.core.plans.derive_recovery import recovery_phase, recovery_plan
from holdfast.core.records.overrides import PlanOverrides
from holdfast.core.records.plan import (
    LAUNCHED_STATUSES,
    SERIAL_STRATEGIES,
    Phase,
    Plan,
    PlanStatus,
    Step,
)
from holdfast.service.instance_names import type_and_index
from holdfast.service.model import PhaseSpec, PlanSpec, Strategy

PlanShare = tuple[Plan, Sequence[Step]]
"""The share of a plan in one instance: the plan with only that instance's steps, and the candidates
among them. This is a plain tuple, because several are built for each decision."""

StepKey = tuple[str, str]
"""The name of a phase, and the name of one of its steps."""


class StepPosition(NamedTuple):
    """The position of a step in its phase. Positions sort in the order of the phase."""

    postponed: int
    """0 for most instances. An update takes the service's leaders last, and they are numbered from
    1."""
    sort_index: int
    """The index of the instance. It is negated if the phase begins with the highest index."""
    step_number: int
    """The number of the step among the steps of its instance, from 0."""
    instance_index: int
    """The index of the instance."""


class Frontier(NamedTuple):
    """The two positions that determine the candidates of a phase."""

    first_open: StepPosition | None
    """The first open step. None if the phase is complete."""
    first_canary: StepPosition | None
    """The first canary that waits for an operator. It blocks all later steps."""


class PhaseProgress:
    """The cached steps of one phase. An instance is identified by its index."""

    def __init__(self, spec: PhaseSpec, is_paused: bool, last: Sequence[int]) -> None:
        """`last` has the indexes of the instances that come after all others, in that order."""
        self.spec = spec
        """The phase in svc.yml."""
        self.is_paused = is_paused
        """Whether an operator has paused the phase."""
        self._postponed = {index: number for number, index in enumerate(last, 1)}
        """`StepPosition.postponed` for each instance in `last`."""
        self._steps: dict[int, tuple[Step, ...]] = {}
        """All steps of each instance."""
        self._open_steps: SortedDict[StepPosition, Step] = SortedDict()
        """The open steps of all instances, in the order of the phase."""
        self._waiting_canaries: SortedSet[StepPosition] = SortedSet()
        """The open steps that wait for an operator to release them."""

    @property
    def is_complete(self) -> bool:
        return not self._open_steps

    @property
    def frontier(self) -> Frontier:
        return Frontier(self._first_open(), self._first_canary())

    def _first_open(self) -> StepPosition | None:
        return self._open_steps.peekitem(0)[0] if self._open_steps else None

    def _first_canary(self) -> StepPosition | None:
        return self._waiting_canaries[0] if self._waiting_canaries else None

    def _position(self, index: int, step_number: int) -> StepPosition:
        sort_index = -index if self.spec.reverse else index
        return StepPosition(self._postponed.get(index, 0), sort_index, step_number, index)

    def put(self, index: int, steps: tuple[Step, ...]) -> None:
        """Replace the steps of the instance."""
        for number in range(len(self._steps.get(index, ()))):
            position = self._position(index, number)
            self._open_steps.pop(position, None)
            self._waiting_canaries.discard(position)
        self._steps[index] = steps
        for number, step in enumerate(steps):
            if step.status is PlanStatus.COMPLETE:
                continue
            position = self._position(index, number)
            self._open_steps[position] = step
            if step.held:  # The step is a canary that no operator has released.
                self._waiting_canaries.add(position)

    def steps_of(self, index: int) -> tuple[Step, ...]:
        return self._steps.get(index, ())

    def open_indexes(self) -> set[int]:
        """Return the instances that have an open step."""
        return {position.instance_index for position in self._open_steps}

    def has_work(self, index: int, plan_is_paused: bool) -> bool:
        """Return whether the instance has an open step that needs an action, or that is paused.

        A step whose tasks are launched only needs time. A paused step counts in any case, because
        the instance must show the pause as its reason to wait.
        """
        is_paused = plan_is_paused or self.is_paused
        for step in self.steps_of(index):
            if step.status is not PlanStatus.COMPLETE and (
                is_paused or step.status not in LAUNCHED_STATUSES
            ):
                return True
        return False

    def unblocked_steps_of(self, index: int) -> list[Step]:
        """Return the open steps of the instance that neither a pause nor a canary blocks."""
        if self.is_paused:
            return []
        first_canary = self._first_canary()
        steps = []
        for number in range(len(self.steps_of(index))):
            position = self._position(index, number)
            is_before_canary = first_canary is None or position < first_canary
            if is_before_canary and position in self._open_steps:
                steps.append(self._open_steps[position])
        return steps

    def candidates_of(self, index: int) -> list[Step]:
        """Return the instance's candidate, as a list of at most one step."""
        if self.spec.strategy in SERIAL_STRATEGIES:
            first_open = self._first_open()
            if first_open is None or first_open.instance_index != index:
                return []
        return self.unblocked_steps_of(index)[:1]

    def full_phase(self) -> Phase:
        """Return the phase with the steps of all instances."""
        indexes = sorted(self._steps.keys() - self._postponed.keys(), reverse=self.spec.reverse)
        indexes.extend(self._postponed)
        steps = tuple(step for index in indexes for step in self.steps_of(index))
        return Phase(self.spec.name, self.spec.strategy, steps, self.is_paused)


class PlanProgress:
    """The cached steps of the deploy plan, or of one custom plan of svc.yml."""

    def __init__(
        self, name: str, spec: PlanSpec, overrides: PlanOverrides, inputs: PlanInputs
    ) -> None:
        """Begin without steps. `update` adds them."""
        self.name = name
        """The name of the plan. It is `deploy` even if `spec` is svc.yml's plan `update`."""
        self._spec = spec
        """The plan in svc.yml."""
        self.overrides = overrides
        """The overrides with which the steps are derived."""
        self.updated_last = inputs.updated_last
        """The instances that the deploy plan took last when this object was created."""
        self.newly_done: set[StepKey] = set()
        """The complete steps of a custom plan that are not yet stored in `overrides.done`. They
        must be stored, or a step would reopen when another plan launches its tasks again."""
        self._phases: list[PhaseProgress] = []
        """The phases, in the order of svc.yml."""
        for phase in spec.phases:
            is_paused = phase.name in overrides.phases
            last = last_indexes(inputs, phase) if name == DEPLOY else []
            self._phases.append(PhaseProgress(phase, is_paused, last))

    @property
    def is_complete(self) -> bool:
        return all(phase.is_complete for phase in self._phases)

    def update(self, inputs: PlanInputs, instances: Iterable[tuple[str, int]]) -> set[str]:
        """Derive the steps of these instances again. Each instance is a pod type and an index.

        Return the names of all instances that may have gained or lost a candidate because of that.
        """
        old_frontiers = self._frontiers()
        indexes_by_type: dict[str, list[int]] = {}
        for pod_type, index in instances:
            indexes_by_type.setdefault(pod_type, []).append(index)
        for phase in self._phases:
            if phase.spec.pod in indexes_by_type:
                self._derive_steps(inputs, phase, indexes_by_type[phase.spec.pod])

        affected: set[str] = set()
        for phase, old, new in zip(self._phases, old_frontiers, self._frontiers(), strict=True):
            if old != new:
                indexes = _affected_indexes(phase, old, new)
                affected.update(f"{phase.spec.pod}-{index}" for index in indexes)
        return affected

    def _derive_steps(self, inputs: PlanInputs, phase: PhaseProgress, indexes: list[int]) -> None:
        is_custom = self.name != DEPLOY
        pod_spec = inputs.service.pod(phase.spec.pod)
        aim = phase_aim(inputs, phase.spec, self.overrides, is_custom)
        for index in indexes:
            steps = instance_steps(inputs, phase.spec, pod_spec, self.overrides, aim, index)
            phase.put(index, tuple(steps))
            if is_custom:
                self._update_newly_done(phase, index)

    def _update_newly_done(self, phase: PhaseProgress, index: int) -> None:
        for step in phase.steps_of(index):
            key = (phase.spec.name, step.name)
            if step.status is PlanStatus.COMPLETE and key not in self.overrides.done:
                self.newly_done.add(key)
            else:
                self.newly_done.discard(key)

    def _frontiers(self) -> list[Frontier | None]:
        """Return the frontier of each phase, or None for a phase that is not active."""
        active = {id(phase) for phase in self._active_phases()}
        return [phase.frontier if id(phase) in active else None for phase in self._phases]

    def _active_phases(self) -> list[PhaseProgress]:
        """Return the open phases that the plan's strategy and pause allow to work on now."""
        if self.overrides.interrupted:
            return []
        open_phases = [phase for phase in self._phases if not phase.is_complete]
        return open_phases[:1] if self._spec.strategy in SERIAL_STRATEGIES else open_phases

    def full_plan(self) -> Plan:
        """Return the plan with the steps of all instances."""
        phases = tuple(phase.full_phase() for phase in self._phases)
        return Plan(self.name, self._spec.strategy, phases, (), self.overrides.interrupted)

    def has_work(self, pod_type: str, index: int) -> bool:
        """Return whether `PhaseProgress.has_work` is true for the instance in any phase."""
        is_paused = self.overrides.interrupted
        for phase in self._phases:
            if phase.spec.pod == pod_type and phase.has_work(index, is_paused):
                return True
        return False

    def candidates_of(self, pod_type: str, index: int) -> list[Step]:
        """Return the candidates of the instance in all active phases."""
        candidates = []
        for phase in self._active_phases():
            if phase.spec.pod == pod_type:
                candidates += phase.candidates_of(index)
        return candidates

    def share(self, pod_type: str, index: int, out_of_turn: bool) -> PlanShare:
        """Return the plan's share in the instance.

        With `out_of_turn`, the deploy plan takes the instance without waiting for the instances
        before it. That is for a failing instance. It counts against `max-unavailable`, so the
        instances before it may be unable to stop until it is repaired.
        """
        candidates = self.candidates_of(pod_type, index)
        if out_of_turn and not candidates and self.name == DEPLOY:
            candidates = self._first_unblocked_step(pod_type, index)
        phases = tuple(
            Phase(phase.spec.name, phase.spec.strategy, phase.steps_of(index), phase.is_paused)
            for phase in self._phases
            if phase.spec.pod == pod_type
        )
        plan = Plan(self.name, self._spec.strategy, phases, (), self.overrides.interrupted)
        return plan, candidates

    def _first_unblocked_step(self, pod_type: str, index: int) -> list[Step]:
        """Return the instance's first unblocked step in an active phase, as a list of 0 or 1."""
        steps = []
        for phase in self._active_phases():
            if phase.spec.pod == pod_type:
                steps += phase.unblocked_steps_of(index)
        return steps[:1]


def _affected_indexes(phase: PhaseProgress, old: Frontier | None, new: Frontier | None) -> set[int]:
    """Return the instances whose candidates may differ after the frontier of a phase has moved."""
    if old is None or new is None or old.first_canary != new.first_canary:
        # The phase has become active or inactive, or another canary blocks it.
        return phase.open_indexes()
    if phase.spec.strategy not in SERIAL_STRATEGIES:
        return set()  # In a parallel phase, no instance waits for the first open step.
    positions = (old.first_open, new.first_open)
    return {position.instance_index for position in positions if position is not None}


class ProgressTracker:
    """The cached steps of the deploy plan, the recovery plan and the custom plans.

    It only covers the instances that svc.yml asks for. So it lacks the plan `decommission`. It also
    lacks the plans of backups, which only display work that is scheduled elsewhere.
    """

    def __init__(self) -> None:
        self._plans: dict[str, PlanProgress] = {}
        """The deploy plan and then the custom plans, by name."""
        self._recovery_phases: dict[str, Phase] = {}
        """The phase of each instance that needs recovery, by the name of the instance."""
        self._recovery_overrides: PlanOverrides | None = None
        """The overrides of the recovery plan. None until the first `apply_overrides`."""

    @property
    def has_plans(self) -> bool:
        """Whether `apply_overrides` has been called. Until then, no plan can be queried."""
        return bool(self._plans)

    def apply_overrides(self, inputs: PlanInputs) -> bool:
        """Take over the current overrides of all plans. Return True if cached steps are invalid.

        After True, the caller must pass every instance to `update`. Until then, plans lack steps.
        """
        spec = deploy_spec(inputs.service, inputs.updating)
        is_invalid = self._apply_to_plan(DEPLOY, spec, deploy_overrides(inputs), inputs)

        recovery_overrides = inputs.plan_overrides.get(RECOVERY, PlanOverrides(RECOVERY))
        is_invalid |= recovery_overrides != self._recovery_overrides
        self._recovery_overrides = recovery_overrides

        for spec in custom_specs(inputs.service):
            if not is_backup_plan(spec):
                overrides = custom_overrides(inputs.plan_overrides, spec.name)
                is_invalid |= self._apply_to_plan(spec.name, spec, overrides, inputs)
        return is_invalid

    def _apply_to_plan(
        self, name: str, spec: PlanSpec, overrides: PlanOverrides, inputs: PlanInputs
    ) -> bool:
        """Give one plan its overrides. Return True if its cached steps had to be dropped."""
        plan = self._plans.get(name)
        if plan is not None and _steps_stay_valid(plan, overrides, inputs):
            plan.overrides = overrides
            return False
        self._plans[name] = PlanProgress(name, spec, overrides, inputs)
        return True

    def update(self, inputs: PlanInputs, changed: Sequence[str]) -> set[str]:
        """Derive the steps of the `changed` instances again, in all plans.

        Return the names of the instances that may have gained or lost a candidate because of that.
        """
        instances = [type_and_index(name) for name in changed]
        affected: set[str] = set()
        for plan in self._plans.values():
            affected |= plan.update(inputs, instances)
        for name in changed:
            phase = recovery_phase(inputs, name)
            if phase is None:
                self._recovery_phases.pop(name, None)
            else:
                self._recovery_phases[name] = phase
        return affected

    def shares(self, pod_type: str, index: int, out_of_turn: bool) -> list[PlanShare]:
        """Return the share of each plan in the instance: deploy, recovery, then the custom plans.

        `out_of_turn` is as for `PlanProgress.share`.
        """
        deploy, *custom_plans = self._plans.values()
        shares = [
            deploy.share(pod_type, index, out_of_turn),
            self._recovery_share(f"{pod_type}-{index}"),
        ]
        for plan in custom_plans:
            shares.append(plan.share(pod_type, index, out_of_turn))
        return shares

    def _recovery_share(self, name: str) -> PlanShare:
        is_paused = self._recovery_overrides is not None and self._recovery_overrides.interrupted
        phase = self._recovery_phases.get(name)
        if phase is None:
            return Plan(RECOVERY, Strategy.PARALLEL, (), (), is_paused), ()
        plan = Plan(RECOVERY, Strategy.PARALLEL, (phase,), (), is_paused)
        return plan, () if is_paused else phase.candidates()

    def has_work(self, pod_type: str, index: int) -> bool:
        """Return False if the instance needs no action and no pause concerns it.

        This is much cheaper than `shares`, which the caller can skip in that case.
        """
        if f"{pod_type}-{index}" in self._recovery_phases:
            return True
        for name, plan in self._plans.items():
            # A custom plan is paused between its runs, and that is no reason to show.
            is_relevant = name == DEPLOY or not plan.overrides.interrupted
            if is_relevant and plan.has_work(pod_type, index):
                return True
        return False

    def is_next_to_deploy(self, pod_type: str, index: int) -> bool:
        """Return whether the instance has a candidate in the deploy plan that has not begun."""
        candidates = self._plans[DEPLOY].candidates_of(pod_type, index)
        return any(step.status is PlanStatus.PENDING for step in candidates)

    def is_complete(self, plan_name: str) -> bool:
        """Return whether all steps of the deploy plan or of a custom plan are complete."""
        return self._plans[plan_name].is_complete

    def recovery_phase_of(self, name: str) -> Phase | None:
        """Return the instance's phase in the recovery plan, or None if it needs no recovery."""
        return self._recovery_phases.get(name)

    def full_plan(self, inputs: PlanInputs, name: str) -> Plan:
        """Return the plan with all steps as of the last `update`.

        The deploy plan lacks its errors, and the reason why an update has stopped.
        """
        if name == RECOVERY:
            return recovery_plan(inputs, self._recovery_phases)
        return self._plans[name].full_plan()

    def take_newly_done(self) -> Iterator[tuple[PlanOverrides, set[StepKey]]]:
        """Yield the overrides of each started custom plan with its newly complete steps.

        Each step is yielded only once. The caller must store it in the overrides.
        """
        for plan in self._plans.values():
            # `overrides.run` is the number of the plan's current run, and 0 if it was never
            # started.
            if plan.name != DEPLOY and plan.overrides.run and plan.newly_done:
                newly_done = plan.newly_done
                plan.newly_done = set()
                yield plan.overrides, newly_done


def _steps_stay_valid(plan: PlanProgress, new: PlanOverrides, inputs: PlanInputs) -> bool:
    """Return whether the cached steps of the plan are still right under the `new` overrides.

    They are right if the only change is that more steps are stored as done. Those steps were
    complete already.
    """
    if plan.name == DEPLOY and plan.updated_last != inputs.updated_last:
        return False
    old = plan.overrides
    if old is new or old == new:
        return True
    # All other fields are equal, and `done` has only grown.
    return replace(old, done=new.done) == new and old.done <= new.done
