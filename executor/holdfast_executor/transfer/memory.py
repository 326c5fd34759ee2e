"""Ends a transfer before it takes the memory of the server that it runs beside.

Mesos destroys a whole container that runs out of memory, whichever process has taken it.
"""

from __future__ import annotations

import contextlib
import os
import time

from holdfast_executor.contract.transfer import CANNOT_COPY
from holdfast_executor.transfer import rsync
from holdfast_executor.transfer.faults import Failed

RSYNC_MB = 24
"""Is left for rsync, which gets a limited number of files at a time."""
RSYNC_GROWTH = 1.25
"""For a large file rsync collects 40 bytes for each 128 KiB, and then adds a hash table at once."""

LOOK_SECONDS = 0.1


def watch(memory_mb: int) -> None:
    """Raise Failed as soon as this process and rsync may need more than that."""
    while _resident_mb("self") + (of_rsync := _rsync_mb()) <= memory_mb:
        time.sleep(LOOK_SECONDS)
    what = "the comparison of a large file" if of_rsync > RSYNC_MB else "the list of all files"
    raise Failed(
        CANNOT_COPY,
        f"{what} needs more than the {memory_mb} MB that the copy has. Free memory"
        " on that agent: the copy takes up to half of what is free",
    )


def _rsync_mb() -> float:
    resident = 0.0
    for process in list(rsync.running):
        with contextlib.suppress(OSError):  # it has ended
            resident += _resident_mb(str(process.pid))
    return max(RSYNC_MB, resident * RSYNC_GROWTH)


def _resident_mb(pid: str) -> float:
    with open(f"/proc/{pid}/statm") as file:
        return int(file.read().split()[1]) * os.sysconf("SC_PAGE_SIZE") / 2**20
