"""Keeps every task but the restore off volumes that are half restored."""

from __future__ import annotations

import os
from collections.abc import Callable

from holdfast_executor.contract.causes import HALF_RESTORED, NOT_STARTED, Causes
from holdfast_executor.contract.restore_mark import ENV_MADE_FOR, ENV_RESTORES, files_on, read_mark
from holdfast_executor.preparation import StartingTask, Step, TaskPlan


class HalfRestored(Step):
    """Fails the task with the mark, from which the scheduler learns what to restore."""

    def __init__(self, log: Callable[[str], None]) -> None:
        super().__init__()
        self._log = log

    def prepare(self, task: StartingTask) -> None:
        try:
            found = None if ENV_RESTORES in task.plan.launch.environment else self._find(task.plan)
        except OSError as error:
            task.fail(f"cannot tell whether a volume is half restored: {error}")
            return
        if found is None:
            task.proceed()
            return
        path, mark = found
        task.fail(
            f"volume {path} is half restored, so nothing was started on it",
            Causes((HALF_RESTORED, NOT_STARTED), restore_mark=mark),
        )

    def _find(self, plan: TaskPlan) -> tuple[str, str] | None:
        """Return the path of a half restored volume, and its mark."""
        folders = {each.path: os.path.join(plan.sandbox, each.path) for each in plan.persistent}
        readable = True
        for path, folder in folders.items():
            try:
                mark = read_mark(folder)
            except PermissionError as error:  # a restore, which has the same user, wrote none here
                self._log(f"volume {path} is taken to be whole: {error}")
                readable = False
                continue
            if mark is not None:
                return path, mark
        made_for = plan.launch.environment.get(ENV_MADE_FOR)
        if made_for and folders and readable and not any(map(files_on, folders.values())):
            return min(folders), made_for
        return None
