"""Tells the ends of tasks that Mesos reports like failures, and that are none."""

from holdfast.agent.backup.rules.trouble import Trouble
from holdfast.core.records.causes import CauseCode
from holdfast.core.records.pods import Task
from holdfast.core.records.turns import is_check
from holdfast.mesos.messages import TaskState
from holdfast.mesos.status_signs import exit_code_in


def normal_end(task: Task) -> str | None:
    """Return why the task has ended, if it was asked to; None for all other tasks."""
    has_answered = task.state is TaskState.FAILED and is_check(task.run)
    if has_answered and exit_code_in(task.message.text) == Trouble.LEFT_TO_ANOTHER:
        return "it leaves the backup to another instance"
    if task.failed is not None and task.failed.at > task.launched and task.failed.at >= task.since:
        return None  # it had failed before somebody asked for its stop
    asked = task.stopping is not None and task.stopping.code is not CauseCode.ESSENTIAL_FAILED
    return str(task.stopping) if asked and task.state is TaskState.KILLED else None
