"""Obstacles: the reasons why a drill must not run.

A *drill* causes a fault on purpose, such as killing a task, to test that a service survives it.
Before a drill starts, safety rules list its obstacles. The API shows the obstacles to the operator.
Their kind decides whether the drill is refused, has to wait, or counts as failed.
"""

from dataclasses import dataclass
from enum import StrEnum


class ObstacleKind(StrEnum):
    """The kind of an obstacle. Obstacles are sorted as these members are: most decisive first."""

    IMPOSSIBLE = "impossible"
    """The drill cannot run with this service or on this cluster. Waiting does not help."""
    UNSAFE = "unsafe"
    """The host or zone has so many pod instances that the service would not survive its loss. The
    drill is recorded as failed, and the fault is not caused."""
    ONLY_COPY = "only-copy"
    """No other pod instance can stand in for a target. The operator must confirm the target's name
    to run the drill."""
    NOT_NOW = "not-now"
    """A problem is open, or other work is under way. The drill may be possible later."""


@dataclass(frozen=True, slots=True)
class DrillObstacle:
    """One reason why a drill must not run."""

    kind: ObstacleKind
    text: str
    """The explanation for the operator."""
