"""Frees or quarantines reserved resources that no pod uses.

Cpus, memory and ports of a retired reservation go back to the cluster. A volume is destroyed only
when an operator named it. What no record explains is kept and reported.
"""

from collections.abc import Iterable
from dataclasses import dataclass, replace
from typing import Any

from holdfast.core.effects import DropKey
from holdfast.core.instances.ownership import shares_its_role
from holdfast.core.offers.guardrails import follow_domain
from holdfast.core.offers.releases import Releases
from holdfast.core.offers.unmounts import UNMOUNT_SECONDS
from holdfast.core.placement.owner import (
    POD,
    RESERVATION,
    RESOURCE_ID,
    SERVICE,
    foreign_owner,
    role_for,
)
from holdfast.core.placement.pool import AgentPool, PoolKey
from holdfast.core.records.causes import CauseCode
from holdfast.core.records.ledger import Ledger
from holdfast.core.records.pods import Retired
from holdfast.core.records.stored_service import StoredService
from holdfast.core.records.unrecorded import WAY_BACK, newest
from holdfast.core.records.writers import awaits_unmount, may_write
from holdfast.core.volumes.duplicate import OnAgent
from holdfast.core.volumes.quarantined import Quarantined
from holdfast.mesos import operations
from holdfast.mesos.messages import Resource

GONE_SECONDS = 5.0
UNSEEN_SECONDS = 60.0
LOOK_SECONDS = 10.0
"""How long something must be missing from its agent's offers to be taken for gone: what was ordered
gone; a place whose volumes an executor that is ending may still hold, since nobody saw them go. And
for how long after that an offer is asked for to see it."""

HALF_COPY_SECONDS = 120.0
"""The same for a half copy, which nobody would destroy by name if it came back. The master leaves
it out of the offers of an agent that is cut off, until it misses that agent after 75 s."""


_WHY_DESTROYED = {CauseCode.HALF_COPY: "a half copy", CauseCode.NEVER_STARTED: "where nothing ran"}


@dataclass(frozen=True, slots=True)
class UnknownResource:
    """Something of a pod instance that no record knows, and what follows from that."""

    hostname: str
    reason: str


class UnexpectedResources:
    """Remembers what is quarantined: offers show it, no record does."""

    def __init__(self, ledger: Ledger) -> None:
        self._ledger = ledger
        self.quarantined: dict[str, Quarantined] = {}
        self._there: dict[PoolKey, dict[str, None]] = {}
        """By agent and role the names of what is quarantined."""
        self._absent: dict[str, tuple[float, float]] = {}
        self._destroyed: set[str] = set()
        self._seen: set[str] = set()
        self._exited = newest(())
        """The ids of the executors whose containers are gone, with their replicated volumes."""
        self.releases = Releases()
        retired = {v.id for left in ledger.retired.values() for v in left.reservation.volumes}
        for id_, intent in ledger.intents.items():
            if intent.sent_to is not None and id_ not in retired:
                self._there.setdefault(PoolKey(*intent.sent_to), {})[id_] = None

    def executor_exited(self, executor_id: str | None) -> None:
        """Its part of a reservation is offered only from now on."""
        if executor_id is not None and self._ledger.replicated.volumes:
            self._exited = newest((*self._exited, executor_id))
            for id_, left in self._ledger.retired.items():
                if left.former.executor_id == executor_id:
                    self._absent.pop(id_, None)

    def clean(self, pool: AgentPool, decisions: list[str], now: float) -> list[dict[str, Any]]:
        """Return the operations that free what may be freed on this agent."""
        index = self._ledger.index
        follow_domain(self._ledger, pool)
        destroy: list[dict[str, Any]] = []
        unreserve: list[dict[str, Any]] = []
        self._seen = set()
        emptied: dict[str, float] = {}
        for id_, resources in pool.reserved.items():
            if id_ in index.holders or id_ in index.targets:
                continue
            left = index.left.get(id_)
            if left is not None:
                self._follow(self._ledger.retired[left], pool)
                if self._is_evidence(self._ledger.retired[left], pool):
                    continue
            whole = self._ledger.retired[left].reservation if left is not None else None
            for resource in resources:
                foreign = None if left is not None else self._foreign_owner(resource)
                ordered = self._ordered(resource, foreign)
                goes = ordered or (left is not None and resource.persistence_id is None)
                # After a restore the same id is reserved anew, and may be given back once more.
                key = id_ if resource.persistence_id else f"{id_} {left}"
                if goes and not self.releases.may_release(pool.agent_id, key, resource, whole, now):
                    self._seen.add(ordered or "")
                    continue
                if ordered:
                    self._note_destroyed(ordered, pool, is_retired=left is not None)
                    destroy.append(resource.raw)
                    unreserve.append(operations.without_volume(resource.raw))
                    code = self._ledger.retired[left].reason.code if left else CauseCode.OTHER
                    is_slow = code is CauseCode.HALF_COPY and self._ledger.uninstalling is None
                    emptied[left or ordered] = HALF_COPY_SECONDS if is_slow else GONE_SECONDS
                    why = _WHY_DESTROYED.get(code, "as ordered by the operator")
                    decisions.append(f"destroying volume {ordered} on {pool.hostname}, {why}")
                elif left is not None and resource.persistence_id is None:
                    unreserve.append(resource.raw)
                elif left is None and self._is_ordered(name := _name(pool, id_, resource), foreign):
                    self._quarantine(pool, id_, resource, foreign, [], now)
                    self._absent[name] = (now, GONE_SECONDS)  # to look then whether it is gone
                    unreserve.append(resource.raw)
                    decisions.append(
                        f"unreserving {name} on {pool.hostname}, as ordered by the operator"
                    )
                elif left is None and not is_anothers(self._ledger, resource):
                    name = self._quarantine(pool, id_, resource, foreign, decisions, now)
                    self._seen.add(name)
        self._forget(pool, now)
        # An offer is asked for then, to see whether that is gone.
        self._absent |= {name: (now, patience) for name, patience in emptied.items()}
        return operations.accepting(destroy=destroy, unreserve=unreserve) if unreserve else []

    def unrecorded(self, pools: Iterable[AgentPool]) -> dict[str, UnknownResource]:
        """By pod instance a volume that the service made for it, and that no record ever gave up.

        It is on offer now, or was before. Volumes of release 0.1.0, which lack the label
        `reservation`, do not count: that release did not store what it gave up.
        """
        index, given_up = self._ledger.index, self._ledger.given_up
        found = [
            (item.labels, item.id, item.hostname)
            for item in self.quarantined.values()
            if item.kind == "volume" and item.owner is None
        ]
        found += [
            (resource.labels, resource.persistence_id, pool.hostname)
            for pool in pools
            for id_, resources in pool.reserved.items()
            if not index.has_resource(id_)
            for resource in resources
            if resource.persistence_id and self._foreign_owner(resource) is None
        ]
        return {
            labels[POD]: UnknownResource(
                hostname,
                f"no record knows volume {volume} of {labels[POD]}: the records are older than it,"
                f" and it may have the newest data. To use it, {WAY_BACK}. To start the instance"
                f" WITHOUT that data, type `holdfast volumes forget {volume}`",
            )
            for labels, volume, hostname in found
            if POD in labels and RESERVATION in labels and labels.get(RESOURCE_ID) not in given_up
        }

    def _is_evidence(self, left: Retired, pool: AgentPool) -> bool:
        """Return whether it stays reserved, since only an offer of all of it shows an unmount."""
        here = left.reservation.agent_id == pool.agent_id
        return here and awaits_unmount(self._ledger, left.former)

    def _foreign_owner(self, resource: Resource) -> str | None:
        service = self._ledger.service.name
        return foreign_owner(resource.labels, service, self._ledger.framework.all)

    def _follow(self, left: Retired, pool: AgentPool) -> None:
        """Note where a retired reservation is now: its machine may have a new agent id or region.

        The id stays while a task may write to an external volume: asked with the new one, Mesos
        would report it as gone although it may still run.
        """
        known = self._ledger.retired[left.id]
        here = replace(known.reservation, region=pool.region, zone=pool.zone)
        if here.agent_id != pool.agent_id and not may_write(self._ledger, known.former):
            here = replace(here, agent_id=pool.agent_id)
        if here != known.reservation:
            self._ledger.put_retired(replace(known, former=replace(known.former, reservation=here)))

    def contradicted(self, pools: Iterable[AgentPool]) -> dict[PoolKey, list[str]]:
        """By agent and role the tasks that run on record, although their volume is on offer and so
        not in use."""
        ledger, found = self._ledger, {}
        for pool in pools:
            if not pool.reserved:
                continue
            holders = (ledger.index.holders.get(id_) for id_ in pool.reserved)
            pods = [ledger.pods[name] for name in dict.fromkeys(holders) if name is not None]
            found[pool.key] = [
                task.id
                for pod in pods
                if pod.reservation is not None
                and pod.has_live_tasks
                and pool.seen(pod.reservation).volumes
                for task in pod.tasks
                if task.live
            ]
        return found

    def _ordered(self, resource: Resource, foreign: str | None) -> str | None:
        """Return the volume's name when an operator ordered it destroyed; `foreign` is whose it is,
        if it is not the service's own."""
        volume_id = resource.persistence_id
        return volume_id if volume_id and self._is_ordered(volume_id, foreign) else None

    def _is_ordered(self, name: str, foreign: str | None) -> bool:
        intent = self._ledger.intents.get(name)
        return intent is not None and intent.owner == foreign

    def _quarantine(
        self,
        pool: AgentPool,
        id_: str,
        resource: Resource,
        foreign: str | None,
        decisions: list[str],
        now: float,
    ) -> str:
        name = _name(pool, id_, resource)
        if name not in self.quarantined:
            self.quarantined[name] = as_quarantined(pool, resource, foreign, now)
            self._there.setdefault(pool.key, {})[name] = None
            whose = "no record knows it" if foreign is None else f"it belongs to {foreign}"
            decisions.append(
                f"quarantined {name} on {pool.hostname}: it is reserved for {pool.role}, but"
                f" {whose}. It is kept"
            )
        return name

    def _forget(self, pool: AgentPool, now: float) -> None:
        """Close the books on what this agent no longer has of what it offers to the pool's role.

        One offer may lack what another outstanding one holds, so a thing is gone only once it has
        been missing for a while.
        """
        there = self._there.get(pool.key, {})
        for name in list(there):
            was_seen = name in self.quarantined or name in self._destroyed
            patience = GONE_SECONDS if was_seen else UNSEEN_SECONDS
            if self._missing(name, name in self._seen, pool, now, patience):
                del there[name]
                self.quarantined.pop(name, None)
                if name in self._ledger.intents:
                    self._drop_intent(name)
        for id_ in self._ledger.index.left_on(pool.agent_id):
            left = self._ledger.retired[id_]
            volumes = left.reservation.volumes
            role = role_for(self._ledger.service, left.reservation.pre_reserved_role)
            offered = not pool.reserved.keys().isdisjoint(left.reservation.resource_ids)
            missing_since, _ = self._absent.get(left.id, (now, 0.0))
            if any(missing_since < task.since <= now for task in left.tasks):
                del self._absent[left.id]  # that task still held its part of the reservation
            if (
                role == pool.role
                and all(volume.id in self._ledger.intents for volume in volumes)
                and all(task.dead for task in left.tasks)
                and not may_write(self._ledger, left.former)
                and self._missing(left.id, offered, pool, now, self._patience(left))
            ):
                self._ledger.drop_retired(left.id)
                for volume in volumes:
                    self._drop_intent(volume.id)
                self._destroyed -= {volume.id for volume in volumes}

    def _note_destroyed(self, volume_id: str, pool: AgentPool, is_retired: bool) -> None:
        """For a volume with a key this is stored: the next scheduler may see it go."""
        ledger = self._ledger
        self._destroyed.add(volume_id)
        kept = ledger.keys.known.get(volume_id)
        if kept is not None and kept.service == ledger.service.name:
            sent_to = pool.agent_id, pool.role
            ledger.put_intent(replace(ledger.intents[volume_id], sent_to=sent_to))
            if not is_retired:
                self._there.setdefault(pool.key, {})[volume_id] = None

    def _drop_intent(self, name: str) -> None:
        """A key goes only with a volume that has gone after its DESTROY."""
        if self._ledger.intents[name].sent_to is not None:
            self._ledger.key_orders.append(DropKey(name))
        self._ledger.drop_intent(name)

    def _patience(self, left: Retired) -> float:
        if left.reason.code is CauseCode.HALF_COPY and self._ledger.uninstalling is None:
            return HALF_COPY_SECONDS
        if any(task.unmounting for task in left.tasks):
            return UNMOUNT_SECONDS  # the executor's resources are offered only after that
        if left.tasks and self._ledger.spec_of(left.former).external_volumes:
            return UNSEEN_SECONDS  # nobody awaits the unmount of a fenced volume, but it takes time
        if left.former.mounted and left.former.executor_id not in self._exited:
            return UNSEEN_SECONDS
        seen_to_go = all(volume.id in self._destroyed for volume in left.reservation.volumes)
        return GONE_SECONDS if seen_to_go else UNSEEN_SECONDS

    def _missing(self, name: str, seen: bool, pool: AgentPool, now: float, patience: float) -> bool:
        if seen:
            self._absent.pop(name, None)
            return False
        since, _ = self._absent.setdefault(name, (now, patience))
        if min(now, pool.made_after) - since < patience:
            return False
        del self._absent[name]
        return True

    def looks_again(self, now: float) -> bool:
        """Return whether an offer is wanted now, to see that what was missing once is still
        missing."""
        return self.releases.looks_again(now) or any(
            patience <= now - since < patience + LOOK_SECONDS
            for since, patience in self._absent.values()
        )


def is_anothers(known: StoredService, resource: Resource) -> bool:
    """Return whether it belongs to another service or framework that has the same role."""
    return resource.labels.get(SERVICE) != known.service.name and shares_its_role(known)


def as_quarantined(
    agent: OnAgent, resource: Resource, owner: str | None, since: float
) -> Quarantined:
    """Return the entry of the quarantine for an offered resource."""
    return Quarantined(
        id=_name(agent, resource.labels.get(RESOURCE_ID, ""), resource),
        kind="volume" if resource.persistence_id else resource.name,
        size=resource.amount or sum(end - begin + 1 for begin, end in resource.ranges),
        agent_id=agent.agent_id,
        hostname=agent.hostname,
        labels=dict(resource.labels),
        since=since,
        principal=resource.principal,
        owner=owner,
        ip=agent.ip,
    )


def _name(agent: OnAgent, id_: str, resource: Resource) -> str:
    """Return what operators call something that no record explains."""
    return resource.persistence_id or reservation_name(id_, resource.name, agent.agent_id)


def reservation_name(resource_id: str, kind: str, agent_id: str) -> str:
    """Return what operators call a reservation without a volume that no record explains."""
    return f"{resource_id or 'unlabelled'}/{kind}@{agent_id}"
