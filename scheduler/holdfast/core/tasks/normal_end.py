"""Recognizes the ends of tasks that look like failures in Mesos, but are intended.

There are two such ends:

- TASK_KILLED, after the scheduler has stopped the task on purpose, for example for an update.
- TASK_FAILED of the check that precedes a backup, if its exit code means that another pod instance
  should make the backup.

The log and the API use this module, so that they do not show these ends as problems.
"""

from holdfast.agent.backup.rules.failure_codes import FailureCode
from holdfast.core.records.backup_turns import is_check
from holdfast.core.records.causes import CauseCode
from holdfast.core.records.task_records import Task
from holdfast.mesos.messages import TaskState
from holdfast.mesos.status_signs import exit_code_in


def why_ended_normally(task: Task) -> str | None:
    """Return the reason for operators if the task has ended in such a way; otherwise None."""
    # `plan_run` names the run of a plan that has launched the task, and shows if that is a check.
    is_failed_backup_check = task.state is TaskState.FAILED and is_check(task.plan_run)
    if is_failed_backup_check and exit_code_in(task.message.text) == FailureCode.LEFT_TO_ANOTHER:
        return "it leaves the backup to another instance"

    # `task.since` is when the task entered its present state.
    failure = task.last_failure
    if failure is not None and failure.at > task.launched_at and failure.at >= task.since:
        return None  # this launch had failed by itself, before its stop was requested
    stop_reason = task.stop_cause
    if stop_reason is None or task.state is not TaskState.KILLED:
        return None
    if stop_reason.code is CauseCode.ESSENTIAL_FAILED:
        return None  # the task was killed because another task of its instance has failed
    return str(stop_reason)
