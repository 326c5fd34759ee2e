"""Finds and removes what a cluster can leave behind: containers, daemons and mounts.

Containers are designed to outlive their agent. They are found by the sandbox in their environment,
their cgroup, their parents and their session; never by name.
"""

import ctypes
import errno
import os
import shutil
import time
from collections.abc import Iterable, Iterator
from pathlib import Path
from typing import Final

from holdfast_playground import cgroups
from holdfast_playground.mounts import mount_table
from holdfast_playground.processes import (
    ProcessFacts,
    ProcessRecord,
    all_processes,
    boot_id,
    environment_of,
    facts_of,
    outlive_kill,
)

# Mesos sets these variables for every executor; the first one always, with the host's path.
SANDBOX_VARIABLES: Final = (b"MESOS_DIRECTORY", b"MESOS_SANDBOX")
DRIVER_VARIABLE: Final = b"HOLDFAST_STORAGE_RUN"
"""An agent has it, and so have the daemons that its volume driver starts."""
DAEMON_VARIABLE: Final = b"HOLDFAST_PLAYGROUND_DAEMON"
"""Has a folder of the cluster, for a process that ends with it, such as a daemon of Ceph."""
VARIABLES: Final = (*SANDBOX_VARIABLES, DRIVER_VARIABLE, DAEMON_VARIABLE)
DETACH: Final = 2
PATIENCE_SECONDS: Final = 15.0
THAWED_SECONDS: Final = 1.0

EMPTY_SECONDS: Final = 5.0
"""Seconds to repeat the deletion of a folder in which new files appear."""


def end_processes(roots: Iterable[ProcessRecord], directory: Path, cgroup: str) -> None:
    """Kill `roots`, all their descendants, and every container with a sandbox under `directory`.

    Also kills everything in `cgroup` (its path below each hierarchy). New processes are found in
    the next round. Raises TimeoutError if some do not end.

    The roots are killed first, so that an agent cannot report the end of its containers. It can die
    while it ends a container, which it freezes for that, and a frozen process ignores signals. So
    the processes that survive are thawed again.
    """
    roots = tuple(roots)
    left: list[ProcessRecord] = []
    deadline = time.monotonic() + PATIENCE_SECONDS
    # Descendants can be found only while the roots live, so look before the first kill.
    known: set[int] = {record.pid for record in roots if _is_that(record)}
    while True:
        cgroups.thaw(cgroup)
        found = _belonging(known, directory, cgroup)
        boot = boot_id()
        found.sort(key=lambda process: process.pid not in known)
        left += [ProcessRecord(process.pid, process.started, boot) for process in found]
        if not left:
            return
        if time.monotonic() > deadline:
            raise TimeoutError(f"still running after SIGKILL: {sorted({p.pid for p in left})}")
        left = outlive_kill(left, THAWED_SECONDS)
        known = set()


def marked(variable: bytes, directory: Path) -> list[ProcessRecord]:
    """Return the processes that have a path below `directory` in that variable."""
    inside, boot, found = os.fsencode(directory) + b"/", boot_id(), []
    for process in (each for each in all_processes() if each.state not in "ZX"):
        try:
            if environment_of(process.pid).get(variable, b"").startswith(inside):
                found.append(ProcessRecord(process.pid, process.started, boot))
        except OSError:
            continue  # the process has ended, or belongs to another user
    return found


def _is_that(record: ProcessRecord) -> bool:
    facts = facts_of(record.pid)
    return facts is not None and facts.started == record.started and record.boot == boot_id()


def _belonging(known: set[int], directory: Path, cgroup: str) -> list[ProcessFacts]:
    processes = [process for process in all_processes() if process.state not in "ZX"]
    spared = _self_and_ancestors(processes)
    family = {
        process.pid
        for process in processes
        if process.pid in known or _carries(process.pid, directory, cgroup)
    } - spared
    sessions_spared = {process.session for process in processes if process.pid in spared}
    while True:
        sessions = {p.session for p in processes if p.pid in family} - sessions_spared - {0}
        grown = {
            p.pid
            for p in processes
            if p.pid in family or p.parent in family or p.session in sessions
        } - spared
        if grown == family:
            return [process for process in processes if process.pid in family]
        family = grown


def _self_and_ancestors(processes: Iterable[ProcessFacts]) -> set[int]:
    parents = {process.pid: process.parent for process in processes}
    result: set[int] = {1}
    pid = os.getpid()
    while pid and pid not in result:
        result.add(pid)
        pid = parents.get(pid, 0)
    return result


def _carries(pid: int, directory: Path, cgroup: str) -> bool:
    inside = os.fsencode(directory) + b"/"
    try:
        environment = environment_of(pid)
        if any(environment.get(name, b"").startswith(inside) for name in VARIABLES):
            return True
        groups = Path(f"/proc/{pid}/cgroup").read_text().splitlines()
    except OSError:
        # The process has ended, or belongs to another user and so not to the cluster.
        return False
    return any(f"{line.split(':', 2)[2]}/".startswith(f"/{cgroup}/") for line in groups)


def remove_mounts(directory: Path) -> None:
    """Unmount everything at or under `directory`, innermost first. Raises OSError."""
    libc = ctypes.CDLL(None, use_errno=True)
    for point in reversed(list(mounts_under(directory))):
        if libc.umount2(os.fsencode(point), DETACH) != 0:
            number = ctypes.get_errno()
            raise OSError(number, f"cannot unmount: {os.strerror(number)}", str(point))


def mounts_under(directory: Path) -> Iterator[Path]:
    """Return the mount points at or under `directory`, in the order they were mounted."""
    for mount in mount_table():
        if mount.point == directory or directory in mount.point.parents:
            yield mount.point


def remove_half_removed_containers(runtime: Path) -> None:
    """Delete from an agent's runtime_dir the containers that it was removing when it was killed.

    Mesos deletes their files one by one (`MesosContainerizerProcess::remove`), and does not start
    if a container has a pid while its I/O switchboard has none (`IOSwitchboard::recover`). A launch
    never leaves that state, because it writes the switchboard's pid first.
    """
    for switchboard in list(runtime.glob("containers/**/io_switchboard")):
        container = switchboard.parent
        if (container / "pid").exists() and not (switchboard / "pid").exists():
            remove_directory(container)


def remove_directory(directory: Path) -> None:
    """Delete a directory with everything in it, after unmounting what is mounted there."""
    remove_mounts(directory)
    deadline = time.monotonic() + EMPTY_SECONDS
    while directory.exists():
        try:
            shutil.rmtree(directory)
        except OSError as error:  # a process that was just killed may have written once more
            if error.errno != errno.ENOTEMPTY or time.monotonic() > deadline:
                raise
