"""Carries out operators' commands on plans that start by themselves.

A custom plan of svc.yml may have *triggers*: a schedule, more instances, or a changed input. Each
execution of the plan is a *run*. Such a plan has two records in the *ledger*, and this module keeps
them consistent:

- Its *overrides* say whether it is paused, and which steps are done. `plans.py` changes them, as
  for any other plan.
- Its trigger record has the latest run, and says whether the triggers are suspended.

As with backups, `plan pause` suspends the triggers until `plan resume`. `plan stop` suspends them
until `plan resume` or `plan start`.

A run *counts* for the triggers (`run.whole`) only if it has all steps and no parameters. For
example, a repair of one instance does not replace the scheduled repair of all instances.
"""

from collections.abc import Mapping
from dataclasses import replace

from holdfast.core.commands.plans import carry_out_plan_command, check_start
from holdfast.core.errors import CommandOutcome, Conflict
from holdfast.core.operator_commands import (
    ContinuePlan,
    ForceCompletePlan,
    InterruptPlan,
    PlanCommand,
    RestartPlan,
    StartPlan,
    StopPlan,
)
from holdfast.core.plans.derive import DEPLOY
from holdfast.core.records.backup_runs import Suspension
from holdfast.core.records.ledger import Ledger
from holdfast.core.records.plan import Plan, PlanStatus
from holdfast.core.records.triggers import PlanRun, RunState, Trigger
from holdfast.core.triggers import runs


def carry_out_triggered_plan_command(
    ledger: Ledger, plans: Mapping[str, Plan], command: PlanCommand, now: float
) -> tuple[CommandOutcome, str]:
    """Carry out a command on a plan with triggers. Return the outcome and the message of the reply.

    `plans` has the service's plans by name. Raises CommandRefused.
    """
    name = command.target
    plan = plans[name]
    _close_run_if_complete(ledger, plan, name, now)
    outcome = CommandOutcome.DONE
    match command:
        case StartPlan():
            message = _start(ledger, plans, plan, command, now)
        case StopPlan():
            message = _stop(ledger, plans, command, now)
        case InterruptPlan(phase=None):  # `plan pause` of the entire plan
            outcome, message = _pause(ledger, name, now)
        case ContinuePlan(phase=None):  # `plan resume` of the entire plan
            outcome, message = _resume(ledger, plans, command, now)
        case RestartPlan():
            outcome, message = _restart(ledger, plans, command, now)
        case ForceCompletePlan() if _active_run(ledger, name) is None:
            raise Conflict(f"{name} has no run whose steps could be skipped. Nothing was changed")
        case _:  # the other commands do not concern the triggers
            outcome, message = carry_out_plan_command(ledger, plans, command, now)

    suspension = ledger.trigger_records[name].suspended
    if suspension is not None:
        or_start = " or start a run" if suspension is Suspension.STOP else ""
        message += (
            f". It does not start by itself until you type `holdfast plan resume {name}`{or_start}"
        )
    return outcome, message


def _close_run_if_complete(ledger: Ledger, plan: Plan, name: str, now: float) -> None:
    """End the active run if all its steps are complete.

    The run's last task may have ended in this very step of the core. Commands come before the code
    that usually ends the run, and must not see the run as active.
    """
    if _active_run(ledger, name) is None or plan.status is not PlanStatus.COMPLETE:
        return
    all_steps = frozenset((phase.name, step.name) for phase in plan.phases for step in phase.steps)
    ledger.put_plan_overrides(replace(ledger.plan_overrides[name], done=all_steps))
    runs.complete_run(ledger, name, now)


def _start(
    ledger: Ledger, plans: Mapping[str, Plan], plan: Plan, command: StartPlan, now: float
) -> str:
    """Begin a run, or make the active run an operator's run. Return the reply's message.

    An automatic run waits during updates and failures. An operator's run does not wait.
    """
    name = plan.name
    run = _active_run(ledger, name)
    if run is None:
        warning = check_start(ledger.service, plan, command)
        run = runs.begin_run(
            ledger, name, Trigger.OPERATOR, command.parameters, _is_deployed(plans), now
        )
        message = f"{name} was started as run {run.number}{warning}"
    else:
        _, message = carry_out_plan_command(ledger, plans, command, now)
        if run.trigger is not Trigger.OPERATOR:
            message = f"{name} goes on with run {run.number}, also during updates and failures"
        still_counts = run.whole and not command.parameters
        run = replace(run, trigger=Trigger.OPERATOR, whole=still_counts)
        ledger.put_triggers(replace(ledger.trigger_records[name], run=run))
    _end_suspension_by_stop(ledger, name)
    if not run.whole:
        message = f"{message}. This run does not count for its triggers"
    return message


def _stop(ledger: Ledger, plans: Mapping[str, Plan], command: StopPlan, now: float) -> str:
    """End the active run, if any, and suspend the triggers. Return the reply's message."""
    name = command.target
    run = _active_run(ledger, name)
    if run is None:
        message = f"{name} is not running"
    else:
        # Lift any pause first. The usual code of `plan stop` would mistake a run that was paused
        # before its first step for a plan that is not running, and would do nothing.
        _set_paused(ledger, name, False)
        _, message = carry_out_plan_command(ledger, plans, command, now)
        stopped_run = replace(run, state=RunState.STOPPED, ended=now)
        ledger.put_triggers(replace(ledger.trigger_records[name], run=stopped_run))
    # A suspension by `plan pause` stays, because `plan start` must not end it.
    _suspend_triggers(ledger, name, ledger.trigger_records[name].suspended or Suspension.STOP, now)
    return message


def _pause(ledger: Ledger, name: str, now: float) -> tuple[CommandOutcome, str]:
    """Suspend the triggers, and pause the active run, if any."""
    is_running = (
        _active_run(ledger, name) is not None and not ledger.plan_overrides[name].interrupted
    )
    if ledger.trigger_records[name].suspended is Suspension.PAUSE and not is_running:
        return CommandOutcome.UNCHANGED, f"{name} is paused already; nothing was changed"
    _suspend_triggers(ledger, name, Suspension.PAUSE, now)
    if not is_running:
        return CommandOutcome.DONE, f"{name} was paused"
    _set_paused(ledger, name, True)
    return CommandOutcome.DONE, f"{name} was paused: it starts no new steps; running ones finish"


def _resume(
    ledger: Ledger, plans: Mapping[str, Plan], command: ContinuePlan, now: float
) -> tuple[CommandOutcome, str]:
    """End the suspension of the triggers, and resume the active run, if any."""
    name = command.target
    has_active_run = _active_run(ledger, name) is not None
    if ledger.trigger_records[name].suspended is None:
        if has_active_run:
            return carry_out_plan_command(ledger, plans, command, now)
        hint = f"To run it now, type `holdfast plan start {name}`"
        return CommandOutcome.UNCHANGED, f"{name} is not paused; nothing was changed. {hint}"
    _end_suspension(ledger, name)
    if has_active_run:
        _set_paused(ledger, name, False)
    return CommandOutcome.DONE, f"{name} was resumed, and starts by itself again"


def _restart(
    ledger: Ledger, plans: Mapping[str, Plan], command: RestartPlan, now: float
) -> tuple[CommandOutcome, str]:
    """Restart the plan, a phase or a step, and record the run that this begins."""
    name = command.target
    outcome, message = carry_out_plan_command(ledger, plans, command, now)
    if outcome is not CommandOutcome.DONE:
        return outcome, message
    overrides = ledger.plan_overrides[name]
    if command.phase is None:
        # A restart of the entire plan is a new run.
        ledger.put_plan_overrides(replace(overrides, started=now))
        runs.record_run_start(ledger, name, Trigger.OPERATOR, _is_deployed(plans), now)
        _end_suspension_by_stop(ledger, name)
    elif _active_run(ledger, name) is None:
        # A phase or a step of an ended run is restarted. Open that run again under its old number.
        # Only a part runs, so it does not count for the triggers.
        ledger.put_plan_overrides(replace(overrides, interrupted=False, started=now))
        partial_run = PlanRun(overrides.run, Trigger.OPERATOR, now, whole=False)
        ledger.put_triggers(replace(ledger.trigger_records[name], run=partial_run))
    return outcome, message


def _active_run(ledger: Ledger, name: str) -> PlanRun | None:
    """Return the plan's run that has begun and not ended, which may be paused. None without one."""
    return ledger.trigger_records[name].open_run


def _is_deployed(plans: Mapping[str, Plan]) -> bool:
    """Return whether all instances run the service's current definition."""
    return all(step.status is PlanStatus.COMPLETE for step in plans[DEPLOY].steps())


def _set_paused(ledger: Ledger, name: str, is_paused: bool) -> None:
    """Store in the plan's overrides whether the plan may start new steps."""
    ledger.put_plan_overrides(replace(ledger.plan_overrides[name], interrupted=is_paused))


def _suspend_triggers(ledger: Ledger, name: str, suspension: Suspension, now: float) -> None:
    """Keep the triggers from starting runs. An earlier suspension keeps its start time."""
    record = ledger.trigger_records[name]
    suspended_at = record.suspended_at or now
    ledger.put_triggers(replace(record, suspended=suspension, suspended_at=suspended_at))


def _end_suspension(ledger: Ledger, name: str) -> None:
    """Let the triggers start runs again."""
    ledger.put_triggers(replace(ledger.trigger_records[name], suspended=None, suspended_at=0.0))


def _end_suspension_by_stop(ledger: Ledger, name: str) -> None:
    """End the suspension if `plan stop` has caused it. A suspension by `plan pause` stays."""
    if ledger.trigger_records[name].suspended is Suspension.STOP:
        _end_suspension(ledger, name)
