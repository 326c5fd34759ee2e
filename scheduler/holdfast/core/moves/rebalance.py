"""Proposes the fewest moves of instances after which the placement rules hold again.

Placement rules are enforced only when an instance gets its agent. They can be violated later, for
example after a change of svc.yml. `holdfast rebalance` shows this proposal, and can start its
moves. This module changes no records: it reads `view`, an immutable snapshot of the service.

A *layout* says on which agent each instance of a pod type is. A rule's *distance* measures how far
a layout is from satisfying the rule, and is 0 if the rule holds. For example, two instances on one
host violate `hostname UNIQUE`, and moving one of them lowers that rule's distance. The search tries
moves that lower the sum of the distances: first greedily, and then breadth-first for a better
result. It checks each move with the core's own placement code, on the resources that the earlier
moves leave free, so that the core will accept the move.

A *pool* has the free resources of one agent. The *guardrails* are the rules of the cluster's policy
for this service, such as the allowed regions.
"""

import re
from collections.abc import Container, Iterator, Mapping, Sequence
from dataclasses import dataclass

from holdfast.core.moves.launch import borrow_resources
from holdfast.core.moves.obstacles import (
    describe_unreachable_source,
    why_not_copyable,
    why_source_disk_full,
    why_source_unreadable,
)
from holdfast.core.moves.target import target_spec
from holdfast.core.placement.constraint_fit import ConstraintFit
from holdfast.core.placement.constraints import Refusal, first_refusal
from holdfast.core.placement.evaluate import place_new_instance, region_refusal
from holdfast.core.placement.owner import ReservationOwner
from holdfast.core.placement.pool import AgentPool, FreeResources
from holdfast.core.records.index import AgentLocation, PeerLocations
from holdfast.core.records.moves import ENDED_MOVE_PHASES
from holdfast.core.records.pods import Pod
from holdfast.core.replicated.near_copy import distance_to_copies, near_replica_refusal
from holdfast.core.view import View
from holdfast.mesos.messages import Offer
from holdfast.service.instance_names import type_of
from holdfast.service.model import Constraint, Operator, PodSpec
from holdfast.service.policy.guardrails import Guardrails

MAX_TRIES = 5000
"""The limit of moves that the breadth-first search tries."""

INSTANCES_PER_EXTRA_TRY = 10
"""A try takes longer with more instances, so it counts once more for each this many instances."""

MAX_NAMED = 5
"""The limit of agents and reasons in the explanation of a rule that cannot be satisfied."""

FreeByAgent = Mapping[tuple[str, str], FreeResources]
"""The resources that proposed moves leave free on their targets, by agent id and pre-reserved
role. Agents that no move goes to are absent."""


@dataclass(frozen=True, slots=True)
class ProposedMove:
    """One proposed move."""

    pod: str
    """The name of the instance."""
    source: str
    """The hostname that the instance leaves."""
    target: str
    """The hostname that the instance goes to."""
    improved_rules: tuple[str, ...]
    """The rules whose distance the move lowers. Empty if it only makes way for a later move."""


@dataclass(frozen=True, slots=True)
class ViolatedRule:
    """A placement rule that is still violated after all proposed moves."""

    pod_type: str
    rule: str
    """The rule as text."""
    why: str
    """How the instances are distributed, and why no move improves that."""


@dataclass(frozen=True, slots=True)
class RebalanceProposal:
    """The result of the search."""

    moves: tuple[ProposedMove, ...]
    """The moves. They must be started in this order."""
    violated_rules: tuple[ViolatedRule, ...]
    """The rules that remain violated."""


def propose_moves(
    view: View, agents: Sequence[Offer], reserved: Container[str] = (), only: Sequence[PodSpec] = ()
) -> RebalanceProposal:
    """Return the moves for all pod types, or for the types in `only` if that is not empty.

    `agents` describes each active agent, with its free resources, in the form of an offer.
    `reserved` has the resource ids of the reservations that hold CPUs on those agents.
    """
    if view.uninstalling is not None:
        return RebalanceProposal((), ())
    closed_hosts = _hosts_in_maintenance(view)
    pools = [AgentPool([agent]) for agent in agents if agent.hostname not in closed_hosts]
    _count_retired_as_free(view, pools, reserved)
    moves: list[ProposedMove] = []
    violated_rules: list[ViolatedRule] = []
    free_by_agent: FreeByAgent = {}
    for spec in only or view.service.pods:
        search = _LayoutSearch(view, spec, pools, free_by_agent)
        best = search.best_layout()
        moves += best.moves
        violated_rules += search.violated_rules(best)
        free_by_agent = best.free_by_agent
    return RebalanceProposal(tuple(moves), tuple(violated_rules))


def _hosts_in_maintenance(view: View) -> set[str]:
    """Return the hosts that an operator has closed, or for which Mesos announces maintenance."""
    # A cordon closes a host for new instances. An evacuation also moves its instances away.
    hosts = {*view.maintenance.cordons, *view.evacuations}
    for answer in view.maintenance.inverse_offer_answers.values():
        if not answer.window.is_over(view.taken_at):
            hosts.add(answer.hostname)
    return hosts


def _count_retired_as_free(
    view: View, pools: Sequence[AgentPool], reserved: Container[str]
) -> None:
    """Add the ports, CPUs and memory of retired reservations to the free resources in `pools`.

    A reservation is retired when its instance has left it. It can still hold those resources, for
    example on an agent that has just returned. The agent's next offer releases them, and a move
    requests that offer.
    """
    pool_by_host = {pool.hostname: pool for pool in pools}
    for retired in view.retired.values():
        reservation = retired.reservation
        pool = pool_by_host.get(reservation.hostname)
        if reservation.resource_id in reserved and pool:
            free = pool.copy_of_free(reservation.pre_reserved_role)
            free.add_as_unreserved(reservation.surely_existing)
            pool.set_free(free)


@dataclass(frozen=True, slots=True)
class _Layout:
    """The locations of a pod type's instances after some moves."""

    locations: Mapping[str, AgentLocation]
    """The agent of each instance, by instance name."""
    free_by_agent: FreeByAgent
    distances: tuple[int, ...]
    """The distance of each rule, in the order of the search's rules."""
    moves: tuple[ProposedMove, ...] = ()
    """The moves that lead from the present layout to this layout."""

    @property
    def score(self) -> tuple[int, int]:
        """Return the total distance, and the number of moves. A smaller score is better."""
        return sum(self.distances), len(self.moves)


def _region_rules(guardrails: Guardrails) -> list[Constraint]:
    """Return the regions that the cluster's policy allows as a placement rule, if it has any."""
    if guardrails.rules.regions is None:
        return []
    escaped_names = (re.sub(r"([^\w-])", r"\\\1", name) for name in guardrails.rules.regions)
    return [Constraint("@region", Operator.LIKE, "|".join(escaped_names))]


class _LayoutSearch:
    """Finds the moves for one pod type. Each instance moves at most once."""

    def __init__(
        self, view: View, spec: PodSpec, pools: Sequence[AgentPool], free_by_agent: FreeByAgent
    ) -> None:
        """`pools` has one entry for each open agent. `free_by_agent` is from earlier pod types."""
        self._view = view
        self._spec = spec
        guardrails = view.guardrails
        self._region = guardrails.home(view.service.region or view.home_region)
        """The region in which instances are placed by default."""
        self._owner = ReservationOwner(
            view.service,
            view.framework_id or "",
            view.launch_settings.executor,
            guardrails=guardrails,
        )
        """The service's roles and labels, which the placement code needs."""
        self._initial_free = {
            pool.agent_id: pool.copy_of_free(spec.pre_reserved_role) for pool in pools
        }
        """The free resources before any move, by agent id."""
        self._pools = [pool for pool in pools if self._is_location_allowed(pool)]
        """The agents to which instances might move."""
        self._remoteness = {
            p.hostname: distance_to_copies(view.replicas, spec, p) for p in self._pools
        }
        """How far each agent is from the storage of replicated volumes, by hostname."""
        # The agents that the rules would allow for a first instance, when no peer is in the way.
        usable = [
            pool for pool in self._pools if not first_refusal(spec.placement, pool, PeerLocations())
        ]
        rules = (*spec.placement, *_region_rules(guardrails))
        self._fits = [ConstraintFit(rule, usable) for rule in rules]
        """Each rule, with the means to compute its distance."""
        pods = (view.pods.get(f"{spec.type}-{index}") for index in range(spec.count))
        locations = {pod.name: pod.reservation for pod in pods if pod and pod.reservation}
        self._present = _Layout(locations, free_by_agent, self._distances(locations))
        """The layout before any move."""
        self._why_postponed = self._why_no_search(placed_count=len(locations))
        """Why no move of this pod type is proposed at present, or None."""
        self._immovable: dict[str, str] = {}
        """Why an instance cannot move, by instance name."""
        for name in locations:
            if why := self._why_immovable(view.pods[name]):
                self._immovable[name] = why
        self._tries = 0
        """The work done so far, to compare with MAX_TRIES."""

    def _is_location_allowed(self, pool: AgentPool) -> bool:
        """Return whether the agent is in an allowed region, and near enough to the storage."""
        policy_breach = self._view.guardrails.region(pool.region)
        if policy_breach or region_refusal(self._spec, pool, self._region):
            return False
        return not near_replica_refusal(self._view.replicas, self._spec, pool)

    def _why_no_search(self, placed_count: int) -> str | None:
        """Return why the present layout is about to change, so that a proposal would be wrong."""
        for name, move in self._view.moves.items():
            if type_of(name) == self._spec.type and move.phase not in ENDED_MOVE_PHASES:
                return f"{name} is moving, so ask again when that is over"
        if placed_count < self._spec.count:
            return "not all instances have an agent yet, so ask again when they have"
        return None

    def _why_immovable(self, pod: Pod) -> str | None:
        assert pod.reservation is not None
        if pod.reservation.agent_id in self._view.unreachable_agents:
            return describe_unreachable_source(pod)
        return (
            why_source_unreadable(pod)
            or why_not_copyable(self._view, pod)
            or why_source_disk_full(self._view.volume_use, pod)
        )

    def _distances(self, locations: Mapping[str, AgentLocation]) -> tuple[int, ...]:
        return tuple(fit.distance(locations.values()) for fit in self._fits)

    def best_layout(self) -> _Layout:
        """Return the layout with the best score that the search finds."""
        if self._why_postponed:
            return self._present
        return self._improve_breadth_first(self._greedy_layout())

    def _greedy_layout(self) -> _Layout:
        """Take the best single move again and again, as long as it lowers the total distance."""
        layout = self._present
        while any(layout.distances):
            successor = min(self._successors(layout), key=lambda one: one.score, default=layout)
            if sum(successor.distances) >= sum(layout.distances):
                break
            layout = successor
        return layout

    def _improve_breadth_first(self, best: _Layout) -> _Layout:
        """Try sequences of one move, then of two, and so on, for a better layout than `best`.

        This finds shorter sequences, and sequences in which one move only makes way for another.
        """
        self._tries = 0
        level = [self._present]  # all of these layouts have equally many moves
        while level:
            # The next level can at best reach the distance 0, with one more move.
            best_possible_score = (0, len(level[0].moves) + 1)
            if best.score <= best_possible_score:
                break
            # The same moves in another order give the same layout, so the key is their set.
            next_level: dict[frozenset[tuple[str, str]], _Layout] = {}
            for layout in level:
                for successor in self._successors(layout):
                    if successor.score < best.score:
                        best = successor
                    move_set = frozenset((move.pod, move.target) for move in successor.moves)
                    next_level.setdefault(move_set, successor)
                if self._tries >= MAX_TRIES:
                    return best
            level = list(next_level.values())
        return best

    def _successors(self, layout: _Layout) -> Iterator[_Layout]:
        """Yield the layouts that one more move can reach, one for each candidate."""
        for name, pools in self._candidates(layout, self._movable_names(layout)):
            self._tries += 1 + len(layout.locations) // INSTANCES_PER_EXTRA_TRY
            peers = PeerLocations(layout.locations).without(name)
            if first_refusal(self._spec.placement, pools[0], peers):
                continue  # the rules treat all of these agents alike
            for pool in pools:
                result = self._try_move(layout, name, pool, peers)
                if isinstance(result, _Layout):
                    yield result
                    break

    def _movable_names(self, layout: _Layout) -> list[str]:
        moved = {move.pod for move in layout.moves}
        return [n for n in layout.locations if n not in moved and n not in self._immovable]

    def _candidates(
        self, layout: _Layout, names: Sequence[str]
    ) -> Iterator[tuple[str, list[AgentPool]]]:
        """Yield the moves worth trying, each as an instance and a group of equivalent agents.

        Agents are equivalent if all rules treat them alike, such as the agents of one zone under a
        rule for zones. That keeps the search small. Of the instances in `names` on equivalent
        agents, only the cheapest is tried. Cheap instances and preferred agents come first.
        """
        # For each rule: how many instances each of its hosts, zones or other values has.
        counts = [fit.count_instances(layout.locations.values()) for fit in self._fits]

        def group_of(agent: AgentLocation) -> tuple[object, ...]:
            return tuple(
                fit.equivalence_key(agent, n) for fit, n in zip(self._fits, counts, strict=True)
            )

        # Prefer agents near the storage, and then agents with few instances.
        used_hosts = [agent.hostname for agent in layout.locations.values()]
        preference = {
            host: (distance, used_hosts.count(host), host)
            for host, distance in self._remoteness.items()
        }
        targets_by_group: dict[tuple[object, ...], list[AgentPool]] = {}
        for pool in sorted(self._pools, key=lambda pool: preference[pool.hostname]):
            targets_by_group.setdefault(group_of(pool), []).append(pool)
        # The cheapest instance comes last, and so replaces the other instances of its group.
        cheapest_by_group = {}
        for name in sorted(names, key=self._move_cost, reverse=True):
            cheapest_by_group[group_of(layout.locations[name])] = name
        for name in sorted(cheapest_by_group.values(), key=self._move_cost):
            source_host = layout.locations[name].hostname
            for pools in targets_by_group.values():
                other_hosts = [pool for pool in pools if pool.hostname != source_host]
                if other_hosts:
                    yield name, other_hosts

    def _move_cost(self, name: str) -> tuple[float, bool, int]:
        """Return a sort key that prefers small volumes, then non-leaders, then high indexes.

        The key uses the size of the volumes. Their measured use could change the proposal while
        the operator reads it.
        """
        pod = self._view.pods[name]
        assert pod.reservation is not None
        is_leader = any(role.leader == name for role in self._view.endpoint_roles.values())
        return sum(volume.size_mb for volume in pod.reservation.volumes), is_leader, -pod.index

    def _try_move(
        self, layout: _Layout, name: str, pool: AgentPool, peers: PeerLocations
    ) -> _Layout | Refusal:
        """Return the layout after moving the instance to the agent, or why the core would refuse.

        `peers` has the locations of the other instances.
        """
        spec = target_spec(self._view, self._view.volume_use, self._view.pods[name])
        free_key = pool.agent_id, self._spec.pre_reserved_role
        # All layouts share the pool, so first give it the free resources of this layout.
        pool.set_free(layout.free_by_agent.get(free_key, self._initial_free[pool.agent_id]).copy())
        # The placement needs a function that makes ids. `str()` returns "", which is enough here.
        make_empty_id = str  # the reservation is never made
        placement = place_new_instance(
            self._owner, spec, name, pool, peers, self._region, make_empty_id
        )
        if isinstance(placement, Refusal):
            return placement
        free_after = pool.copy_of_free(spec.pre_reserved_role)
        # The task that receives the copy needs a port and memory, but only during the move. So they
        # must be free, but `free_after` does not subtract them. Replicated volumes need no copy.
        for_receiver = None
        if not spec.data_outlives_agent:
            for_receiver = borrow_resources(
                pool, placement.reservation, self._owner.executor, needs_port=True
            )
        pool.set_free(self._initial_free[pool.agent_id])
        if isinstance(for_receiver, Refusal):
            return for_receiver
        locations = {**layout.locations, name: pool}
        distances = self._distances(locations)
        changes = zip(self._fits, layout.distances, distances, strict=True)
        improved_rules = tuple(str(fit.rule) for fit, before, after in changes if after < before)
        move = ProposedMove(name, layout.locations[name].hostname, pool.hostname, improved_rules)
        free_by_agent = {**layout.free_by_agent, free_key: free_after}
        return _Layout(locations, free_by_agent, distances, (*layout.moves, move))

    def violated_rules(self, layout: _Layout) -> Iterator[ViolatedRule]:
        """Yield the rules that do not hold in the layout. SPREAD is only a preference."""
        for rule_index, fit in enumerate(self._fits):
            if not layout.distances[rule_index] or fit.rule.operator is Operator.SPREAD:
                continue
            if self._why_postponed:
                reasons = [self._why_postponed]
            else:
                reasons = self._obstacles_to_improving(layout, rule_index)
            why = "; ".join(reasons[:MAX_NAMED]) or "no agent that is open would make it better"
            distribution = fit.describe_counts(layout.locations.values())
            yield ViolatedRule(self._spec.type, str(fit.rule), f"{distribution}: {why}")

    def _obstacles_to_improving(self, layout: _Layout, rule_index: int) -> list[str]:
        """Return why the moves that would lower the distance of one rule are not proposed."""
        fit = self._fits[rule_index]
        reasons: dict[str, str] = {}  # one for each immovable instance, and one for each host
        # Consider each move that would help this rule. Either its instance cannot move, or the
        # agent refuses it, or the search has rejected it for the sake of another rule.
        for names in (self._movable_names(layout), list(self._immovable)):
            for name, pools in self._candidates(layout, names):
                locations = {**layout.locations, name: pools[0]}
                if fit.distance(locations.values()) >= layout.distances[rule_index]:
                    continue
                if name in self._immovable:
                    reasons[name] = f"{name} cannot move: {self._immovable[name]}"
                    continue
                for pool in pools[:MAX_NAMED]:
                    peers = PeerLocations(layout.locations).without(name)
                    result = self._try_move(layout, name, pool, peers)
                    why = result if isinstance(result, Refusal) else "another rule would suffer"
                    host = pool.hostname
                    reasons.setdefault(host, f"{name} does not fit {host} ({why})")
        return list(reasons.values())
