"""Watches the room on the agent's own disk. A Mesos agent that cannot write there exits.

The current folder must be the sandbox.
"""

from __future__ import annotations

import os
from threading import Event

FASTEST = 2000 << 20
"""The bytes that processes can write in a second. It sets the time between two looks."""
SHORTEST_PAUSE = 0.004


def is_of_agent(path: str | bytes) -> bool:
    """Return whether a file is on the file system of the sandbox."""
    return os.stat(path).st_dev == os.stat(".").st_dev


class AgentDisk:
    """The disk of the sandbox, on which so many bytes and inodes are left to the agent."""

    def __init__(self, kept_bytes: int, kept_files: int) -> None:
        self._kept_bytes, self._kept_files = kept_bytes, kept_files
        self.top = os.getcwd()
        """Where the disk is mounted. The sandbox itself may show its quota."""
        while not os.path.ismount(self.top):
            self.top = os.path.dirname(self.top)

    def room(self) -> float:
        """Return the bytes to spare. The agent is root, so it may use the reserved blocks."""
        disk = os.statvfs(self.top)
        if not disk.f_blocks:  # it does not count
            return float("inf")
        if disk.f_files and 0 <= disk.f_ffree < self._kept_files:  # -1 is no limit
            return 0
        return disk.f_bfree * disk.f_frsize - self._kept_bytes

    def wait_until_full(self, over: Event, longest_pause: float, least: float = 0) -> bool:
        """Return True when the room has fallen to `least`, or False when `over` is set first."""
        while (room := self.room() - least) > 0:
            if over.wait(min(max(room / FASTEST, SHORTEST_PAUSE), longest_pause)):
                return False
        return True
