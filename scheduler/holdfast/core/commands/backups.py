"""Carries out the commands on backup plans, and `holdfast backup verify`.

Each backup in svc.yml has two plans: `backup-NAME` makes the backup, and `verify-NAME` tests it by
restoring it beside the live data. Both plans have one step for each pod instance. A *run* is one
execution of such a plan, started by its schedule or by an operator.

The commands only change records in the *ledger*, the service's records in memory. A `RunBook` reads
and writes the two records of one plan: its `log` of runs, and its `overrides`, which say whether
the plan is paused and which parameters it has. The code in `core/backups/` then launches and stops
the tasks. `plan pause` and `plan stop` also suspend the schedule.
"""

from collections.abc import Mapping

from holdfast.core.backups import run_commands
from holdfast.core.backups.deletion import why_being_deleted
from holdfast.core.backups.guardrails import forbidden_own_backup
from holdfast.core.backups.run_book import RunBook
from holdfast.core.commands.no_effect import explain_no_effect
from holdfast.core.errors import CommandOutcome, Conflict, Invalid
from holdfast.core.operator_commands import (
    ContinuePlan,
    ForceCompletePlan,
    InterruptPlan,
    PlanCommand,
    RestartPlan,
    StartPlan,
    StopPlan,
    VerifyBackup,
)
from holdfast.core.records.backup_runs import Suspension
from holdfast.core.records.ledger import Ledger
from holdfast.core.records.plan import Plan, Step
from holdfast.service.model import TRIAL, backup_task, trial_plan


def carry_out_backup_plan_command(
    ledger: Ledger,
    plans: Mapping[str, Plan],
    command: PlanCommand,
    step: Step | None,
    now: float,
) -> tuple[CommandOutcome, str]:
    """Carry out a command on the plan `backup-NAME` or `verify-NAME`, and return the reply.

    `step` is the step that the command names; None means all instances. Raises CommandRefused.
    """
    plan_name = command.target
    run_book = RunBook(ledger, plan_name)
    has_changed = True
    match command:
        case StartPlan() | RestartPlan():
            message = _start_run(run_book, command, step, now)
        case StopPlan():
            # A stop without a running task may still change a record: it suspends the schedule.
            records_before = (run_book.log, run_book.overrides)
            stopped_instances = run_commands.stop_runs(run_book, now)
            if not stopped_instances and records_before == (run_book.log, run_book.overrides):
                return CommandOutcome.DONE, explain_no_effect(plans[plan_name], command)
            message = f"{plan_name} was stopped"
            if stopped_instances:
                message += (
                    f". {run_book.task_name} of {', '.join(stopped_instances)} is being stopped"
                )
        case InterruptPlan():
            has_changed = run_commands.pause_runs(run_book)
            message = f"{plan_name} was paused: it starts no new steps; running ones finish"
        case ContinuePlan():
            has_changed = run_commands.resume_runs(run_book, command.by, now)
            message = f"{plan_name} was resumed"
        case ForceCompletePlan():
            # `latest` is the plan's newest run.
            if run_book.log.latest is None:
                raise Conflict(
                    f"{plan_name} has no run whose steps could be skipped. Nothing was changed"
                )
            has_changed = run_commands.skip_instances(
                run_book, [step.pod] if step else run_book.instance_names(), now
            )
            skipped = step.name if step else plan_name
            message = f"{skipped} was marked as complete; it is skipped in this run"
        case _:
            raise Invalid(f"{command.verb} is not a command for plans")

    if not has_changed:
        return CommandOutcome.UNCHANGED, explain_no_effect(plans[plan_name], command)
    return CommandOutcome.DONE, message + _remark_on_suspension(plan_name, run_book.log.suspended)


def _start_run(
    run_book: RunBook, command: StartPlan | RestartPlan, step: Step | None, now: float
) -> str:
    """Start a new run for all instances, or only for the instance of `step`. Return a message."""
    plan_name = command.target
    # There are two reasons to refuse. The operator's policy may forbid the backup. Or the backup
    # must stop a server, which would lose the files that the server keeps outside its volumes.
    refusal = run_book.why_forbidden(step.pod) if step else run_book.why_all_forbidden()
    if not refusal:
        refusal = run_book.why_stop_loses_files([step.pod] if step else run_book.instance_names())
    if refusal:
        raise Conflict(f"{plan_name} was not started: {refusal}. Nothing was changed")

    was_busy = any(results.running for results in run_book.all_results())
    only_instance = step.pod if step else ""
    if isinstance(command, StartPlan):
        parameters = command.parameters
    else:
        parameters = run_book.overrides.parameters  # a restart keeps those of the previous run
    # The parameter TRIAL names the backup to test, in place of the last one. A backup belongs to
    # one instance, so the parameter is dropped from a run of all instances.
    backup_id = parameters.get(TRIAL, "")
    if backup_id and not only_instance:
        parameters = {name: value for name, value in parameters.items() if name != TRIAL}
        backup_id = ""

    run = run_commands.start_run(run_book, command.by, now, parameters, only_instance, backup_id)
    message = f"{plan_name} was started as run {run.number}"
    if was_busy:
        message += ". What is already under way ends first, and does not count for this run"
    return message


def _remark_on_suspension(plan_name: str, suspension: Suspension | None) -> str:
    """Return a sentence that says how to end the suspension of the schedule; "" without one."""
    if suspension is None:
        return ""
    or_start = " or start a run" if suspension is Suspension.STOP else ""
    return (
        f". Its schedule is suspended until you type `holdfast plan resume {plan_name}`{or_start}"
    )


def verify_backup(ledger: Ledger, command: VerifyBackup, now: float) -> str:
    """Start a run in which one instance restores one of its backups as a test.

    Return the reply, or raise Conflict.
    """
    instance = command.target
    backup_id = command.snapshot
    plan_name = trial_plan(command.backup)  # `verify-NAME`; `backup` is the NAME in svc.yml
    _require_verifiable(ledger, command, plan_name, now)
    run_commands.start_run(
        RunBook(ledger, plan_name), command.by, now, {TRIAL: backup_id}, instance, backup_id
    )
    return (
        f"{instance} restores backup {backup_id} on trial, beside its data. `holdfast plan show"
        f" {plan_name}` shows the progress"
    )


def _require_verifiable(ledger: Ledger, command: VerifyBackup, plan_name: str, now: float) -> None:
    """Raise Conflict unless the instance may test this backup now."""
    instance = command.target
    backup_id = command.snapshot
    task_name = backup_task(command.backup)
    is_defined = task_name in ledger.service.backups
    if not is_defined or instance not in RunBook(ledger, plan_name).instance_names():
        raise Conflict(
            f"svc.yml has no backup {command.backup} of {instance}, so no instance can test it."
            " Nothing was changed"
        )

    # The operator's policy limits where data may go. It may forbid the test on this instance's
    # host, or forbid the service the data classes that the backup is tagged with.
    if reason := RunBook(ledger, plan_name).why_forbidden(instance):
        raise Conflict(
            f"{instance} cannot test a backup where it is: {reason}. Nothing was changed"
        )
    if breach := forbidden_own_backup(ledger.guardrails, backup_id, command.classes):
        raise Conflict(f"{instance} cannot test it: {breach}. Nothing was changed")

    if deletion := why_being_deleted(ledger, [backup_id], now):
        raise Conflict(f"Nothing was changed: {deletion}")
    pod = ledger.pods.get(instance)
    task = pod.task(task_name) if pod is not None else None
    if task is not None and task.live:
        raise Conflict(
            f"{instance} is making or restoring a backup. Nothing was changed. Repeat the command"
            " when that is complete",
        )
