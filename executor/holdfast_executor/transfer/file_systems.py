"""Tells which guarantees the file system of a volume gives, and flushes it."""

from __future__ import annotations

import ctypes
import os
import re
from typing import Iterable

from holdfast_executor.linux.descriptors import folder_fd
from holdfast_executor.transfer.holes import BLOCK

_EXT4, _XFS, _BTRFS, _TMPFS = 0xEF53, 0x58465342, 0x9123683E, 0x01021994
_libc = ctypes.CDLL(None, use_errno=True)


def tracks_mappings(path: bytes) -> bool:
    """Return whether the first write through mmap after a `flush` changes the ctime of a file."""
    return _type_of(path) in (_EXT4, _XFS, _BTRFS)


def logs_attributes(folder: int) -> bool:
    """Return whether fsync(2) of an open folder makes its extended attributes durable.

    ZFS, for one, may write them only with its next transaction group.
    """
    return _type_of(b"/proc/self/fd/%d" % folder) in (_EXT4, _XFS, _BTRFS, _TMPFS)


def are_known(paths: Iterable[bytes]) -> bool:
    """Return whether all keep holes of one BLOCK, and change the ctime with each write(2)."""
    return all(
        _type_of(path) in (_EXT4, _XFS, _BTRFS, _TMPFS) and os.statvfs(path).f_frsize <= BLOCK
        for path in paths
    )


def flush(path: bytes) -> None:
    """Write all changes on the file system of a folder to its disk. Raises OSError."""
    with folder_fd(path) as folder:
        _check(_libc.syncfs(folder), path)


class Flusher:
    """Flushes the file system of a folder, and reports each write error since it was made.

    A newly opened folder misses an error that any other process has already got from syncfs(2).
    """

    def __init__(self, path: bytes) -> None:
        self.path = path
        self._folder = os.open(path, os.O_RDONLY | os.O_DIRECTORY)

    def flush(self) -> None:
        """Raises OSError."""
        _check(_libc.syncfs(self._folder), self.path)


def flush_reports_errors() -> bool:
    """Return whether syncfs(2) fails if data could not be written. It does since Linux 5.8."""
    return [int(number) for number in re.findall(r"\d+", os.uname().release)[:2]] >= [5, 8]


def _type_of(path: bytes) -> int:
    answer = (ctypes.c_ulong * 32)()  # larger than struct statfs, which begins with the type
    _check(_libc.statfs(path, answer), path)
    return int(answer[0]) & 0xFFFFFFFF


def _check(result: int, path: bytes) -> None:
    if result != 0:
        number = ctypes.get_errno()
        raise OSError(number, os.strerror(number), path)
