"""The last failure of a task, kept over its relaunches."""

from collections.abc import Mapping
from dataclasses import dataclass
from datetime import UTC, datetime
from enum import StrEnum
from typing import Any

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
    `full_volumes` are the paths of the volumes that were full.
    """

    kind: FailureKind
    text: str
    at: float
    times: int
    first: float
    full_volumes: tuple[str, ...] = ()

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


def failure_to_json(failure: LastFailure) -> dict[str, Any]:
    """Return the failure as JSON; `failure_from_json` is its inverse."""
    return {
        "kind": failure.kind.value,
        "text": failure.text,
        "at": failure.at,
        "times": failure.times,
        "first": failure.first,
        **({"full_volumes": list(failure.full_volumes)} if failure.full_volumes else {}),
    }


def failure_from_json(data: Mapping[str, Any]) -> LastFailure:
    """Raises ValueError for an unknown kind, and KeyError or TypeError for what is no failure."""
    return LastFailure(
        kind=FailureKind(data["kind"]),
        text=data["text"],
        at=data["at"],
        times=data["times"],
        first=data["first"],
        full_volumes=tuple(data.get("full_volumes", ())),
    )
