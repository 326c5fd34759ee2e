"""Locks folders with flock(2). A lock that is kept passes to the executor's child processes."""

from __future__ import annotations

import fcntl
import os

FIRST_DESCRIPTOR = 100
"""Lower descriptors are left to the tasks: shell scripts redirect those with one digit."""


class FolderLock:
    """The lock on the folder of a persistent volume."""

    def __init__(self, folder: str) -> None:
        self.folder = folder

    def take(self) -> bool:
        """Lock the folder; return False if another process has locked it.

        Raises OSError if the folder cannot be opened or locked.
        """
        descriptor = try_lock(self.folder, fcntl.LOCK_EX)
        if descriptor is not None:
            keep_lock(descriptor)
        return descriptor is not None


def try_lock(folder: str, operation: int) -> int | None:
    """Return a descriptor with that lock on the folder, or None if another lock is in the way.

    Raises OSError if the folder cannot be opened or locked.
    """
    descriptor = os.open(folder, os.O_RDONLY | os.O_DIRECTORY)
    try:
        fcntl.flock(descriptor, operation | fcntl.LOCK_NB)
    except OSError as error:
        os.close(descriptor)
        if isinstance(error, BlockingIOError):
            return None
        raise
    return descriptor


def keep_lock(descriptor: int) -> None:
    """Keep the descriptor's lock while this process or its children live."""
    try:
        fcntl.fcntl(descriptor, fcntl.F_DUPFD, FIRST_DESCRIPTOR)  # child processes inherit it
    except OSError:  # the limit of descriptors is lower
        os.set_inheritable(descriptor, True)
    else:
        os.close(descriptor)
