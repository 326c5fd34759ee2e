"""Keeps a receiver from filling the agent's own disk. A Mesos agent that cannot write there exits.

A volume on a file system of its own may fill up.
"""

from __future__ import annotations

import os
import time
from typing import Sequence

from holdfast_executor.transfer import rsync
from holdfast_executor.transfer.faults import Failed, outcomes, target_full

KEPT_BYTES, KEPT_FILES = 32 << 20, 1024
"""What is left to the agent. The copy may take some of it between two looks."""

LOOK_SECONDS = 0.01


def is_of_agent(path: bytes) -> bool:
    """Return whether a file is on the file system of the sandbox."""
    return os.stat(path).st_dev == os.stat(".").st_dev


def require(path: bytes, size: int) -> None:
    """Raise Failed if so many more bytes at `path` would leave the agent too little."""
    if size > 0 and is_of_agent(path) and not _has_room(_top(), size):
        raise _full()


def watch(roots: Sequence[bytes]) -> None:
    """End the transfer as soon as the agent has too little left, if a volume is on its disk."""
    if not any(is_of_agent(root) for root in roots):
        return
    top = _top()
    while _has_room(top, 0):
        time.sleep(LOOK_SECONDS)
    outcomes.put(_full())  # first, so that the end of rsync is not taken for the cause
    for process in list(rsync.running):
        process.terminate()  # unlike SIGKILL, this also ends its child, which writes


def _full() -> Failed:
    return target_full(
        f"The copy leaves {KEPT_BYTES >> 20} MB and {KEPT_FILES} inodes to the agent"
    )


def _top() -> str:
    """Return where the disk of the sandbox is mounted. The sandbox itself may show its quota."""
    path = os.getcwd()
    while not os.path.ismount(path):
        path = os.path.dirname(path)
    return path


def _has_room(top: str, size: int) -> bool:
    """The agent is root, so it may use the reserved blocks."""
    disk = os.statvfs(top)
    if not disk.f_blocks:  # it does not count
        return True
    if disk.f_files and 0 <= disk.f_ffree < KEPT_FILES:  # -1 is no limit
        return False
    return disk.f_bfree * disk.f_frsize - size >= KEPT_BYTES
