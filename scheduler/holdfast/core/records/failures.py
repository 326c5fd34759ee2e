"""The last failure of a task, kept over its relaunches."""

from dataclasses import dataclass
from datetime import UTC, datetime
from enum import StrEnum
from typing import Annotated

from holdfast.codec import OMIT_EMPTY, Codec

FORGOTTEN_SECONDS = 24 * 3600.0
"""After so long without a failure the next one is counted as the first."""


class FailureKind(StrEnum):
    """The cause of a failure in one word, as a label of metrics has it."""

    FETCH = "fetch"
    UNKNOWN_USER = "unknown_user"
    NOT_STARTED = "not_started"
    OUT_OF_MEMORY = "out_of_memory"
    DISK_FULL = "disk_full"
    PORT_IN_USE = "port_in_use"
    NOT_READY = "not_ready"
    HEALTH_CHECK = "health_check"
    CRASHED = "crashed"
    ENDED = "ended"
    AGENT_LOST = "agent_lost"
    OTHER = "other"


@dataclass(frozen=True, slots=True)
class LastFailure:
    """How a task failed last, at `at`: its `kind`, and its cause in words.

    It has failed `times` since `first`, whatever the causes. That its agent was lost is no failure
    of its own: such losses are counted by themselves. Both times are seconds since the epoch.
    `full_volumes` are the paths of the volumes that were full; with another kind than DISK_FULL see
    `damaged_volumes`. `trouble` is the exit code of a backup's task, which says why it failed.
    """

    kind: FailureKind
    text: str
    at: float
    times: int
    first: float
    full_volumes: Annotated[tuple[str, ...], OMIT_EMPTY] = ()
    trouble: Annotated[int, OMIT_EMPTY] = 0

    @property
    def damaged_volumes(self) -> tuple[str, ...]:
        """The paths whose file system the executor has found damaged. Format 7 has no other key."""
        return () if self.kind is FailureKind.DISK_FULL else self.full_volumes

    def __str__(self) -> str:
        if self.times == 1:
            return self.text
        since = datetime.fromtimestamp(self.first, UTC)
        return f"{self.text} (the last of {self.times} failures since {since:%F %R} UTC)"


def next_failure(
    before: LastFailure | None, kind: FailureKind, text: str, now: float
) -> LastFailure:
    """Return the failure of this moment, counted with those `before` of the same sort."""
    lost = FailureKind.AGENT_LOST
    counts = before is not None and (before.kind is lost) == (kind is lost)
    if before is None or not counts or now - before.at > FORGOTTEN_SECONDS:
        return LastFailure(kind, text, now, 1, now)
    return LastFailure(kind, text, now, before.times + 1, before.first)


FAILURE = Codec(LastFailure)
