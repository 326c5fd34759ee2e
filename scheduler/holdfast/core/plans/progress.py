"""Tracks the progress of plans, one pod instance at a time.

The same facts as in `derive.all_plans`, at the cost of what changed: a change of a pod record has
only that instance's steps derived anew. Messages of steps are left out; nothing is decided by them.
"""

from collections.abc import Iterable, Iterator, Sequence
from dataclasses import replace
from typing import NamedTuple

from sortedcontainers import SortedDict, SortedSet

from holdfast.core.plans.derive import (
    DEPLOY,
    RECOVERY,
    PlanInputs,
    aim_of,
    custom_orders,
    custom_specs,
    deploy_orders,
    deploy_spec,
    has_runs,
    instance_steps,
    last_indexes,
    recovery_phase,
    recovery_plan,
)
from holdfast.core.records.overrides import PlanOverrides
from holdfast.core.records.plan import UNDER_WAY, Phase, Plan, Status, Step
from holdfast.service.instance_names import type_and_index
from holdfast.service.model import PhaseSpec, PlanSpec, Strategy

SERIAL = frozenset({Strategy.SERIAL, Strategy.SERIAL_CANARY})

Share = tuple[Plan, Sequence[Step]]
"""A plan cut down to its steps of one pod instance, and which of them may be worked on now."""

Done = tuple[str, str]
"""A phase and a step of it, by name."""


class Position(NamedTuple):
    """Where a step stands in its phase: at the place of its pod instance, and there by its number.

    The place is the index of the `instance`, or where the phase takes the last first, that below
    zero. Instances are `later` from 1 on if they were put after the others.
    """

    later: int
    place: int
    number: int
    instance: int


class PhaseProgress:
    """The steps of a phase by pod instance, and in order those that are not yet done."""

    def __init__(self, spec: PhaseSpec, interrupted: bool, last: Sequence[int]) -> None:
        self.spec = spec
        self._later = {index: number for number, index in enumerate(last, 1)}
        self.interrupted = interrupted
        self._steps: dict[int, tuple[Step, ...]] = {}
        self._open: SortedDict[Position, Step] = SortedDict()
        self._held: SortedSet[Position] = SortedSet()

    @property
    def complete(self) -> bool:
        return not self._open

    @property
    def gate(self) -> tuple[Position | None, Position | None]:
        """What decides which steps have their turn: the first open one, the first held back."""
        first = self._open.peekitem(0)[0] if self._open else None
        return first, self._held[0] if self._held else None

    def put(self, index: int, steps: tuple[Step, ...]) -> None:
        """The steps of an instance as they are now."""
        for number in range(len(self._steps.get(index, ()))):
            position = self._position(index, number)
            self._open.pop(position, None)
            self._held.discard(position)
        self._steps[index] = steps
        for number, step in enumerate(steps):
            if step.status is not Status.COMPLETE:
                self._open[self._position(index, number)] = step
                if step.held:
                    self._held.add(self._position(index, number))

    def _position(self, index: int, number: int) -> Position:
        place = -index if self.spec.reverse else index
        return Position(self._later.get(index, 0), place, number, index)

    def open_instances(self) -> set[int]:
        return {position.instance for position in self._open}

    def has_work(self, index: int, plan_is_paused: bool) -> bool:
        """Return whether a step of the instance is not complete, and paused or not under way."""
        is_paused = plan_is_paused or self.interrupted
        for step in self.steps_of(index):
            if step.status is not Status.COMPLETE and (is_paused or step.status not in UNDER_WAY):
                return True
        return False

    def steps_of(self, index: int) -> tuple[Step, ...]:
        return self._steps.get(index, ())

    def whole(self) -> Phase:
        """Return the phase with the steps of all instances."""
        indexes = sorted(self._steps.keys() - self._later.keys(), reverse=self.spec.reverse)
        steps = tuple(step for index in (*indexes, *self._later) for step in self.steps_of(index))
        return Phase(self.spec.name, self.spec.strategy, steps, self.interrupted)

    def released_of(self, index: int) -> list[Step]:
        """Those steps of the instance that only the order of the others holds up."""
        if self.interrupted:
            return []
        held = self._held[0] if self._held else None
        places = (self._position(index, number) for number in range(len(self.steps_of(index))))
        return [
            step
            for place in places
            if (held is None or place < held) and (step := self._open.get(place)) is not None
        ]

    def candidates_of(self, index: int) -> list[Step]:
        """That step of the instance that may be worked on now, if any."""
        if self.spec.strategy in SERIAL and (
            not (first := self.gate[0]) or first.instance != index
        ):
            return []
        return self.released_of(index)[:1]


class PlanProgress:
    """The phases of one plan, under the orders of its operators."""

    def __init__(
        self, name: str, spec: PlanSpec, orders: PlanOverrides, situation: PlanInputs
    ) -> None:
        self.name = name
        self.orders = orders
        self.fresh: set[Done] = set()
        """What was seen to be complete and is not yet among `orders.done`."""
        self._spec = spec
        self.last = situation.last
        self._phases = [
            PhaseProgress(
                phase,
                phase.name in orders.phases,
                last_indexes(situation, phase) if name == DEPLOY else (),
            )
            for phase in spec.phases
        ]

    @property
    def complete(self) -> bool:
        return all(phase.complete for phase in self._phases)

    def update(self, situation: PlanInputs, names: Iterable[tuple[str, int]]) -> set[str]:
        """Derive the steps of those instances; which others have their turn now, or no more."""
        before = self._gates()
        by_type: dict[str, list[int]] = {}
        for pod_type, index in names:
            by_type.setdefault(pod_type, []).append(index)
        run = self.name != DEPLOY
        for phase in self._phases:
            if phase.spec.pod not in by_type:
                continue
            spec = situation.service.pod(phase.spec.pod)
            aim = aim_of(situation, phase.spec, self.orders, run)
            for index in by_type[phase.spec.pod]:
                steps = instance_steps(situation, phase.spec, spec, self.orders, aim, index)
                phase.put(index, tuple(steps))
                if run:
                    self._note_done(phase, index)
        affected: set[str] = set()
        for phase, old, new in zip(self._phases, before, self._gates(), strict=True):
            if old == new:
                continue
            serial = phase.spec.strategy in SERIAL
            if serial and old is not None and new is not None and old[1] == new[1]:
                indexes = {at.instance for at in (old[0], new[0]) if at is not None}
            elif not serial and old is not None and new is not None and old[1] == new[1]:
                indexes = set()
            else:
                indexes = phase.open_instances()
            affected.update(f"{phase.spec.pod}-{index}" for index in indexes)
        return affected

    def _note_done(self, phase: PhaseProgress, index: int) -> None:
        for step in phase.steps_of(index):
            done = (phase.spec.name, step.name)
            if step.status is Status.COMPLETE and done not in self.orders.done:
                self.fresh.add(done)
            else:
                self.fresh.discard(done)

    def _gates(self) -> list[tuple[Position | None, Position | None] | None]:
        """Return the gate of each phase; None where it is not the phase's turn."""
        turn = {id(phase) for phase in self._in_turn()}
        return [phase.gate if id(phase) in turn else None for phase in self._phases]

    def _in_turn(self) -> list[PhaseProgress]:
        if self.orders.interrupted:
            return []
        open_ = [phase for phase in self._phases if not phase.complete]
        return open_[:1] if self._spec.strategy in SERIAL else open_

    def whole(self) -> Plan:
        """Return the plan with the steps of all instances."""
        phases = tuple(phase.whole() for phase in self._phases)
        return Plan(self.name, self._spec.strategy, phases, (), self.orders.interrupted)

    def has_work(self, pod_type: str, index: int) -> bool:
        """Return whether a phase has work with the instance."""
        is_paused = self.orders.interrupted
        return any(p.spec.pod == pod_type and p.has_work(index, is_paused) for p in self._phases)

    def candidates_of(self, pod_type: str, index: int) -> list[Step]:
        """Return the steps of the instance that have their turn."""
        turn = (phase for phase in self._in_turn() if phase.spec.pod == pod_type)
        return [step for phase in turn for step in phase.candidates_of(index)]

    def share(self, pod_type: str, index: int, broken: bool) -> Share:
        """Return what the plan has to do with an instance.

        The phases of the deploy plan that are at work also take up `broken` instances, which hold
        up all others (max-unavailable) and so must not have to wait for them.
        """
        phases = [phase for phase in self._phases if phase.spec.pod == pod_type]
        candidates = self.candidates_of(pod_type, index)
        if broken and not candidates and self.name == DEPLOY:
            turn = (phase for phase in self._in_turn() if phase.spec.pod == pod_type)
            candidates = [step for phase in turn for step in phase.released_of(index)][:1]
        part = Plan(
            self.name,
            self._spec.strategy,
            tuple(
                Phase(p.spec.name, p.spec.strategy, p.steps_of(index), p.interrupted)
                for p in phases
            ),
            (),
            self.orders.interrupted,
        )
        return part, candidates


class Progress:
    """All plans that have work for pod instances, in the order of their claims on them."""

    def __init__(self) -> None:
        self._plans: dict[str, PlanProgress] = {}
        self._recovery: dict[str, Phase] = {}
        self._recovery_orders: PlanOverrides | None = None

    def renew(self, situation: PlanInputs) -> bool:
        """Take in the orders. After True, `update` must be told of every instance: until then the
        plans lack steps."""
        anew = False
        for name, (spec, known) in _all_orders(situation).items():
            is_new = self._is_new(name, known, situation.last)
            anew |= is_new
            if spec is None:
                self._recovery_orders = known
            elif is_new:
                self._plans[name] = PlanProgress(name, spec, known, situation)
            else:
                self._plans[name].orders = known
        return anew

    def update(self, situation: PlanInputs, changed: Sequence[str]) -> set[str]:
        """Take in that the records of those wanted instances changed.

        Returns the others for which the plans may now have other work than before.
        """
        instances = [type_and_index(name) for name in changed]
        affected: set[str] = set()
        for plan in self._plans.values():
            affected |= plan.update(situation, instances)
        for name in changed:
            phase = recovery_phase(situation, name)
            if phase is None:
                self._recovery.pop(name, None)
            else:
                self._recovery[name] = phase
        return affected

    def _is_new(self, name: str, orders: PlanOverrides, last: tuple[str, ...]) -> bool:
        """Return whether all steps must be looked at for these orders.

        Steps noted as done need not be: they were complete already.
        """
        if name == RECOVERY:
            return self._recovery_orders != orders
        plan = self._plans.get(name)
        if plan is None or (name == DEPLOY and plan.last != last):
            return True
        known = plan.orders
        if known is orders or known == orders:
            return False
        return replace(known, done=orders.done) != orders or not known.done <= orders.done

    def shares(self, pod_type: str, index: int, broken: bool) -> list[Share]:
        """Return what each plan has to do with a wanted instance, in the order of `all_plans`."""
        plans = iter(self._plans.values())
        deploy = next(plans).share(pod_type, index, broken)
        return [
            deploy,
            self._recovers(f"{pod_type}-{index}"),
            *(plan.share(pod_type, index, broken) for plan in plans),
        ]

    def has_work(self, pod_type: str, index: int) -> bool:
        """Return whether `shares` can call for an action, or name a paused plan."""
        return f"{pod_type}-{index}" in self._recovery or any(
            (name == DEPLOY or not plan.orders.interrupted) and plan.has_work(pod_type, index)
            for name, plan in self._plans.items()
        )

    def is_next_to_deploy(self, pod_type: str, index: int) -> bool:
        """Return whether the instance has its turn in the deploy plan, which has not begun it."""
        steps = self._plans[DEPLOY].candidates_of(pod_type, index)
        return any(step.status is Status.PENDING for step in steps)

    def whole(self, situation: PlanInputs, name: str) -> Plan:
        """Return the plan as of the last `update`, without errors and why it has stopped."""
        if name == RECOVERY:
            return recovery_plan(situation, self._recovery)
        return self._plans[name].whole()

    def recovery_of(self, name: str) -> Phase | None:
        """Return what is to be recovered of an instance."""
        return self._recovery.get(name)

    def _recovers(self, name: str) -> Share:
        orders = self._recovery_orders or PlanOverrides(RECOVERY)
        phase = self._recovery.get(name)
        plan = Plan(RECOVERY, Strategy.PARALLEL, (phase,) if phase else (), (), orders.interrupted)
        return plan, phase.candidates() if phase and not orders.interrupted else ()

    @property
    def begun(self) -> bool:
        """Whether `renew` was called yet."""
        return bool(self._plans)

    @property
    def deployed(self) -> bool:
        """Whether all steps of the deploy plan are complete."""
        return self._plans[DEPLOY].complete

    def is_complete(self, plan: str) -> bool:
        """Return whether all steps of `deploy` or a custom plan are complete."""
        return self._plans[plan].complete

    def fresh(self) -> Iterator[tuple[PlanOverrides, set[Done]]]:
        """Yield the orders of each plan under way, and what of it was completed since they were
        stored.

        Each is told once.
        """
        for plan in self._plans.values():
            if plan.name != DEPLOY and plan.orders.run and plan.fresh:
                done, plan.fresh = plan.fresh, set()
                yield plan.orders, done


def _all_orders(situation: PlanInputs) -> dict[str, tuple[PlanSpec | None, PlanOverrides]]:
    """Return the plans with work for instances, and the orders on each; recovery has no
    definition."""
    deploy = deploy_spec(situation.service, situation.updating)
    plans: dict[str, tuple[PlanSpec | None, PlanOverrides]] = {
        DEPLOY: (deploy, deploy_orders(situation)),
        RECOVERY: (None, situation.orders.get(RECOVERY, PlanOverrides(RECOVERY))),
    }
    for spec in custom_specs(situation.service):
        if not has_runs(spec):  # those give turns instead
            plans[spec.name] = (spec, custom_orders(situation.orders, spec.name))
    return plans
