"""Finds the disks of a task that are full."""

from __future__ import annotations

import os
from collections.abc import Iterable

LEAST = 1 << 20
"""With fewer bytes left a disk counts as full: servers stop before the last one."""


def full(sandbox: str, volumes: Iterable[str]) -> dict[str | None, str]:
    """Return a text for each disk that has no room left for data or for files, by volume.

    `volumes` are paths in the sandbox. What lies on the agent's own disk is under None.
    """
    told: dict[int, tuple[str | None, str]] = {}
    for volume in (None, *volumes):
        name = "the disk of the agent" if volume is None else f"volume {volume}"
        try:
            path = sandbox if volume is None else os.path.join(sandbox, volume)
            disk, found = os.stat(path).st_dev, os.statvfs(path)
        except OSError:  # it hangs, or was taken away: the task's own words tell that
            continue
        free = found.f_bavail * found.f_frsize
        if free < LEAST:
            total = found.f_blocks * found.f_frsize
            text = f"{name} is full: {free >> 20} of {total >> 20} MB are free"
            told.setdefault(disk, (volume, text))
        elif found.f_files and not found.f_favail:
            text = f"{name} is full: it takes no more files, however small"
            told.setdefault(disk, (volume, text))
    return dict(told.values())
