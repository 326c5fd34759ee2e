"""The steps of a backup, a restore, and the checks before them. Each success rests on evidence."""

from __future__ import annotations

from typing import Callable, Mapping

from holdfast.agent.backup.rules import backing_up, restoring
from holdfast.agent.backup.rules.ports import Instance
from holdfast.agent.backup.rules.work import Mode, Work


def carry_out(work: Work, instance: Instance) -> str:
    """Do the work, and return the last line of the task. Raises Failed."""
    steps: Mapping[Mode, Callable[[Work, Instance], str]] = {
        Mode.BACK_UP: backing_up.back_up,
        Mode.CHECK_BACKUP: backing_up.check_backup,
        Mode.RESTORE: restoring.restore,
        Mode.CHECK_RESTORE: restoring.check_restore,
        Mode.VERIFY: restoring.verify,
    }
    return steps[work.mode](work, instance)
