"""Chooses the canaries of a plan, when an update or a new run of the plan begins.

In a phase with a canary strategy, the first steps that have work are the *canaries*. Each of them
waits until an operator releases it, and the rest of the phase follows when all are released.

The canaries are stored in the plan's `PlanOverrides`, the record of what operators have set on the
plan, such as pauses and steps that they have forced to complete. The record's field `about` names
the occasion for which the canaries were chosen: for the deploy plan the id of the *target* (the
version of svc.yml that the service is to run), and for another plan the id of its run.
"""

from dataclasses import replace

from holdfast.core.plans.derive import DEPLOY, PlanInputs
from holdfast.core.plans.derive_all import all_plans
from holdfast.core.records.ledger import Ledger
from holdfast.core.records.overrides import Canary, PlanOverrides
from holdfast.core.records.plan import PlanStatus
from holdfast.service.model import PlanSpec, Strategy

CANARY_STRATEGIES = frozenset({Strategy.SERIAL_CANARY, Strategy.PARALLEL_CANARY})
"""The strategies of the phases that have canaries."""

CANARIES_PER_PHASE = 2
"""How many steps of such a phase wait for an operator. The number is that of dcos-commons."""


def needs_new_canaries(ledger: Ledger, spec: PlanSpec, is_deploy: bool) -> bool:
    """Return whether `choose_canaries` has something to change, because the occasion is new.

    `ledger` has the records of the service. `is_deploy` says that `spec` defines the deploy plan.
    """
    overrides = _stored_overrides(ledger, spec, is_deploy)
    has_canary_phase = any(phase.strategy in CANARY_STRATEGIES for phase in spec.phases)
    if is_deploy:
        has_state_to_renew = has_canary_phase or bool(overrides.forced or overrides.canaries)
        return has_state_to_renew and overrides.about != ledger.target_id
    was_started = overrides.run > 0
    return has_canary_phase and was_started and overrides.about != overrides.run_id


def choose_canaries(ledger: Ledger, spec: PlanSpec, is_deploy: bool, inputs: PlanInputs) -> None:
    """Store new canaries for the plan, none of them released.

    For the deploy plan, also forget the steps that were forced to complete for the previous target.
    """
    overrides = _stored_overrides(ledger, spec, is_deploy)
    plan = next(plan for plan in all_plans(inputs) if plan.name == overrides.plan)
    canary_phases = {phase.name for phase in spec.phases if phase.strategy in CANARY_STRATEGIES}
    canaries = {}
    for phase in plan.phases:
        if phase.name in canary_phases:
            open_steps = [
                step.name for step in phase.steps if step.status is not PlanStatus.COMPLETE
            ]
            canaries[phase.name] = Canary(tuple(open_steps[:CANARIES_PER_PHASE]))
    if is_deploy:
        renewed = replace(overrides, about=ledger.target_id, canaries=canaries, forced=frozenset())
    else:
        renewed = replace(overrides, about=overrides.run_id, canaries=canaries)
    ledger.put_plan_overrides(renewed)


def _stored_overrides(ledger: Ledger, spec: PlanSpec, is_deploy: bool) -> PlanOverrides:
    name = DEPLOY if is_deploy else spec.name  # svc.yml may call the deploy plan `update`.
    return ledger.plan_overrides.get(name, PlanOverrides(name))
