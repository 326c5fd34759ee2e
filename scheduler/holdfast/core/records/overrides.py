"""Operators' overrides of plans, the only part of a plan that is stored.

Pure functions from one set of overrides to the next. The outcome is UNCHANGED in the same cases
as in dcos-commons (PlansQueries).
"""

from collections.abc import Mapping
from dataclasses import dataclass, field, replace
from typing import Annotated, Any

from holdfast.codec import OMIT_EMPTY, Codec, SortedSet
from holdfast.core.errors import Outcome
from holdfast.core.records.plan import Phase, Plan, Status, Step
from holdfast.releases import REQUIRES

AFTER_REBUILD = "the records were rebuilt, and nobody has typed `holdfast plan resume recovery` yet"


@dataclass(frozen=True, slots=True)
class Canary:
    """The canaries of a phase: its first steps not yet done, and how many were let go."""

    steps: tuple[str, ...]
    released: int = 0

    @property
    def held(self) -> tuple[str, ...]:
        return self.steps[self.released :]


@dataclass(frozen=True, slots=True)
class PlanOverrides:
    """The operators' word on one plan.

    `interrupted` stops the plan, `phases` single phases of it. `forced` are (phase, step) declared
    complete, `canaries` those of each canary phase. Both are about one configuration or run,
    named by `about`: with another they are void. `run` counts the runs of a custom plan, which
    has `parameters` and was `started` then, in seconds since the epoch; `done` are the steps
    it has completed: other plans may launch their tasks again, which must not set it back.
    """

    plan: str
    interrupted: bool = False
    phases: SortedSet[str] = frozenset()
    forced: SortedSet[tuple[str, str]] = frozenset()
    canaries: Mapping[str, Canary] = field(default_factory=dict)
    about: str = ""
    run: int = 0
    parameters: Mapping[str, str] = field(default_factory=dict, repr=False)
    done: SortedSet[tuple[str, str]] = frozenset()
    started: float = 0.0
    rebuilt: Annotated[bool, OMIT_EMPTY] = False
    """The operators' pauses were lost. A rebuild sets this for the plan `recovery`."""
    rebuilt_counts: Annotated[Mapping[str, int], OMIT_EMPTY] = field(default_factory=dict)
    """The counts of pods at that rebuild, until the storages have listed their volumes."""

    @property
    def run_id(self) -> str:
        """What marks the tasks launched by this run of a custom plan."""
        return f"{self.plan}/{self.run}"

    @property
    def has_pause(self) -> bool:
        """Whether the plan or one of its phases is paused, or a canary waits for an operator."""
        if self.interrupted or self.phases:
            return True
        return any(canary.held for canary in self.canaries.values())


def awaits_operator(orders: Mapping[str, PlanOverrides]) -> bool:
    """Return whether a rebuild holds back the automatic work that can cost data."""
    return any(each.rebuilt for each in orders.values())


def proceed(orders: PlanOverrides, phase: Phase | None) -> tuple[PlanOverrides, Outcome]:
    """`plan continue`: let the plan, or the phase, go on; a canary phase takes one step more.

    For a whole plan it does not let canaries go: those are named by their phase.
    """
    if phase is None:
        if not (orders.interrupted or orders.rebuilt):
            return orders, Outcome.UNCHANGED
        return replace(orders, interrupted=False, rebuilt=False), Outcome.DONE
    if phase.name in orders.phases:
        return replace(orders, phases=orders.phases - {phase.name}), Outcome.DONE
    canary = orders.canaries.get(phase.name)
    if canary is not None and canary.held and phase.status is not Status.COMPLETE:
        released = replace(canary, released=canary.released + 1)
        return replace(orders, canaries={**orders.canaries, phase.name: released}), Outcome.DONE
    return orders, Outcome.UNCHANGED


def interrupt(
    orders: PlanOverrides, plan: Plan, phase: Phase | None
) -> tuple[PlanOverrides, Outcome]:
    """`plan interrupt`: take up no more steps. What runs, or is starting, goes on.

    A plan that is complete may have new steps at any time: it takes up none of these either.
    """
    if phase is None:
        if orders.interrupted:
            return orders, Outcome.UNCHANGED
        return replace(orders, interrupted=True), Outcome.DONE
    if phase.name in orders.phases:
        return orders, Outcome.UNCHANGED
    return replace(orders, phases=orders.phases | {phase.name}), Outcome.DONE


def force_complete(
    orders: PlanOverrides, plan: Plan, phase: Phase | None, step: Step | None
) -> tuple[PlanOverrides, Outcome]:
    """`plan force-complete`: count steps as done, whatever they are."""
    chosen = {
        (a_phase.name, a_step.name)
        for a_phase in plan.phases
        if phase is None or a_phase.name == phase.name
        for a_step in a_phase.steps
        if (step is None or a_step.name == step.name) and a_step.status is not Status.COMPLETE
    }
    if not chosen:
        return orders, Outcome.UNCHANGED
    return replace(orders, forced=orders.forced | chosen), Outcome.DONE


def start(
    orders: PlanOverrides, plan: Plan, parameters: Mapping[str, str], now: float
) -> PlanOverrides:
    """`plan start` of a custom plan: from the beginning when it is over, else go on."""
    again = plan.status is Status.COMPLETE or orders.run == 0
    return replace(
        orders,
        interrupted=False,
        parameters=dict(parameters),
        run=orders.run + 1 if again else orders.run,
        forced=frozenset() if again else orders.forced,
        done=frozenset() if again else orders.done,
        started=orders.started if orders.done and not again else now,
    )


def stop(orders: PlanOverrides) -> PlanOverrides:
    """`plan stop` of a custom plan: interrupted, and back at its beginning."""
    nothing: frozenset[tuple[str, str]] = frozenset()
    return replace(orders, interrupted=True, run=orders.run + 1, forced=nothing, done=nothing)


def restart(orders: PlanOverrides, phase: Phase | None, step: Step | None) -> PlanOverrides:
    """`plan restart`: what was done or forced of the plan, phase or step is to be done again.

    What is restarted also goes on, if it was interrupted (dcos-commons).
    """

    def others(steps: frozenset[tuple[str, str]]) -> frozenset[tuple[str, str]]:
        return frozenset(
            (a_phase, a_step)
            for a_phase, a_step in steps
            if (phase is not None and a_phase != phase.name)
            or (step is not None and a_step != step.name)
        )

    new = replace(orders, forced=others(orders.forced), done=others(orders.done))
    if phase is None:
        return replace(new, interrupted=False)
    return new if step else replace(new, phases=new.phases - {phase.name})


OVERRIDES = Codec(PlanOverrides, optional={"started"})


def overrides_to_json(orders: PlanOverrides) -> dict[str, Any]:
    required = {REQUIRES: ["rebuild-holds"]} if orders.rebuilt or orders.rebuilt_counts else {}
    return {**OVERRIDES.to_json(orders), **required}
