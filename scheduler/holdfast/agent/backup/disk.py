"""Keeps the work from filling the agent's own disk. A Mesos agent that cannot write there exits."""

from __future__ import annotations

import os
from contextlib import contextmanager
from threading import Event, Thread
from typing import Iterator, Sequence

from holdfast.agent.backup import ending
from holdfast.agent.backup.memory import FASTEST, LONGEST_PAUSE, MB, SHORTEST_PAUSE
from holdfast.agent.backup.rules.trouble import Failed, Trouble

KEPT_BYTES, KEPT_FILES = 16 * MB, 256
"""What is left to the agent."""

LENT_BYTES = 4 * MB
"""A backup may always take so much: the data on a disk that is nearly full needs one most."""


def is_full(folders: Sequence[str]) -> bool:
    """Return whether one of the folders is on the agent's disk, and that has no room to spare."""
    return _shares_disk(folders) and _room(_top()) <= 0


@contextmanager
def guarded(folders: Sequence[str], trouble: Trouble, lent: int = 0) -> Iterator[None]:
    """End the work before what the block writes to the folders has filled the agent's disk, but
    not before so many bytes were taken."""
    over, top = Event(), _top()
    least = min(0, _room(top) - lent) if lent else 0

    def watch() -> None:
        while (room := _room(top) - least) > 0:
            if over.wait(min(max(room / FASTEST, SHORTEST_PAUSE), LONGEST_PAUSE)):
                return
        why = f"it was ended before it filled the agent's disk. Make room in {top}"
        ending.end_at_once(Failed(why, trouble))

    if _shares_disk(folders):
        Thread(target=watch, daemon=True).start()
    try:
        yield
    finally:
        over.set()


def _shares_disk(folders: Sequence[str]) -> bool:
    return any(os.stat(folder).st_dev == os.stat(".").st_dev for folder in folders)


def _top() -> str:
    """Return where the disk of the sandbox is mounted. The sandbox itself may show its quota."""
    path = os.getcwd()
    while not os.path.ismount(path):
        path = os.path.dirname(path)
    return path


def _room(top: str) -> int:
    """Return the bytes to spare. The agent is root, so it may use the reserved blocks."""
    disk = os.statvfs(top)
    if not disk.f_blocks:  # it does not count
        return FASTEST
    if disk.f_files and 0 <= disk.f_ffree < KEPT_FILES:  # -1 is no limit
        return 0
    return disk.f_bfree * disk.f_frsize - KEPT_BYTES
