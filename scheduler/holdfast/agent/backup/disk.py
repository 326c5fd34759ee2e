"""Keeps the work from filling the agent's own disk. A Mesos agent that cannot write there exits."""

from __future__ import annotations

from contextlib import contextmanager
from threading import Event, Thread
from typing import Iterator, Sequence

from holdfast.agent.backup import ending
from holdfast.agent.backup.memory import LONGEST_PAUSE, MB
from holdfast.agent.backup.rules.failure_codes import Failed, FailureCode
from holdfast_executor.linux.agent_disk import AgentDisk, is_of_agent

KEPT_BYTES, KEPT_FILES = 16 * MB, 256
"""What is left to the agent."""

LENT_BYTES = 4 * MB
"""A backup may always take so much: the data on a disk that is nearly full needs one most."""


def is_full(folders: Sequence[str]) -> bool:
    """Return whether one of the folders is on the agent's disk, and that has no room to spare."""
    return any(map(is_of_agent, folders)) and AgentDisk(KEPT_BYTES, KEPT_FILES).room() <= 0


@contextmanager
def guarded(folders: Sequence[str], trouble: FailureCode, lent: int = 0) -> Iterator[None]:
    """End the work before what the block writes to the folders has filled the agent's disk, but
    not before so many bytes were taken."""
    over, disk = Event(), AgentDisk(KEPT_BYTES, KEPT_FILES)
    least = min(0, disk.room() - lent) if lent else 0

    def watch() -> None:
        if disk.wait_until_full(over, LONGEST_PAUSE, least):
            why = f"it was ended before it filled the agent's disk. Make room in {disk.top}"
            ending.end_at_once(Failed(why, trouble))

    if any(map(is_of_agent, folders)):
        Thread(target=watch, daemon=True).start()
    try:
        yield
    finally:
        over.set()
