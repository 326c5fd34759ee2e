"""Keeps the scheduler from releasing (UNRESERVE or DESTROY) the same resource twice in a row.

A second release can crash an agent. An agent that receives nothing from the master registers again
and again. Each time, the master offers the resources that the agent reports, including those that
the scheduler has already released. The operations wait in the TCP connection meanwhile. When two
equal operations arrive, the agent aborts, and aborts again at each start (slave.cpp,
`Slave::apply`).

So a resource that is offered again after its release is left alone for BLOCK_SECONDS.
"""

from typing import NamedTuple

from holdfast.core.records.reservations import Reservation
from holdfast.mesos.messages import Resource

BLOCK_SECONDS = 130.0
"""How long a second release is blocked. It exceeds TCP's longest pause between retransmissions."""

RECHECK_SECONDS = 10.0
"""How long offers are requested after a block has ended, so that the release can be repeated."""


class _Released(NamedTuple):
    """The recent releases of one resource, such as the cpus of one reservation."""

    first_at: float
    """When the first part was released."""
    amount: float
    """The sum of the released parts: cpus, MB, or a number of ports."""


class ReleaseGuard:
    """The record of recent releases, which blocks their repetition. It is only in memory."""

    def __init__(self) -> None:
        self._released: dict[tuple[str, str, str], _Released] = {}
        """By agent id, reservation id, and the volume's persistence id or the resource's name."""
        self._block_ends: set[float] = set()
        """The times at which the blocks end that have actually prevented a release."""

    def try_release(
        self,
        agent_id: str,
        reservation_id: str,
        resource: Resource,
        reservation: Reservation | None,
        now: float,
    ) -> bool:
        """Return whether the caller may release the offered resource now. If so, record that.

        Mesos may offer a reservation in parts, such as 1 of 3 cpus and later the other 2. So
        parts are allowed up to the amount in `reservation`. If that is None, only one part is.
        """
        key = (agent_id, reservation_id, resource.persistence_id or resource.name)
        earlier = self._released.get(key)
        if earlier is None or now - earlier.first_at >= BLOCK_SECONDS:
            earlier = _Released(now, 0.0)
        amount = resource.amount or sum(end - begin + 1 for begin, end in resource.ranges)
        total = earlier.amount + amount
        if earlier.amount and round(total, 3) > _divisible_amount(resource.name, reservation):
            self._block_ends.add(earlier.first_at + BLOCK_SECONDS)
            return False
        self._released[key] = _Released(earlier.first_at, total)
        return True

    def clear(self) -> None:
        """Forget all releases, after a failed ACCEPT or a new subscription.

        A resource that is offered from then on was not released.
        """
        self._released.clear()

    def needs_offers(self, now: float) -> bool:
        """Return whether a block has just ended, so that offers are needed. Forget old entries."""
        self._forget_old_releases(now)
        self._block_ends = {end for end in self._block_ends if now < end + RECHECK_SECONDS}
        return any(end <= now for end in self._block_ends)

    def _forget_old_releases(self, now: float) -> None:
        """Drop the expired releases. To save work, wait until the first entry is twice as old."""
        if not self._released:
            return
        first_entry = next(iter(self._released.values()))
        if now - first_entry.first_at > 2 * BLOCK_SECONDS:
            self._released = {
                key: released
                for key, released in self._released.items()
                if now - released.first_at < BLOCK_SECONDS
            }


def _divisible_amount(resource_name: str, reservation: Reservation | None) -> float:
    """Return the reserved amount of a resource that comes in parts. 0 for a disk, or if unknown."""
    if reservation is None:
        return 0.0
    amounts = {
        "cpus": reservation.cpus,
        "mem": reservation.memory_mb,
        "gpus": reservation.gpus,
        "ports": len(reservation.host_ports),
    }
    return amounts.get(resource_name, 0.0)
