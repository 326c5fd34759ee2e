"""Writes the reply to a command on a plan that would change nothing.

There are two cases. If the plan already is as the operator wants, as when a paused plan is paused
again, the command succeeds. So scripts can repeat a command. If the command cannot have the wanted
effect, as when a plan that never started is restarted, it is refused.

The built-in plans are `deploy`, `recovery` and `decommission`. All other plans are *custom* plans,
which count as paused (`interrupted`) while they are not running.
"""

import shlex
from collections.abc import Iterator

from holdfast.core.errors import Conflict
from holdfast.core.operator_commands import (
    ContinuePlan,
    ForceCompletePlan,
    PlanCommand,
    RestartPlan,
    StartPlan,
    StopPlan,
)
from holdfast.core.plans.derive import BUILT_IN, DECOMMISSION, DEPLOY, RECOVERY
from holdfast.core.records.plan import Plan, PlanStatus


def require_steps(plan: Plan) -> None:
    """Raise Conflict if a start of this custom plan would launch nothing."""
    if not plan.steps():
        raise Conflict(
            f"{plan.name} has no steps, because its pods have no instances. Nothing was changed."
            " Raise their `count` in svc.yml"
        )


def describe_target(plan: Plan, command: PlanCommand) -> str:
    """Return the names of the plan, the phase and the step, as far as the command has them."""
    return " ".join(name for name in (plan.name, command.phase, command.step) if name)


def explain_no_effect(plan: Plan, command: PlanCommand) -> str:
    """Return the reply to a command that has changed nothing, or raise Conflict to refuse it."""
    target = describe_target(plan, command)
    is_built_in = plan.name in BUILT_IN
    match command:
        case ContinuePlan() | StartPlan():
            return ". ".join((_explain_not_paused(plan, target), *_suggestions(plan, command)))
        case RestartPlan():
            return _explain_not_restarted(plan, target)
        case ForceCompletePlan():
            return f"{target} is complete already; nothing was changed"
        case StopPlan() if not is_built_in:
            return f"{target} is not running; nothing was changed"
    # The command is `plan pause`, or `plan stop` on a built-in plan, which also only pauses.
    state = "paused already" if is_built_in or command.phase else "not running"
    return f"{target} is {state}; nothing was changed"


def _explain_not_paused(plan: Plan, target: str) -> str:
    """Return the reply to a resume of something that is not paused.

    Raises Conflict if an update has stopped by itself because an instance fails. A resume cannot
    make that update continue.
    """
    # `plan.stopped` is a text: why the update has stopped by itself.
    if plan.stopped and plan.status is PlanStatus.DELAYED:
        raise Conflict(f"Nothing was changed, because no operator paused {target}: {plan.stopped}")
    if plan.status is PlanStatus.COMPLETE:
        return f"{target} is complete and not paused; nothing was changed"
    return f"{target} is not paused; nothing was changed"


def _suggestions(plan: Plan, command: PlanCommand) -> Iterator[str]:
    """Yield a sentence for each other command that would make the plan continue or run again."""
    if plan.interrupted:
        yield f"But the whole plan waits: type {_command_line('resume', plan.name)}"
    for phase in plan.phases:
        # A *canary* is a step that is held until an operator releases it with `plan resume`.
        has_waiting_canary = any(step.held for step in phase.steps)
        if phase.interrupted or has_waiting_canary:
            resume_phase = _command_line("resume", plan.name, phase.name)
            yield f"Its phase {phase.name} waits: type {resume_phase}"
    if (
        isinstance(command, StartPlan)
        and plan.name == DEPLOY
        and plan.status is PlanStatus.COMPLETE
    ):
        yield f"To launch its tasks again, type {_command_line('restart', DEPLOY)}"


def _explain_not_restarted(plan: Plan, target: str) -> str:
    """Return the reply to a restart that has found nothing to restart, or raise Conflict."""
    if plan.name == DECOMMISSION:
        raise Conflict(
            f"{target} cannot be restarted: it only stops instances. Nothing was changed"
        )
    if plan.name not in BUILT_IN and plan.interrupted:
        raise Conflict(
            f"{target} is not running, so there is nothing to restart. Nothing was changed. To"
            f" start it, type {_command_line('start', plan.name)}"
        )
    if plan.name == RECOVERY and plan.status is PlanStatus.COMPLETE:
        return (
            "no instance needs recovery; nothing was changed. To restart one, type `holdfast pod"
            " restart POD`"
        )
    hint = "`holdfast explain` says what it waits for"
    return f"{target} has not started yet, so nothing was changed; {hint}"


def _command_line(verb: str, *names: str) -> str:
    """Return `holdfast plan VERB NAMES` in backticks, quoted for a shell."""
    return f"`{shlex.join(('holdfast', 'plan', verb, *names))}`"
