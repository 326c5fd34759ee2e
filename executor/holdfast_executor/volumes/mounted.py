"""Keeps every task off a bare folder in the place of a replicated volume.

What a task wrote there would be on the agent's own disk, and be lost with the sandbox.
"""

from __future__ import annotations

import os

from holdfast_executor.contract.causes import NOT_STARTED, Causes
from holdfast_executor.contract.encryption import disk_path
from holdfast_executor.linux.descriptors import closing_fd
from holdfast_executor.linux.mounts import mount_id, read_mounts
from holdfast_executor.preparation import StartingTask, Step


class Mounted(Step):
    """Comes before all other steps."""

    def prepare(self, task: StartingTask) -> None:
        for path in task.plan.replicated:
            point = disk_path(path) if path in task.plan.in_subfolders else path
            if why := why_not_mounted(task.plan.sandbox, point):
                task.fail(
                    f"volume {path} is not mounted, so nothing was started: {why}. Its data is"
                    " unchanged. Check the agent's isolator docker/volume, and run `holdfast"
                    " storage install` there",
                    Causes((NOT_STARTED,)),
                )
                return
        task.proceed()


def why_not_mounted(sandbox: str, path: str) -> str:
    """Return "" if a whole file system is mounted at that path. It asks only the kernel."""
    try:
        own = _mount_id(os.path.join(sandbox, path), os.O_NOFOLLOW)
        if own == _mount_id(sandbox):
            return "it is a folder of the sandbox"
        roots = [each.root for each in read_mounts() if each.id == own]
    except OSError as error:
        return f"its mount cannot be found ({error.strerror})"
    if roots != ["/"]:
        return f"the driver has returned the folder {''.join(roots)} of another file system"
    return ""


def _mount_id(folder: str, flags: int = 0) -> int | None:
    with closing_fd(os.open(folder, os.O_PATH | os.O_DIRECTORY | flags)) as opened:
        return mount_id(opened)
