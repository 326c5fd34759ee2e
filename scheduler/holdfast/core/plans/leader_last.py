"""Puts leaders at the end of an update, so that the lead changes once.

The order is stored, and an instance only ever moves back, before the update has touched it. So the
instance that is being updated keeps its turn when the leader or the scheduler changes.
"""

from collections.abc import Iterator, Mapping

from holdfast.core.instances.availability import is_down
from holdfast.core.plans.derive import (
    PlanInputs,
    aim_of,
    deploy_orders,
    deploy_spec,
    instance_steps,
)
from holdfast.core.records.ledger import Ledger
from holdfast.core.records.plan import Status
from holdfast.service.instance_names import type_and_index, type_of
from holdfast.service.model import PhaseSpec


def leaders_last(
    ledger: Ledger, situation: PlanInputs, weights: Mapping[str, int]
) -> tuple[str, ...]:
    """Return the instances that the update takes last. `weights` has those that may lead."""
    last = list(situation.last)
    for name in sorted(weights, key=lambda name: (weights[name], type_and_index(name))):
        after = last[last.index(name) + 1 :] if name in last else ()
        peers = (weights.get(other, 0) for other in after if type_of(other) == type_of(name))
        in_place = name in last and all(weight >= weights[name] for weight in peers)
        if not in_place and _may_move(ledger, situation, name):
            last = [*(other for other in last if other != name), name]
    return tuple(last)


def _may_move(ledger: Ledger, situation: PlanInputs, name: str) -> bool:
    """Return whether the update has work with the instance, and has not begun it."""
    pod = ledger.pods.get(name)
    if pod is None or not pod.tasks or ledger.rank(name) is None or is_down(ledger, pod):
        return False
    plan = deploy_spec(situation.service, situation.updating)
    phases = [phase for phase in plan.phases if phase.pod == pod.type]
    if any(map(keeps_its_order, phases)):
        return False
    # Operators let canaries go by their number, so those stay the first steps.
    canaries = deploy_orders(situation).canaries
    if any(canaries[phase.name].held for phase in phases if phase.name in canaries):
        return False
    return set(_statuses(situation, phases, pod.index)) - {Status.COMPLETE} == {Status.PENDING}


def keeps_its_order(phase: PhaseSpec) -> bool:
    """Return whether the phase has steps for single instances, on which later ones may rely."""
    return any(entry.instance is not None for entry in phase.steps)


def _statuses(situation: PlanInputs, phases: list[PhaseSpec], index: int) -> Iterator[Status]:
    orders = deploy_orders(situation)
    for phase in phases:
        spec, aim = situation.service.pod(phase.pod), aim_of(situation, phase, orders, run=False)
        for step in instance_steps(situation, phase, spec, orders, aim, index):
            yield step.status
