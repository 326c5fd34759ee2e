"""Proposes the fewest moves that make the placement rules true again. Pure.

Each move is tried with the placement that the core uses, after the moves before it.
"""

import re
from collections.abc import Container, Iterator, Mapping, Sequence
from dataclasses import dataclass

from holdfast.core.moves.launch import borrowed
from holdfast.core.moves.obstacles import (
    source_full,
    source_lost,
    unreachable_words,
    why_not_copied,
)
from holdfast.core.moves.target import target_spec
from holdfast.core.placement.constraints import Refusal, first_refusal
from holdfast.core.placement.evaluate import other_region, place
from holdfast.core.placement.owner import Owner
from holdfast.core.placement.pool import AgentPool, Free
from holdfast.core.placement.spread import Spread
from holdfast.core.records.index import Peers, Place
from holdfast.core.records.moves import ENDED
from holdfast.core.records.pods import Pod
from holdfast.core.replicated.near_copy import remoteness, too_far
from holdfast.core.view import View
from holdfast.mesos.messages import Offer
from holdfast.service.instance_names import type_of
from holdfast.service.model import Constraint, Operator, PodSpec
from holdfast.service.policy.guardrails import Guardrails

MOST_TRIES = 5000
"""So many moves are tried in search of a better order than the obvious one. A try takes longer with
more instances, and counts once more for each ten."""

NAMED = 5

Room = Mapping[tuple[str, str], Free]
"""What earlier moves leave free, by agent id and pre-reserved role."""


@dataclass(frozen=True, slots=True)
class Proposed:
    """A move between two hosts. It `mends` these rules, or else makes way for a later move."""

    pod: str
    source: str
    target: str
    mends: tuple[str, ...]


@dataclass(frozen=True, slots=True)
class Unmended:
    """A rule of a pod type that does not hold after the moves, and why."""

    pod_type: str
    rule: str
    why: str


@dataclass(frozen=True, slots=True)
class Proposal:
    """The `moves` must be ordered in this sequence."""

    moves: tuple[Proposed, ...]
    unmended: tuple[Unmended, ...]


def propose(
    view: View, agents: Sequence[Offer], reserved: Container[str] = (), only: Sequence[PodSpec] = ()
) -> Proposal:
    """Return the moves for all pod types, or `only` for these. `agents` are the active ones, with
    their free room. `reserved` has the ids of the reservations that hold CPUs on them."""
    upkeep = view.upkeep
    closed = {*upkeep.cordons, *view.evacuations}
    closed.update(a.hostname for a in upkeep.answers.values() if not a.window.over(view.at))
    pools = [AgentPool([each]) for each in agents if each.hostname not in closed]
    _free_retired(view, pools, reserved)
    moves: list[Proposed] = []
    unmended: list[Unmended] = []
    room: Room = {}
    for spec in (only or view.service.pods) if view.uninstalling is None else ():
        search = _Search(view, spec, pools, room)
        best = search.best()
        moves += best.moves
        unmended += search.unmended(best)
        room = best.room
    return Proposal(tuple(moves), tuple(unmended))


def _free_retired(view: View, pools: Sequence[AgentPool], reserved: Container[str]) -> None:
    """Count the ports, CPUs and memory as free that replaced instances still hold, as on an agent
    that has returned. The agent's next offer releases them, and a move asks for it."""
    by_host = {pool.hostname: pool for pool in pools}
    for held in (each.reservation for each in view.retired.values()):
        if held.resource_id in reserved and (pool := by_host.get(held.hostname)):
            free = pool.free(held.pre_reserved_role)
            free.give_back(held.certain)
            pool.leave(free)


@dataclass(frozen=True, slots=True)
class _Layout:
    """Where the instances are after these moves, and how far each rule is from being true."""

    places: Mapping[str, Place]
    room: Room
    distances: tuple[int, ...]
    moves: tuple[Proposed, ...] = ()

    @property
    def rank(self) -> tuple[int, int]:
        """The smaller, the better."""
        return sum(self.distances), len(self.moves)


def _of_class(rails: Guardrails) -> list[Constraint]:
    """Return the regions of the service's class as a rule of placement, if it has any."""
    if rails.rules.regions is None:
        return []
    names = (re.sub(r"([^\w-])", r"\\\1", each) for each in rails.rules.regions)
    return [Constraint("@region", Operator.LIKE, "|".join(names))]


class _Search:
    """Finds the moves of one pod type. Each instance moves at most once."""

    def __init__(self, view: View, spec: PodSpec, pools: Sequence[AgentPool], room: Room) -> None:
        self._view, self._spec = view, spec
        rails = view.guardrails
        self._region = rails.home(view.service.region or view.home_region)
        self._owner = Owner(
            view.service, view.framework_id or "", view.settings.executor, guardrails=rails
        )
        self._free = {pool.agent_id: pool.free(spec.pre_reserved_role) for pool in pools}
        self._pools = [
            pool
            for pool in pools
            if not rails.region(pool.region)
            if not (other_region(spec, pool, self._region) or too_far(view.replicas, spec, pool))
        ]
        self._far = {p.hostname: remoteness(view.replicas, spec, p) for p in self._pools}
        usable = [p for p in self._pools if not first_refusal(spec.placement, p, Peers())]
        self._rules = [Spread(rule, usable) for rule in (*spec.placement, *_of_class(rails))]
        pods = (view.pods.get(f"{spec.type}-{index}") for index in range(spec.count))
        places = {pod.name: pod.reservation for pod in pods if pod and pod.reservation}
        self._start = _Layout(places, room, self._distances(places))
        self._waits = self._why_not_now(len(places))
        stuck = ((name, self._why_it_stays(view.pods[name])) for name in places)
        self._stuck = {name: why for name, why in stuck if why}
        self._tries = 0

    def best(self) -> _Layout:
        """Take the best move again and again. Then look for a shorter or a better sequence."""
        best = self._start
        if self._waits:
            return best
        while any(best.distances):
            after = min(self._successors(best), key=lambda each: each.rank, default=best)
            if after.rank[0] >= best.rank[0]:
                break
            best = after
        self._tries, level = 0, [self._start]
        while level and best.rank > (0, len(level[0].moves) + 1):
            following: dict[frozenset[tuple[str, str]], _Layout] = {}
            for layout in level:
                for after in self._successors(layout):
                    best = min(best, after, key=lambda each: each.rank)
                    following.setdefault(frozenset((m.pod, m.target) for m in after.moves), after)
                if self._tries >= MOST_TRIES:
                    return best
            level = list(following.values())
        return best

    def unmended(self, layout: _Layout) -> Iterator[Unmended]:
        """Yield the rules that do not hold in the layout. SPREAD asks only for what is possible."""
        for number, rule in enumerate(self._rules):
            if layout.distances[number] and rule.rule.operator is not Operator.SPREAD:
                reasons = [self._waits] if self._waits else self._hindrances(layout, number)
                why = "; ".join(reasons[:NAMED]) or "no agent that is open would make it better"
                state = rule.state(layout.places.values())
                yield Unmended(self._spec.type, str(rule.rule), f"{state}: {why}")

    def _why_not_now(self, placed: int) -> str:
        for name, move in self._view.moves.items():
            if type_of(name) == self._spec.type and move.phase not in ENDED:
                return f"{name} is moving, so ask again when that is over"
        if placed < self._spec.count:
            return "not all instances have an agent yet, so ask again when they have"
        return ""

    def _why_it_stays(self, pod: Pod) -> str:
        assert pod.reservation is not None
        if pod.reservation.agent_id in self._view.away:
            return unreachable_words(pod)
        return (
            source_lost(pod) or why_not_copied(self._view, pod) or source_full(self._view.used, pod)
        )

    def _distances(self, places: Mapping[str, Place]) -> tuple[int, ...]:
        return tuple(rule.distance(places.values()) for rule in self._rules)

    def _choices(
        self, layout: _Layout, names: Sequence[str]
    ) -> Iterator[tuple[str, list[AgentPool]]]:
        """Yield one instance of each kind of place with the agents of each kind, the best first."""
        counts = [rule.counts(layout.places.values()) for rule in self._rules]

        def kind(at: Place) -> tuple[object, ...]:
            return tuple(r.kind(at, n) for r, n in zip(self._rules, counts, strict=True))

        taken = [at.hostname for at in layout.places.values()]
        targets: dict[tuple[object, ...], list[AgentPool]] = {}
        ranks = {host: (far, taken.count(host), host) for host, far in self._far.items()}
        for pool in sorted(self._pools, key=lambda each: ranks[each.hostname]):
            targets.setdefault(kind(pool), []).append(pool)
        sources = {kind(layout.places[n]): n for n in sorted(names, key=self._cost, reverse=True)}
        for name in sorted(sources.values(), key=self._cost):
            for pools in targets.values():
                if others := [p for p in pools if p.hostname != layout.places[name].hostname]:
                    yield name, others

    def _cost(self, name: str) -> tuple[float, bool, int]:
        """Rather move a small volume, and no leader. The use would change while a person reads."""
        pod = self._view.pods[name]
        assert pod.reservation is not None
        leads = any(role.leader == name for role in self._view.roles.values())
        return sum(volume.size_mb for volume in pod.reservation.volumes), leads, -pod.index

    def _movable(self, layout: _Layout) -> list[str]:
        moved = {move.pod for move in layout.moves}
        return [name for name in layout.places if name not in moved and name not in self._stuck]

    def _successors(self, layout: _Layout) -> Iterator[_Layout]:
        for name, pools in self._choices(layout, self._movable(layout)):
            self._tries += 1 + len(layout.places) // 10
            peers = Peers(layout.places).without(name)
            if first_refusal(self._spec.placement, pools[0], peers):
                continue
            tried = (self._after(layout, name, pool, peers) for pool in pools)
            if found := next((each for each in tried if isinstance(each, _Layout)), None):
                yield found

    def _after(
        self, layout: _Layout, name: str, pool: AgentPool, peers: Peers
    ) -> _Layout | Refusal:
        """Return the layout after that move, or why the core would not accept it."""
        spec = target_spec(self._view, self._view.used, self._view.pods[name])
        key = pool.agent_id, self._spec.pre_reserved_role
        pool.leave(layout.room.get(key, self._free[pool.agent_id]).copy())
        found = place(self._owner, spec, name, pool, peers, self._region, str)
        if isinstance(found, Refusal):
            return found
        left = pool.free(spec.pre_reserved_role)
        share = self._owner.executor
        extra = None if spec.data_outlives_agent else borrowed(pool, found.reservation, share, True)
        pool.leave(self._free[pool.agent_id])
        if isinstance(extra, Refusal):
            return extra
        places = {**layout.places, name: pool}
        distances = self._distances(places)
        changes = zip(self._rules, layout.distances, distances, strict=True)
        mends = tuple(str(rule.rule) for rule, before, after in changes if after < before)
        move = Proposed(name, layout.places[name].hostname, pool.hostname, mends)
        return _Layout(places, {**layout.room, key: left}, distances, (*layout.moves, move))

    def _hindrances(self, layout: _Layout, number: int) -> list[str]:
        """Return why the moves are impossible that would bring one rule nearer."""
        rule, found = self._rules[number], {}
        for names in (self._movable(layout), list(self._stuck)):
            for name, pools in self._choices(layout, names):
                there = {**layout.places, name: pools[0]}
                if rule.distance(there.values()) >= layout.distances[number]:
                    continue
                if name in self._stuck:
                    found[name] = f"{name} cannot move: {self._stuck[name]}"
                    continue
                for pool in pools[:NAMED]:
                    said = self._after(layout, name, pool, Peers(layout.places).without(name))
                    why = said if isinstance(said, Refusal) else "another rule would suffer"
                    found.setdefault(pool.hostname, f"{name} does not fit {pool.hostname} ({why})")
        return list(found.values())
