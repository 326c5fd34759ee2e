"""Reports the running tasks whose readiness or health check fails, warns, or has no recent result.

Holdfast's executor sends a report with the results of its checks once a minute. The output of a
check can also contain warnings and remarks ("notes") of the service itself. The scheduler keeps the
latest results in memory as `view.evidence`, where the view is a snapshot of the service. A result
expires if no new report arrives. So a check that hangs is noticed, too.

`summary.py` calls `of_checks`, which yields conditions: the faults that operators are shown. The
other public functions say whether an instance passes its checks, and list its warnings. Other
modules of this package, the API and the notifications use those functions.
"""

from collections.abc import Iterator

from holdfast.core.conditions.changed_secrets import ChangedSecrets
from holdfast.core.conditions.codes import INFO, WARNING, ConditionCode
from holdfast.core.conditions.condition import Condition, instance_subject, make_condition
from holdfast.core.conditions.data_impact import make_instance_condition
from holdfast.core.conditions.missing_reports import severity_of_missing_report
from holdfast.core.evidence.checks import (
    CheckWarnings,
    FailingCheck,
    HealthCheckState,
    first_pass_due,
)
from holdfast.core.evidence.volumes import STALE_RESULT_SECONDS
from holdfast.core.instances.data_loss import duration
from holdfast.core.launch.executor_release import release_of
from holdfast.core.records.pods import Pod
from holdfast.core.records.task_records import Task
from holdfast.core.view import View
from holdfast.mesos.messages import TaskState
from holdfast_executor.contract.features import EVIDENCE
from holdfast_executor.contract.report import HEALTH, READINESS


def of_checks(view: View) -> Iterator[Condition]:
    """Yield the conditions of checks that fail, warn, have never passed, or have no recent result.

    An instance gets each code only once. If several tasks have a code, the first task is reported.
    """
    # This appends a hint to the text of a failure if a secret has changed, which may be the cause.
    changed_secrets = ChangedSecrets(view)
    for name, pod in _instances_to_inspect(view):
        first_by_code: dict[ConditionCode, Condition] = {}
        for task in pod.tasks:
            for task_condition in _of_task(view, name, task, changed_secrets):
                first_by_code.setdefault(task_condition.code, task_condition)
        yield from first_by_code.values()
        if view.evidence.check_warnings:
            yield from _of_warnings(view, pod)


def _instances_to_inspect(view: View) -> Iterator[tuple[str, Pod]]:
    """Yield the name and the record of each instance that may have a condition.

    Such an instance has a task whose results are bad, expired or missing, or contain a remark. This
    filter keeps the cost low for a large service in which nearly all instances are healthy.
    """
    evidence = view.evidence
    notable_task_ids = {*evidence.failing_checks, *evidence.check_warnings}
    for task_id, health in evidence.health.items():
        if health is HealthCheckState.NOT_PASSED:
            notable_task_ids.add(task_id)
    for task_id, report in evidence.check_reports.items():
        if view.taken_at >= report.expires or report.notes:
            notable_task_ids.add(task_id)
    names_with_checks = _names_of_tasks_with_checks(view)
    if not notable_task_ids and not names_with_checks:
        return
    for name, pod in view.pods.items():
        for task in pod.tasks:
            lacks_report = task.name in names_with_checks and task.id not in evidence.check_reports
            if lacks_report or task.id in notable_task_ids:
                yield name, pod
                break


def _names_of_tasks_with_checks(view: View) -> set[str]:
    """Return the names of the tasks that have a check in any stored version of svc.yml."""
    names: set[str] = set()
    for definition in (view.service, *view.configs.values()):
        for spec in definition.pods:
            names.update(
                task.name for task in spec.tasks if task.readiness_check or task.health_check
            )
    return names


def _of_task(
    view: View, name: str, task: Task, changed_secrets: ChangedSecrets
) -> Iterator[Condition]:
    """Yield the conditions of the checks of one task of the instance `name`.

    A task can have several of these at once:

    1. The output of a check has a note.
    2. The readiness check has passed before, and now fails.
    3. The health check fails.
    4. The executor's last report has expired, or no report has come.
    5. The health check has not passed since the task started.
    """
    if not _has_active_checks(task):
        return
    pod = view.pods[name]
    report = view.evidence.check_reports.get(task.id)
    is_fresh = report is not None and view.taken_at < report.expires
    if report is not None and is_fresh and report.notes:
        text = f"{name}: {' | '.join(report.notes)}"
        yield make_condition(
            ConditionCode.SERVICE_NOTE, instance_subject(name), task.since, text, ""
        )
    yield from _of_lost_readiness(view, name, task, changed_secrets)
    yield from _of_failing_health_check(view, name, task, changed_secrets)
    if not is_fresh:
        yield from _of_missing_result(view, pod, task)

    has_never_passed = view.evidence.health.get(task.id) is HealthCheckState.NOT_PASSED
    # If the agent refuses to run a check, the condition of the missing result already says so.
    agent_refuses_check = report is not None and bool(report.refusal)
    if has_never_passed and not agent_refuses_check:
        never_passed = _never_passed_condition(view, pod, task, changed_secrets)
        if never_passed is not None:
            yield never_passed


def _of_lost_readiness(
    view: View, name: str, task: Task, changed_secrets: ChangedSecrets
) -> Iterator[Condition]:
    """Yield a condition if the task has passed its readiness check before, and now fails it."""
    check = lost_readiness(view, task)
    if check is None:
        return
    pod = view.pods[name]
    text = f"{name}: {task.name} runs, but is no longer ready: its readiness check fails"
    other_tasks = (other for other in pod.tasks if other is not task)
    if also_failing := [other.name for other in other_tasks if lost_readiness(view, other)]:
        text += f" (so does that of {', '.join(also_failing)})"
    text += _output_suffix(check)
    awaits_first_report = (
        _executor_sends_reports(pod) and task.id not in view.evidence.check_reports
    )
    if awaits_first_report and not check.output:
        text += ". The next report tells why, and since when"
    text += changed_secrets.hints_for(pod)
    command = f"holdfast logs {name}"
    yield make_instance_condition(
        view, ConditionCode.READINESS_LOST, instance_subject(name), check.since, text, command
    )


def _of_failing_health_check(
    view: View, name: str, task: Task, changed_secrets: ChangedSecrets
) -> Iterator[Condition]:
    """Yield a condition if the health check of the task fails, and not only for a moment."""
    check = view.evidence.failing_checks.get(task.id, {}).get(HEALTH)
    if check is None or not check.counts(view.taken_at):
        return
    text = f"{name}: {task.name} is killed if its health check keeps failing{_output_suffix(check)}"
    text += changed_secrets.hints_for(view.pods[name])
    command = f"holdfast logs {name}"
    yield make_instance_condition(
        view, ConditionCode.HEALTH_CHECK_FAILING, instance_subject(name), check.since, text, command
    )


def _output_suffix(check: FailingCheck) -> str:
    return f": {check.output}" if check.output else ""


def _of_missing_result(view: View, pod: Pod, task: Task) -> Iterator[Condition]:
    """Yield a condition for a task that has no fresh report, if a report is expected by now.

    1. The agent refuses to run a check: the condition quotes the reason.
    2. A report has come, but has expired: the gap begins at its last result.
    3. No report has come: the gap begins when the first report could have come. This is only
       reported once it is overdue, and if the executor sends reports on this task at all.
    """
    code = ConditionCode.CHECKS_UNREPORTED
    subject = instance_subject(pod.name)
    command = f"holdfast logs {pod.name}"
    report = view.evidence.check_reports.get(task.id)
    if report is not None and report.refusal:
        text = f"{pod.name}: a check of {task.name} has no result: {report.refusal}"
        yield make_instance_condition(
            view, code, subject, report.last_result_at, text, command, WARNING
        )
        return

    # This is INFO shortly after the task has started or the scheduler has subscribed, else WARNING.
    severity = severity_of_missing_report(view, task.since, STALE_RESULT_SECONDS)
    subscribed_since = view.evidence.listening_since
    if report is not None:
        since = report.last_result_at
    elif severity is WARNING and subscribed_since is not None and _is_reported(view, pod, task):
        since = max(subscribed_since, task.since)
    else:
        return  # No report is due. The last status update of the task has the latest results.
    text = (
        f"{pod.name}: the checks of {task.name} have had no result for"
        f" {duration(view.taken_at - since)}:"
        " a check or its executor hangs, or its agent does not pass messages on"
    )
    yield make_instance_condition(view, code, subject, since, text, command, severity)


def _never_passed_condition(
    view: View, pod: Pod, task: Task, changed_secrets: ChangedSecrets
) -> Condition | None:
    """Return the condition of a task whose health check has not passed since the task started.

    The condition is only INFO until the grace period is over. Return None if the task was launched
    without a health check.
    """
    check = view.spec_at_launch(pod, task).task(task.name).health_check
    if check is None:
        return None
    subject = instance_subject(pod.name)
    command = f"holdfast logs {pod.name}"
    deadline = first_pass_due(check, task.since)
    if view.taken_at < deadline:
        text = f"{pod.name}: {task.name} waits for its health check to pass"
        return make_instance_condition(
            view, ConditionCode.CHECKS_UNREPORTED, subject, task.since, text, command, INFO
        )
    text = f"{pod.name}: {task.name} does not pass its health check, and its grace-period is over"
    text += changed_secrets.hints_for(pod)
    return make_instance_condition(
        view, ConditionCode.HEALTH_CHECK_FAILING, subject, deadline, text, command
    )


def _of_warnings(view: View, pod: Pod) -> Iterator[Condition]:
    """Yield one condition with the warnings of all tasks of the instance, if any task warns."""
    warnings_by_task = _warnings_by_task(view, pod)
    if not warnings_by_task:
        return
    task_texts = [
        f"{task_name} warns: {' | '.join(warnings.lines)}"
        for task_name, warnings in warnings_by_task.items()
    ]
    text = f"{pod.name}: {' | '.join(task_texts)}"
    since = min(warnings.since for warnings in warnings_by_task.values())
    first_task_name = next(iter(warnings_by_task))
    command = f"holdfast logs {pod.name} {first_task_name}"
    yield make_instance_condition(
        view, ConditionCode.SERVICE_WARNS, instance_subject(pod.name), since, text, command
    )


def _warnings_by_task(view: View, pod: Pod) -> dict[str, CheckWarnings]:
    """Return the warnings in the output of the instance's checks, by the name of the task."""
    warnings_by_id = view.evidence.check_warnings
    return {
        task.name: warnings_by_id[task.id]
        for task in pod.tasks
        if task.id in warnings_by_id and _has_active_checks(task)
    }


def separate_warning_texts(view: View, name: str) -> list[str]:
    """Return a separate text for each warning of the instance's tasks, for notifications."""
    texts: list[str] = []
    for task_name, warnings in _warnings_by_task(view, view.pods[name]).items():
        texts += [f"{task_name} warns: {line}" for line in warnings.lines]
    return texts


def awaits_report(view: View, name: str) -> bool:
    """Return whether this scheduler still waits for the first report on a task of the instance."""
    pod = view.pods.get(name)
    if pod is None:
        return False
    unreported_tasks = (task for task in pod.tasks if task.id not in view.evidence.check_reports)
    return any(
        _has_active_checks(task) and _is_reported(view, pod, task) for task in unreported_tasks
    )


def is_known_to_be_ready(view: View, name: str) -> bool:
    """Return whether an instance that runs is also known to pass its checks."""
    if name in view.mesos_link.silent_instances:
        return False  # Its agent has not registered with the present master.
    if waits_for_health_check(view, view.pods[name]):
        return False
    is_unready_or_overdue = view.maintenance.may_not_serve(name)
    return not is_unready_or_overdue


def waits_for_health_check(view: View, pod: Pod) -> bool:
    """Return whether a task that the instance needs has not passed its health check yet."""
    health_by_id = view.evidence.health
    if not health_by_id:
        return False
    waiting_tasks = (
        task for task in pod.tasks if health_by_id.get(task.id) is HealthCheckState.NOT_PASSED
    )
    return any(task.name in view.spec_at_launch(pod, task).vital_tasks for task in waiting_tasks)


def lost_readiness(view: View, task: Task) -> FailingCheck | None:
    """Return the failure of a readiness check that the running task had passed before, or None.

    A failure that has only just begun does not count yet.
    """
    check = view.evidence.failing_checks.get(task.id, {}).get(READINESS)
    # Once a task has become available, `task.ready` stays true even if its check fails later.
    if check is None or not task.ready or not _has_active_checks(task):
        return None
    return check if check.counts(view.taken_at) else None


def _has_active_checks(task: Task) -> bool:
    """Return whether results of checks matter: the task runs, and is not stopping or paused."""
    return task.state is TaskState.RUNNING and not task.stop_cause and not task.paused


def _is_reported(view: View, pod: Pod, task: Task) -> bool:
    """Return whether the task was launched with a check, and its executor sends reports."""
    launched_specs = view.spec_at_launch(pod, task).tasks
    spec = next((spec for spec in launched_specs if spec.name == task.name), None)
    if spec is None or not (spec.readiness_check or spec.health_check):
        return False
    return _executor_sends_reports(pod)


def _executor_sends_reports(pod: Pod) -> bool:
    """Return False for an old executor, which only sends a status update when a result changes."""
    # EVIDENCE is the feature of an executor's release that sends the periodic reports.
    return EVIDENCE in release_of(pod.executor).features
