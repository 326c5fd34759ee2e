"""Finds agents in a set of offers: the agent with a given reservation, or the best for a new one.

The best agent for a new pod instance is the one with the fewest instances of the service. Ties go
by hostname. Agents with gpus come last, unless the pod needs gpus. A SPREAD constraint comes before
all of that: agents in the emptiest zone, for example, are tried first.

The result is the same as if each instance tried all agents in that order. That would be too slow
for thousands of instances, so all instances of one pod spec share a priority queue of agents. An
agent that refuses one instance leaves the queue, because its free resources can only decrease.

A large set of offers is used over several passes. The best agents are accepted in the first pass,
so later passes have only fuller agents. These passes get an *instance limit*. If the first pass
chose agents with up to 2 instances, an agent with 3 gets no new instance later. The instance waits
until the better agents offer again.

A *pool* is the combined offers of one agent to one role. Its *number* is its position among the
pools. The *peers* are the locations of the other instances of the pod type.
"""

from collections.abc import Callable, Collection, Iterable, Mapping, Sequence
from heapq import heapify, heappop, heappush, heapreplace
from typing import Final

from holdfast.core.placement.constraints import Refusal, crowding, first_refusal, spread_rules
from holdfast.core.placement.difference import Placement
from holdfast.core.placement.pool import AgentPool, PoolKey
from holdfast.core.records.index import LedgerIndex, PeerLocations, placement_values
from holdfast.core.records.reservations import Reservation
from holdfast.service.model import Constraint, Operator, PodSpec

TryAgent = Callable[[AgentPool], Placement | Refusal]
"""A function that places one instance on a pool, or returns why the instance does not fit there."""

_TryAndRecord = Callable[[AgentPool], Placement | None]
"""The same function, except that it records a refusal and then returns None."""

_AgentRank = tuple[bool, int, str, int]
"""The sort key of a pool: whether it has gpus that the pod does not need, the agent's number of
instances, the hostname, and the pool's number. The lowest is the best. A plain tuple is fastest."""

_NUMBER: Final = -1
"""The position of the pool's number in an `_AgentRank`."""

_NEVER_TRIED = (-1, "")
"""The entry of `_AgentQueue.last_refusals` that is assumed for a pool without one."""

_LIMITING_OPERATORS = frozenset({Operator.UNIQUE, Operator.MAX_PER})
"""The operators that limit the number of instances for each value of a field."""

_COMPARING_OPERATORS = frozenset({Operator.GROUP_BY, Operator.CLUSTER, Operator.SPREAD})
"""The operators that compare the numbers of instances between the values of a field."""


class OfferedAgents:
    """The agents of one set of offers, and their refusals, while instances are placed on them.

    The caller must report each launch with `on_resources_taken`, and each reservation that is given
    up with `on_reservation_left`. Otherwise outdated refusals are reused.
    """

    def __init__(
        self, by_key: Mapping[PoolKey, AgentPool], index: LedgerIndex, instance_limit: int | None
    ) -> None:
        self.pools_by_key = by_key
        """The pools, by agent and role."""
        self.try_count = 0
        """How often an instance was tried on an agent. The caller limits its work by this count."""
        self._instance_limit = instance_limit
        """The instance limit, or None in the first pass. While there is a limit, an agent with gpus
        that the pod does not need gets no instance either."""
        self.next_instance_limit = instance_limit or 0
        """The limit for the next pass over these offers: the most instances on a chosen agent."""
        self.hit_instance_limit = False
        """Whether an instance waits because the limit rules out the best remaining agent."""
        self.resized: set[str] = set()
        """The instances whose volumes these offers resize. Nothing else may use those volumes."""
        self._index = index
        """The index of the service's records, with the number of instances on each agent."""
        self._pools = list(self.pools_by_key.values())
        """The pools, by number."""
        self._number_by_resource_id: dict[str, int] = {}
        """The first pool that offers each reserved resource."""
        self._numbers_by_host: dict[str, list[int]] = {}
        """The pools of each hostname."""
        for number, pool in enumerate(self._pools):
            self._numbers_by_host.setdefault(pool.hostname, []).append(number)
            for resource_id in pool.reserved:
                self._number_by_resource_id.setdefault(resource_id, number)
        self._shared_queues: dict[int, _AgentQueue] = {}
        """The queue of each pod spec, by `id(spec)`, which is cheaper than hashing the spec."""
        self._version = 0
        """Counts the reported changes. A refusal from an earlier version may be outdated."""
        self._last_change: dict[PoolKey, int] = {}
        """The version in which resources were last taken from each pool."""

    def pool_that_offers(self, reservation: Reservation) -> AgentPool | None:
        """Return the first pool that offers any part of the reservation, or None.

        The pool is on the recorded host, because `duplicates.py` hides the copies on other hosts.
        """
        number_by_id = self._number_by_resource_id
        numbers = [number_by_id[id_] for id_ in reservation.resource_ids if id_ in number_by_id]
        return self._pools[min(numbers)] if numbers else None

    def on_resources_taken(self, key: PoolKey) -> None:
        """Record that a launch or another operation uses resources of this pool."""
        self._version += 1
        self._last_change[key] = self._version

    def on_reservation_left(self, reservation: Reservation) -> None:
        """Record that an instance gave up a reservation, so that its host is tried again."""
        self._version += 1
        for queue in self._shared_queues.values():
            queue.put_back(self._numbers_by_host.get(reservation.hostname, ()))

    def are_shared_refusals(self, refusals: Mapping[str, str]) -> bool:
        """Return whether `place` returns this same object to all instances of a spec."""
        return any(queue.all_refusals is refusals for queue in self._shared_queues.values())

    def place(
        self,
        spec: PodSpec,
        role: str,
        peers: PeerLocations,
        try_agent: TryAgent,
        excluded_ids: Collection[str] | None,
    ) -> Placement | Mapping[str, str] | None:
        """Return a placement on the best agent that fits, or each agent's refusal by hostname.

        Return None if the instance limit makes the instance wait.

        Pass None as `excluded_ids` only if `try_agent` and `peers` are alike for all instances of
        the spec. These instances then share one queue and its refusals. With a collection of agent
        ids, even an empty one, the instance gets its own queue without these agents.
        """
        is_shared = excluded_ids is None
        queue = self._shared_queues.get(id(spec)) if is_shared else None
        if queue is None:
            queue = self._new_queue(spec, role, excluded_ids or ())
            if is_shared:
                self._shared_queues[id(spec)] = queue
        # All agents have refused an instance of this spec, and nothing has changed since.
        if queue.all_refusals is not None and queue.all_refusals_version == self._version:
            return queue.all_refusals

        def try_and_record(pool: AgentPool) -> Placement | None:
            self.try_count += 1
            result = try_agent(pool)
            if isinstance(result, Placement):
                return result
            queue.last_refusals[pool.key] = self._version, str(result)
            return None

        placement = queue.place_on_best(peers, try_and_record, self._instance_limit)
        self.hit_instance_limit |= queue.hit_instance_limit
        if placement is not None:
            instance_count = self._index.instance_count_by_agent[placement.pool_key.agent_id]
            self.next_instance_limit = max(self.next_instance_limit, instance_count)
            return placement
        if queue.hit_instance_limit:
            return None
        return self._collect_refusals(queue, try_and_record)

    def _new_queue(self, spec: PodSpec, role: str, excluded_ids: Collection[str]) -> _AgentQueue:
        pools = {
            number: pool
            for number, pool in enumerate(self._pools)
            if pool.role == role and pool.agent_id not in excluded_ids
        }
        return _AgentQueue(spec, pools, self._index)

    def _collect_refusals(
        self, queue: _AgentQueue, try_and_record: _TryAndRecord
    ) -> Placement | Mapping[str, str]:
        """Return the current refusal of each agent, after the queue has found no agent.

        An agent whose refusal is missing or outdated is tried now, and may give a placement.
        """
        for pool in queue.all_pools_ranked():
            refusal_version, _ = queue.last_refusals.get(pool.key, _NEVER_TRIED)
            # With placement constraints, a change on any agent can change this agent's refusal.
            changed_in = (
                self._version if queue.spec.placement else self._last_change.get(pool.key, 0)
            )
            if refusal_version < changed_in:
                placement = try_and_record(pool)
                if placement is not None:
                    return placement
        refusals = {}
        for pool in queue.all_pools_ranked():
            _, refusal = queue.last_refusals[pool.key]
            refusals[pool.hostname] = refusal
        queue.all_refusals = refusals
        queue.all_refusals_version = self._version
        return refusals


class _AgentQueue:
    """A priority queue of the agents for the instances of one pod spec.

    A constraint such as `@zone:GROUP_BY` forbids all agents of a zone at once, and may allow them
    again after the next launch. So the agents are in *groups* with equal values of such fields.
    Each group is a heap, and a further heap has the best agent of each group. A forbidden group is
    skipped with one check. Without such constraints there is only one group.

    The heaps are updated lazily. An entry may be better than its agent is by now, and is corrected
    when it reaches the top.
    """

    def __init__(self, spec: PodSpec, pools: Mapping[int, AgentPool], index: LedgerIndex) -> None:
        self.spec = spec
        """The pod spec. The reference also keeps `id(spec)` from being reused."""
        self.last_refusals: dict[PoolKey, tuple[int, str]] = {}
        """For each pool, the version of `OfferedAgents` at its last refusal, and the refusal."""
        self.all_refusals: Mapping[str, str] | None = None
        """The refusals by hostname, from the last time that all agents refused."""
        self.all_refusals_version = 0
        """The version of `OfferedAgents` for which `all_refusals` is valid."""
        self.hit_instance_limit = False
        """Whether a search has ended at an agent that the instance limit rules out."""
        self._pools = pools
        """The pools that the instances may use, by number."""
        self._index = index
        """The index of the service's records, with the number of instances on each agent."""
        self._needs_gpus = any(resources.gpus for resources in spec.reserved_sets)
        """Whether the pod uses gpus."""
        self._spread_rules = spread_rules(spec.placement)
        """The pod's SPREAD constraints."""
        self._group_rules: Sequence[Constraint] = list(filter(_is_group_rule, spec.placement))
        """The constraints whose fields define the groups."""
        self._group_of: dict[int, list[_AgentRank]] = {}
        """The heap of each pool's group, by the pool's number."""
        self._group_heads: list[_AgentRank] = [group[0] for group in self._build_groups() if group]
        """A heap with the best agent of each group."""
        heapify(self._group_heads)

    def _build_groups(self) -> Iterable[list[_AgentRank]]:
        """Fill `_group_of`, and return the heap of each group."""
        groups: dict[object, list[_AgentRank]] = {}
        if not self._group_rules:  # the usual case, which needs no loop in Python
            groups[()] = list(map(self._rank, self._pools))
            self._group_of = dict.fromkeys(self._pools, groups[()])
        else:
            for number, pool in self._pools.items():
                values = tuple(placement_values(pool, rule.field) for rule in self._group_rules)
                self._group_of[number] = groups.setdefault(values, [])
                self._group_of[number].append(self._rank(number))
        for group in groups.values():
            heapify(group)
        return groups.values()

    def _rank(self, number: int) -> _AgentRank:
        """Return the current rank of a pool.

        Gpus are scarce, so other pods leave the cpus and the memory beside them free if they can.
        """
        pool = self._pools[number]
        wastes_gpus = pool.has_gpus and not self._needs_gpus
        return (
            wastes_gpus,
            self._index.instance_count_by_agent.get(pool.agent_id, 0),
            pool.hostname,
            number,
        )

    def all_pools_ranked(self) -> list[AgentPool]:
        """Return all pools with the best first, including those that have left the queue."""
        return [self._pools[rank[_NUMBER]] for rank in sorted(map(self._rank, self._pools))]

    def put_back(self, numbers: Iterable[int]) -> None:
        """Put these pools into the queue again, because they may accept an instance now."""
        for number in numbers:
            if number in self._pools:
                heappush(self._group_of[number], self._rank(number))
                heappush(self._group_heads, self._rank(number))

    def place_on_best(
        self, peers: PeerLocations, try_agent: _TryAndRecord, instance_limit: int | None
    ) -> Placement | None:
        """Return a placement on the best agent that fits, or None.

        A group's *crowding* has, for each SPREAD constraint, the number of peers that share the
        group's value, such as its zone. The least crowded groups are searched first, then more.
        """
        if not self._spread_rules:
            return self._search(peers, try_agent, instance_limit, max_crowding=())
        heads = (self._pools[rank[_NUMBER]] for rank in self._group_heads)
        for max_crowding in sorted({crowding(self._spread_rules, pool, peers) for pool in heads}):
            placement = self._search(peers, try_agent, instance_limit, max_crowding)
            if placement is not None or self.hit_instance_limit:
                return placement
        return None

    def _search(
        self,
        peers: PeerLocations,
        try_agent: _TryAndRecord,
        instance_limit: int | None,
        max_crowding: tuple[float, ...],
    ) -> Placement | None:
        """Try the agents in the order of their rank, and remove each agent that refuses.

        Groups that are more crowded than `max_crowding` are skipped. An empty tuple skips none.
        """
        # `heads` has the best agent of each group, so its top belongs to the best group.
        heads = self._group_heads
        skipped_heads = []
        placement = None
        while heads and placement is None:
            # Correct the top of the heaps, until it is the best agent with its current rank.
            group = self._group_of[heads[0][_NUMBER]]
            if not group:
                heappop(heads)
                continue
            rank = self._rank(group[0][_NUMBER])
            if rank != group[0]:  # the agent's number of instances has changed
                heapreplace(group, rank)
            if group[0] != heads[0]:
                heapreplace(heads, group[0])
                continue

            # Skip the agent's group, end the search, or try the agent.
            wastes_gpus, instance_count, _, number = rank
            pool = self._pools[number]
            if max_crowding and crowding(self._spread_rules, pool, peers) > max_crowding:
                skipped_heads.append(heappop(heads))
                continue
            if instance_limit is not None and (wastes_gpus or instance_count > instance_limit):
                self.hit_instance_limit = True
                break
            if self._group_rules and first_refusal(self._group_rules, pool, peers) is not None:
                skipped_heads.append(heappop(heads))
                continue
            placement = try_agent(pool)
            if placement is None:
                heappop(group)
        for rank in skipped_heads:  # the next instance may be allowed in these groups
            heappush(heads, rank)
        return placement


def _is_group_rule(constraint: Constraint) -> bool:
    """Return whether the constraint is checked once for all agents with the same value.

    A limit for each hostname needs no group: it concerns one host, whose refusal stays valid.
    """
    if constraint.operator in _COMPARING_OPERATORS:
        return True
    return constraint.operator in _LIMITING_OPERATORS and constraint.field != "hostname"
