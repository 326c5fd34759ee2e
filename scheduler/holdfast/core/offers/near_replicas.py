"""Places a pod instance with replicated volumes as near to a copy of its data as the offers allow.

A replicated volume is an image in Ceph that any agent can attach. The best agent is on a host with
a complete copy, and the second best in a zone with a complete copy. The search tries the nearest
agents first, and adds farther agents only if the instance fits on none of them. An agent that has
just failed to attach a volume is refused. For some time after that it is allowed again but comes
last, whatever its distance.

A farther agent must not win only because it offers first. So the instance waits a few seconds for a
nearer agent whose offers were just declined without a try. That happens before the instance needs
an agent, and while the scheduler asks an agent whether it supports such volumes.

A *pool* is the combined offers of one agent.
"""

from collections.abc import Collection, Iterable, Mapping
from typing import NamedTuple

from holdfast.core.offers.agent_features import AgentInspections
from holdfast.core.offers.offered_agents import OfferedAgents, TryAgent
from holdfast.core.placement.constraints import Refusal
from holdfast.core.placement.difference import Placement
from holdfast.core.placement.pool import AgentPool
from holdfast.core.records.index import PeerLocations
from holdfast.core.records.ledger import Ledger
from holdfast.core.replicated.near_copy import (
    avoided_agent_refusal,
    distance_to_copies,
    near_replica_refusal,
    was_avoided_lately,
)
from holdfast.service.model import PodSpec

ANSWER_SECONDS = 5.0
"""How long an instance waits for a nearer agent to offer again."""


class _AwaitedAgent(NamedTuple):
    """An agent whose offers were declined before an instance could be tried on them."""

    since: float
    """When it made the offers, or when the open question about its features was sent."""
    pool: AgentPool
    """The declined offers, which show the agent's host and zone."""


class NearReplicaSearch:
    """The search for an agent by its distance from the copies of replicated volumes."""

    def __init__(self, ledger: Ledger, inspections: AgentInspections) -> None:
        self._ledger = ledger
        """The records of the service, with the locations of the copies."""
        self._inspections = inspections
        """Asks agents which features they support."""
        self._awaited: dict[str, _AwaitedAgent] = {}
        """The agents whose next offer is worth waiting for, by agent id."""

    def on_offers(self, pools: Iterable[AgentPool], now: float) -> None:
        """Remember the agents of a set of offers, until an instance is tried on them."""
        if any(spec.data_outlives_agent for spec in self._ledger.service.pods):
            self._forget_overdue(now)
            self._awaited |= {pool.agent_id: _AwaitedAgent(now, pool) for pool in pools}

    def place(
        self,
        spec: PodSpec,
        role: str,
        peers: PeerLocations,
        try_agent: TryAgent,
        excluded_ids: Collection[str],
        *,
        agents: OfferedAgents,
        now: float,
    ) -> Placement | Mapping[str, str] | None:
        """Return a placement on the nearest agent that fits, or the refusals by hostname.

        None means that the instance waits for the next offers of agents with fewer instances.
        `try_agent` places the instance on one pool, and `peers` are the locations of the other
        instances of the pod type.
        """
        ledger = self._ledger

        def rank_of(pool: AgentPool) -> tuple[bool, int]:
            """Return a key that is lower for a better agent."""
            has_failed_to_attach = was_avoided_lately(ledger, pool.agent_id, now)
            distance = distance_to_copies(ledger.replicas, spec, pool)
            return has_failed_to_attach, distance

        def try_if_allowed(pool: AgentPool) -> Placement | Refusal:
            return (
                avoided_agent_refusal(ledger, pool.agent_id, now)  # it has just failed to attach
                or near_replica_refusal(ledger.replicas, spec, pool)  # svc.yml requires a near copy
                or try_agent(pool)
            )

        pools = [pool for pool in agents.pools_by_key.values() if pool.agent_id not in excluded_ids]
        rank_by_agent = {pool.agent_id: rank_of(pool) for pool in pools}
        awaited_pools = self._update_awaited(spec, pools, now)
        awaited_ranks = [
            rank_of(pool) for pool in awaited_pools if pool.agent_id not in excluded_ids
        ]

        # Allow only the best rank at first, and one more rank in each further pass.
        result: Placement | Mapping[str, str] | None = {}
        for worst_rank in sorted(set(rank_by_agent.values())):
            if any(rank < worst_rank for rank in awaited_ranks):
                break  # a better agent is about to offer again
            worse_ids = {agent_id for agent_id, rank in rank_by_agent.items() if rank > worst_rank}
            result = agents.place(spec, role, peers, try_if_allowed, worse_ids.union(excluded_ids))
            if result is None or isinstance(result, Placement):
                break
        return result

    def _update_awaited(self, spec: PodSpec, pools: list[AgentPool], now: float) -> list[AgentPool]:
        """Ask all unknown agents for their features at once, and return the awaited agents."""
        for pool in pools:
            self._inspections.check_agent(spec, pool, now)  # only called to send the question
            self._awaited.pop(pool.agent_id, None)
            asked_at = self._inspections.pending_since(pool.agent_id)
            if asked_at is not None:
                self._awaited[pool.agent_id] = _AwaitedAgent(asked_at, pool)
        self._forget_overdue(now)
        return [agent.pool for agent in self._awaited.values()]

    def _forget_overdue(self, now: float) -> None:
        self._awaited = {
            agent_id: agent
            for agent_id, agent in self._awaited.items()
            if now - agent.since < ANSWER_SECONDS
        }
