"""Answers commands on plans that would change nothing.

What is as the operator asks already is a success, so that scripts can repeat a command. What cannot
have the effect that the operator wants is refused.
"""

import shlex
from collections.abc import Iterator

from holdfast.core import orders as od
from holdfast.core.errors import Conflict
from holdfast.core.plans.derive import BUILT_IN, DECOMMISSION, DEPLOY, RECOVERY
from holdfast.core.records.plan import Plan, Status


def must_have_steps(plan: Plan) -> None:
    """Raise Conflict if a start of this custom plan would launch nothing."""
    if not plan.steps():
        raise Conflict(
            f"{plan.name} has no steps, because its pods have no instances. Nothing was changed."
            " Raise their `count` in svc.yml"
        )


def unchanged(plan: Plan, command: od.PlanCommand) -> str:
    """Return the answer to a command that finds nothing to change. Raises Conflict."""
    what = " ".join(filter(None, (plan.name, command.phase, command.step)))
    match command:
        case od.ContinuePlan() | od.StartPlan():
            return ". ".join((_not_paused(plan, what), *_still_waiting(plan, command)))
        case od.RestartPlan():
            return _not_restarted(plan, what)
        case od.ForceCompletePlan():
            return f"{what} is complete already; nothing was changed"
        case od.StopPlan() if plan.name not in BUILT_IN:
            return f"{what} is not running; nothing was changed"
    state = "paused already" if plan.name in BUILT_IN or command.phase else "not running"
    return f"{what} is {state}; nothing was changed"


def _not_paused(plan: Plan, what: str) -> str:
    if plan.stopped and plan.status is Status.DELAYED:
        raise Conflict(f"Nothing was changed, because no operator paused {what}: {plan.stopped}")
    if plan.status is Status.COMPLETE:
        return f"{what} is complete and not paused; nothing was changed"
    return f"{what} is not paused; nothing was changed"


def _still_waiting(plan: Plan, command: od.PlanCommand) -> Iterator[str]:
    """Yield the commands that have the effect which this one lacks."""
    if plan.interrupted:
        yield f"But the whole plan waits: type {_typed('resume', plan.name)}"
    for phase in plan.phases:
        if phase.interrupted or any(step.held for step in phase.steps):
            yield f"Its phase {phase.name} waits: type {_typed('resume', plan.name, phase.name)}"
    if isinstance(command, od.StartPlan) and (plan.name, plan.status) == (DEPLOY, Status.COMPLETE):
        yield f"To launch its tasks again, type {_typed('restart', DEPLOY)}"


def _not_restarted(plan: Plan, what: str) -> str:
    if plan.name == DECOMMISSION:
        raise Conflict(f"{what} cannot be restarted: it only stops instances. Nothing was changed")
    if plan.name not in BUILT_IN and plan.interrupted:
        raise Conflict(
            f"{what} is not running, so there is nothing to restart. Nothing was changed. To start"
            f" it, type {_typed('start', plan.name)}"
        )
    if plan.name == RECOVERY and plan.status is Status.COMPLETE:
        return (
            "no instance needs recovery; nothing was changed. To restart one, type `holdfast pod"
            " restart POD`"
        )
    why = "`holdfast explain` says what it waits for"
    return f"{what} has not started yet, so nothing was changed; {why}"


def _typed(verb: str, *names: str) -> str:
    return f"`{shlex.join(('holdfast', 'plan', verb, *names))}`"
