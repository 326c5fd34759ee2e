"""Reports the faults of backups, of their test restores, and of their repositories.

Each backup of svc.yml has a plan that makes the backup, and a second plan that restores it on trial
(a "test restore"). One execution of such a plan is a "run". Backups are kept in repositories.

The scheduler's backup code has already found most faults, and lists them as "findings" in the view,
which is a snapshot of the service. `of_backups` turns the findings into conditions, the faults that
operators are shown. It also adds three faults that have no finding: a failed run in which no single
attempt has failed, a stalled transfer, and an unchecked repository. `summary.py` calls it.

A finding whose kind begins with TRIAL is about a test restore. Each instance of the pod type has
its own attempt, and its own result, within a run.
"""

from collections.abc import Iterator

from holdfast.core.conditions.codes import INFO, WARNING, ConditionCode, Severity
from holdfast.core.conditions.condition import Condition, Subject, SubjectType, make_condition
from holdfast.core.conditions.data_impact import make_instance_condition
from holdfast.core.conditions.instance_state import is_down_and_not_serving
from holdfast.core.conditions.instances import is_stopped_for_running_backup
from holdfast.core.instances.data_loss import duration
from holdfast.core.progress.backup_tasks import backup_tasks_under_way
from holdfast.core.records.backup_runs import BackupRun, ResultCode
from holdfast.core.records.backups import BackupFinding, BackupFindingKind
from holdfast.core.view import View
from holdfast.service.model import backup_task, trial_plan

REPOSITORY_UNCHECKED_SECONDS = 3600.0
"""A repository that was not checked for this long is a warning. A check runs every ten minutes."""

TRANSFER_STALLED_SECONDS = 600.0
"""A backup or restore that has transferred no byte for this long is a warning."""

_RUNS_COMMAND = "holdfast backup runs"
_LIST_COMMAND = "holdfast backup list"

_CODE_AND_COMMAND = {
    BackupFindingKind.FAILED: (ConditionCode.BACKUP_FAILED, _RUNS_COMMAND),
    BackupFindingKind.LONG_STOP: (ConditionCode.BACKUP_STOP_LONG, "holdfast plan stop {plan}"),
    BackupFindingKind.LATE: (ConditionCode.BACKUP_LATE, "holdfast plan show {plan}"),
    BackupFindingKind.NO_REPOSITORY: (ConditionCode.BACKUP_IMPOSSIBLE, ""),
    BackupFindingKind.TRIAL_FAILED: (ConditionCode.TEST_RESTORE_FAILED, "holdfast backup verify"),
    BackupFindingKind.TRIAL_LATE: (ConditionCode.TEST_RESTORE_LATE, "holdfast plan show {plan}"),
    BackupFindingKind.AT_RISK: (ConditionCode.REPOSITORY_FAILS, _LIST_COMMAND),
    BackupFindingKind.SUSPENDED: (ConditionCode.BACKUP_SUSPENDED, "holdfast plan resume {plan}"),
    BackupFindingKind.CAVEAT: (ConditionCode.BACKUP_DOUBTFUL, _RUNS_COMMAND),
    BackupFindingKind.NOT_RESTORED: (ConditionCode.NOT_RESTORED, _LIST_COMMAND),
    BackupFindingKind.OTHER_REPOSITORY: (ConditionCode.REPOSITORY_FAILS, _LIST_COMMAND),
    BackupFindingKind.SETTINGS: (ConditionCode.REPOSITORY_SETTINGS, _LIST_COMMAND),
    BackupFindingKind.FILLING: (ConditionCode.REPOSITORY_FILLING, _LIST_COMMAND),
}
"""By the kind of finding, the code of its condition and the format of the command to type. A kind
that is not listed is only a remark, and gets no condition."""

_FAILURE_KINDS = (BackupFindingKind.FAILED, BackupFindingKind.TRIAL_FAILED)
"""The findings that report a failed attempt at a backup or at a test restore."""


def of_backups(view: View) -> Iterator[Condition]:
    """Yield the conditions of the service's backups, test restores and repositories."""
    for finding in view.backup_findings:
        if code_and_command := _CODE_AND_COMMAND.get(finding.kind):
            code, command_format = code_and_command
            yield _condition_of_finding(view, finding, code, command_format)
    yield from _of_failed_runs_without_finding(view)
    yield from _of_stalled_transfers(view)
    yield from _of_unchecked_repositories(view)


def _condition_of_finding(
    view: View, finding: BackupFinding, code: ConditionCode, command_format: str
) -> Condition:
    """Return the condition for the finding. A command in the finding overrides the format."""
    # The owner is an instance or a pod type. Without a plan, it is the name of a repository.
    plan_name, owner = finding.subject
    subject = (
        Subject(SubjectType.BACKUP, plan_name, owner)
        if plan_name
        else Subject(SubjectType.REPOSITORY, owner)
    )
    if code is ConditionCode.BACKUP_FAILED:
        code = _code_of_failed_plan(view, plan_name)
    command = finding.command or command_format.format(plan=plan_name)
    severity = _lowered_severity(view, finding)
    return make_instance_condition(
        view, code, subject, finding.since, finding.text, command, severity
    )


def _code_of_failed_plan(view: View, plan_name: str) -> ConditionCode:
    """Return the code for a plan that could not do its work.

    A test restore that could not be carried out is BLOCKED. It is not TEST_RESTORE_FAILED, which
    would mean that the backup itself is bad.
    """
    makes_backups = plan_name in view.service.backups  # Otherwise it is the plan of a test restore.
    return ConditionCode.BACKUP_FAILED if makes_backups else ConditionCode.TEST_RESTORE_BLOCKED


def _lowered_severity(view: View, finding: BackupFinding) -> Severity | None:
    """Return a lower severity for a less urgent failure, or None for the code's severity."""
    if finding.kind not in _FAILURE_KINDS:
        return None
    plan_name, owner = finding.subject
    if finding.kind is BackupFindingKind.FAILED and _is_down_for_another_reason(view, owner):
        return INFO  # The instance's own condition is the real fault.
    is_stopped_by_operator = any(plan.name == plan_name and plan.interrupted for plan in view.plans)
    return WARNING if is_stopped_by_operator else None


def _is_down_for_another_reason(view: View, name: str) -> bool:
    """Return whether the instance is down, and not because a running backup has stopped it."""
    return is_down_and_not_serving(view, name) and not is_stopped_for_running_backup(view, name)


def _of_failed_runs_without_finding(view: View) -> Iterator[Condition]:
    """Yield a condition for each plan whose run has failed, although no single attempt has.

    That happens, for example, if all instances were down, so that no attempt was made.
    """
    pod_type_by_plan = _pod_types_by_plan(view)
    if not pod_type_by_plan:
        return  # This avoids reading the plans, which are derived on first use.
    reported_plans = {
        finding.subject.plan for finding in view.backup_findings if finding.kind in _FAILURE_KINDS
    }
    for plan in view.plans:
        if plan.name not in pod_type_by_plan or plan.name in reported_plans:
            continue
        # `errors` says why the latest run has failed. An `interrupted` plan was paused by an
        # operator.
        if not plan.errors or plan.interrupted:
            continue
        last_run = view.backup_runs[plan.name].latest if plan.name in view.backup_runs else None
        # `ended` and `began` are times.
        since = (last_run.ended or last_run.began) if last_run else view.core_started_at
        code = _code_of_failed_plan(view, plan.name)
        if last_run is not None and _was_only_cancelled(view, plan.name, last_run):
            text = f"{plan.name} is incomplete: {plan.errors[0]}"
            severity = INFO
        else:
            text = f"{plan.name} has failed: {plan.errors[0]}"
            severity = code.severity
        subject = Subject(SubjectType.BACKUP, plan.name, pod_type_by_plan[plan.name])
        yield make_condition(code, subject, since, text, _RUNS_COMMAND, severity)


def _pod_types_by_plan(view: View) -> dict[str, str]:
    """Return the pod type for the name of each plan that makes or tests a backup."""
    pod_type_by_plan = {name: spec.type for name, (spec, _backup) in view.service.backups.items()}
    for spec, backup in view.service.backups.values():
        pod_type_by_plan[trial_plan(backup.name)] = spec.type
    return pod_type_by_plan


def _was_only_cancelled(view: View, plan_name: str, run: BackupRun) -> bool:
    """Return whether the run is incomplete only because an operator has cancelled parts of it."""
    bad_codes = set()
    # `view.results` has the results of recent runs, by plan and by the name of the instance.
    for (results_plan, name), instance_results in view.results.items():
        if results_plan != plan_name or not run.covers(name):
            continue
        code = run.result(instance_results).code
        is_left_to_another_instance = code is ResultCode.LEFT
        if not code.is_good and not is_left_to_another_instance:
            bad_codes.add(code)
    return bad_codes == {ResultCode.CANCELLED}


def _of_stalled_transfers(view: View) -> Iterator[Condition]:
    """Yield a condition for each running backup or restore that has stopped transferring data."""
    if not view.task_progress:
        return  # No task has reported any progress.
    for transfer in backup_tasks_under_way(view):
        stalled_seconds = transfer.stalled_seconds or 0.0
        if not transfer.instance or stalled_seconds < TRANSFER_STALLED_SECONDS:
            continue
        subject = Subject(SubjectType.BACKUP, transfer.plan, transfer.instance)
        command = f"holdfast logs {transfer.instance} {backup_task(transfer.name)}"
        since = max(transfer.since, view.taken_at - stalled_seconds)
        yield make_instance_condition(
            view, ConditionCode.TRANSFER_STALLED, subject, since, transfer.text, command
        )


def _of_unchecked_repositories(view: View) -> Iterator[Condition]:
    """Yield a condition for each repository if the scheduler's check is pending or overdue."""
    last_check_at = view.repositories_checked_at  # 0 before the first check
    if last_check_at is None:
        return  # The scheduler has no repositories.
    since = last_check_at or view.core_started_at
    code = ConditionCode.REPOSITORY_UNCHECKED
    if view.taken_at - since >= REPOSITORY_UNCHECKED_SECONDS:
        when = f"for {duration(view.taken_at - since)}. Its log may tell why"
        severity = code.severity
    elif not last_check_at:
        when = "yet"
        severity = INFO
    else:
        return
    for name in sorted({backup.repository for _spec, backup in view.service.backups.values()}):
        text = f"the scheduler has not looked at repository {name} {when}"
        subject = Subject(SubjectType.REPOSITORY, name)
        yield make_condition(code, subject, since, text, _LIST_COMMAND, severity)
