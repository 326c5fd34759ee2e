"""Chooses which of the waiting instances are tried on a set of offers.

Few are all tried. Of many, most cannot use the offers at hand: their place is on another agent, or
one just like them has found none. These get their turn only now and then, because a try can also
give a place up, and tells why an instance waits.
"""

import math
from collections.abc import Collection, Iterator, Mapping

from holdfast.core.instances.requirement import Requirement
from holdfast.core.placement.pool import AgentPool, PoolKey
from holdfast.core.records.ledger import Ledger

FEW = 200
ALL_SECONDS = 5.0
"""All get their turn at most this often, and only when no other offers wait."""

Kind = tuple[str, str]
"""Instances of one pod type and configuration that have never had a place."""


class Round:
    """A set of offers, which can take more than one step to use.

    `tried` are the requirements that have had their turn, by instance. An agent that has more than
    `most` instances waits: those that were used have room again as soon as they make offers.
    """

    def __init__(self, pools: Mapping[PoolKey, AgentPool], for_all: bool, is_large: bool) -> None:
        self.pools = pools
        self.for_all = for_all
        self.is_large = is_large
        """Whether there are so many agents that others are at hand after a short step."""
        self.tried: dict[str, Requirement] = {}
        self.most: int | None = None
        self.full: set[Kind] = set()
        """The kinds for which these agents have no place."""


class Turns:
    """Nothing of it is stored."""

    def __init__(self, ledger: Ledger) -> None:
        self._ledger = ledger
        self._all_at = -math.inf
        self._refusals: dict[Kind, dict[str, str]] = {}
        """What agents have said to one of a kind since all of that kind had their turn."""
        self._told: dict[Kind, dict[str, str]] = {}

    def begin(
        self, pools: Mapping[PoolKey, AgentPool], wanted: int, more: bool, now: float
    ) -> Round:
        """Return a round for so many instances; `more` says that other offers wait."""
        for_all = wanted <= FEW or (not more and now >= self._all_at + ALL_SECONDS)
        if for_all:
            self._all_at, self._told, self._refusals = now, self._refusals, {}
        agents = max(len(pools), len(self._ledger.index.counts))
        return Round(pools, for_all, is_large=more or len(pools) >= wanted or agents >= FEW // 2)

    def due(self, round_: Round, wanted: Collection[Requirement]) -> Iterator[Requirement]:
        """Yield the instances that are to be tried, and have not been, in their order."""
        pods, tried = self._ledger.pods, round_.tried
        here: set[str] | None = None
        for each in wanted:
            name = each.name
            if not round_.for_all:
                pod = pods.get(name)
                if pod is None and round_.full and (each.spec.type, each.config_id) in round_.full:
                    continue
                if pod is not None and pod.reservation is not None:
                    here = self._placed_on(round_.pools.values()) if here is None else here
                    if name not in here:
                        continue
            if name not in tried or tried[name] != each:
                yield each

    def refused(
        self, round_: Round, wanted: Requirement, refusals: Mapping[str, str]
    ) -> Mapping[str, str]:
        """Note that no agent at hand has a place. Return that, with what others have said of the
        same kind while the instance had no turn."""
        kind = wanted.spec.type, wanted.config_id
        if wanted.name in self._ledger.pods:
            return refusals
        if not round_.for_all:
            round_.full.add(kind)
            self._refusals.setdefault(kind, {}).update(refusals)
            return refusals
        if (told := self._told.get(kind)) is None:
            return refusals
        if kind not in round_.full:
            round_.full.add(kind)
            told = self._told[kind] = {**told, **refusals}
        return told

    def _placed_on(self, pools: Collection[AgentPool]) -> set[str]:
        """Return the instances with a place on these agents, under any of their ids."""
        index = self._ledger.index
        names = {name for pool in pools for name in index.on_agent(pool.agent_id)}
        reserved = (id_ for pool in pools for id_ in pool.reserved)
        return names | {index.holders[id_] for id_ in reserved if id_ in index.holders}
