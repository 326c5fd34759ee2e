"""Places an instance with replicated volumes as near to a whole copy as the offers allow."""

from collections.abc import Collection, Mapping

from holdfast.core.offers.agent_features import Inspections
from holdfast.core.offers.offered_agents import Ask, OfferedAgents
from holdfast.core.placement.constraints import Refusal
from holdfast.core.placement.difference import Placement
from holdfast.core.placement.pool import AgentPool
from holdfast.core.records.index import Peers
from holdfast.core.records.ledger import Ledger
from holdfast.core.replicated.near_copy import is_doubted, remoteness, too_far, unfit
from holdfast.service.model import PodSpec

ANSWER_SECONDS = 5.0
"""For so long a nearer agent is waited for that has not said yet what it supports."""


class NearFirst:
    """Tries the agents by their distance, and last those that have failed to attach a volume."""

    def __init__(self, ledger: Ledger, inspections: Inspections) -> None:
        self._ledger, self._inspections = ledger, inspections

    def place(
        self,
        spec: PodSpec,
        role: str,
        peers: Peers,
        ask: Ask,
        without: Collection[str],
        *,
        agents: OfferedAgents,
        now: float,
    ) -> Placement | Mapping[str, str] | None:
        """Do as `OfferedAgents.place`."""
        ledger = self._ledger
        pools = [pool for pool in agents.by_key.values() if pool.agent_id not in without]
        ranks = {
            p.agent_id: (is_doubted(ledger, p.agent_id, now), remoteness(ledger.replicas, spec, p))
            for p in pools
        }
        awaited = [ranks[pool.agent_id] for pool in pools if self._is_awaited(spec, pool, now)]

        def ask_near(pool: AgentPool) -> Placement | Refusal:
            refusal = unfit(ledger, pool.agent_id, now) or too_far(ledger.replicas, spec, pool)
            return refusal or ask(pool)

        found: Placement | Mapping[str, str] | None = {}
        for most in sorted(set(ranks.values())):
            farther = {id_ for id_, rank in ranks.items() if rank > most}
            found = agents.place(spec, role, peers, ask_near, farther.union(without))
            if found is None or isinstance(found, Placement) or most in awaited:
                break
        return found

    def _is_awaited(self, spec: PodSpec, pool: AgentPool, now: float) -> bool:
        """This also asks all agents at once that nothing is known of."""
        self._inspections.refusal(spec, pool, now)
        asked = self._inspections.asked_at(pool.agent_id)
        return asked is not None and now - asked < ANSWER_SECONDS
