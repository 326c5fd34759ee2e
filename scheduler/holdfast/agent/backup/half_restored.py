"""Prepares volumes for a restore, and flushes them after it.

The executor notes in the stamp of a volume that it is half restored, or restored. Only a volume
without such a stamp gets marks from this module.
"""

from __future__ import annotations

import errno
import json
import os
from typing import Any, Sequence

from holdfast.agent.backup.commands import remove
from holdfast.agent.backup.container import done, libc
from holdfast.agent.backup.rules.failure_codes import Failed
from holdfast_executor import safe_files
from holdfast_executor.contract.restore_mark import (
    ATTRIBUTE,
    FILE,
    RESTORED,
    files_on,
    read_mark,
    read_restored_mark,
)
from holdfast_executor.contract.stamp import HALF_RESTORED, Stamp
from holdfast_executor.linux.descriptors import folder_fd
from holdfast_executor.linux.mounts import read_mounts
from holdfast_executor.linux.stamp_attribute import read_stamp

HAD_FILES = "had_files"
"""The key that says that the volume was not empty when the restore began."""


def mark_of(volume: str) -> dict[str, Any] | None:
    """Return what the mark says; None without one."""
    text = read_mark(volume)
    if text is None:
        return None
    try:
        return dict(json.loads(text or "{}"))
    except (ValueError, TypeError):  # in doubt no file is removed
        return {HAD_FILES: True}


def begin(volumes: Sequence[str], backup: str = "") -> None:
    """Mark the volumes with the `backup`, which is JSON, and empty those that the last try has
    filled. Nobody else's files are touched: the volume was empty when that began."""
    named = json.loads(backup or "{}")
    for volume in volumes:
        left, mark, stamp = files_on(volume), mark_of(volume), _restoring_stamp(volume)
        if mark is not None:
            had_files = bool(left) and bool(mark.get(HAD_FILES))
        else:
            had_files = bool(left) and (stamp is None or stamp.had_files)
        if left and not had_files:  # it has a mark, and a full disk may take no other
            _must_have_no_mount(volume)
            for name in left:
                remove(os.path.join(volume, name))
        if read_restored_mark(volume):  # a whole disk keeps it when Mesos destroys its volume
            os.removexattr(volume, RESTORED)
        if stamp is None:
            _write(volume, json.dumps({**named, HAD_FILES: had_files}).encode())


def _restoring_stamp(volume: str) -> Stamp | None:
    """Return the stamp of the volume if that says that it is half restored."""
    stamp = read_stamp(volume)
    return stamp if stamp is not None and stamp.state == HALF_RESTORED else None


def _must_have_no_mount(volume: str) -> None:
    """Raise Failed if the last try has left one, whose files are somebody else's."""
    top = os.path.join(os.path.realpath(volume), "")
    for mount in read_mounts():
        if mount.point.startswith(top):
            inside = os.path.join(volume, mount.point[len(top) :])
            raise Failed(
                f"{inside} is still mounted, so the volume is not emptied for another try. Let"
                " `restore` mount it outside the volumes, and type `holdfast pod restart`"
            )


def is_restored(volumes: Sequence[str], backup: str) -> bool:
    """Return whether that restore has been completed here. Older records do not know it, and a
    server may have written since."""
    if not backup or not any(map(files_on, volumes)):
        return False
    return all(_restored_backup(volume) == backup for volume in volumes)


def _restored_backup(volume: str) -> str:
    """Return the backup that was restored completely onto the volume, or ""."""
    if read_mark(volume) is not None or _restoring_stamp(volume) is not None:
        return ""
    stamp = read_stamp(volume)
    return read_restored_mark(volume) or (stamp.backup if stamp is not None else "")


def complete(volumes: Sequence[str], backup: str = "") -> None:
    """Wait until the disks have all files of all volumes, and then remove the marks."""
    for volume in volumes:
        _sync(volume, all_files=True)
    for volume in volumes:
        if _restoring_stamp(volume) is not None:
            continue
        try:
            os.setxattr(volume, RESTORED, backup.encode())
        except OSError as error:  # a file in its place would stay among the data
            if error.errno not in (errno.ENOTSUP, errno.EPERM, errno.ENOSPC):
                raise
    for volume in volumes:
        remove(os.path.join(volume, FILE))
        if mark_of(volume) is not None:
            os.removexattr(volume, ATTRIBUTE)
        _sync(volume)


def _write(volume: str, mark: bytes) -> None:
    try:
        os.setxattr(volume, ATTRIBUTE, mark)
    except OSError as error:
        if error.errno not in (errno.ENOTSUP, errno.EPERM):
            raise
        # Over the former mark, so that the volume is never without one.
        opened = safe_files.open_own(os.path.join(volume, FILE), os.O_WRONLY | os.O_TRUNC, 0o644)
        with open(opened, "wb") as file:
            file.write(mark)
            file.flush()
            os.fsync(file.fileno())
    _sync(volume)


def _sync(volume: str, all_files: bool = False) -> None:
    with folder_fd(volume) as opened:
        if all_files:
            done(libc.syncfs(opened), f"writing {volume} to its disk")
        else:
            os.fsync(opened)
