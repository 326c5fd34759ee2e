"""Why a drill does not run."""

from dataclasses import dataclass
from enum import StrEnum


class Kind(StrEnum):
    """The kinds of obstacles, the one that settles the matter first."""

    IMPOSSIBLE = "impossible"  # not with this service, or on this cluster
    UNSAFE = "unsafe"  # the service would not survive it: the drill fails without its fault
    ONLY_COPY = "only-copy"  # the operator must name the instance
    NOT_NOW = "not-now"  # something is open or under way


@dataclass(frozen=True, slots=True)
class Obstacle:
    kind: Kind
    text: str
