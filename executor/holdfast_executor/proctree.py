"""Finds the processes of each task in /proc.

The executor is a child subreaper, so all processes that a task starts stay its descendants, even
daemons with their own session. Such daemons have the launch mark in their environment.
"""

from __future__ import annotations

import signal
from collections.abc import Callable, Iterable, Mapping, Sequence

from holdfast_executor.contract import ENV_ATTACHED, ENV_LAUNCH
from holdfast_executor.linux.processes import Process, read_process


def read_mark(pid: int) -> str | None:
    """Return the launch mark in the initial environment of a process; None without one.

    Commands of operators have an `attached_mark` instead.
    """
    try:
        with open(f"/proc/{pid}/environ", "rb") as environ:
            content = environ.read()
    except (FileNotFoundError, ProcessLookupError, PermissionError):
        return None
    variables = dict(entry.partition(b"=")[::2] for entry in content.split(b"\0"))
    mark, attached = (
        variables.get(name.encode(), b"").decode("utf-8", "replace")
        for name in (ENV_LAUNCH, ENV_ATTACHED)
    )
    return attached_mark(mark, attached) if mark and attached else mark or None


def is_in_container(pid: int, name: str) -> bool:
    """Return whether a process has the cgroup of that container of Mesos, and none below it."""
    try:
        with open(f"/proc/{pid}/cgroup", "rb") as cgroup:
            paths = cgroup.read().decode("utf-8", "replace")
    except OSError:
        return False
    return f"/{name}" in paths and f"/{name}/mesos/" not in paths


def is_launcher(pid: int) -> bool:
    """Return whether it is `mesos-containerizer launch`, which waits for a container's command."""
    try:
        with open(f"/proc/{pid}/cmdline", "rb") as cmdline:
            words = cmdline.read().split(b"\0")
    except OSError:
        return False
    return b"launch" in words and b"containerizer" in b" ".join(words[: words.index(b"launch")])


def name_of(pid: int) -> str:
    """Return the name of a process's program; "?" if it has ended."""
    process = read_process(pid)
    return process.name if process else "?"


def handles(pid: int, number: int, sets: tuple[bytes, ...] = (b"SigCgt:",)) -> bool:
    """Return True if a process catches a signal, or has it in one of these sets of proc(5)."""
    try:
        with open(f"/proc/{pid}/status", "rb") as status:
            lines = status.read().splitlines()
    except (FileNotFoundError, ProcessLookupError):
        return False
    masks = [int(line.split()[1], 16) for line in lines if line.startswith(sets)]
    return any(mask >> (number - 1) & 1 for mask in masks)


def expects(pid: int, number: int) -> bool:
    """Return whether a process is prepared for that stop signal: it catches it, or waits for it."""
    if number == signal.SIGINT:  # shells and Python always catch it, so it tells nothing
        number = signal.SIGTERM
    if handles(pid, number, (b"SigCgt:", b"SigBlk:")):
        return True
    try:
        with open(f"/proc/{pid}/wchan", "rb") as place:
            return b"sigtimedwait" in place.read()  # as in tini; the call unblocks its signals
    except OSError:
        return False


def servers_among(processes: Sequence[Process], number: int) -> list[Process]:
    """Return the topmost processes that expect the signal. They stop their own children."""
    members = {process.pid for process in processes}
    queue, servers = [each for each in processes if each.parent not in members], []
    while queue:
        process = queue.pop()
        if expects(process.pid, number):
            servers.append(process)
        else:
            queue += (each for each in processes if each.parent == process.pid)
    return servers


def attribute(
    processes: Iterable[Process],
    executor: int,
    groups: Mapping[int, str],
    mark_of: Callable[[int], str | None],
) -> dict[int, str | None]:
    """Return the living descendants of `executor`, with the mark of their task (None if unknown).

    `groups` maps the executor's process groups to marks. A process belongs to the task of its
    group, else of its parent, else of the mark in its environment.
    """
    children: dict[int, list[Process]] = {}
    for process in processes:
        children.setdefault(process.parent, []).append(process)
    owners: dict[int, str | None] = {}

    queue: list[tuple[Process, str | None]] = [
        (child, None) for child in children.get(executor, [])
    ]
    while queue:
        process, inherited = queue.pop()
        owner = groups.get(process.group) or inherited
        if owner is None and not process.zombie:
            owner = mark_of(process.pid)
        if not process.zombie:
            owners[process.pid] = owner
        queue.extend((child, owner) for child in children.get(process.pid, []))
    return owners


def owned_by(owners: Mapping[int, str | None], mark: str, alone: bool) -> list[int]:
    """Return the processes of the task with `mark`; if it is the only task, also unknown ones."""
    return [pid for pid, owner in owners.items() if owner == mark or (owner is None and alone)]


def attached_mark(mark: str, attached: str) -> str:
    """The mark of a command that an operator runs beside the task with `mark`."""
    return f"{mark}.{attached}"


def attached_to(owners: Mapping[int, str | None], mark: str) -> list[int]:
    """The processes of all commands that operators run beside the task."""
    return [pid for pid, owner in owners.items() if owner and owner.startswith(f"{mark}.")]


def marked(
    processes: Iterable[Process], mark: str, mark_of: Callable[[int], str | None]
) -> list[Process]:
    """Return the living processes with that launch mark, and all their descendants."""
    living = [process for process in processes if not process.zombie]
    found = {process.pid: process for process in living if mark_of(process.pid) == mark}
    children: dict[int, list[Process]] = {}
    for process in living:
        children.setdefault(process.parent, []).append(process)
    queue = list(found.values())
    while queue:
        for child in children.get(queue.pop().pid, ()):
            if child.pid not in found:
                found[child.pid] = child
                queue.append(child)
    return list(found.values())
