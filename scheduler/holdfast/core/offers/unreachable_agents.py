"""Unreachable agents: since when, and which of them are back with another id.

A master that has just taken over says nothing of an agent that it knows from the registry alone,
for ten minutes (master.cpp, reconcileTasks and markUnreachableAfterFailover), and an agent that has
lost its id never registers under that again. But nothing is offered that is in use: the volumes of
an instance on offer under another id of its agent tell that the former one is not there any more.
Nothing of this is stored.
"""

import math
from collections.abc import Collection, Iterable, Iterator
from dataclasses import replace

from immutables import Map

from holdfast.core.disruption.advice import WAYS_OUT
from holdfast.core.offers.batch import OfferBatch
from holdfast.core.outbox import Outbox
from holdfast.core.placement.owner import RESOURCE_ID
from holdfast.core.placement.pool import AgentPool, pools
from holdfast.core.records.causes import BACK_AS_ANOTHER
from holdfast.core.records.ledger import Ledger
from holdfast.core.records.pods import UNCERTAIN, Pod, Reservation, Retired
from holdfast.core.tasks.reconciler import Reconciler
from holdfast.core.volumes.duplicate import is_same_host
from holdfast.mesos.messages import Offer, TaskState, TaskStatus

OUT_OF_REACH = UNCERTAIN | {TaskState.GONE_BY_OPERATOR}


class UnreachableAgents:
    """Follows what is heard of agents, by their ids, and of what they offer.

    `away` says since when they are out of reach. Mesos tells nothing of the tasks on record on
    those that are `silent`. `back` are the unreachable instances whose agent makes offers under the
    id given, without what they hold. `left` are the hosts whose agents made offers until Mesos lost
    them, and since when; they may hold nothing of the service.
    """

    def __init__(self, ledger: Ledger, reconciler: Reconciler, out: Outbox) -> None:
        self._ledger = ledger
        self._reconciler = reconciler
        self._out = out
        self.away: Map[str, float] = Map()
        self.silent: frozenset[str] = frozenset()
        self.back: Map[str, str] = Map()
        self.left: Map[str, float] = Map()
        self.last_offer = -math.inf
        self._hostnames: dict[str, str] = {}
        self._offered_at: dict[str, float] = {}

    def lost(self, agent_id: str, now: float) -> None:
        """Nothing is heard of the agent."""
        if agent_id not in self.away:
            self.away = self.away.set(agent_id, now)

    def heard(self, status: TaskStatus, now: float) -> None:
        """Mesos says something of a task, and so of its agent."""
        if not status.agent_id:
            return
        if status.state in OUT_OF_REACH:
            self.lost(status.agent_id, now)
        else:
            self._found(status.agent_id, now)

    def offered(self, offers: OfferBatch, now: float) -> None:
        """The agents make offers."""
        agents = offers.hostnames
        self.last_offer = now
        self._hostnames.update(agents)
        self._offered_at.update(dict.fromkeys(agents, now))
        for agent_id in agents if self.away else ():
            self._found(agent_id, now)
        for hostname in set(agents.values()) if self.left else ():
            if hostname in self.left:
                self.left = self.left.delete(hostname)

    def has_offered(self, agent_id: str, since: float) -> bool:
        """Return whether the agent has made an offer since that time."""
        return self._offered_at.get(agent_id, -math.inf) >= since

    def _found(self, agent_id: str, now: float) -> None:
        """The agent is back. Of tasks that it has never got Mesos tells only when asked."""
        if agent_id not in self.away:
            return
        self.away = self.away.delete(agent_id)
        for name in self._ledger.index.on_agent(agent_id):
            for task in self._ledger.pods[name].tasks:
                if task.uncertain:
                    self._reconciler.ask(task.id, now)

    def look(self, offers: Collection[Offer], now: float) -> None:
        """Take what the offers prove not to run where it is on record, while Mesos is silent, for
        lost."""
        self._listen(now)
        for agent_id in self.silent:
            self.lost(agent_id, now)
        if not self.silent or not offers:
            return
        found: dict[str, list[str]] = {}
        holders = self._ledger.index.holders
        for pool in pools(offers).values():
            for name in dict.fromkeys(holders[id_] for id_ in pool.reserved if id_ in holders):
                pod = self._ledger.pods[name]
                if pod.reservation is None or not self._is_silent_about(pod, now):
                    continue
                if vacant(pod.reservation, pool):
                    found.setdefault(name, []).append(pool.agent_id)
        for name, agent_ids in found.items():
            if len(agent_ids) == 1:  # of two that offer the same, one has a copy
                pod, text = _lost(self._ledger.pods[name], agent_ids[0], now)
                self._ledger.put_pod(pod)
                self._out.log(text)

    def seen(self, offers: Iterable[Offer]) -> None:
        """Note which of the unreachable instances have an agent that is another one by now."""
        if not self._ledger.index.uncertain:
            return
        by_host: dict[str, list[Offer]] = {}
        for offer in offers:
            by_host.setdefault(offer.hostname, []).append(offer)
        for name in self._ledger.index.uncertain:
            held = (pod := self._ledger.pods[name]).reservation
            if held is None or not (here := by_host.get(held.hostname)) or not _is_unreachable(pod):
                continue
            offered = any(
                resource.labels.get(RESOURCE_ID) in held.resource_ids
                for offer in here
                for resource in offer.resources
            )
            others = {offer.agent_id for offer in here if is_same_host(held, offer)}
            others.discard(held.agent_id)
            self._note(name, min(others) if others and not offered else None)

    def failed(self, agent_id: str, now: float) -> None:
        """Mesos has lost the agent."""
        self.lost(agent_id, now)
        self._offered_at.pop(agent_id, None)
        hostname = self._hostnames.pop(agent_id, None)
        if hostname is not None:
            self.left = self.left.set(hostname, now)
        for name in [name for name, other in self.back.items() if other == agent_id]:
            self._note(name, None)

    def waits_for(self, name: str) -> str | None:
        """Return what the instance waits for if its agent is back without what it holds."""
        agent_id, pod = self.back.get(name), self._ledger.pods.get(name)
        if agent_id is None or pod is None or pod.reservation is None:
            return None
        what = "its volumes" if pod.reservation.volumes else "its reservation"
        return (
            f"agent {pod.reservation.hostname}, which is back with another id ({agent_id}) but"
            f" without {what}, offers {what} again. If the agent has lost its records, that never"
            f" happens: {WAYS_OUT}"
        )

    def _listen(self, now: float) -> None:
        silent = frozenset(self._silent_agents(now))
        if silent != self.silent:
            self.silent = silent
            for id_ in self._ledger.index.alive():
                self._ledger.changes.look_again(self._ledger.retired[id_].pod)
        for name in list(self.back):
            pod = self._ledger.pods.get(name)
            if pod is None or not _is_unreachable(pod):
                self._note(name, None)

    def _silent_agents(self, now: float) -> Iterator[str]:
        for task_id in self._reconciler.silent(now):
            owner = self._ledger.owner_of(task_id) or ""
            holder: Pod | Retired | None = self._ledger.pods.get(owner)
            holder = holder or self._ledger.retired.get(owner)
            if holder is None or holder.reservation is None:
                continue
            if any(task.id == task_id and task.live for task in holder.tasks):
                yield holder.reservation.agent_id

    def _is_silent_about(self, pod: Pod, now: float) -> bool:
        live = [task.id for task in pod.tasks if task.live]
        return bool(live) and all(self._reconciler.is_silent(id_, now) for id_ in live)

    def _note(self, name: str, agent_id: str | None) -> None:
        if self.back.get(name) == agent_id:
            return
        self.back = self.back.delete(name) if agent_id is None else self.back.set(name, agent_id)
        self._ledger.changes.look_again(name)


def vacant(held: Reservation, pool: AgentPool) -> bool:
    """Return whether the agent is another id of the one on record, and nothing uses what is held
    there.

    All volumes must be on offer: an executor uses all of them, and its locks keep the next one off
    each as long as it lives. What has no volumes has no lock either, and proves nothing. Nor does
    a volume that may be offered while it is in use.
    """
    return (
        bool(held.volumes)
        and pool.agent_id != held.agent_id
        and all(
            any(
                resource.persistence_id == volume.id and not resource.is_shared
                for resource in pool.reserved.get(volume.resource_id, ())
            )
            for volume in held.volumes
        )
    )


def _is_unreachable(pod: Pod) -> bool:
    return not pod.has_live_tasks and any(task.uncertain for task in pod.tasks)


def _lost(pod: Pod, agent_id: str, now: float) -> tuple[Pod, str]:
    """Return the instance with all that was live lost: as Mesos says of an agent that it saw return
    so."""
    assert pod.reservation is not None
    tasks = tuple(
        replace(task, state=TaskState.LOST, ready=False, since=now, message=BACK_AS_ANOTHER)
        if task.live
        else task
        for task in pod.tasks
    )
    there = pod.reservation.proven()  # its volumes exist, so that none is ever made anew
    return replace(pod, tasks=tasks, reservation=there), (
        f"{pod.name}: agent {pod.reservation.hostname} is back with another id ({agent_id}) and"
        " offers all its volumes, so nothing uses them; Mesos does not know the former id"
        f" ({pod.reservation.agent_id}) any more"
    )
