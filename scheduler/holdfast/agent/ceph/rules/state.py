"""What a scheduler sees of a pool, and whether the pool can keep the promise of its volumes."""

from __future__ import annotations

from dataclasses import dataclass, field
from typing import Mapping

from holdfast.agent.ceph.rules.claim import Claim

LEAST_COPIES = 3
LEAST_FOR_WRITES = 2

MOST_SNAPSHOTS = 505
"""Linux maps no image with more than 510. Backups, and clones without their own copy, hold some."""

OVERHEAD_MB, OVERHEAD = 96, 0.06
"""A file system is smaller than its image by at most its journal and this share."""

FILES_PER_MB = 128
"""An encrypted volume has so many inodes for each MB. A plain one makes them as needed."""


@dataclass(frozen=True)
class HostCopy:
    """A host of the storage, by its names there. `share` is the part of the pool, from 0 to 1, of
    which it has a current copy; `addresses` are the IP addresses of its daemons."""

    name: str
    zone: str
    addresses: tuple[str, ...]
    share: float


@dataclass(frozen=True)
class PoolState:
    """`cluster` is the id of the cluster, and `user` the one that agents use.

    The pool is to have `copies`, each in another `failure_domain`, and acknowledges no write with
    fewer than `copies_for_writes`. Of its `groups` (placement groups) some are `degraded`, and
    those that are `inactive` take no reads or writes. `fewest_copies` is what the worst one has
    now; None if that is not known. `zones` has their shares, as in `HostCopy`. `used` is from 0 to
    1, and at 1 writes stop. `flaws` are further settings that break the promise, with the remedy.

    In groups that are `unfound`, no running disk has the latest state of some data. In those that
    are `inconsistent`, a scrub has found copies that differ.
    """

    cluster: str
    pool: str
    user: str
    monitors: tuple[str, ...]
    copies: int
    copies_for_writes: int
    failure_domain: str
    groups: int = 0
    degraded: int = 0
    inactive: int = 0
    fewest_copies: int | None = None
    used: float = 0.0
    free_mb: int = 0
    full: bool = False
    hosts: tuple[HostCopy, ...] = ()
    zones: Mapping[str, float] = field(default_factory=dict)
    flaws: tuple[str, ...] = ()
    unfound: int = 0
    inconsistent: int = 0


@dataclass(frozen=True)
class Snapshot:
    """`at` is in seconds since the epoch."""

    name: str
    at: float
    size_mb: int


@dataclass(frozen=True)
class ImageState:
    """`size_mb` is None if the image does not exist. `claim` is None without a claim, or with the
    reason why it is `unreadable`. A clone `has_parent` until it has its own copy of all data.

    `displaced` says that another image has the volume's name, or that its own is renamed or in the
    trash. `flaw` says that it has a feature that weakens the fence. Both have the remedy.
    """

    claim: Claim | None
    size_mb: int | None
    snapshots: tuple[Snapshot, ...] = ()
    has_parent: bool = False
    unreadable: str = ""
    displaced: str = ""
    flaw: str = ""

    @property
    def is_missing(self) -> bool:
        """Whether the volume's image does not exist, or was renamed or exchanged."""
        return self.size_mb is None or bool(self.displaced)

    @property
    def usable(self) -> bool:
        claim = self.claim
        return not self.is_missing and bool(claim and claim.complete and not claim.removed)


@dataclass(frozen=True)
class StorageState:
    """A pool, and the images of one service by their volume ids. `images` is None if the pool does
    not answer, though its cluster does."""

    pool: PoolState
    images: Mapping[str, ImageState] | None


def why_unfit(pool: PoolState) -> str:
    """Return why the pool could lose an acknowledged write with one machine; "" if it cannot."""
    command = f"ceph osd pool set {pool.pool}"
    reasons = list(pool.flaws)
    if pool.copies < LEAST_COPIES:
        reasons.append(
            f"it keeps {pool.copies} of the {LEAST_COPIES} copies that are needed: type `{command}"
            f" size {LEAST_COPIES}`"
        )
    if pool.copies_for_writes < LEAST_FOR_WRITES:
        reasons.append(
            f"it acknowledges writes that have one copy: type `{command} min_size"
            f" {LEAST_FOR_WRITES}`"
        )
    if pool.failure_domain == "osd":
        reasons.append(
            "all copies may be on one machine: give it a CRUSH rule that chooses hosts or zones"
        )
    return "; ".join(reasons)
