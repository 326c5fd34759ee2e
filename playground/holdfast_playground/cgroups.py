"""Finds the cgroups that agents can use on this machine, and creates and removes a cluster's own.

Apache Mesos supports only cgroups v1, but a current Linux mounts only v2. There the controllers
`cpu` and `memory` belong to v2, so nothing can enforce limits. Containers with images need only the
freezer of v1, which such a machine can still mount.
"""

import fcntl
import os
import subprocess
import time
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from dataclasses import dataclass
from pathlib import Path
from typing import Final, Literal

from holdfast_playground.errors import PlaygroundError
from holdfast_playground.mounts import mount_table
from holdfast_playground.processes import POLL_SECONDS

SYSTEM: Final = Path("/sys/fs/cgroup")
SHARED: Final = Path("/run/holdfast-playground-cgroups")
"""Has the freezer that playgrounds have mounted, and an empty file for each cluster that uses it.

All clusters share one mount, because an agent takes the freezer whose path sorts first,
whatever its flags say."""
OWN_FREEZER: Final = SHARED / "freezer"
MOUNT_FREEZER: Final = ("mount", "--types", "cgroup", "--options", "freezer", "freezer")
DEFAULT_ROOT_OF_AGENTS: Final = "mesos"
LIMITS_V1: Final = frozenset({"cpu", "cpuacct", "memory"})
LIMITS_V2: Final = ("cpu", "memory")
REMOVAL_SECONDS: Final = 15.0
RELEASE_SECONDS: Final = 5.0


@dataclass(frozen=True, slots=True)
class Hierarchy:
    """A mounted tree of cgroups."""

    path: Path
    version: Literal[1, 2]
    options: frozenset[str]
    """The options of the mount. With v1, they include the names of its controllers."""


@dataclass(frozen=True, slots=True)
class Cgroups:
    """The cgroups that the agents of a cluster use."""

    version: Literal[1, 2] = 1
    enforce_limits: bool = True


def hierarchies() -> list[Hierarchy]:
    """Return the hierarchies that this process sees."""
    return [
        Hierarchy(mount.point, 1 if mount.kind == "cgroup" else 2, mount.options)
        for mount in mount_table()
        if mount.kind in ("cgroup", "cgroup2")
    ]


def controllers_v1() -> dict[str, Path]:
    """Return the mount point of each controller of cgroups v1: the one that Mesos takes."""
    found: dict[str, Path] = {}
    for hierarchy in sorted(hierarchies(), key=lambda each: str(each.path)):
        if hierarchy.version == 1:
            for name in hierarchy.options:
                found.setdefault(name, hierarchy.path)
    return found


def available(supports_v2: bool) -> Cgroups:
    """Return the cgroups that a build of Mesos uses on this machine."""
    if supports_v2 and any(each.version == 2 for each in hierarchies()):
        return Cgroups(2, enforce_limits=set(LIMITS_V2) <= _usable_controllers_v2())
    return Cgroups(1, enforce_limits=controllers_v1().keys() >= LIMITS_V1)


def _usable_controllers_v2() -> set[str]:
    """Return the controllers that a new cgroup can get.

    In a container the top cgroup is not the machine's root, which alone lacks `cgroup.type`. There
    the kernel refuses to enable more controllers, because that cgroup has processes.
    """
    is_root = not (SYSTEM / "cgroup.type").exists()
    listing = "cgroup.controllers" if is_root else "cgroup.subtree_control"
    return set((SYSTEM / listing).read_text().split())


def misplaced_v2() -> Path | None:
    """Return where cgroups v2 is mounted beside v1. Builds that support v2 do not start there."""
    return next((h.path for h in hierarchies() if h.version == 2 and h.path != SYSTEM), None)


def why_unusable(cgroups: Cgroups) -> str | None:
    """Return why root cannot create these cgroups; None if it can. Changes nothing for good."""
    mounted = controllers_v1()
    if cgroups.version == 1 and "freezer" not in mounted:
        # The mount ends with its namespace, and any directory will do as the mount point.
        probe = ["unshare", "--mount", *MOUNT_FREEZER, "/sys"]
        result = subprocess.run(probe, capture_output=True, text=True, check=False, timeout=10)
        if result.returncode != 0:
            return "the kernel does not let it mount the freezer of cgroups v1"
        return None
    if cgroups.version == 2:
        needed = {SYSTEM}
    else:
        names = {"freezer", *(LIMITS_V1 if cgroups.enforce_limits else ())}
        needed = {mounted[name] for name in names}
    for hierarchy in needed:
        if not os.access(hierarchy, os.W_OK):
            return f"the cgroups in {hierarchy} are read-only"
    return None


def prepare(cgroups: Cgroups, cluster: str) -> None:
    """Provide what an agent needs before it starts. `cluster` names the cluster's cgroup.

    Can be repeated. Raises PlaygroundError.
    """
    if cgroups.version == 2:
        # An agent creates its own cgroup, but no parent of it.
        (SYSTEM / cluster).mkdir(exist_ok=True)
        if cgroups.enforce_limits:
            for parent in (SYSTEM, SYSTEM / cluster):
                (parent / "cgroup.subtree_control").write_text(f"+{' +'.join(LIMITS_V2)}")
        return
    with _locked():
        freezer = controllers_v1().get("freezer")
        if freezer in (None, OWN_FREEZER):
            OWN_FREEZER.mkdir(parents=True, exist_ok=True)
            (SHARED / cluster).touch()
        if freezer is None:
            _run(*MOUNT_FREEZER, str(OWN_FREEZER))


def release(cluster: str) -> None:
    """Undo `prepare` after the cluster's cgroups were removed. The last one unmounts the freezer.

    Can be repeated. Raises PlaygroundError.
    """
    marker = SHARED / cluster
    if not marker.exists():
        return
    with _locked():
        is_last = set(SHARED.iterdir()) <= {marker, OWN_FREEZER}
        if not is_last or _is_used_by_another_agent():
            marker.unlink()
            return
        if any(each.path == OWN_FREEZER for each in hierarchies()):
            _wait_for_removed_cgroups()
            _run("umount", "--lazy", str(OWN_FREEZER))
        marker.unlink()
        with suppress(FileNotFoundError):
            OWN_FREEZER.rmdir()
        SHARED.rmdir()


def _is_used_by_another_agent() -> bool:
    """Return whether an agent outside all playgrounds has found this freezer, and relies on it."""
    return (OWN_FREEZER / DEFAULT_ROOT_OF_AGENTS).exists()


@contextmanager
def _locked() -> Iterator[None]:
    """Let one process at a time change SHARED. The lock is on its parent, which always exists."""
    descriptor = os.open(SHARED.parent, os.O_RDONLY | os.O_CLOEXEC)
    try:
        fcntl.flock(descriptor, fcntl.LOCK_EX)
        yield
    finally:
        os.close(descriptor)


def _wait_for_removed_cgroups() -> None:
    """Wait until the kernel has freed the cgroups that were removed from the freezer.

    If it still counts one when the freezer is unmounted, it keeps the hierarchy until a reboot.
    """
    deadline = time.monotonic() + RELEASE_SECONDS
    while time.monotonic() < deadline:
        rows = map(str.split, Path("/proc/cgroups").read_text().splitlines())
        counted = next(int(row[2]) for row in rows if row[0] == "freezer")
        if counted <= len(list(os.walk(OWN_FREEZER))):
            return
        time.sleep(POLL_SECONDS)


def _run(*command: str) -> None:
    result = subprocess.run(command, capture_output=True, text=True, check=False, timeout=30)
    if result.returncode != 0:
        raise PlaygroundError(f"`{' '.join(command)}` failed: {result.stderr.strip()}")


def directories(cgroup: str) -> list[Path]:
    """Return the directories of a cgroup and its children in every hierarchy, innermost first."""
    tops = (hierarchy.path / cgroup for hierarchy in hierarchies())
    return [Path(folder) for top in tops for folder, _, _ in os.walk(top, topdown=False)]


def remove(cgroup: str) -> None:
    """Remove a cgroup from every hierarchy; wait until the kernel allows it. Raises OSError."""
    deadline = time.monotonic() + REMOVAL_SECONDS
    while True:
        failed: OSError | None = None
        for path in directories(cgroup):
            try:
                path.rmdir()
            except FileNotFoundError:
                continue
            except OSError as error:
                failed = error
        if failed is None:
            return
        if time.monotonic() > deadline:
            raise failed
        time.sleep(POLL_SECONDS)


def thaw(cgroup: str) -> None:
    """Thaw a cgroup and its children. With v1, not even SIGKILL ends a frozen process."""
    if freezer := controllers_v1().get("freezer"):
        for state in (freezer / cgroup).glob("**/freezer.state"):
            with suppress(FileNotFoundError):  # the agent has just removed it
                state.write_text("THAWED")
