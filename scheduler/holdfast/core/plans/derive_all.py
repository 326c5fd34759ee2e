"""Derives all plans of a service, with the messages that operators see in their steps.

This inspects every pod instance, so it is mainly for the API. For its decisions, the coordinator
uses `progress.py`, which keeps the same steps up to date one instance at a time.

`deploy` installs and updates the service, `recovery` restarts failed tasks, and `decommission`
removes surplus instances. The other plans are the custom plans and the backups of svc.yml.
"""

from dataclasses import replace

from holdfast.core.plans.derive import (
    PlanInputs,
    custom_overrides,
    custom_specs,
    deploy_plan,
    derive_phase,
    is_backup_plan,
)
from holdfast.core.plans.derive_backup import backup_plan
from holdfast.core.plans.derive_decommission import decommission_plan
from holdfast.core.plans.derive_recovery import recovery_plan
from holdfast.core.records.plan import SERIAL_STRATEGIES, Plan, PlanStatus
from holdfast.service.model import PlanSpec


def all_plans(inputs: PlanInputs) -> tuple[Plan, ...]:
    """Return the plans `deploy`, `recovery` and `decommission`, and then the other plans.

    `decommission` is left out if it has no phases.
    """
    plans = [_with_turn_messages(deploy_plan(inputs)), recovery_plan(inputs)]
    decommission = decommission_plan(inputs)
    if decommission.phases:
        plans.append(decommission)
    for spec in custom_specs(inputs.service):
        if is_backup_plan(spec):
            plans.append(backup_plan(inputs, spec))
        else:
            plans.append(_custom_plan(inputs, spec))
    return tuple(_without_repeated_messages(plan) for plan in plans)


def _custom_plan(inputs: PlanInputs, spec: PlanSpec) -> Plan:
    """Return a plan of svc.yml that does nothing until an operator or a trigger starts it."""
    overrides = custom_overrides(inputs.plan_overrides, spec.name)
    phases = tuple(derive_phase(inputs, phase, overrides, is_custom=True) for phase in spec.phases)
    return Plan(spec.name, spec.strategy, phases, interrupted=overrides.interrupted)


def _with_turn_messages(plan: Plan) -> Plan:
    """Return the plan with a message in each pending step that comes after a waiting step.

    For example, if `db-0` waits for an offer in a serial phase, the step of `db-1` gets the message
    "it waits for its turn after db-0". The actual reason stays in the step of `db-0`.
    """
    if plan.interrupted:
        return plan
    phases = []
    # The message for the pending steps of later phases. It is "" until a waiting step is found,
    # which is a step that has a message of its own.
    for_later_phases = ""
    for phase in plan.phases:
        steps = []
        # The same for the rest of this phase. A step only delays its own phase if that is serial.
        for_this_phase = for_later_phases
        for step in phase.steps:
            if for_this_phase and step.status is PlanStatus.PENDING and not step.message:
                step = replace(step, message=for_this_phase)
            elif step.message and not for_later_phases:
                for_later_phases = f"it waits for its turn after {step.pod}"
                if phase.strategy in SERIAL_STRATEGIES:
                    for_this_phase = for_later_phases
            steps.append(step)
        phases.append(replace(phase, steps=tuple(steps)))
        if plan.strategy not in SERIAL_STRATEGIES:
            for_later_phases = ""  # The phases of a parallel plan do not wait for each other.
    return replace(plan, phases=tuple(phases))


def _without_repeated_messages(plan: Plan) -> Plan:
    """Return the plan with each message of an instance only in the first step that has it."""
    seen: set[tuple[str, str]] = set()
    phases = []
    for phase in plan.phases:
        steps = []
        for step in phase.steps:
            if (step.pod, step.message) in seen:
                step = replace(step, message="")
            elif step.message:
                seen.add((step.pod, step.message))
            steps.append(step)
        phases.append(replace(phase, steps=tuple(steps)))
    return replace(plan, phases=tuple(phases))
