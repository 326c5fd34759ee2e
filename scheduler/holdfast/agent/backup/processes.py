"""Finds and kills the processes that the commands of a backup have started."""

from __future__ import annotations

import os
import signal
from contextlib import suppress

from holdfast_executor.linux.processes import read_processes


def descendants(ancestor: int) -> list[int]:
    """Return those of a process that have not ended, each after its parent."""
    children: dict[int, list[int]] = {}
    for each in read_processes():
        if not each.zombie:
            children.setdefault(each.parent, []).append(each.pid)
    found = children.pop(ancestor, [])
    for pid in found:
        found += children.pop(pid, [])
    return found


def kill_below(ancestor: int) -> None:
    """Kill the descendants of a process."""
    for pid in descendants(ancestor):
        with suppress(ProcessLookupError, PermissionError):
            os.kill(pid, signal.SIGKILL)


def holders(pipe: int) -> list[str]:
    """Return the names of the other processes that have this pipe open."""
    link, names = os.readlink(f"/proc/self/fd/{pipe}"), set()
    for each in read_processes():
        with suppress(OSError):  # it has ended, or is of another user
            files = (entry.path for entry in os.scandir(f"/proc/{each.pid}/fd"))
            if each.pid != os.getpid() and link in map(os.readlink, list(files)):
                names.add(each.name)
    return sorted(names)
