"""Keeps the work within the memory of the container, which it shares with the server.

Mesos ends the whole container when the kernel has killed any process of it for memory. So restic is
told how much there is, and the work is ended before the limit is reached. What the server leaves
free may be used.
"""

from __future__ import annotations

import os
import time
from contextlib import suppress
from pathlib import Path
from threading import Thread
from typing import NamedTuple

from holdfast.agent.backup import ending
from holdfast.agent.backup.rules.failure_codes import Failed, FailureCode
from holdfast_executor.linux.mounts import read_mounts

MB = 1 << 20
NO_LIMIT = 1 << 60

MB_PER_THREAD = 128
"""restic has workers for each thread, and each of them has buffers."""

AMPLE, THREADS_IF_AMPLE = 384 * MB, 4
"""With so much free memory, restic gets at least so many threads. With only two, its stages wait
for each other while a core is idle."""

HEAP_SHARE = 0.6
"""The part of the free memory at which restic collects its garbage without a pause."""

FASTEST = 2000 * MB
"""The bytes that processes can take in a second. It sets the time between two looks."""

SHORTEST_PAUSE, LONGEST_PAUSE = 0.004, 0.25

_VERSION_1 = ("total_active_anon", "total_inactive_anon", "total_unevictable")
_VERSION_2 = (
    *("active_anon", "inactive_anon", "unevictable"),
    *("kernel_stack", "pagetables", "slab_unreclaimable", "sock"),
)
"""What the kernel cannot take back, in `memory.stat` of each version of cgroups."""

_SWAP_LIMITS = ("memory.memsw.limit_in_bytes", "memory.swap.max")
"""They hold for all cgroups below, too."""


class Container(NamedTuple):
    """The cgroup in this `folder`, the `keys` of what it uses, and the file with its limit."""

    folder: str
    keys: tuple[str, ...]
    limit_file: str

    def limit(self) -> int:
        """Return the bytes. Mesos changes them when tasks begin and end."""
        text = _read(f"{self.folder}/{self.limit_file}").strip()
        return int(text) if text.isdigit() else NO_LIMIT

    def room(self) -> int:
        """Return the bytes that may still be taken, short of a margin."""
        words = _read(f"{self.folder}/memory.stat").split()
        used = sum(int(words[at + 1]) for at, key in enumerate(words) if key in self.keys)
        limit = self.limit()
        room = limit - used - min(max(limit // 16, 8 * MB), 64 * MB)
        return room if room > 0 else room + self._swap(limit)

    def _swap(self, limit: int) -> int:
        """Return the bytes that the kernel can move to swap in place of killing."""
        words = _read("/proc/meminfo").split()
        free = int(words[words.index("SwapFree:") + 1]) << 10 if "SwapFree:" in words else 0
        folders = (Path(self.folder), *Path(self.folder).parents)
        limits = (_read(f"{each}/{file}").strip() for each in folders for file in _SWAP_LIMITS)
        is_limited = any(each.isdigit() and int(each) < NO_LIMIT for each in limits)
        # Version 2 goes by the machine's setting. At 0 the kernel kills, however much swap is free.
        swappiness = _read(f"{self.folder}/memory.swappiness") or _read("/proc/sys/vm/swappiness")
        return 0 if is_limited or swappiness.strip() == "0" else min(free, limit)


def container(proc: str = "/proc/self") -> Container | None:
    """Return the nearest cgroup of this process that limits its memory; None without one."""
    groups = [line.split(":", 2) for line in _read(f"{proc}/cgroup").splitlines()]
    for mount in read_mounts(proc) if groups else ():
        top = mount.point
        if mount.kind == "cgroup" and "memory" in mount.options:
            paths = [path for _, names, path in groups if "memory" in names.split(",")]
            found = Container(top, _VERSION_1, "memory.limit_in_bytes")
        elif mount.kind == "cgroup2":
            paths = [path for _, names, path in groups if not names]
            found = Container(top, _VERSION_2, "memory.max")
        else:
            continue
        for path in paths:
            parts = os.path.relpath(path, mount.root).split("/")
            for depth in reversed(range(len(parts) + 1)):
                found = found._replace(folder=os.path.normpath(os.path.join(top, *parts[:depth])))
                if found.limit() < NO_LIMIT:
                    return found
    return None


def bounds(memory_mb: float, room: int | None) -> dict[str, str]:
    """Return the variables that bound restic. By itself it goes by the cores of the machine."""
    cores = len(os.sched_getaffinity(0))
    threads = min(cores, max(2, int(memory_mb // MB_PER_THREAD)))
    if room is None or room >= AMPLE:
        threads = max(threads, min(2 * cores, THREADS_IF_AMPLE))
    found = {"GOMAXPROCS": str(threads)}
    if room is not None:
        found["GOMEMLIMIT"] = str(max(int(room * HEAP_SHARE), 32 * MB))
    return found


def guard(watched: Container, memory_mb: float) -> None:
    """End the work when the container has no more room."""

    def watch() -> None:
        while (room := watched.room()) > 0:
            time.sleep(min(max(room / FASTEST, SHORTEST_PAUSE), LONGEST_PAUSE))
        why = (
            f"it was ended before it took the server's memory. Raise the backup's `memory`, which"
            f" is {memory_mb:g} MB. The instance has {watched.limit() // MB} MB in all"
        )
        ending.end_at_once(Failed(why, FailureCode.OUT_OF_MEMORY))

    Thread(target=watch, daemon=True).start()


def be_killed_first() -> None:
    """If memory runs out all the same, the kernel is not to choose the server."""
    with open("/proc/self/oom_score_adj", "w") as file:
        file.write("1000")


def _read(path: str) -> str:
    """Return "" for a file that this kernel, or this cgroup, lacks."""
    with suppress(OSError), open(path, errors="replace") as file:
        return file.read()
    return ""
