"""Lets a pod instance with a SPREAD constraint wait briefly for an offer from an emptier zone.

`@zone:SPREAD` prefers the zone with the fewest *peers*, which are the other instances of the pod
type. It works alike for any other field of an agent. But Mesos does not offer all agents at once,
so without a wait the first offer would decide the zone.

This module remembers the agents that have made offers. An instance refuses an agent for up to
WAIT_SECONDS if a less crowded agent is known, and has made no offer since the wait began. An agent
that has made an offer since then was already tried, so the instance does not wait for it.
"""

from collections.abc import Iterable, Mapping
from dataclasses import dataclass

from holdfast.core.disruption.cordon import maintenance_refusal
from holdfast.core.placement.constraints import Refusal, crowding, first_refusal, spread_rules
from holdfast.core.placement.pool import AgentPool
from holdfast.core.records.index import PeerLocations, placement_values
from holdfast.core.records.ledger import Ledger
from holdfast.service.model import PodSpec

WAIT_SECONDS = 15.0
"""The longest wait. It exceeds the filter of a declined offer while an instance needs an agent."""

WAIT_EXPIRY_SECONDS = 300.0
"""The age at which a wait says nothing about the agents any more, so that a new wait begins."""


@dataclass(frozen=True, slots=True)
class _KnownAgent:
    """An agent that has made an offer, with the fields that placement constraints can name."""

    hostname: str
    region: str | None
    zone: str | None
    attributes: Mapping[str, tuple[str, ...]]
    last_offer_set: int
    """The number of the last set of offers that included the agent."""


@dataclass(frozen=True, slots=True)
class _SpreadWait:
    """The wait of the next instance of one pod type."""

    since: float
    """When the instance was first offered a crowded agent."""
    offer_set: int
    """The number of the set of offers at that time."""


class Spreading:
    """The known agents and the waits of a service with SPREAD constraints. Nothing is stored."""

    def __init__(self, ledger: Ledger) -> None:
        self._ledger = ledger
        """The records of the service."""
        self._offer_set = 0
        """The number of the current set of offers. It grows with each evaluation."""
        self._agents: dict[str, _KnownAgent] = {}
        """The agents that an instance may wait for, by agent id."""
        self._samples: dict[object, _KnownAgent] = {}
        """One agent for each combination of values of the SPREAD fields, such as one per zone."""
        self._waits: dict[str, _SpreadWait] = {}
        """The current waits, by pod type."""

    def on_offers(self, pools: Iterable[AgentPool]) -> None:
        """Remember the agents of a new set of offers, if any pod has a SPREAD constraint."""
        self._offer_set += 1
        fields: list[str] = []
        for spec in self._ledger.service.pods:
            fields += [rule.field for rule in spread_rules(spec.placement)]
        if not fields:
            return
        for pool in pools:
            agent = _KnownAgent(
                pool.hostname, pool.region, pool.zone, pool.attributes, self._offer_set
            )
            self._agents[pool.agent_id] = agent
            self._samples[tuple(placement_values(agent, field) for field in fields)] = agent

    def refusal(
        self, spec: PodSpec, pool: AgentPool, peers: PeerLocations, now: float
    ) -> Refusal | None:
        """Return a refusal if the instance should wait for a better agent than that of `pool`."""
        rules = spread_rules(spec.placement)
        # Crowding is, for each SPREAD rule, the number of peers with the agent's value, such as its
        # zone. Lower is better.
        crowding_here = crowding(rules, pool, peers)
        if not any(crowding_here):  # no peer is there, so no agent is better
            return None
        awaited_agents = self._begin_or_continue_wait(spec.type, now)
        # If no zone has fewer peers, no agent is better. That spares the loop over all agents.
        samples = self._samples.values()
        if not any(crowding(rules, sample, peers) < crowding_here for sample in samples):
            return None
        for agent_id, agent in awaited_agents:
            is_better = crowding(rules, agent, peers) < crowding_here
            if is_better and self._is_worth_waiting_for(spec, agent_id, agent, peers):
                why = f"{agent.hostname} would spread the instances better, so its offer is awaited"
                return Refusal(str(rules[0]), f"{why} for up to {WAIT_SECONDS:g} seconds")
        return None

    def on_placed(self, spec: PodSpec) -> None:
        """End the wait of the pod type, so that its next instance gets a new wait."""
        self._waits.pop(spec.type, None)

    def _begin_or_continue_wait(
        self, pod_type: str, now: float
    ) -> Iterable[tuple[str, _KnownAgent]]:
        """Return the agents, with their ids, that have made no offer since the wait began.

        When the wait is over, return none and forget these agents. They are gone or full, so no
        instance waits for them until they make an offer again.
        """
        wait = self._waits.get(pod_type)
        if wait is None or now - wait.since > WAIT_EXPIRY_SECONDS:
            wait = _SpreadWait(now, self._offer_set)
            self._waits[pod_type] = wait
        agents = self._agents.items()
        if now - wait.since < WAIT_SECONDS:
            return ((id_, agent) for id_, agent in agents if agent.last_offer_set < wait.offer_set)
        self._agents = {
            id_: agent for id_, agent in agents if agent.last_offer_set >= wait.offer_set
        }
        return ()

    def _is_worth_waiting_for(
        self, spec: PodSpec, agent_id: str, agent: _KnownAgent, peers: PeerLocations
    ) -> bool:
        """Return whether the agent is likely to offer, and the instance would be allowed there."""
        # An agent on which an instance has left a reservation is probably lost. The replacement of
        # that instance must not wait for it.
        if self._ledger.index.retired_on_agent(agent_id):
            return False
        if maintenance_refusal(self._ledger, agent.hostname):  # the host is in maintenance
            return False
        return first_refusal(spec.placement, agent, peers) is None
