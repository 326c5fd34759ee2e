"""The mark of a volume whose restore has begun and not come to its end.

It is an extended attribute of the volume's folder, so that `restore` finds that empty. On a disk
without attributes it is a file. Part of the program on agents: Python 3.8 and the standard library
are all it has.
"""

from __future__ import annotations

import errno
import json
import os
from contextlib import suppress
from typing import Any, Sequence

from holdfast.backup.agent.commands import remove
from holdfast.backup.agent.container import done, libc

ATTRIBUTE, FILE = "user.holdfast.restoring", ".holdfast-restoring"
"""The mark has JSON. That of releases before 0.4.0 is empty."""

HAD_FILES = "had_files"
"""The key that says that the volume was not empty when the restore began."""

OF_THE_DISK = "lost+found"


def mark_of(volume: str) -> dict[str, Any] | None:
    """Return what the mark says; None without one."""
    try:
        text = os.getxattr(volume, ATTRIBUTE)
    except OSError as error:
        if error.errno not in (errno.ENODATA, errno.ENOTSUP, errno.ENOENT):
            raise
        try:
            opened = os.open(os.path.join(volume, FILE), os.O_RDONLY | os.O_NOFOLLOW)
        except FileNotFoundError:
            return None
        with open(opened, "rb") as file:
            text = file.read(4096)
    try:
        return dict(json.loads(text or b"{}"))
    except (ValueError, TypeError):  # in doubt no file is removed
        return {HAD_FILES: True}


def begin(volumes: Sequence[str]) -> None:
    """Mark the volumes, and empty those that the last try has filled. Nobody else's files are
    touched: the volume was empty when that began."""
    for volume in volumes:
        left = [name for name in os.listdir(volume) if name not in (OF_THE_DISK, FILE)]
        mark = mark_of(volume)
        if mark is None or not left:
            _write(volume, json.dumps({HAD_FILES: bool(left)}).encode())
        elif not mark.get(HAD_FILES):
            for name in left:
                remove(os.path.join(volume, name))


def complete(volumes: Sequence[str]) -> None:
    """Remove the marks, once the disks have all files of all volumes."""
    for volume in volumes:
        _sync(volume, all_files=True)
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
        path = os.path.join(volume, FILE)
        with suppress(FileNotFoundError):
            os.unlink(path)
        with open(path, "xb") as file:
            file.write(mark)
            file.flush()
            os.fsync(file.fileno())
    _sync(volume)


def _sync(volume: str, all_files: bool = False) -> None:
    opened = os.open(volume, os.O_RDONLY | os.O_DIRECTORY)
    try:
        if all_files:
            done(libc.syncfs(opened), f"writing {volume} to its disk")
        else:
            os.fsync(opened)
    finally:
        os.close(opened)
