"""Tells locks of restic that are in use from those that a killed process has left.

Part of the program on agents, and used by the scheduler: Python 3.8 and the standard library are
all it has.
"""

from __future__ import annotations

import os
import socket
import time
from contextlib import suppress
from typing import Any, Mapping, Protocol

from holdfast.core.repository.contents import seconds

STALE_SECONDS = 1800.0
"""The age of a lock that nobody renews. restic does that every five minutes."""


class Caller(Protocol):
    """What the `Options` of a repository say about locks."""

    @property
    def own(self) -> bool: ...

    @property
    def note(self) -> str: ...


def is_left_behind(lock: Mapping[str, Any], caller: Caller) -> bool:
    """Return whether nobody can be at work with it.

    In its own folder an instance makes one backup at a time. But it may have been replaced on
    another machine, and on this one a scheduler or a person may run restic.
    """
    is_here = lock["hostname"] == socket.gethostname()
    if is_here and _is_restic(lock["pid"]):
        return False
    if time.time() - seconds(lock["time"]) > STALE_SECONDS:
        return True
    if not is_here:
        return False
    if caller.own and not lock["exclusive"]:
        return True
    with suppress(FileNotFoundError), open(caller.note) as file:
        return str(lock["pid"]) in file.read().split()
    return False


def is_abandoned_file(path: str) -> bool:
    """Return whether nobody renews the file of a lock, which another user may have written."""
    with suppress(OSError):  # it is gone, or the disk does not tell
        return time.time() - os.stat(path).st_mtime > STALE_SECONDS
    return False


def _is_restic(pid: int) -> bool:
    """Return whether a restic with that number is seen to run."""
    with suppress(OSError), open(f"/proc/{pid}/stat", errors="replace") as file:
        name, _, rest = file.read().partition("(")[2].rpartition(") ")
        return name.startswith("restic") and not rest.startswith("Z")
    return False
