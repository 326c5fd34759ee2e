"""Chooses which of the waiting pod instances are tried on a set of offers.

A *round* is the use of one set of offers. It can last several steps of the core, because each step
does only a limited amount of work. If few instances wait, each round tries all of them.

If thousands wait, most cannot use a given set of offers. A *partial round* therefore skips:

- an instance whose reservation is on an agent that is not among these offers;
- a new instance, after another new instance of the same kind has found no agent.

Every few seconds a *full round* still tries all instances, because even a failed try is useful. It
may give up a reservation that Mesos never made. And it records each agent's *refusal*, the reason
why the instance does not fit there, for `holdfast explain`.

A *pool* is the combined offers of one agent. A `Requirement` is an instance that waits to start.
"""

import math
from collections.abc import Collection, Iterator, Mapping

from holdfast.core.instances.requirement import Requirement
from holdfast.core.placement.pool import AgentPool, PoolKey
from holdfast.core.records.ledger import Ledger

FEW_INSTANCES = 200
"""Up to this number of waiting instances, every round is a full round."""

FULL_ROUND_SECONDS = 5.0
"""The least time between two full rounds if more instances wait."""

_InstanceKind = tuple[str, str]
"""A pod type and the id of a version of svc.yml. New instances of one kind have equal needs."""


class OfferRound:
    """The progress in using one set of offers."""

    def __init__(self, pools: Mapping[PoolKey, AgentPool], is_full: bool, is_large: bool) -> None:
        self.pools = pools
        """The offers that are not answered yet, by agent and role."""
        self.is_full = is_full
        """Whether the round tries all waiting instances."""
        self.is_large = is_large
        """Whether there are many agents. Each step then launches only a few instances, because
        unused offers remain for the next step."""
        self.tried: dict[str, Requirement] = {}
        """The requirements that the round has tried, by the name of the instance."""
        self.instance_limit: int | None = None
        """None in the first step. Later, an agent with more instances than this gets no new one.
        Earlier steps have taken the agents with the fewest instances, which will soon offer
        again."""
        self.refused_kinds: set[_InstanceKind] = set()
        """The kinds of new instances for which these offers have no room."""


class RoundPlanner:
    """The choice between full and partial rounds for one service. Its state is only in memory."""

    def __init__(self, ledger: Ledger) -> None:
        self._ledger = ledger
        """The records of the service."""
        self._last_full_round_at = -math.inf
        """When the last full round began."""
        self._collected_refusals: dict[_InstanceKind, dict[str, str]] = {}
        """The refusals in the partial rounds since then, by kind and then by hostname."""
        self._refusals_to_report: dict[_InstanceKind, dict[str, str]] = {}
        """The refusals that were collected before the last full round. That round reports them for
        all instances of the kind, because the partial rounds skipped most of these instances."""

    def begin(
        self,
        pools: Mapping[PoolKey, AgentPool],
        wanted_count: int,
        more_offers_wait: bool,
        now: float,
    ) -> OfferRound:
        """Return a new round for these offers, while `wanted_count` instances wait.

        With many instances, a full round is put off while more offers wait to be evaluated.
        """
        is_due = not more_offers_wait and now >= self._last_full_round_at + FULL_ROUND_SECONDS
        is_full = wanted_count <= FEW_INSTANCES or is_due
        if is_full:
            self._last_full_round_at = now
            self._refusals_to_report = self._collected_refusals
            self._collected_refusals = {}
        used_agent_count = len(self._ledger.index.instance_count_by_agent)
        has_many_agents = max(len(pools), used_agent_count) >= FEW_INSTANCES // 2
        is_large = more_offers_wait or len(pools) >= wanted_count or has_many_agents
        return OfferRound(pools, is_full, is_large)

    def instances_to_try(
        self, round_: OfferRound, wanted: Collection[Requirement]
    ) -> Iterator[Requirement]:
        """Yield the wanted instances that the round must still try, in their order.

        The caller tries each instance before it takes the next, so a refusal takes effect at once.
        """
        # This loop runs over all waiting instances in each step, so it avoids calls.
        pods = self._ledger.pods
        tried = round_.tried
        refused = round_.refused_kinds
        on_offered_agents: set[str] | None = None  # computed when first needed
        for requirement in wanted:
            name = requirement.name
            if not round_.is_full:
                pod = pods.get(name)
                if pod is None:
                    if refused and (requirement.spec.type, requirement.config_id) in refused:
                        continue
                elif pod.reservation is not None:
                    if on_offered_agents is None:
                        on_offered_agents = self._instances_on(round_.pools.values())
                    if name not in on_offered_agents:
                        continue
            if name not in tried or tried[name] != requirement:
                yield requirement

    def record_refusals(
        self, round_: OfferRound, requirement: Requirement, refusals: Mapping[str, str]
    ) -> Mapping[str, str]:
        """Record that no agent of the round has room. Return the refusals to report, by hostname.

        - An instance that already has a record reports only its own refusals.
        - For a new instance in a partial round, the round skips the others of its kind from now on.
          The refusals are collected for the next full round.
        - For a new instance in a full round, the result includes those collected refusals.
          Operators then see all agents, and not only those that offer in this round.
        """
        is_new = requirement.name not in self._ledger.pods
        if not is_new:
            return refusals
        kind = requirement.spec.type, requirement.config_id
        if not round_.is_full:
            round_.refused_kinds.add(kind)
            self._collected_refusals.setdefault(kind, {}).update(refusals)
            return refusals
        if kind not in self._refusals_to_report:
            return refusals
        if kind not in round_.refused_kinds:  # merge once, and share the result within the kind
            round_.refused_kinds.add(kind)
            self._refusals_to_report[kind] = {**self._refusals_to_report[kind], **refusals}
        return self._refusals_to_report[kind]

    def _instances_on(self, pools: Collection[AgentPool]) -> set[str]:
        """Return the names of the instances that have a reservation on these agents.

        An agent may be back with a new id, so the offered reservations count as well.
        """
        index = self._ledger.index
        names: set[str] = set()
        for pool in pools:
            names.update(index.instances_on_agent(pool.agent_id))
            for resource_id in pool.reserved:
                if resource_id in index.instance_by_resource:
                    names.add(index.instance_by_resource[resource_id])
        return names
