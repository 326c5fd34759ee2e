"""What a scheduler asks of a pool. Each request may be repeated, and may arrive late."""

from __future__ import annotations

from dataclasses import dataclass
from typing import Union

from holdfast.agent.ceph.rules.claim import KeyName, Owner


@dataclass(frozen=True)
class Source:
    """The data that a new volume begins with: a `snapshot` of a volume of `service`.

    Without `volume_id` it is the latest volume there of the same instance and path. Without
    `snapshot` one is taken.
    """

    service: str
    volume_id: str = ""
    snapshot: str = ""


@dataclass(frozen=True)
class Inspect:
    """Return the state of the pool, and of the service's images. `known` are looked for by name."""

    known: tuple[str, ...] = ()


@dataclass(frozen=True)
class Create:
    """The first launch on the volume has a higher epoch than `epoch`.

    A clone must have the same kind of `encryption` as its original, whose key it gets. If that is
    one that a scheduler has made, it must be among the `keys`, which this one has, by their origin.
    """

    volume_id: str
    owner: Owner
    size_mb: int
    epoch: int
    source: Source | None = None
    encryption: KeyName | None = None
    keys: tuple[str, ...] = ()


@dataclass(frozen=True)
class Adopt:
    """The volume belongs to this framework from now on, and is not forgotten."""

    volume_id: str
    framework_id: str


@dataclass(frozen=True)
class Forget:
    """Mark the claim as forgotten, unless it has another epoch than `epoch` by now."""

    volume_id: str
    epoch: int


@dataclass(frozen=True)
class Grow:
    volume_id: str
    size_mb: int


@dataclass(frozen=True)
class Flatten:
    volume_id: str


@dataclass(frozen=True)
class TakeSnapshot:
    volume_id: str
    name: str


@dataclass(frozen=True)
class RemoveSnapshot:
    """Remove it, unless it was taken after `at`: then it is another one of that name."""

    volume_id: str
    name: str
    at: float = 1e18


@dataclass(frozen=True)
class Remove:
    """Destroy the volume, unless a launch with a higher epoch than `epoch` has got it."""

    volume_id: str
    epoch: int


Change = Union[Create, Adopt, Forget, Grow, Flatten, TakeSnapshot, RemoveSnapshot, Remove]
Request = Union[Inspect, Change]
