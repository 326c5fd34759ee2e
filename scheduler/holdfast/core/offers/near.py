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
"""For so long a nearer agent is waited for: until it says what it supports, and offers again."""


class NearFirst:
    """Tries the agents by their distance, and last those that have failed to attach a volume."""

    def __init__(self, ledger: Ledger, inspections: Inspections) -> None:
        self._ledger, self._inspections = ledger, inspections
        self._asked: dict[str, tuple[float, AgentPool]] = {}
        """By agent id: since when an answer is awaited, and the offer that was declined for it."""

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

        def rank_of(pool: AgentPool) -> tuple[bool, int]:
            return is_doubted(ledger, pool.agent_id, now), remoteness(ledger.replicas, spec, pool)

        ranks = {pool.agent_id: rank_of(pool) for pool in pools}
        awaited = [rank_of(p) for p in self._awaited(spec, pools, now) if p.agent_id not in without]

        def ask_near(pool: AgentPool) -> Placement | Refusal:
            refusal = unfit(ledger, pool.agent_id, now) or too_far(ledger.replicas, spec, pool)
            return refusal or ask(pool)

        found: Placement | Mapping[str, str] | None = {}
        for most in sorted(set(ranks.values())):
            if any(rank < most for rank in awaited):
                break
            farther = {id_ for id_, rank in ranks.items() if rank > most}
            found = agents.place(spec, role, peers, ask_near, farther.union(without))
            if found is None or isinstance(found, Placement):
                break
        return found

    def _awaited(self, spec: PodSpec, pools: list[AgentPool], now: float) -> list[AgentPool]:
        """This also asks all agents at once that nothing is known of."""
        for pool in pools:
            self._inspections.refusal(spec, pool, now)
            self._asked.pop(pool.agent_id, None)
            if (asked := self._inspections.asked_at(pool.agent_id)) is not None:
                self._asked[pool.agent_id] = asked, pool
        self._asked = {id_: of for id_, of in self._asked.items() if now - of[0] < ANSWER_SECONDS}
        return [pool for _, pool in self._asked.values()]
