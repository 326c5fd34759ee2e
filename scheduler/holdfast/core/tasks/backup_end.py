"""Reads how the task of a backup has ended, from the codes that its last status left."""

import json
import re
from typing import NamedTuple

from holdfast.agent.backup.rules import caveats
from holdfast.agent.backup.rules.trouble import Trouble
from holdfast.agent.backup.rules.work import Mode
from holdfast.core.records.causes import CauseCode
from holdfast.core.records.failures import FailureKind
from holdfast.core.records.pods import NEVER_STARTED, Pod, Task
from holdfast.core.records.turns import mode_of
from holdfast.core.tasks.status import FROM_EXECUTOR
from holdfast.mesos.messages import TaskState
from holdfast.service.model import PodSpec

_EXIT = re.compile(r"\Aexit code \d+: ")

_GONE = (TaskState.GONE, TaskState.GONE_BY_OPERATOR)
_NOT_BEGUN = (FailureKind.FETCH, FailureKind.NOT_STARTED, FailureKind.UNKNOWN_USER)


class BackupEnd(NamedTuple):
    """`trouble` is None if the task has succeeded. `made` says that it made a backup, `id` which.

    `words` are for people. With `took_server` the whole container died of its memory limit.
    If a success has `caveats`, as bits, the words are about those.
    """

    trouble: Trouble | None
    words: str
    made: bool = False
    id: str = ""
    took_server: bool = False
    caveats: int = 0


def backup_end(task: Task) -> BackupEnd:
    """Return the end of a backup's task that is dead, whatever it was launched for."""
    message, failed = task.message, task.failed
    words = _EXIT.sub("", message.text) or task.state.value
    if task.state is TaskState.FINISHED:
        bits, details = caveats.read(words)
        made = message.code is CauseCode.BACKUP_MADE
        return BackupEnd(None, details if bits else words, made, message.subject, caveats=bits)
    if task.stopping is not None:
        return BackupEnd(Trouble.STOPPED, f"it was stopped: {task.stopping}")
    if failed is None or failed.at != task.since:
        return BackupEnd(Trouble.OTHER, words)
    if failed.trouble:
        return BackupEnd(trouble_of(failed.trouble), words)
    if failed.kind is FailureKind.OUT_OF_MEMORY:
        return BackupEnd(Trouble.OUT_OF_MEMORY, words, took_server=True)
    return BackupEnd(Trouble.OTHER, _EXIT.sub("", failed.text) or words)


def owing_after(pod: Pod, spec: PodSpec) -> list[tuple[Task, str]]:
    """Return the tasks of backups that died with their executor, so that nothing was left to run
    their `after`, each with the words for that.

    It is not made up for before a server starts: it may need the server, or undo a later `before`.
    """
    return [
        (task, after_not_run(each.backup.name, pod.name))
        for each in spec.tasks
        if each.backup is not None and each.backup.after
        if (task := pod.task(each.name)) is not None and _was_cut_off(task)
        if mode_of(pod, task, each.backup) is Mode.BACK_UP
    ]


def after_not_run(backup: str, instance: str) -> str:
    """Say so. Nobody knows how far the backup had come."""
    return (
        f"`after` of backup {backup} may NOT have run. Undo by hand what `before` has left in"
        f" {instance}"
    )


def _was_cut_off(task: Task) -> bool:
    if not task.dead or task.state is TaskState.FINISHED or task.state in NEVER_STARTED:
        return False
    failed = task.failed
    if failed is not None and failed.at == task.since and failed.kind in _NOT_BEGUN:
        return False
    source = json.loads(task.last_status or "{}").get("source", FROM_EXECUTOR)
    return task.state in _GONE or source != FROM_EXECUTOR


def trouble_of(exit_code: int) -> Trouble:
    """Return the trouble that an exit code tells. The program of 0.3.0 ends with 1 for all."""
    return next((each for each in Trouble if each == exit_code), Trouble.OTHER)
