"""Finds out from the record of a backup's task how the task has ended.

A backup, a restore and their checks run as a task in the container of the pod instance. The program
of that task reports its result through its exit code and its last line of output. The executor puts
both into the final status update, and `status.py` keeps them in the task's record. This module
reads them from that record for `core/backups/` and the API.

The exit codes are the members of `FailureCode`, an enum that the backup program defines.

The module also warns about a backup that has died before it could run its clean-up command `after`.
"""

import re
from typing import NamedTuple

from holdfast.agent.backup.rules import caveats
from holdfast.agent.backup.rules.failure_codes import FailureCode
from holdfast.agent.backup.rules.work import Mode
from holdfast.core.records.backup_turns import mode_of
from holdfast.core.records.causes import CauseCode
from holdfast.core.records.failures import FailureKind
from holdfast.core.records.pods import Pod
from holdfast.core.records.task_records import NEVER_STARTED_STATES, Task
from holdfast.core.tasks.status import FROM_EXECUTOR
from holdfast.mesos.messages import TaskState
from holdfast.service.model import PodSpec

_EXIT_CODE_PREFIX = re.compile(r"\Aexit code \d+: ")
"""What the executor puts before a task's last line of output."""

_GONE_STATES = (TaskState.GONE, TaskState.GONE_BY_OPERATOR)
"""The states of a task that was lost with its executor or its agent."""

_FAILURES_BEFORE_START = (FailureKind.FETCH, FailureKind.NOT_STARTED, FailureKind.UNKNOWN_USER)
"""The kinds of failure in which the backup program has never run."""


class BackupEnd(NamedTuple):
    """The result of a backup's task."""

    failure_code: FailureCode | None
    """Why the task has failed, as a code; None if it has succeeded."""
    description: str
    """The result for people. If a success has `caveats`, this text describes the caveats."""
    made_backup: bool = False
    """Whether the task has made a backup. It may also have left the backup to another instance."""
    id: str = ""
    """The id of that backup."""
    killed_server: bool = False
    """Whether the entire container, with the server in it, died of its memory limit."""
    caveats: int = 0
    """The warnings of a success, as a bit mask of `caveats.Caveat`."""


def backup_end(task: Task) -> BackupEnd:
    """Return the result of a dead task of a backup, whether it backed up, restored or checked."""
    # The stored message has a `text` and a `code`. After a backup, its `subject` is the backup's
    # id.
    message = task.message
    last_line = _EXIT_CODE_PREFIX.sub("", message.text) or task.state.value
    if task.state is TaskState.FINISHED:
        caveat_bits, caveat_details = caveats.read(last_line)
        return BackupEnd(
            failure_code=None,
            description=caveat_details if caveat_bits else last_line,
            made_backup=message.code is CauseCode.BACKUP_MADE,
            id=message.subject,
            caveats=caveat_bits,
        )
    if task.stop_cause is not None:
        return BackupEnd(FailureCode.STOPPED, f"it was stopped: {task.stop_cause}")

    failure = task.last_failure
    # `task.since` is when the task ended. A failure at another time is from an earlier launch.
    if failure is None or failure.at != task.since:
        return BackupEnd(FailureCode.OTHER, last_line)
    exit_code = failure.backup_failure_code
    if exit_code:
        return BackupEnd(failure_code_of(exit_code), last_line)
    if failure.kind is FailureKind.OUT_OF_MEMORY:  # without an exit code: the executor died, too
        return BackupEnd(FailureCode.OUT_OF_MEMORY, last_line, killed_server=True)
    return BackupEnd(FailureCode.OTHER, _EXIT_CODE_PREFIX.sub("", failure.text) or last_line)


def failure_code_of(exit_code: int) -> FailureCode:
    """Return the failure code for an exit code; OTHER for an exit code that has no meaning.

    The backup program of release 0.3.0 exits with 1, which is OTHER, after any failure.
    """
    return next((code for code in FailureCode if code == exit_code), FailureCode.OTHER)


def backups_with_missed_after(pod: Pod, spec: PodSpec) -> list[tuple[Task, str]]:
    """Return the backup tasks whose `after` command may not have run, each with a warning.

    In svc.yml, a backup can have a shell command `before`, which for example locks tables, and a
    command `after`, which undoes that. If the task dies together with its executor, no process is
    left to run `after`.

    The scheduler does not run the missed command at the next start of the instance: `after` may
    need the running server, or may undo the `before` of a later backup. So an operator must act.
    """
    tasks_with_warnings = []
    for task_spec in spec.tasks:
        backup = task_spec.backup
        if backup is None or not backup.after:
            continue
        task = pod.task(task_spec.name)
        if task is None or not _died_with_executor(task):
            continue
        if mode_of(pod, task, backup) is Mode.BACK_UP:  # the same task also restores and checks
            tasks_with_warnings.append((task, missed_after_warning(backup.name, pod.name)))
    return tasks_with_warnings


def missed_after_warning(backup: str, instance: str) -> str:
    """Return the warning about `after`. It says "may", as the backup's progress is not known."""
    return (
        f"`after` of backup {backup} may NOT have run. Undo by hand what `before` has left in"
        f" {instance}"
    )


def _died_with_executor(task: Task) -> bool:
    """Return whether the task may have started, and has ended without an update of its executor."""
    if not task.dead or task.state is TaskState.FINISHED or task.state in NEVER_STARTED_STATES:
        return False
    failure = task.last_failure
    if failure is not None and failure.at == task.since and failure.kind in _FAILURES_BEFORE_START:
        return False
    source = task.status_details.get("source", FROM_EXECUTOR)
    return task.state in _GONE_STATES or source != FROM_EXECUTOR
