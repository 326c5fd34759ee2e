"""Builds the ACCEPT and DECLINE calls, and chooses the `refuse_seconds` of their filters.

A filter keeps Mesos from offering the agent's unused resources to the service again for that time.
A long filter spares the allocator, but would delay a pod instance that needs the agent. So the
filter is as short as the service's need for that agent requires. A new need causes a REVIVE, which
removes all filters (see `revive.py`).

A *pool* is the combined offers of one agent to one role.
"""

from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, field

from holdfast.core.effects import Accept, Call, Decline
from holdfast.core.placement.difference import Json
from holdfast.core.placement.pool import AgentPool, PoolKey
from holdfast.core.records.ledger import Ledger

IDLE_REFUSE_SECONDS = 3600.0
"""The filter for an agent that no instance needs."""

SEARCHING_REFUSE_SECONDS = 10.0
"""The filter for an agent that may get the free resources that an instance lacks."""

WAITING_REFUSE_SECONDS = 1.0
"""The filter for an agent whose next offer an instance is waiting for."""


@dataclass(slots=True)
class NeededAgents:
    """The agents whose offers the service needs again."""

    needs_all_soon: bool = False
    """Whether the evaluation ended before all instances were placed. Any agent may suit them."""
    awaited_ids: set[str] = field(default_factory=set)
    """The ids of the agents whose next offer is awaited, as for a start on a reservation there."""
    awaited_hosts: set[str] = field(default_factory=set)
    """The hostnames to which instances want to return after a restore from a backup."""
    is_searching: bool = False
    """Whether an instance without a reservation has found no agent."""
    growing_ids: set[str] = field(default_factory=set)
    """The ids of the agents on which a running instance waits for free resources to grow."""

    def add_waiting(self, ledger: Ledger, names: Iterable[str]) -> None:
        """Add the agents that these instances need, which did not start on the current offers.

        The `ledger` holds the service's records.
        """
        for name in names:
            pod = ledger.pods.get(name)
            if pod is not None and pod.reservation is not None:
                self.awaited_ids.add(pod.reservation.agent_id)
                continue
            self.is_searching = True
            # An instance that is restored from a backup may prefer the host that it had before.
            if (
                pod is not None
                and pod.address_before_restore is not None
                and pod.address_before_restore.preferred
            ):
                self.awaited_hosts.add(pod.address_before_restore.hostname)


def answer_offers(
    pools: Mapping[PoolKey, AgentPool],
    operations: Mapping[PoolKey, Sequence[Json]],
    needed: NeededAgents,
) -> list[Call]:
    """Return an ACCEPT for each agent with operations, and one DECLINE per filter for the rest."""
    calls: list[Call] = []
    declined: dict[float, list[str]] = {}
    for key, pool in pools.items():
        is_awaited = key.agent_id in needed.awaited_ids or pool.hostname in needed.awaited_hosts
        if needed.needs_all_soon or is_awaited:
            refuse_seconds = WAITING_REFUSE_SECONDS
        elif needed.is_searching or key.agent_id in needed.growing_ids:
            refuse_seconds = SEARCHING_REFUSE_SECONDS
        else:
            refuse_seconds = IDLE_REFUSE_SECONDS
        if key in operations:
            calls.append(Accept(pool.offer_ids, tuple(operations[key]), refuse_seconds))
        else:
            declined.setdefault(refuse_seconds, []).extend(pool.offer_ids)
    for refuse_seconds, offer_ids in declined.items():
        calls.append(Decline(tuple(offer_ids), refuse_seconds))
    return calls
