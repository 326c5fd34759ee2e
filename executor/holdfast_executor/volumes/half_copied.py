"""Keeps every task but the receiver of a move off volumes that are half copied."""

from __future__ import annotations

import os

from holdfast_executor.contract.causes import NOT_STARTED, Causes
from holdfast_executor.contract.transfer import HALF_COPY_MARK
from holdfast_executor.preparation import StartingTask, Step


class HalfCopied(Step):
    """A half copy is never started on, and never sent."""

    def prepare(self, task: StartingTask) -> None:
        plan, transfer = task.plan, task.plan.launch.transfer
        for volume in plan.persistent if transfer is None or transfer.sends else ():
            try:
                os.lstat(os.path.join(plan.sandbox, volume.path, HALF_COPY_MARK))
            except (FileNotFoundError, PermissionError):
                continue  # a receiver has the same user, so it wrote to no folder that is closed
            except OSError as error:
                task.fail(f"cannot tell whether volume {volume.path} is half copied: {error}")
                return
            task.fail(
                f"volume {volume.path} is the incomplete copy of a move, so nothing was started on"
                " it. The data is on the source of that move",
                Causes((NOT_STARTED,)),
            )
            return
        task.proceed()
