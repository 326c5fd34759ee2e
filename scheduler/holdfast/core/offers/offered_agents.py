"""The agents on offer: found by what is reserved there, and the best first for a new instance."""

from collections.abc import Callable, Collection, Iterable, Mapping, Sequence
from heapq import heapify, heappop, heappush, heapreplace

from holdfast.core.placement.constraints import Refusal, crowding, first_refusal, preferences
from holdfast.core.placement.difference import Placement
from holdfast.core.placement.pool import AgentPool, PoolKey
from holdfast.core.records.index import Index, Peers, values_at
from holdfast.core.records.pods import Reservation
from holdfast.service.model import Constraint, Operator, PodSpec

Ask = Callable[[AgentPool], Placement | Refusal]

Rank = tuple[bool, int, str, int]
"""The lowest is the best. The last part is the number of the agent among those on offer."""

COUNTING = frozenset({Operator.UNIQUE, Operator.MAX_PER})
COMPARING = frozenset({Operator.GROUP_BY, Operator.CLUSTER, Operator.SPREAD})


class OfferedAgents:
    """What is left of a set of offers while it is used, and who refused what.

    It must be told of every instance that gets a place, or gives one up.
    """

    def __init__(self, by_key: Mapping[PoolKey, AgentPool], index: Index, most: int | None) -> None:
        """An agent that has more than `most` instances gets no new one."""
        self.by_key = by_key
        self.asked = 0
        """How many times an agent was asked for a place."""
        self.fullest = most or 0
        """How many instances an agent had at most before it was given a new one."""
        self.too_full = False
        """Whether an instance waits since each agent left has more than `most`."""
        self.resized: set[str] = set()
        """The instances whose volumes change their size now: what is offered of them is gone."""
        self._most = most
        self._index = index
        self._pools = list(self.by_key.values())
        self._holding: dict[str, int] = {}
        self._on_host: dict[str, list[int]] = {}
        for number, pool in enumerate(self._pools):
            self._on_host.setdefault(pool.hostname, []).append(number)
            for id_ in pool.reserved:
                self._holding.setdefault(id_, number)
        self._choices: dict[int, _Choice] = {}
        self._changes = 0
        self._changed: dict[PoolKey, int] = {}

    def holding(self, held: Reservation) -> AgentPool | None:
        """Return the agent that offers any part of the reservation: see `duplicates.py`."""
        numbers = [self._holding[id_] for id_ in held.resource_ids if id_ in self._holding]
        return self._pools[min(numbers)] if numbers else None

    def taken(self, key: PoolKey) -> None:
        """Note that an instance has a place there now."""
        self._changes += 1
        self._changed[key] = self._changes

    def left(self, held: Reservation) -> None:
        """Note that an instance has given up that place."""
        self._changes += 1
        for choice in self._choices.values():
            choice.reopen(self._on_host.get(held.hostname, ()))

    def have_said(self, refusals: Mapping[str, str]) -> bool:
        """Return whether these are the refusals that `place` gives to all instances of a spec."""
        return any(choice.refusals is refusals for choice in self._choices.values())

    def place(
        self, spec: PodSpec, role: str, peers: Peers, ask: Ask, without: Collection[str] | None
    ) -> Placement | Mapping[str, str] | None:
        """Return a place on the best agent that has one, or the first refusal of each by hostname.

        None when only agents that are too full are left. What `ask` says depends on the spec, the
        agent and `peers`, which are the same for all instances of the spec; else `without` is
        given: the agents, by id, that are not asked at all.
        """
        choice = self._choices.get(id(spec)) if without is None else None
        if choice is None:
            there = {
                number: pool
                for number, pool in enumerate(self._pools)
                if pool.role == role and pool.agent_id not in (without or ())
            }
            choice = _Choice(spec, there, self._index)
            if without is None:
                self._choices[id(spec)] = choice
        if choice.refusals is not None and choice.refused_at == self._changes:
            return choice.refusals

        def answer(pool: AgentPool) -> Placement | None:
            self.asked += 1
            said = ask(pool)
            if isinstance(said, Placement):
                return said
            choice.said[pool.key] = self._changes, str(said)
            return None

        found = choice.first(peers, answer, self._most)
        if found is not None:
            self.fullest = max(self.fullest, self._index.counts[found.pool.agent_id])
        self.too_full |= choice.too_full
        if found is not None or choice.too_full:
            return found
        for pool in choice.ranked():
            at, _ = choice.said.get(pool.key, (-1, ""))
            since = self._changes if spec.placement else self._changed.get(pool.key, 0)
            if at < since and (found := answer(pool)) is not None:
                return found
        choice.refused_at = self._changes
        choice.refusals = {pool.hostname: choice.said[pool.key][1] for pool in choice.ranked()}
        return choice.refusals


class _Choice:
    """The agents for instances of one spec, the best first.

    An agent that has refused one refuses the next, as it only gets fuller while its offers are
    used, until an instance leaves its host. What else the constraints count or compare, such as
    zones, is checked once for all agents that have it in common.
    """

    def __init__(self, spec: PodSpec, pools: Mapping[int, AgentPool], index: Index) -> None:
        self.said: dict[PoolKey, tuple[int, str]] = {}
        """The last refusal of each agent, and how many changes there had been by then."""
        self.refusals: Mapping[str, str] | None = None
        self.refused_at = 0
        self.too_full = False
        self._spec = spec  # kept alive, since it is known by its id
        self._pools = pools
        self._index = index
        self._needs_gpus = any(of.gpus for of in spec.reserved_sets)
        self._preferences = preferences(spec.placement)
        self._common: Sequence[Constraint] = [
            constraint
            for constraint in spec.placement
            if constraint.operator in COMPARING
            or (constraint.operator in COUNTING and constraint.field != "hostname")
        ]
        groups: dict[object, list[Rank]] = {}
        self._group_of: dict[int, list[Rank]] = {}
        if not self._common:
            groups[()] = list(map(self._rank, pools))
            self._group_of = dict.fromkeys(pools, groups[()])
        else:
            for number, pool in pools.items():
                values = tuple(values_at(pool, constraint.field) for constraint in self._common)
                self._group_of[number] = groups.setdefault(values, [])
                self._group_of[number].append(self._rank(number))
        for group in groups.values():
            heapify(group)
        self._best = [group[0] for group in groups.values() if group]
        """The best of each group; it may be out of date, and then is better than it should be."""
        heapify(self._best)

    def _rank(self, number: int) -> Rank:
        """Return how well the agent suits a new instance.

        GPUs are few: others leave the cpus beside them to those who need them.
        """
        pool = self._pools[number]
        scarce = pool.has_gpus and not self._needs_gpus
        return scarce, self._index.counts.get(pool.agent_id, 0), pool.hostname, number

    def ranked(self) -> list[AgentPool]:
        """Return all of them, the best first."""
        return [self._pools[rank[-1]] for rank in sorted(map(self._rank, self._pools))]

    def reopen(self, numbers: Iterable[int]) -> None:
        """Ask these agents again: they may take an instance now."""
        for number in numbers:
            if number in self._pools:
                heappush(self._group_of[number], self._rank(number))
                heappush(self._best, self._rank(number))

    def first(
        self, peers: Peers, ask: Callable[[AgentPool], Placement | None], most: int | None
    ) -> Placement | None:
        """Return the place on the first agent that has one, in the emptiest zone that has any."""
        if not self._preferences:
            return self._first(peers, ask, most, ())
        pools = (self._pools[rank[-1]] for rank in self._best)
        for level in sorted({crowding(self._preferences, pool, peers) for pool in pools}):
            if (found := self._first(peers, ask, most, level)) is not None or self.too_full:
                return found
        return None

    def _first(
        self,
        peers: Peers,
        ask: Callable[[AgentPool], Placement | None],
        most: int | None,
        level: tuple[float, ...],
    ) -> Placement | None:
        """Agents that are more crowded than `level` are not asked."""
        passed_over = []
        found = None
        while self._best and found is None:
            group = self._group_of[self._best[0][-1]]
            if not group:
                heappop(self._best)
                continue
            rank = self._rank(group[0][-1])
            if rank != group[0]:  # it has got an instance since
                heapreplace(group, rank)
            if group[0] != self._best[0]:
                heapreplace(self._best, group[0])
                continue
            scarce, count, _, number = rank
            pool = self._pools[number]
            if level and crowding(self._preferences, pool, peers) > level:
                passed_over.append(heappop(self._best))
                continue
            if most is not None and (scarce or count > most):
                self.too_full = True
                break
            if self._common and first_refusal(self._common, pool, peers) is not None:
                passed_over.append(heappop(self._best))
            elif (found := ask(pool)) is None:
                heappop(group)
        for rank in passed_over:
            heappush(self._best, rank)
        return found
