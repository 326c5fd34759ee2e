"""What /proc tells of the processes on this machine."""

from __future__ import annotations

import os
import signal
from contextlib import suppress
from typing import NamedTuple


class Process(NamedTuple):
    pid: int
    name: str
    state: str
    parent: int
    session: int
    threads: int
    ticks: int


def process(pid: int, folder: str = "/proc") -> Process | None:
    """Return None if it has ended, or is hidden from this user."""
    try:
        with open(f"{folder}/{pid}/stat", errors="replace") as file:
            name, _, rest = file.read().partition("(")[2].rpartition(")")
    except (FileNotFoundError, ProcessLookupError, PermissionError):
        return None
    if not rest:
        return None
    state, *numbers = rest.split()
    parent, session, threads, user, system = (int(numbers[at]) for at in (0, 2, 16, 10, 11))
    return Process(pid, name, state, parent, session, threads, user + system)


def listed(folder: str = "/proc") -> list[Process]:
    """Return all processes, or the threads in the folder `task` of one."""
    try:
        names = os.listdir(folder)
    except (FileNotFoundError, ProcessLookupError):
        return []
    return list(filter(None, (process(int(name), folder) for name in names if name.isdigit())))


def descendants(ancestor: int) -> list[int]:
    """Return those of a process that have not ended, each after its parent."""
    children: dict[int, list[int]] = {}
    for each in listed():
        if each.state != "Z" or each.threads != 1:  # other threads may outlive the first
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
    for each in listed():
        with suppress(OSError):  # it has ended, or is of another user
            files = (entry.path for entry in os.scandir(f"/proc/{each.pid}/fd"))
            if each.pid != os.getpid() and link in map(os.readlink, list(files)):
                names.add(each.name)
    return sorted(names)
