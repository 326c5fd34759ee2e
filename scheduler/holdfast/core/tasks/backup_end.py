"""Reads how the task of a backup has ended, from the codes that its last status left."""

import re
from typing import NamedTuple

from holdfast.core.records.causes import CauseCode
from holdfast.core.records.failures import FailureKind
from holdfast.core.records.pods import Task
from holdfast.core.repository import caveats
from holdfast.core.repository.trouble import Trouble
from holdfast.mesos.messages import TaskState

_EXIT = re.compile(r"\Aexit code \d+: ")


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


def trouble_of(exit_code: int) -> Trouble:
    """Return the trouble that an exit code tells. The program of 0.3.0 ends with 1 for all."""
    return next((each for each in Trouble if each == exit_code), Trouble.OTHER)
