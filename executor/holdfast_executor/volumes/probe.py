"""Asks the file system of a volume how full it is, and whether it still takes a write.

Each of these calls can hang with its disk, so they run in a process of their own.
"""

from __future__ import annotations

import errno
import os
from collections.abc import Sequence
from typing import NamedTuple

from holdfast_executor import proctree
from holdfast_executor.contract.restore_mark import FILE, OF_THE_DISK
from holdfast_executor.contract.volume_use import DENIED, IO_ERROR, NO_SPACE, READ_ONLY, VANISHED
from holdfast_executor.linux.descriptors import closing_fd, folder_fd
from holdfast_executor.linux.processes import read_processes
from holdfast_executor.volumes import fscrypt

_FAULTS = {
    errno.EROFS: READ_ONLY,
    errno.ENOSPC: NO_SPACE,
    errno.EDQUOT: NO_SPACE,
    errno.ENOENT: VANISHED,
    errno.ENOTDIR: VANISHED,
    errno.ESTALE: VANISHED,
    errno.ENODEV: VANISHED,
    errno.ENOTCONN: VANISHED,
}
_CLOSED = (errno.EACCES, errno.EPERM)
_NO_ANSWER = (errno.EOPNOTSUPP, errno.EISDIR, errno.EINVAL, *_CLOSED)
"""The file system has no nameless files, or the folder has always been closed to the executor."""

_OWNER_WRITES, _GROUP_WRITES, _ALL_WRITE = 0o300, 0o030, 0o003


class Probe(NamedTuple):
    """The answer of a file system, in MB. `folder` is the device and the inode of the volume.

    `writer` is the user who could last write to it: the executor's, or under root the owner.
    `encrypted_with` is the identifier of its key, if it has one.
    """

    fault: str = ""
    error: str = ""
    disk: float = 0.0
    free: float = 0.0
    inodes: int = 0
    inodes_free: int = 0
    folder: Sequence[int] = ()
    has_files: bool = False
    writer: int | None = None
    encrypted_with: str = ""


def probe(path: str, folder: Sequence[int], writer: int | None = None) -> Probe:
    """Probe the volume at `path`. `folder` and `writer` are those of the last probe, if any."""
    found = Probe()
    try:
        stat = os.stat(path)
        if not stat.st_nlink:
            return Probe(VANISHED, "its folder was deleted")
        if folder and [stat.st_dev, stat.st_ino] != list(folder):
            return Probe(VANISHED, "another folder is in its place")
        system = os.statvfs(path)
        megabyte = (1 << 20) / system.f_frsize
        # As df: what only root may use is no part of it.
        free = system.f_bavail / megabyte
        has_limit = 0 <= system.f_favail <= system.f_files  # CephFS has -1 free inodes
        found = Probe(
            disk=round((system.f_blocks - system.f_bfree) / megabyte + free, 3),
            free=round(free, 3),
            inodes=system.f_files if has_limit else 0,
            inodes_free=system.f_favail if has_limit else 0,
            folder=(stat.st_dev, stat.st_ino),
            writer=writer,
        )
        found = found._replace(has_files=has_files(path), encrypted_with=_encrypted_with(path))
        if system.f_flag & os.ST_RDONLY:
            return found._replace(fault=READ_ONLY, error=os.strerror(errno.EROFS))
        write_byte(path)
        if os.geteuid():
            return found._replace(writer=os.geteuid())
        if writer and not _may_write(writer, stat) and _runs_a_task(writer):
            return found._replace(fault=DENIED, error=_rights(stat, writer))
        return found._replace(writer=stat.st_uid if _may_write(stat.st_uid, stat) else 0)
    except OSError as error:
        if error.errno == errno.ENOKEY:  # the first task of an executor brings the key
            lost = found._replace(fault=DENIED, error="its key was removed from the kernel")
            return found if writer is None else lost
        if error.errno in _CLOSED and writer is not None and found.folder:
            return found._replace(fault=DENIED, error=f"{error.strerror}: {_rights(stat, writer)}")
        if error.errno not in _NO_ANSWER:
            fault = _FAULTS.get(error.errno or 0, IO_ERROR)
            return found._replace(fault=fault, error=error.strerror or str(error))
    return found


def _encrypted_with(path: str) -> str:
    try:
        with folder_fd(path) as folder:
            found = fscrypt.policy_of(folder)
    except OSError:  # nothing is proven then, and the write finds a fault of the disk
        return ""
    return "" if found == fscrypt.FOREIGN else found


def _may_write(user: int, folder: os.stat_result) -> bool:
    """Return whether the mode may let the user create files. Its groups are not known."""
    ways = (_OWNER_WRITES,) if user == folder.st_uid else (_GROUP_WRITES, _ALL_WRITE)
    return any(folder.st_mode & bits == bits for bits in ways)


def _runs_a_task(user: int) -> bool:
    """Return whether a process below the executor, whose child this is, belongs to the user."""
    for pid in proctree.attribute(read_processes(), os.getppid(), {}, lambda _pid: None):
        try:
            if os.stat(f"/proc/{pid}").st_uid == user:
                return True
        except OSError:
            continue  # it has ended
    return False


def _rights(folder: os.stat_result, writer: int) -> str:
    mode = folder.st_mode & 0o7777
    return f"user {writer} could write to it; it has owner {folder.st_uid} and mode {mode:04o}"


def has_files(path: str) -> bool:
    """Return whether something is in the folder of a volume. Raises OSError."""
    try:
        with os.scandir(path) as entries:
            return any(each.name not in (OF_THE_DISK, FILE) for each in entries)
    except PermissionError:  # a task has closed it: the agent gives a new folder to the executor
        return True


def write_byte(path: str) -> None:
    """Write a byte to the disk, in a file without a name: no server can find it in its folder."""
    with closing_fd(os.open(path, os.O_TMPFILE | os.O_WRONLY | os.O_EXCL, 0o600)) as file:
        os.write(file, b"\n")
        os.fsync(file)
