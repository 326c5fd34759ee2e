"""Chooses the agent for a pod instance that needs a new reservation."""

from collections.abc import Callable, Collection

from holdfast.core.disruption.cordon import closed
from holdfast.core.instances.requirement import Requirement
from holdfast.core.offers.agent_features import Inspections
from holdfast.core.offers.cannot_encrypt import left_out
from holdfast.core.offers.evaluation import Evaluation
from holdfast.core.offers.homes import Homes
from holdfast.core.offers.near import NearFirst
from holdfast.core.offers.offered_agents import Ask, OfferedAgents
from holdfast.core.offers.spreading import Spreading
from holdfast.core.placement.constraints import Refusal, preferences
from holdfast.core.placement.difference import Placement
from holdfast.core.placement.evaluate import place
from holdfast.core.placement.guardrails import spreads
from holdfast.core.placement.owner import Owner, role_for
from holdfast.core.placement.pool import AgentPool
from holdfast.core.records.index import Peers
from holdfast.core.records.ledger import Ledger
from holdfast.core.records.pods import Home, Pod
from holdfast.service.model import PodSpec


class NewPlaces:
    """The search for an agent that can take a new reservation.

    A restored instance prefers its previous agent. An instance with replicated volumes prefers an
    agent near a copy. Any other instance takes the best agent by the ranking of `OfferedAgents`.
    """

    def __init__(self, ledger: Ledger, new_id: Callable[[], str], inspections: Inspections) -> None:
        self._ledger = ledger
        self._new_id = new_id
        self._inspections = inspections
        self._homes = Homes(ledger)
        self._near = NearFirst(ledger, inspections)
        self.spreading = Spreading(ledger)

    def find(
        self,
        owner: Owner,
        wanted: Requirement,
        agents: OfferedAgents,
        region: str | None,
        result: Evaluation,
        now: float,
        refusing: Collection[str] = (),
    ) -> Placement | None:
        """Return a new place, or None after adding the refusals of the agents to `result`.

        The agents whose ids are in `refusing` are left out.
        """
        spec, name = wanted.spec, wanted.name
        peers = self._ledger.index.peers_of(name, spec.type)
        pod = self._ledger.pods.get(name)
        home = pod.home if pod is not None else None
        previous_ports = home.ports if home is not None else ()

        def ask(pool: AgentPool) -> Placement | Refusal:
            return (
                closed(self._ledger, pool.hostname, pool.unavailability, now)
                or self._inspections.refusal(spec, pool, now, pod)
                or left_out(self._ledger, spec, pool, now)
                or place(owner, spec, name, pool, peers, region, self._new_id, previous_ports)
            )

        def ask_with_spreading(pool: AgentPool) -> Placement | Refusal:
            return self.spreading.refusal(spec, pool, peers, now) or ask(pool)

        # Instances of one spec share the agents' refusals, unless these depend on the instance.
        shares_refusals = (
            not refusing
            and not (spec.placement and self._ledger.index.alive_of(name))
            and not any(spreads(owner.guardrails, spec))
            and not self._inspections.may_make_exception_for(name)
        )
        role = role_for(owner.service, spec.pre_reserved_role)
        if pod and home and home.preferred and not refusing and not spec.data_outlives_agent:
            restored = self._place_restored(pod, home, spec, role, peers, ask, agents, now)
            if isinstance(restored, Refusal):
                result.refuse(name, home.hostname, str(restored))
                return None
            if restored is not None:
                return restored
        if spec.data_outlives_agent:
            found = self._near.place(spec, role, peers, ask, refusing, agents=agents, now=now)
        else:
            ask_agent = ask_with_spreading if preferences(spec.placement) else ask
            without = None if shares_refusals else refusing
            found = agents.place(spec, role, peers, ask_agent, without)
            if isinstance(found, Placement):
                self.spreading.placed(spec)
        if found is None or isinstance(found, Placement):
            return found
        earlier = result.refusals.get(name)
        result.refusals[name] = {**earlier, **found} if earlier else found
        return None

    def _place_restored(
        self,
        pod: Pod,
        home: Home,
        spec: PodSpec,
        role: str,
        peers: Peers,
        ask: Ask,
        agents: OfferedAgents,
        now: float,
    ) -> Placement | Refusal | None:
        """Return a place on the previous agent, or else on one to which no other instance returns.

        After a refusal, the instance waits for its previous agent. After None, it takes any agent.
        """
        offered = [pool for pool in agents.by_key.values() if pool.role == role]
        at_home = self._homes.place(pod, home, offered, ask, now)
        if at_home is not None:
            return at_home
        homes_of_others = self._homes.of_others(pod, offered)
        if not homes_of_others:
            return None
        elsewhere = agents.place(spec, role, peers, ask, homes_of_others)
        return elsewhere if isinstance(elsewhere, Placement) else None
