"""Changes claims, and cuts off the clients that they name."""

from __future__ import annotations

from typing import Callable, Sequence

from holdfast.agent.ceph.rules.claim import Claim
from holdfast.agent.ceph.rules.faults import Fault, StorageError
from holdfast.agent.ceph.rules.ports import Pool

_YEAR = 365 * 86400.0
BLOCK_SECONDS = 10 * _YEAR
LEAST_BLOCK_SECONDS = 5 * _YEAR
"""A frozen machine may wake at any time. Ceph's own entries end after an hour."""

MOST_TRIES = 20


def existing_claim(pool: Pool, image: str) -> tuple[Claim, int]:
    """Return the claim and its version. Raises StorageError without one."""
    claim, version = pool.read_claim(image)
    if claim is None:
        raise StorageError(Fault.MISSING, f"the pool has no claim for the image {image}")
    return claim, version


def change_claim(pool: Pool, image: str, change: Callable[[Claim], Claim]) -> Claim:
    """Store what `change` makes of the latest claim, and return that."""
    for _ in range(MOST_TRIES):
        claim, version = existing_claim(pool, image)
        changed = change(claim)
        if changed == claim or pool.write_claim(image, changed, version):
            return changed
    raise StorageError(Fault.UNREACHABLE, f"the claim of {image} keeps changing")


def fence(pool: Pool, image: str, clients: Sequence[str]) -> None:
    """Return only when the cluster has confirmed that it refuses these clients for years."""
    for address in clients:
        pool.block(address, BLOCK_SECONDS)
    for address in clients:
        if pool.blocked_for(address) < LEAST_BLOCK_SECONDS:
            raise StorageError(
                Fault.NOT_FENCED,
                f"the storage does not confirm that it blocks {address}, the former client of"
                f" {image}. Look at `ceph osd blocklist ls`, and at the rights of the key",
            )
    if clients:
        pool.after_fence(image, clients)
