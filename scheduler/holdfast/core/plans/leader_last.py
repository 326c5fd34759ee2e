"""Moves leaders to the end of an update, so that the lead changes only once.

The *leader* of a pod type is the instance that accepts the service's writes. If `db-0` leads, an
update takes `db-1`, `db-2` and then `db-0`.

The coordinator stores the list of the instances that come last. An instance only ever moves towards
the end, and only before the update has touched it. So the instance that is being updated keeps its
turn when another instance becomes the leader, or when another scheduler takes over.

`PlanInputs` is a snapshot of the service. Its field `updated_last` is the list as it is stored.
"""

from collections.abc import Mapping, Sequence

from holdfast.core.instances.availability import is_down
from holdfast.core.plans.derive import (
    PlanInputs,
    deploy_overrides,
    deploy_spec,
    instance_steps,
    phase_aim,
)
from holdfast.core.records.ledger import Ledger
from holdfast.core.records.plan import PlanStatus
from holdfast.service.instance_names import type_and_index, type_of
from holdfast.service.model import PhaseSpec


def leaders_last(ledger: Ledger, inputs: PlanInputs, weights: Mapping[str, int]) -> tuple[str, ...]:
    """Return the names of the instances that the update takes last, in that order.

    `weights` has each instance that leads or may lead. An instance with a higher weight is more
    likely to lead, and is updated later.
    """
    updated_last = list(inputs.updated_last)
    for name in sorted(weights, key=lambda name: (weights[name], type_and_index(name))):
        if _is_late_enough(name, updated_last, weights) or not _may_postpone(ledger, inputs, name):
            continue
        updated_last = [other for other in updated_last if other != name]
        updated_last.append(name)
    return tuple(updated_last)


def has_fixed_order(phase: PhaseSpec) -> bool:
    """Return whether svc.yml gives single instances their own steps in the phase.

    Later instances may rely on those steps, so the order of such a phase never changes.
    """
    return any(entry.instance is not None for entry in phase.steps)


def _is_late_enough(name: str, updated_last: Sequence[str], weights: Mapping[str, int]) -> bool:
    """Return whether the instance is in the list, and no lighter one of its type comes after it.

    A lighter instance has a lower weight, so it is less likely to lead.
    """
    if name not in updated_last:
        return False
    later_names = updated_last[updated_last.index(name) + 1 :]
    later_peers = [other for other in later_names if type_of(other) == type_of(name)]
    return all(weights.get(peer, 0) >= weights[name] for peer in later_peers)


def _may_postpone(ledger: Ledger, inputs: PlanInputs, name: str) -> bool:
    """Return whether the instance serves, and its steps of the update may move to the end."""
    pod = ledger.pods.get(name)
    is_wanted = ledger.position_if_wanted(name) is not None
    if pod is None or not pod.tasks or not is_wanted or is_down(ledger, pod):
        return False
    plan = deploy_spec(inputs.service, inputs.updating)
    phases = [phase for phase in plan.phases if phase.pod == pod.type]
    if any(has_fixed_order(phase) for phase in phases):
        return False
    # Canaries are the first steps of a phase, which an operator releases one by one. The order must
    # not change while one of them waits.
    overrides = deploy_overrides(inputs)
    if any(overrides.has_waiting_canary(phase.name) for phase in phases):
        return False
    # The update must have work for the instance, and none of that work may be under way.
    return _open_statuses(inputs, phases, pod.index) == {PlanStatus.PENDING}


def _open_statuses(inputs: PlanInputs, phases: Sequence[PhaseSpec], index: int) -> set[PlanStatus]:
    """Return the statuses other than COMPLETE that the instance's steps have in these phases."""
    overrides = deploy_overrides(inputs)
    statuses = set()
    for phase in phases:
        spec = inputs.service.pod(phase.pod)
        aim = phase_aim(inputs, phase, overrides, is_custom=False)
        for step in instance_steps(inputs, phase, spec, overrides, aim, index):
            statuses.add(step.status)
    return statuses - {PlanStatus.COMPLETE}
