"""Keeps a receiver from filling the agent's own disk. A Mesos agent that cannot write there exits.

A volume on a file system of its own may fill up.
"""

from __future__ import annotations

from threading import Event
from typing import Sequence

from holdfast_executor.linux.agent_disk import AgentDisk, is_of_agent
from holdfast_executor.transfer import rsync
from holdfast_executor.transfer.faults import Failed, outcomes, target_full

KEPT_BYTES, KEPT_FILES = 32 << 20, 1024
"""What is left to the agent. The copy may take some of it between two looks."""

LOOK_SECONDS = 0.01


def require(path: bytes, size: int) -> None:
    """Raise Failed if so many more bytes at `path` would leave the agent too little."""
    if size > 0 and is_of_agent(path) and AgentDisk(KEPT_BYTES, KEPT_FILES).room() < size:
        raise _full()


def watch(roots: Sequence[bytes]) -> None:
    """End the transfer as soon as the agent has too little left, if a volume is on its disk."""
    if not any(is_of_agent(root) for root in roots):
        return
    AgentDisk(KEPT_BYTES, KEPT_FILES).wait_until_full(Event(), LOOK_SECONDS)
    outcomes.put(_full())  # first, so that the end of rsync is not taken for the cause
    for process in list(rsync.running):
        process.terminate()  # unlike SIGKILL, this also ends its child, which writes


def _full() -> Failed:
    return target_full(
        f"The copy leaves {KEPT_BYTES >> 20} MB and {KEPT_FILES} inodes to the agent"
    )
