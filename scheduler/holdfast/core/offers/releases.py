"""Keeps the scheduler from giving back the same reserved resource twice in a row.

An agent that does not hear the master registers again and again, and each time the master offers
what the agent has told it. The operations wait in the connection meanwhile. When two of the same
arrive, the agent aborts, and again at each start (slave.cpp, `Slave::apply`).
"""

from holdfast.core.records.pods import Reservation
from holdfast.mesos.messages import Resource

AGAIN_SECONDS = 130.0
"""Longer than the greatest pause between two retransmissions of TCP."""

LOOK_SECONDS = 10.0
"""For so long after that an offer is asked for."""


class Releases:
    """Remembers how much of each reservation was given back lately."""

    def __init__(self) -> None:
        self._sent: dict[tuple[str, str, str], tuple[float, float]] = {}
        """By agent, `resource_id` and kind: when the first part went, and how much in all."""
        self._held_back: set[float] = set()

    def may_release(
        self, agent_id: str, id_: str, resource: Resource, of: Reservation | None, now: float
    ) -> bool:
        """Return whether to give the resource back now, and note it if so.

        Mesos offers a reservation in parts. `of` is all of it, if the records have it.
        """
        key = (agent_id, id_, resource.persistence_id or resource.name)
        since, before = self._sent.get(key, (now, 0.0))
        if now - since >= AGAIN_SECONDS:
            since, before = now, 0.0
        amount = resource.amount or sum(end - begin + 1 for begin, end in resource.ranges)
        if before and round(before + amount, 3) > _whole(resource.name, of):
            self._held_back.add(since + AGAIN_SECONDS)
            return False
        self._sent[key] = since, before + amount
        return True

    def clear(self) -> None:
        """What is offered from now on was not given back: the call failed, or the master is new."""
        self._sent.clear()

    def looks_again(self, now: float) -> bool:
        """Return whether an offer is wanted now for what was held back. Forgets what is old."""
        if self._sent and now - next(iter(self._sent.values()))[0] > 2 * AGAIN_SECONDS:
            self._sent = {k: v for k, v in self._sent.items() if now - v[0] < AGAIN_SECONDS}
        self._held_back = {at for at in self._held_back if now < at + LOOK_SECONDS}
        return any(at <= now for at in self._held_back)


def _whole(kind: str, of: Reservation | None) -> float:
    """Return how much there is of a kind that comes in parts; 0 if it does not, or nobody knows."""
    if of is None:
        return 0.0
    amounts = {"cpus": of.cpus, "mem": of.memory_mb, "gpus": of.gpus, "ports": len(of.host_ports)}
    return amounts.get(kind, 0.0)
