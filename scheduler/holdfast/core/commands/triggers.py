"""Carries out operators' commands on plans that start by themselves.

As with backups, `pause` suspends the triggers until `resume`, and `stop` until `resume` or `start`.
"""

from collections.abc import Mapping
from dataclasses import replace

from holdfast.core import orders as od
from holdfast.core.commands.plans import check_start, command_plan
from holdfast.core.errors import Conflict, Outcome
from holdfast.core.plans.derive import DEPLOY
from holdfast.core.records.ledger import Ledger
from holdfast.core.records.plan import Plan, Status
from holdfast.core.records.runs import Suspension
from holdfast.core.records.triggers import PlanRun, RunState, Trigger
from holdfast.core.triggers import runs


def command_triggered(
    ledger: Ledger, plans: Mapping[str, Plan], command: od.PlanCommand, now: float
) -> tuple[Outcome, str]:
    """Carry out a command on such a plan, and return the answer. Raises CommandRefused."""
    name = command.target
    plan = plans[name]
    if ledger.triggers[name].open is not None and plan.status is Status.COMPLETE:
        # Its last task has ended in this very step.
        steps = frozenset((phase.name, step.name) for phase in plan.phases for step in phase.steps)
        ledger.put_orders(replace(ledger.orders[name], done=steps))
        runs.complete_run(ledger, name, now)
    match command:
        case od.StartPlan():
            outcome, text = Outcome.DONE, _start(ledger, plans, plan, command, now)
        case od.StopPlan():
            outcome, text = Outcome.DONE, _stop(ledger, plans, command, now)
        case od.InterruptPlan(phase=None):
            outcome, text = _pause(ledger, name, now)
        case od.ContinuePlan(phase=None):
            outcome, text = _resume(ledger, plans, command, now)
        case od.RestartPlan():
            outcome, text = _restart(ledger, plans, command, now)
        case od.ForceCompletePlan() if ledger.triggers[name].open is None:
            raise Conflict(f"{name} has no run whose steps could be skipped. Nothing was changed")
        case _:
            outcome, text = command_plan(ledger, plans, command, now)
    if (suspended := ledger.triggers[name].suspended) is not None:
        start = " or start a run" if suspended is Suspension.STOP else ""
        text += f". It does not start by itself until you type `holdfast plan resume {name}`{start}"
    return outcome, text


def _suspend(ledger: Ledger, name: str, how: Suspension | None, now: float) -> None:
    record = ledger.triggers[name]
    since = (record.suspended_at or now) if how is not None else 0.0
    ledger.put_triggers(replace(record, suspended=how, suspended_at=since))


def _has_started(ledger: Ledger, name: str) -> None:
    if (record := ledger.triggers[name]).suspended is Suspension.STOP:
        ledger.put_triggers(replace(record, suspended=None, suspended_at=0.0))


def _is_deployed(plans: Mapping[str, Plan]) -> bool:
    return all(step.status is Status.COMPLETE for step in plans[DEPLOY].steps())


def _start(
    ledger: Ledger, plans: Mapping[str, Plan], plan: Plan, command: od.StartPlan, now: float
) -> str:
    name, run = plan.name, ledger.triggers[plan.name].open
    if run is None:
        remark = check_start(ledger.service, plan, command)
        run = runs.begin_run(
            ledger, name, Trigger.OPERATOR, command.parameters, _is_deployed(plans), now
        )
        text = f"{name} was started as run {run.number}{remark}"
    else:
        _, text = command_plan(ledger, plans, command, now)
        if run.trigger is not Trigger.OPERATOR:
            text = f"{name} goes on with run {run.number}, also during updates and failures"
        run = replace(run, trigger=Trigger.OPERATOR, whole=run.whole and not command.parameters)
        ledger.put_triggers(replace(ledger.triggers[name], run=run))
    _has_started(ledger, name)
    return text if run.whole else f"{text}. This run does not count for its triggers"


def _stop(ledger: Ledger, plans: Mapping[str, Plan], command: od.StopPlan, now: float) -> str:
    name, text = command.target, f"{command.target} is not running"
    if (run := ledger.triggers[name].open) is not None:
        # A run that was paused before its first step is stopped, too.
        ledger.put_orders(replace(ledger.orders[name], interrupted=False))
        _, text = command_plan(ledger, plans, command, now)
        stopped = replace(run, state=RunState.STOPPED, ended=now)
        ledger.put_triggers(replace(ledger.triggers[name], run=stopped))
    _suspend(ledger, name, ledger.triggers[name].suspended or Suspension.STOP, now)
    return text


def _pause(ledger: Ledger, name: str, now: float) -> tuple[Outcome, str]:
    record = ledger.triggers[name]
    goes_on = record.open is not None and not ledger.orders[name].interrupted
    if record.suspended is Suspension.PAUSE and not goes_on:
        return Outcome.UNCHANGED, f"{name} is paused already; nothing was changed"
    _suspend(ledger, name, Suspension.PAUSE, now)
    if not goes_on:
        return Outcome.DONE, f"{name} was paused"
    ledger.put_orders(replace(ledger.orders[name], interrupted=True))
    return Outcome.DONE, f"{name} was paused: it starts no new steps; running ones finish"


def _resume(
    ledger: Ledger, plans: Mapping[str, Plan], command: od.ContinuePlan, now: float
) -> tuple[Outcome, str]:
    name, record = command.target, ledger.triggers[command.target]
    if record.suspended is None and record.open is not None:
        return command_plan(ledger, plans, command, now)
    if record.suspended is None:
        start = f"To run it now, type `holdfast plan start {name}`"
        return Outcome.UNCHANGED, f"{name} is not paused; nothing was changed. {start}"
    _suspend(ledger, name, None, now)
    if record.open is not None:
        ledger.put_orders(replace(ledger.orders[name], interrupted=False))
    return Outcome.DONE, f"{name} was resumed, and starts by itself again"


def _restart(
    ledger: Ledger, plans: Mapping[str, Plan], command: od.RestartPlan, now: float
) -> tuple[Outcome, str]:
    name = command.target
    outcome, text = command_plan(ledger, plans, command, now)
    if outcome is not Outcome.DONE:
        return outcome, text
    record, orders = ledger.triggers[name], ledger.orders[name]
    if command.phase is None:
        ledger.put_orders(replace(orders, started=now))
        runs.note_run(ledger, name, Trigger.OPERATOR, _is_deployed(plans), now)
        _has_started(ledger, name)
    elif record.open is None:
        ledger.put_orders(replace(orders, interrupted=False, started=now))
        part = PlanRun(orders.run, Trigger.OPERATOR, now, whole=False)
        ledger.put_triggers(replace(record, run=part))
    return outcome, text
