"""Chooses the agent for a pod instance that needs a new reservation.

That is a new instance, or one that has left its previous reservation, as in a replacement. There
are three ways to choose:

- An instance with replicated volumes (images in Ceph) prefers an agent near a copy of its data.
- An instance that is restored from a backup prefers its previous agent, its `HomeAddress`.
- Any other instance takes the best agent by the ranking of `OfferedAgents`.

Each way checks an agent with the same function, `try_agent`. A *pool* is the combined offers of one
agent, and the *peers* are the locations of the other instances of the pod type.
"""

from collections.abc import Callable, Collection

from holdfast.core.disruption.cordon import maintenance_refusal
from holdfast.core.instances.requirement import Requirement
from holdfast.core.offers.agent_features import AgentInspections
from holdfast.core.offers.cannot_encrypt import encryption_refusal
from holdfast.core.offers.evaluation import OfferEvaluation
from holdfast.core.offers.near_replicas import NearReplicaSearch
from holdfast.core.offers.offered_agents import OfferedAgents, TryAgent
from holdfast.core.offers.previous_agents import PreviousAgents
from holdfast.core.offers.spreading import Spreading
from holdfast.core.placement.constraints import Refusal, spread_rules
from holdfast.core.placement.difference import Placement
from holdfast.core.placement.evaluate import place_new_instance
from holdfast.core.placement.guardrails import required_spreads
from holdfast.core.placement.owner import ReservationOwner, role_for
from holdfast.core.placement.pool import AgentPool
from holdfast.core.records.index import PeerLocations
from holdfast.core.records.ledger import Ledger
from holdfast.core.records.pods import HomeAddress, Pod
from holdfast.service.model import PodSpec


class AgentSearch:
    """The search for an agent that can take a new reservation."""

    def __init__(
        self, ledger: Ledger, new_id: Callable[[], str], inspections: AgentInspections
    ) -> None:
        self._ledger = ledger
        """The records of the service."""
        self._new_id = new_id
        """Returns a new unique id for a reservation or a volume."""
        self._inspections = inspections
        """Knows which features each agent supports."""
        self._previous_agents = PreviousAgents(ledger)
        """The search for restored instances."""
        self._near_replicas = NearReplicaSearch(ledger, inspections)
        """The search for instances with replicated volumes."""
        self._spreading = Spreading(ledger)
        """Lets an instance with a SPREAD constraint wait for a zone with fewer peers to offer."""

    def on_offers(self, pools: Collection[AgentPool], now: float) -> None:
        """Remember the agents of a set of offers, so that an instance can wait for a better one."""
        self._spreading.on_offers(pools)
        self._near_replicas.on_offers(pools, now)

    def find(
        self,
        owner: ReservationOwner,
        wanted: Requirement,
        agents: OfferedAgents,
        region: str | None,
        result: OfferEvaluation,
        now: float,
        excluded_ids: Collection[str] = (),
    ) -> Placement | None:
        """Return a placement for the wanted instance, or None after adding refusals to `result`.

        The instance stays in `region`, unless a constraint names regions. The agents in
        `excluded_ids` are not tried. `owner` has the roles and labels for the new reservation.
        """
        spec, name = wanted.spec, wanted.name
        role = role_for(owner.service, spec.pre_reserved_role)
        peers = self._ledger.index.peers_of(name, spec.type)
        pod = self._ledger.pods.get(name)
        home = pod.address_before_restore if pod is not None else None
        previous_ports = home.ports if home is not None else ()

        # An agent must be out of maintenance, support the pod's features, not have failed to
        # encrypt a volume lately, and have room.
        def try_agent(pool: AgentPool) -> Placement | Refusal:
            return (
                maintenance_refusal(self._ledger, pool.hostname, pool.unavailability, now)
                or self._inspections.check_agent(spec, pool, now, pod)
                or encryption_refusal(self._ledger, spec, pool, now)
                or place_new_instance(
                    owner, spec, name, pool, peers, region, self._new_id, previous_ports
                )
            )

        def try_with_spreading(pool: AgentPool) -> Placement | Refusal:
            return self._spreading.refusal(spec, pool, peers, now) or try_agent(pool)

        has_replicated_volumes = spec.data_outlives_agent
        # A restored instance first tries its previous agent. `preferred` is False if it should not
        # return there, as after a replacement.
        may_return = not excluded_ids and not has_replicated_volumes
        if may_return and pod is not None and home is not None and home.preferred:
            restored = self._place_restored(pod, home, spec, role, peers, try_agent, agents, now)
            if isinstance(restored, Refusal):
                result.refuse(name, home.hostname, str(restored))
                return None
            if restored is not None:
                return restored

        # The other two ways. Each gives a placement, or the refusals by hostname, or None if the
        # instance waits for agents with fewer instances to offer again.
        if has_replicated_volumes:
            outcome = self._near_replicas.place(
                spec, role, peers, try_agent, excluded_ids, agents=agents, now=now
            )
        else:
            check = try_with_spreading if spread_rules(spec.placement) else try_agent
            is_shared = not excluded_ids and self._can_share_refusals(owner, spec, name)
            # With None, all instances of the spec share one queue of agents and its refusals.
            outcome = agents.place(spec, role, peers, check, None if is_shared else excluded_ids)
            if isinstance(outcome, Placement):
                self._spreading.on_placed(spec)
        if outcome is None or isinstance(outcome, Placement):
            return outcome
        earlier_refusals = result.refusals.get(name)
        result.refusals[name] = {**earlier_refusals, **outcome} if earlier_refusals else outcome
        return None

    def _can_share_refusals(self, owner: ReservationOwner, spec: PodSpec, name: str) -> bool:
        """Return whether each agent treats this instance like all other instances of the spec.

        An agent that has refused one of them is then not tried again, which saves much work.
        """
        # A task of this instance still runs on a reservation that it has left. Placement
        # constraints count that task against the other instances, but not against this one.
        if spec.placement and self._ledger.index.live_retired_of(name):
            return False
        # The operator's site policy requires instances on a least number of hosts or zones. Once
        # the peers cover that many, the policy allows agents that it has refused before.
        if any(required_spreads(owner.guardrails, spec)):
            return False
        # An agent with an old Mesos may accept an instance that has run before, and no others.
        return not self._inspections.may_make_exception_for(name)

    def _place_restored(
        self,
        pod: Pod,
        home: HomeAddress,
        spec: PodSpec,
        role: str,
        peers: PeerLocations,
        try_agent: TryAgent,
        agents: OfferedAgents,
        now: float,
    ) -> Placement | Refusal | None:
        """Return a placement on the previous agent, or else on one that no peer will return to.

        After a refusal, the instance waits for its previous agent. After None, it takes any agent.
        """
        pools = [pool for pool in agents.pools_by_key.values() if pool.role == role]
        at_home = self._previous_agents.place(pod, home, pools, try_agent, now)
        if at_home is not None:
            return at_home
        agents_of_others = self._previous_agents.agents_of_others(pod, pools)
        if not agents_of_others:
            return None
        elsewhere = agents.place(spec, role, peers, try_agent, agents_of_others)
        return elsewhere if isinstance(elsewhere, Placement) else None
