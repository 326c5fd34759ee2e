"""Reads processes and their threads from /proc (proc(5))."""

from __future__ import annotations

import os
from typing import NamedTuple

AT_REST = frozenset("TtZX")
"""The states of threads that are stopped or have ended."""


class Process(NamedTuple):
    """A `zombie` has ended with all its threads. `state` is only that of the first thread.

    `started` is the time since the machine started, and `ticks` the CPU time, in clock ticks.
    """

    pid: int
    parent: int
    group: int
    zombie: bool
    started: int = 0
    name: str = ""
    state: str = ""
    session: int = 0
    ticks: int = 0


def read_process(pid: int, folder: str = "/proc") -> Process | None:
    """Return the process; None if it is gone, or hidden from this user."""
    try:
        with open(f"{folder}/{pid}/stat", "rb") as stat:
            line = stat.read()
    except (FileNotFoundError, ProcessLookupError, PermissionError):
        return None
    return parse_stat(line) if line else None


def read_processes(folder: str = "/proc") -> list[Process]:
    """Return all visible processes."""
    found = (read_process(int(name), folder) for name in os.listdir(folder) if name.isdigit())
    return [each for each in found if each is not None]


def thread_states(pid: int) -> set[str]:
    """Return the states of the threads of a process; none if it is gone."""
    try:
        return {thread.state for thread in read_processes(f"/proc/{pid}/task")}
    except (FileNotFoundError, ProcessLookupError):
        return set()


def parse_stat(line: bytes) -> Process:
    """Parse /proc/PID/stat. The name in parentheses can contain any characters."""
    pid, _, rest = line.decode("utf-8", "replace").partition(" (")
    name, _, rest = rest.rpartition(") ")
    fields = rest.split()
    return Process(
        pid=int(pid),
        parent=int(fields[1]),
        group=int(fields[2]),
        # Other threads may still write, and hold ports and locks.
        zombie=fields[0] in ("Z", "X") and int(fields[17]) <= 1,
        started=int(fields[19]),
        name=name,
        state=fields[0],
        session=int(fields[3]),
        ticks=int(fields[11]) + int(fields[12]),
    )
