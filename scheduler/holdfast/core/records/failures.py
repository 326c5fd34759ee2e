"""The stored description of a task's last failure, which the task keeps over its relaunches.

Operators see it as the reason why an instance is unstable, and metrics count failures by their
kind. `tasks/cause.py` derives the kind and the text from a status update.
"""

from dataclasses import dataclass
from datetime import UTC, datetime
from enum import StrEnum
from typing import Annotated

from pydantic import Field

from holdfast.codec import OMIT_EMPTY, Codec

FAILURE_SERIES_SECONDS = 24 * 3600.0
"""After this time without a failure, the next failure counts as the first of a new series."""


class FailureKind(StrEnum):
    """The cause of a failure in one word. The values are stored, and are labels of metrics."""

    FETCH = "fetch"
    """A file that the task needs could not be downloaded."""
    UNKNOWN_USER = "unknown_user"
    """The task's Unix user does not exist."""
    NOT_STARTED = "not_started"
    """The task could not be started for another reason."""
    OUT_OF_MEMORY = "out_of_memory"
    DISK_FULL = "disk_full"
    PORT_IN_USE = "port_in_use"
    NOT_READY = "not_ready"
    """The task runs, but its readiness check does not pass."""
    HEALTH_CHECK = "health_check"
    """The task's health check has failed."""
    CRASHED = "crashed"
    """The task has failed, and no more specific cause is known."""
    ENDED = "ended"
    """The task has finished, although it should keep running."""
    AGENT_LOST = "agent_lost"
    """The task was lost together with its agent."""
    OTHER = "other"


@dataclass(frozen=True, slots=True)
class LastFailure:
    """The last failure of a task, and the series of failures that it belongs to.

    A series counts the task's own failures, whatever their kinds. Losses of the agent are not the
    task's fault, so they form a series of their own.
    """

    kind: FailureKind
    text: str
    """The cause as a message for operators."""
    at: float
    """When the task failed, in seconds since the epoch."""
    times: int
    """The number of failures in the series, including this one."""
    first: float
    """When the first failure of the series happened, in seconds since the epoch."""
    full_volumes: Annotated[tuple[str, ...], OMIT_EMPTY] = ()
    """With the kind DISK_FULL, the paths of the full volumes. With any other kind, the paths of the
    volumes that are damaged. `damaged_volumes` reads those."""
    backup_failure_code: Annotated[int, Field(alias="trouble"), OMIT_EMPTY] = 0
    """For the task of a backup: its exit code, which says why the backup failed. Otherwise 0."""

    @property
    def damaged_volumes(self) -> tuple[str, ...]:
        """The paths of the volumes whose file system the executor has found damaged.

        They are stored in `full_volumes`, so that the stored record needs no additional key.
        """
        return () if self.kind is FailureKind.DISK_FULL else self.full_volumes

    def __str__(self) -> str:
        if self.times == 1:
            return self.text
        since = datetime.fromtimestamp(self.first, UTC)
        return f"{self.text} (the last of {self.times} failures since {since:%F %R} UTC)"


def next_failure(
    previous: LastFailure | None, kind: FailureKind, text: str, now: float
) -> LastFailure:
    """Return the record of a failure at `now`. It continues the `previous` series if it can."""
    if previous is not None and _continues_series(previous, kind, now):
        return LastFailure(kind, text, at=now, times=previous.times + 1, first=previous.first)
    return LastFailure(kind, text, at=now, times=1, first=now)


def _continues_series(previous: LastFailure, kind: FailureKind, now: float) -> bool:
    if now - previous.at > FAILURE_SERIES_SECONDS:
        return False
    previous_was_agent_loss = previous.kind is FailureKind.AGENT_LOST
    is_agent_loss = kind is FailureKind.AGENT_LOST
    return previous_was_agent_loss == is_agent_loss


FAILURE_CODEC = Codec(LastFailure)
"""Converts a `LastFailure` to JSON and back."""
