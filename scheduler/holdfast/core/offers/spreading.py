"""Lets an instance with a rule SPREAD wait a moment for an agent of an emptier zone.

Mesos does not offer all agents at once. Without this, the first offer would decide the zone.
"""

from collections.abc import Iterable, Mapping
from dataclasses import dataclass

from holdfast.core.disruption.cordon import closed
from holdfast.core.placement.constraints import Refusal, crowding, first_refusal, preferences
from holdfast.core.placement.pool import AgentPool
from holdfast.core.records.index import Peers, values_at
from holdfast.core.records.ledger import Ledger
from holdfast.service.model import PodSpec

WAIT_SECONDS = 15.0
"""Longer than an offer is declined for while an instance has no place."""

AGAIN_SECONDS = 300.0
"""A wait that began so long ago says nothing about the agents any more."""


@dataclass(frozen=True, slots=True)
class _Seen:
    """An agent that has made an offer."""

    hostname: str
    region: str | None
    zone: str | None
    attributes: Mapping[str, tuple[str, ...]]


@dataclass(frozen=True, slots=True)
class _Wait:
    """An instance has first looked for a place `since`, in the set of offers with that `number`."""

    since: float
    number: int


class Spreading:
    """Remembers the agents of a service with such a rule. Nothing of it is stored."""

    def __init__(self, ledger: Ledger) -> None:
        self._ledger = ledger
        self._number = 0
        self._seen: dict[str, tuple[int, _Seen]] = {}
        """By agent id, with the number of the last set of offers that had it."""
        self._kinds: dict[object, _Seen] = {}
        """One of each kind of agents that the rules tell apart."""
        self._waits: dict[str, _Wait] = {}
        """By pod type."""

    def offered(self, pools: Iterable[AgentPool]) -> None:
        """Note the agents that are on offer now."""
        fields = [r.field for pod in self._ledger.service.pods for r in preferences(pod.placement)]
        self._number += 1
        for pool in pools if fields else ():
            seen = _Seen(pool.hostname, pool.region, pool.zone, pool.attributes)
            self._seen[pool.agent_id] = self._number, seen
            self._kinds[tuple(values_at(seen, field) for field in fields)] = seen

    def refusal(self, spec: PodSpec, pool: AgentPool, peers: Peers, now: float) -> Refusal | None:
        """Return why the instance rather waits for another agent than takes this one."""
        rules = preferences(spec.placement)
        here = crowding(rules, pool, peers)
        if not any(here):
            return None
        silent = self._silent(spec.type, now)
        if not any(crowding(rules, kind, peers) < here for kind in self._kinds.values()):
            return None
        for id_, other in silent:
            if crowding(rules, other, peers) < here and self._may_take(spec, id_, other, peers):
                why = f"{other.hostname} would spread the instances better, so its offer is awaited"
                return Refusal(str(rules[0]), f"{why} for up to {WAIT_SECONDS:g} seconds")
        return None

    def placed(self, spec: PodSpec) -> None:
        """Note that an instance has its place: the next one waits anew."""
        self._waits.pop(spec.type, None)

    def _silent(self, pod_type: str, now: float) -> Iterable[tuple[str, _Seen]]:
        """Return the agents that have made no offer since the instance began to wait."""
        wait = self._waits.get(pod_type)
        if wait is None or now - wait.since > AGAIN_SECONDS:
            wait = self._waits[pod_type] = _Wait(now, self._number)
        if now - wait.since < WAIT_SECONDS:
            return ((id_, seen) for id_, (last, seen) in self._seen.items() if last < wait.number)
        # Gone, or full: nobody waits for them until they offer again.
        self._seen = {id_: each for id_, each in self._seen.items() if each[0] >= wait.number}
        return ()

    def _may_take(self, spec: PodSpec, agent_id: str, agent: _Seen, peers: Peers) -> bool:
        """An agent that an instance has left is likely lost: a replacement must not wait for it."""
        return not (
            self._ledger.index.left_on(agent_id)
            or closed(self._ledger, agent.hostname)
            or first_refusal(spec.placement, agent, peers)
        )
