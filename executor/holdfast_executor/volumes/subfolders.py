"""Gives an encrypted MOUNT or replicated volume a subfolder: ext4 encrypts no top of a disk.

The agent puts the disk at a hidden path of the sandbox, and the volume's own path is a link.
"""

from __future__ import annotations

import contextlib
import os
from collections.abc import Iterable

from holdfast_executor.contract.causes import NOT_ENCRYPTED, NOT_STARTED, Causes
from holdfast_executor.contract.encryption import SUBFOLDER, disk_path
from holdfast_executor.contract.restore_mark import files_on
from holdfast_executor.preparation import StartingTask, Step
from holdfast_executor.volumes.access import PASS_THROUGH


def link(sandbox: str, paths: Iterable[str]) -> None:
    """Make the links of these volumes. It touches none of their disks."""
    for path in paths:
        with contextlib.suppress(OSError):  # the step finds that it is missing
            os.symlink(_target(path), os.path.join(sandbox, path))


def _target(path: str) -> str:
    """It is relative, so that it also holds in the container of an image."""
    return os.path.join(disk_path(path), SUBFOLDER)


class Subfolders(Step):
    """Comes before the locks, which are on these folders. Only a new volume gets one."""

    def prepare(self, task: StartingTask) -> None:
        plan = task.plan
        new = {key.path for key in plan.launch.encryption if key.new and key.key}
        for path in plan.in_subfolders:
            try:
                why = _prepare(plan.sandbox, path, path in new)
            except OSError as error:
                message = f"volume {path} cannot be reached, so nothing was started: {error}"
                task.fail(message, Causes((NOT_STARTED,)))
                return
            if why:
                task.fail(
                    f"volume {path} is not the encrypted volume that it should be: {why}. Nothing"
                    " was started or changed",
                    Causes((NOT_ENCRYPTED, NOT_STARTED), encryption_volume=path),
                )
                return
        task.proceed()


def _prepare(sandbox: str, path: str, is_new: bool) -> str:
    """Return what is wrong; "" if the volume's path leads to its subfolder."""
    place, disk = os.path.join(sandbox, path), os.path.join(sandbox, disk_path(path))
    if not os.path.islink(place) or os.readlink(place) != _target(path):
        return "something has replaced its link in the sandbox, which `holdfast pod restart` mends"
    folder = os.path.join(disk, SUBFOLDER)
    if not os.path.lexists(folder):
        if not is_new:
            return f"its disk has no folder {SUBFOLDER}. Check that the right disk is mounted"
        if names := files_on(disk):
            return f"its disk has files that are not encrypted, such as {min(names)!r}"
        os.mkdir(folder, 0o700)
    mode = os.stat(disk).st_mode & 0o7777
    if mode & PASS_THROUGH != PASS_THROUGH:  # a plain volume on this disk has closed it
        os.chmod(disk, mode | PASS_THROUGH)
    return ""
