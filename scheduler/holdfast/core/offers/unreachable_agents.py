"""Tracks which agents are unreachable and since when, and which have returned with a new id.

After a failover, the master reports nothing for ten minutes about an agent that it knows only from
its registry (master.cpp, `reconcileTasks` and `markUnreachableAfterFailover`). Such an agent is
*silent*: the reconciliation of its tasks gets no answer. If the agent has lost its id, it registers
under a new id, and its pod instances would stay down for those ten minutes.

But Mesos offers nothing that is in use. So if the agent offers all volumes of an instance under its
new id, the instance's tasks have ended. This module then marks them as LOST, so that the instance
can restart.

A host may also return with a new id but without an instance's reservation. That is only recorded,
so that operators can be shown why the instance waits.

A task is *live* if it is recorded as running or starting, and *uncertain* if it is UNREACHABLE,
LOST or UNKNOWN. The *ledger* holds the service's records. A `Pod` is the record of an instance, and
a `Retired` is the record of a reservation that an instance has left. The state of this module is
only in memory.
"""

import math
from collections.abc import Collection, Iterable, Iterator, Sequence
from dataclasses import replace

from immutables import Map

from holdfast.core.disruption.advice import RECOVER_HINT
from holdfast.core.offers.batch import OfferBatch
from holdfast.core.outbox import Outbox
from holdfast.core.placement.owner import RESOURCE_ID
from holdfast.core.placement.pool import AgentPool, group_into_pools
from holdfast.core.records.causes import BACK_AS_ANOTHER
from holdfast.core.records.ledger import Ledger
from holdfast.core.records.pods import Pod, Retired
from holdfast.core.records.reservations import Reservation
from holdfast.core.records.task_records import UNCERTAIN_STATES
from holdfast.core.tasks.reconciler import Reconciler
from holdfast.core.volumes.duplicate import is_same_host
from holdfast.mesos.messages import Offer, TaskState, TaskStatus

UNREACHABLE_STATES = UNCERTAIN_STATES | {TaskState.GONE_BY_OPERATOR}
"""The task states that mean that the master cannot reach the agent: UNREACHABLE, LOST, UNKNOWN and
GONE_BY_OPERATOR."""


class UnreachableAgents:
    """The reachability of agents, as status updates, FAILURE events and offers show it."""

    def __init__(self, ledger: Ledger, reconciler: Reconciler, outbox: Outbox) -> None:
        self._ledger = ledger
        self._reconciler = reconciler
        """Reconciles tasks, and knows which of them get no answer."""
        self._outbox = outbox
        """Collects the log lines."""
        self.unreachable_since: Map[str, float] = Map()
        """Since when each unreachable or silent agent has been so, by agent id."""
        self.silent_ids: frozenset[str] = frozenset()
        """The ids of the silent agents."""
        self.new_agent_ids: Map[str, str] = Map()
        """The unreachable instances whose host is back with a new agent id, but does not offer
        their reservation. It maps the instance's name to that new id."""
        self.lost_hosts: Map[str, float] = Map()
        """When Mesos lost each host that had made offers, by hostname. The service may have nothing
        on such a host."""
        self.last_offer_at = -math.inf
        """When the last offer of any agent arrived."""
        self._hostnames: dict[str, str] = {}
        """The hostname of each agent that has made an offer, by agent id."""
        self._offered_at: dict[str, float] = {}
        """When the last offer of each agent arrived, by agent id."""

    # -- Which agents are reachable ---------------------------------------------------------------

    def on_status_update(self, status: TaskStatus, now: float) -> None:
        """Conclude from the state of a task whether its agent is reachable."""
        if not status.agent_id:
            return
        if status.state in UNREACHABLE_STATES:
            self.mark_unreachable(status.agent_id, now)
        else:
            self._mark_reachable(status.agent_id, now)

    def on_offers(self, offers: OfferBatch, now: float) -> None:
        """Record that the agents of these offers are reachable."""
        hostname_by_agent = offers.hostnames
        self.last_offer_at = now
        self._hostnames.update(hostname_by_agent)
        self._offered_at.update(dict.fromkeys(hostname_by_agent, now))
        # There can be thousands of offers, so each loop runs only if it can have an effect.
        if self.unreachable_since:
            for agent_id in hostname_by_agent:
                self._mark_reachable(agent_id, now)
        if self.lost_hosts:
            for hostname in set(hostname_by_agent.values()):
                if hostname in self.lost_hosts:
                    self.lost_hosts = self.lost_hosts.delete(hostname)

    def on_agent_failed(self, agent_id: str, now: float) -> None:
        """Handle the FAILURE event by which Mesos reports a lost agent."""
        self.mark_unreachable(agent_id, now)
        self._offered_at.pop(agent_id, None)
        hostname = self._hostnames.pop(agent_id, None)
        if hostname is not None:
            self.lost_hosts = self.lost_hosts.set(hostname, now)
        for name, new_agent_id in list(self.new_agent_ids.items()):
            if new_agent_id == agent_id:
                self._set_new_agent_id(name, None)

    def has_offered(self, agent_id: str, since: float) -> bool:
        """Return whether the agent has made an offer since that time."""
        return self._offered_at.get(agent_id, -math.inf) >= since

    def mark_unreachable(self, agent_id: str, now: float) -> None:
        """Record that the agent is unreachable. An earlier time of that is kept."""
        if agent_id not in self.unreachable_since:
            self.unreachable_since = self.unreachable_since.set(agent_id, now)

    def _mark_reachable(self, agent_id: str, now: float) -> None:
        """Record that the agent is back, and reconcile its tasks whose state is uncertain.

        Mesos sends no update by itself for a task that never reached the agent.
        """
        if agent_id not in self.unreachable_since:
            return
        self.unreachable_since = self.unreachable_since.delete(agent_id)
        for name in self._ledger.index.instances_on_agent(agent_id):
            for task in self._ledger.pods[name].tasks:
                if task.uncertain:
                    self._reconciler.ask(task.id, now)

    # -- Silent agents ----------------------------------------------------------------------------

    def check_silent_agents(self, offers: Collection[Offer], now: float) -> None:
        """Find the silent agents, and mark their tasks as LOST where the offers prove the end."""
        self._update_silent_ids(now)
        self._forget_resolved_instances()
        for agent_id in self.silent_ids:
            self.mark_unreachable(agent_id, now)
        if not self.silent_ids or not offers:
            return
        for name, agent_ids in self._find_unused_volumes(offers, now).items():
            if len(agent_ids) > 1:
                continue  # one agent is a clone of the other, and it is unknown which
            pod, log_line = _with_tasks_lost(self._ledger.pods[name], agent_ids[0], now)
            self._ledger.put_pod(pod)
            self._outbox.log(log_line)

    def _update_silent_ids(self, now: float) -> None:
        silent_ids = frozenset(self._find_silent_ids(now))
        if silent_ids == self.silent_ids:
            return
        self.silent_ids = silent_ids
        # An instance may be waiting for the end of a task on its retired reservation. Whether it
        # must wait depends on the silent agents, so the core decides on the instance again.
        for retired_id in self._ledger.index.live_retired():
            self._ledger.changes.mark_changed(self._ledger.retired[retired_id].pod)

    def _find_silent_ids(self, now: float) -> Iterator[str]:
        """Yield the agent id of each live task whose reconciliation gets no answer."""
        for task_id in self._reconciler.silent_tasks(now):
            # The owner is the name of an instance, or the id of a retired record.
            record_id = self._ledger.owner_of(task_id) or ""
            record: Pod | Retired | None = self._ledger.pods.get(record_id)
            if record is None:
                record = self._ledger.retired.get(record_id)
            if record is None or record.reservation is None:
                continue
            if any(task.id == task_id and task.live for task in record.tasks):
                yield record.reservation.agent_id

    def _find_unused_volumes(self, offers: Collection[Offer], now: float) -> dict[str, list[str]]:
        """Return, by instance on a silent agent, the other agent ids that offer all its volumes."""
        agent_ids_by_name: dict[str, list[str]] = {}
        name_by_resource_id = self._ledger.index.instance_by_resource
        for pool in group_into_pools(offers).values():
            names = [
                name_by_resource_id[id_] for id_ in pool.reserved if id_ in name_by_resource_id
            ]
            for name in dict.fromkeys(names):  # each instance once, in order
                pod = self._ledger.pods[name]
                if pod.reservation is None or not self._are_live_tasks_silent(pod, now):
                    continue
                if offers_volumes_under_new_id(pod.reservation, pool):
                    agent_ids_by_name.setdefault(name, []).append(pool.agent_id)
        return agent_ids_by_name

    def _are_live_tasks_silent(self, pod: Pod, now: float) -> bool:
        """Return whether the instance has live tasks, and the master answers for none of them."""
        live_ids = [task.id for task in pod.tasks if task.live]
        return bool(live_ids) and all(self._reconciler.is_silent(id_, now) for id_ in live_ids)

    # -- Hosts that return with a new agent id, but without the reservation -----------------------

    def detect_new_agent_ids(self, offers: Iterable[Offer]) -> None:
        """Find the unreachable instances whose host has a new agent id but not their resources."""
        names_with_uncertain_task = self._ledger.index.instances_with_uncertain_tasks
        if not names_with_uncertain_task:
            return
        offers_by_host: dict[str, list[Offer]] = {}
        for offer in offers:
            offers_by_host.setdefault(offer.hostname, []).append(offer)
        for name in names_with_uncertain_task:
            pod = self._ledger.pods[name]
            if pod.reservation is None:
                continue
            host_offers = offers_by_host.get(pod.reservation.hostname)
            if host_offers and _is_unreachable(pod):
                self._set_new_agent_id(name, _new_id_without(pod.reservation, host_offers))

    def describe_wait_for_reservation(self, name: str) -> str | None:
        """Return what an instance in `new_agent_ids` waits for, as a text. None for any other."""
        agent_id = self.new_agent_ids.get(name)
        pod = self._ledger.pods.get(name)
        if agent_id is None or pod is None or pod.reservation is None:
            return None
        missing = "its volumes" if pod.reservation.volumes else "its reservation"
        return (
            f"agent {pod.reservation.hostname}, which is back with another id ({agent_id}) but"
            f" without {missing}, offers {missing} again. If the agent has lost its records, that"
            f" never happens: {RECOVER_HINT}"
        )

    def _forget_resolved_instances(self) -> None:
        """Forget the new agent ids of the instances that are no longer unreachable."""
        for name in list(self.new_agent_ids):
            pod = self._ledger.pods.get(name)
            if pod is None or not _is_unreachable(pod):
                self._set_new_agent_id(name, None)

    def _set_new_agent_id(self, name: str, agent_id: str | None) -> None:
        """Set or remove the instance's entry, and make the core decide on the instance again."""
        if self.new_agent_ids.get(name) == agent_id:
            return
        self.new_agent_ids = (
            self.new_agent_ids.delete(name)
            if agent_id is None
            else self.new_agent_ids.set(name, agent_id)
        )
        self._ledger.changes.mark_changed(name)


def _new_id_without(reservation: Reservation, host_offers: Sequence[Offer]) -> str | None:
    """Return the new agent id of the reservation's host, if no offer has a part of the reservation.

    Otherwise return None. Of several new ids, return the lowest.
    """
    for offer in host_offers:
        for resource in offer.resources:
            if resource.labels.get(RESOURCE_ID) in reservation.resource_ids:
                return None
    agent_ids = {offer.agent_id for offer in host_offers if is_same_host(reservation, offer)}
    agent_ids.discard(reservation.agent_id)
    return min(agent_ids, default=None)


def offers_volumes_under_new_id(reservation: Reservation, pool: AgentPool) -> bool:
    """Return whether an agent with another id offers all volumes, which proves them to be unused.

    An executor uses all volumes of its instance, and locks each of them while it lives. The locks
    keep a second executor off the data. An instance without volumes has no locks, so its offer
    proves nothing. Nor does a shared volume, because Mesos offers that while it is in use.
    """
    if not reservation.volumes or pool.agent_id == reservation.agent_id:
        return False
    for volume in reservation.volumes:
        parts = pool.reserved.get(volume.resource_id, ())
        if not any(part.persistence_id == volume.id and not part.is_shared for part in parts):
            return False
    return True


def _is_unreachable(pod: Pod) -> bool:
    """Return whether no task is known to run, but a task may still run on an unreachable agent."""
    return not pod.has_live_tasks and any(task.uncertain for task in pod.tasks)


def _with_tasks_lost(pod: Pod, new_agent_id: str, now: float) -> tuple[Pod, str]:
    """Return the instance with its live tasks marked as LOST, and a line for the log.

    Mesos reports the same state when it has seen an agent return with a new id.
    """
    assert pod.reservation is not None
    tasks = []
    for task in pod.tasks:
        if task.live:
            task = replace(
                task, state=TaskState.LOST, ready=False, since=now, message=BACK_AS_ANOTHER
            )
        tasks.append(task)
    # Record that the volumes exist, so that an empty volume never replaces one of them.
    reservation = pod.reservation.after_launch()
    log_line = (
        f"{pod.name}: agent {pod.reservation.hostname} is back with another id ({new_agent_id}) and"
        " offers all its volumes, so nothing uses them; Mesos does not know the former id"
        f" ({pod.reservation.agent_id}) any more"
    )
    return replace(pod, tasks=tuple(tasks), reservation=reservation), log_line
