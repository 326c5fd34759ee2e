"""Builds the JSON of plans in the format of dcos-commons, and finds phases and steps by name."""

import uuid
from collections import Counter
from collections.abc import Callable, Sequence
from typing import Annotated, NotRequired, TypedDict

from holdfast.api.answers import Example, Unknown, look_up
from holdfast.core.commands.pause import step_pause_status
from holdfast.core.records.plan import Phase, Plan, PlanStatus, Step
from holdfast.core.view import View


class StepBody(TypedDict):
    id: Annotated[str, Example("0b1f7bb5-6a0f-5f0e-9d0c-0a4f6a1c2f11")]
    status: Annotated[str, Example("COMPLETE")]
    name: Annotated[str, Example("hello-0:[server]")]
    message: Annotated[str, Example("")]


class PhaseBody(TypedDict):
    """`interrupted`: paused by an operator. A phase with canaries also waits for the operator.
    `counts` has the number of all its steps by status, if a page of them was asked for."""

    id: Annotated[str, Example("b1a5f0f3-6a9b-5a1d-8a54-1f4a0c7f9d02")]
    name: Annotated[str, Example("hello")]
    steps: list[StepBody]
    strategy: Annotated[str, Example("serial")]
    status: Annotated[str, Example("COMPLETE")]
    interrupted: Annotated[bool, Example(False)]
    counts: NotRequired[dict[str, int]]


class PlanBody(TypedDict):
    """`interrupted`: paused by an operator, or never started. `notes` are hints that do not change
    the status. `stopped` says why an update stopped by itself, and how to go back.
    """

    phases: list[PhaseBody]
    errors: Annotated[list[str], Example([])]
    notes: Annotated[list[str], Example([])]
    strategy: Annotated[str, Example("serial")]
    status: Annotated[str, Example("COMPLETE")]
    interrupted: Annotated[bool, Example(False)]
    stopped: NotRequired[str]


_NAMESPACE = uuid.UUID("0d6a54e0-6f0c-5c3e-9f5b-3a1b6a5f7c11")
_HELD = "it is a canary and waits until an operator resumes its phase"

Paused = Callable[[Step], str | None]
"""Return the status of a step whose tasks are all paused or being paused; None for other steps."""


def paused_in(view: View) -> Paused:
    def shown(step: Step) -> str | None:
        if step.pod not in view.paused or view.service.backups.keys() >= set(step.tasks):
            return None
        return step_pause_status(view.pods.get(step.pod), step.tasks, view.paused.get(step.pod, ()))

    return shown


Shown = Callable[[Sequence[Step]], Sequence[Step]]


def plan_body(
    service: str,
    plan: Plan,
    paused: Paused = lambda step: None,
    notes: Sequence[str] = (),
    shown: Shown | None = None,
) -> PlanBody:
    """Return the plan; with `shown`, only some steps of each phase."""
    body: PlanBody = {
        "phases": [
            _phase(f"{service}\n{plan.name}", phase, paused, shown) for phase in plan.phases
        ],
        "errors": list(plan.errors),
        "notes": list(notes),
        "strategy": plan.strategy.value,
        "status": plan.status.value,
        "interrupted": plan.interrupted,
    }
    if plan.stopped and plan.status is not PlanStatus.COMPLETE:
        body["stopped"] = plan.stopped
    return body


def plan_code(plan: Plan) -> int:
    """Return 200 for a complete plan, 202 while in progress or waiting, 417 with errors."""
    if plan.errors:
        return 417
    return 200 if plan.status is PlanStatus.COMPLETE else 202


def step_status(step: Step) -> PlanStatus:
    """Return the status of a step. A canary that is held back waits, unless it has nothing
    to do.
    """
    held = step.held and step.status in (PlanStatus.PENDING, PlanStatus.DELAYED)
    return PlanStatus.WAITING if held else step.status


def find_plan(view: View, name: str) -> Plan:
    """Return the plan of that name. Raises Unknown."""
    return look_up("plan", name, {plan.name: plan for plan in view.plans})


def find_phase(service: str, plan: Plan, given: str) -> Phase:
    """Return the phase with that name or id. Raises Unknown."""
    for phase in plan.phases:
        if given in (phase.name, _id(f"{service}\n{plan.name}\n{phase.name}")):
            return phase
    raise Unknown(f"phase of {plan.name}", given, [phase.name for phase in plan.phases])


def find_step(service: str, plan: Plan, phase: Phase, given: str) -> Step:
    """Return the step with that name or id. Raises Unknown."""
    for step in phase.steps:
        if given in (step.name, _id(f"{service}\n{plan.name}\n{phase.name}\n{step.name}")):
            return step
    raise Unknown(f"step of {plan.name} {phase.name}", given, [step.name for step in phase.steps])


def _phase(parent: str, phase: Phase, paused: Paused, shown: Shown | None) -> PhaseBody:
    path = f"{parent}\n{phase.name}"
    steps = phase.steps if shown is None else shown(phase.steps)
    body: PhaseBody = {
        "id": _id(path),
        "name": phase.name,
        "steps": [_step(path, step, paused) for step in steps],
        "strategy": phase.strategy.value,
        "status": phase.status.value,
        "interrupted": phase.interrupted,
    }
    if shown is not None:
        body["counts"] = Counter(step_status(step).value for step in phase.steps)
    return body


def _step(parent: str, step: Step, paused: Paused) -> StepBody:
    status = step_status(step)
    return {
        "id": _id(f"{parent}\n{step.name}"),
        "status": paused(step) or status.value,
        "name": step.name,
        "message": _HELD if status is PlanStatus.WAITING else step.message,
    }


def _id(path: str) -> str:
    """Return an id made of the names, which stays the same after a restart. dcos-commons creates
    new ones.
    """
    return str(uuid.uuid5(_NAMESPACE, path))
