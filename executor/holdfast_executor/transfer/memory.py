"""Ends a transfer before it takes the memory of the server that it runs beside.

Mesos destroys a whole container that runs out of memory, whichever process has taken it.
"""

from __future__ import annotations

import os
import time

from holdfast_executor.contract.transfer import CANNOT_COPY
from holdfast_executor.transfer.faults import Failed

RSYNC_MB = 24
"""Is left for rsync, which gets a limited number of files at a time."""

LOOK_SECONDS = 0.1


def watch(memory_mb: int) -> None:
    """Raise Failed as soon as this process and rsync may need more than that."""
    while _resident_mb() + RSYNC_MB <= memory_mb:
        time.sleep(LOOK_SECONDS)
    raise Failed(
        CANNOT_COPY,
        f"the list of all files needs more than the {memory_mb} MB that the copy has. Free memory"
        " on that agent: the copy takes up to half of what is free",
    )


def _resident_mb() -> float:
    with open("/proc/self/statm") as file:
        return int(file.read().split()[1]) * os.sysconf("SC_PAGE_SIZE") / 2**20
