"""Cleans up or quarantines the offered reservations and volumes that no pod instance uses.

The *ledger* holds the service's records. An offered resource that no instance uses is one of these:

- *Retired*: its instance has left it, as in a replacement, and a `Retired` record describes it. Its
  cpus, memory and ports are unreserved. Its volumes are kept.
- *Quarantined*: it is reserved for the service's role, but no record explains it. It is kept, and
  is shown to operators. The quarantine is only in memory, and is filled from the offers.

A volume is destroyed only if a stored *destroy intent* names it. An operator's command creates the
intent. The scheduler creates one by itself only for an empty volume, or for a *half copy*: the
target of a move to another agent that did not finish.

The scheduler gets no confirmation of a DESTROY or an UNRESERVE, and one offer may lack what another
outstanding offer contains. So a resource counts as gone only after its agent's offers have lacked
it for some time. Only then are its record and its intent dropped.

A quarantined volume that the service itself made for an instance also keeps that instance from
starting, because it may have the newest data. `find_unrecorded_volumes` finds these.

A *pool* is the combined offers of one agent to one role. An *external volume* comes from a Docker
or CSI driver, and a *replicated volume* is an image in Ceph.
"""

from collections.abc import Iterable, Mapping
from dataclasses import dataclass, field, replace
from typing import NamedTuple

from holdfast.core.effects import DropKey
from holdfast.core.instances.ownership import shares_its_role
from holdfast.core.offers.guardrails import record_fault_domain
from holdfast.core.offers.release_guard import ReleaseGuard
from holdfast.core.offers.unmounts import UNMOUNT_SECONDS
from holdfast.core.placement.owner import (
    POD_LABEL,
    RESERVATION_LABEL,
    RESOURCE_ID,
    SERVICE_LABEL,
    foreign_owner,
    role_for,
)
from holdfast.core.placement.pool import AgentPool, PoolKey
from holdfast.core.records.causes import CauseCode
from holdfast.core.records.external_writers import awaits_unmount, may_write
from holdfast.core.records.ledger import Ledger
from holdfast.core.records.pods import Retired
from holdfast.core.records.stored_service import StoredService
from holdfast.core.records.unrecorded import OUTDATED_RECORDS_ADVICE, latest_ids
from holdfast.core.volumes.duplicate import OnAgent
from holdfast.core.volumes.quarantined import Quarantined
from holdfast.mesos import operations
from holdfast.mesos.messages import Json, Resource

SHORT_ABSENCE_SECONDS = 5.0
"""How long the offers must lack a resource that this process has released or quarantined."""

LONG_ABSENCE_SECONDS = 60.0
"""How long the offers must lack any other resource. An ending executor may still hold it."""

HALF_COPY_SECONDS = 120.0
"""How long the offers must lack a half copy. If its agent is cut off and misses the DESTROY, the
master still omits the volume from the offers for 75 s, until it notices the agent's absence. If the
record were dropped in that time, the volume would return into the quarantine and stay there."""

RECHECK_SECONDS = 10.0
"""How long offers are requested after one of these times has passed, to confirm the absence."""

_WHY_DESTROYED = {CauseCode.HALF_COPY: "a half copy", CauseCode.NEVER_STARTED: "where nothing ran"}
"""The reason in the log for destroying a volume, by the cause of its retirement."""


@dataclass(frozen=True, slots=True)
class UnrecordedResource:
    """A volume or a task that the records lack, and that blocks the start of its pod instance."""

    hostname: str
    """The host of the volume or the task. For a task, this may be the id of its agent."""
    reason: str
    """The explanation for operators."""


class _Absence(NamedTuple):
    """The time for which the offers have lacked a resource."""

    since: float
    """When the resource was released, or was first missing."""
    recheck_after: float
    """The seconds after `since` at which offers are requested to confirm the absence."""


@dataclass(slots=True)
class _Cleanup:
    """The arguments and the results of cleaning up one pool."""

    pool: AgentPool
    """The offers."""
    log_lines: list[str]
    """The caller's list of lines for the log."""
    now: float
    """The current time."""
    destroy: list[Json] = field(default_factory=list)
    """The volumes to DESTROY."""
    unreserve: list[Json] = field(default_factory=list)
    """The resources to UNRESERVE."""
    unreserved_names: set[str] = field(default_factory=set)
    """The names of the quarantined resources without a volume that are in `unreserve`."""
    still_present: set[str] = field(default_factory=set)
    """The names of the offered resources that stay quarantined, or whose release is put off."""
    new_absences: dict[str, _Absence] = field(default_factory=dict)
    """The timers that the DESTROY starts, by the id of the retired record or else of the volume."""


class UnexpectedResources:
    """The cleanup of retired reservations, and the quarantine of one service."""

    def __init__(self, ledger: Ledger) -> None:
        self._ledger = ledger
        self.quarantined: dict[str, Quarantined] = {}
        """The quarantine, by name: a persistence id, or the result of `reservation_name`."""
        self._watched: dict[PoolKey, dict[str, None]] = {}
        """By agent and role, an ordered set of the names whose disappearance must be noticed. These
        are the quarantined resources, and the destroyed encrypted volumes without a record."""
        self._absences: dict[str, _Absence] = {}
        """The running timers, by a watched name or by the id of a retired record."""
        self._destroyed: set[str] = set()
        """The ids of the volumes for which this process has sent a DESTROY."""
        self._exited_executors = latest_ids(())
        """A size-limited set of the ids of the executors whose containers and mounts are gone."""
        self.release_guard = ReleaseGuard()
        """Prevents a second UNRESERVE or DESTROY of a resource, which would crash the agent."""
        self._watch_earlier_destroys()

    def _watch_earlier_destroys(self) -> None:
        """Watch the encrypted volumes without a record whose DESTROY was sent before this start.

        Their keys must be deleted once they are gone. An intent's `sent_to` has the agent id and
        the role to which a previous scheduler sent the DESTROY, and is only set for an encrypted
        volume.
        """
        retired_volume_ids: set[str] = set()
        for retired in self._ledger.retired.values():
            retired_volume_ids.update(volume.id for volume in retired.reservation.volumes)
        for volume_id, intent in self._ledger.destroy_intents.items():
            if intent.sent_to is not None and volume_id not in retired_volume_ids:
                self._watch(PoolKey(*intent.sent_to), volume_id)

    def _watch(self, key: PoolKey, name: str) -> None:
        self._watched.setdefault(key, {})[name] = None

    def on_executor_exited(self, executor_id: str | None) -> None:
        """Restart the timer of the executor's retired reservation, which is offered only from now.

        An executor needs time to detach replicated volumes, and holds its resources meanwhile. The
        offers have lacked them for that reason, and not because they are gone.
        """
        if executor_id is None or not self._ledger.replicated.volumes:
            return
        self._exited_executors = latest_ids((*self._exited_executors, executor_id))
        for retired_id, retired in self._ledger.retired.items():
            if retired.former_record.executor_id == executor_id:
                self._absences.pop(retired_id, None)

    # -- Releasing and quarantining offered resources ---------------------------------------------

    def cleanup_operations(self, pool: AgentPool, log_lines: list[str], now: float) -> list[Json]:
        """Return the DESTROY and UNRESERVE operations for a pool, and update the quarantine.

        This also drops the records of the resources that are gone from the agent.
        """
        index = self._ledger.index
        # The agent's region or zone may have changed, so update the records of its instances.
        record_fault_domain(self._ledger, pool)
        cleanup = _Cleanup(pool, log_lines, now)
        for resource_id, resources in pool.reserved.items():
            if (
                resource_id in index.instance_by_resource
                or resource_id in index.move_by_target_resource
            ):
                continue  # an instance has it, or is moving to it
            retired_id = index.retired_by_resource.get(resource_id)
            if retired_id is not None:
                self._clean_retired(cleanup, retired_id, resource_id)
                continue
            for resource in resources:
                self._clean_unrecorded(cleanup, resource_id, resource)
        self._forget_gone_resources(pool, cleanup.still_present, now)
        # The call above stops the timer of each offered resource. The volumes that are destroyed
        # now are still in these offers, so their timers start only after that call.
        self._absences |= cleanup.new_absences
        if not cleanup.unreserve:
            return []
        return operations.accepting(destroy=cleanup.destroy, unreserve=cleanup.unreserve)

    def _clean_retired(self, cleanup: _Cleanup, retired_id: str, resource_id: str) -> None:
        """Release the resources with one id of a retired reservation, except kept volumes."""
        pool, now = cleanup.pool, cleanup.now
        self._update_retired_location(retired_id, pool)
        retired = self._ledger.retired[retired_id]
        reservation = retired.reservation
        if reservation.agent_id == pool.agent_id and awaits_unmount(
            self._ledger, retired.former_record
        ):
            # Only an offer of the complete reservation proves that the container has unmounted its
            # external volumes. So all parts stay reserved until then.
            return
        # An operator can give a retired reservation back to its instance, which may later leave it
        # again. Releasing it then is no repetition, so the guard's key includes the record's id.
        guard_key = f"{resource_id} {retired_id}"
        for resource in pool.reserved[resource_id]:
            # Destroy a volume with an intent, keep any other volume, and unreserve the rest.
            if volume_id := self._volume_to_destroy(resource, None):
                self._destroy(cleanup, volume_id, resource_id, resource, retired)
            elif resource.persistence_id is not None:
                continue  # a volume without a destroy intent
            elif self.release_guard.try_release(
                pool.agent_id, guard_key, resource, reservation, now
            ):
                cleanup.unreserve.append(resource.raw)

    def _update_retired_location(self, retired_id: str, pool: AgentPool) -> None:
        """Store the current agent id, region and zone of an offered retired reservation.

        The old agent id stays while a task may write to an external volume. If the task were
        reconciled with the new id, Mesos would report it as gone although it may still run.
        """
        retired = self._ledger.retired[retired_id]
        updated = replace(retired.reservation, region=pool.region, zone=pool.zone)
        if updated.agent_id != pool.agent_id and not may_write(self._ledger, retired.former_record):
            updated = replace(updated, agent_id=pool.agent_id)
        if updated != retired.reservation:
            pod = replace(retired.former_record, reservation=updated)
            self._ledger.put_retired(replace(retired, former_record=pod))

    def _clean_unrecorded(self, cleanup: _Cleanup, resource_id: str, resource: Resource) -> None:
        """Quarantine a resource that is in no record, or release it if an intent names it.

        1. A volume with an intent is destroyed.
        2. Another resource with an intent, such as cpus, is unreserved.
        3. In a role that other services share, a resource of theirs is ignored.
        4. Anything else is quarantined.
        """
        pool, now = cleanup.pool, cleanup.now
        owner = self._foreign_owner(resource)
        if volume_id := self._volume_to_destroy(resource, owner):
            self._destroy(cleanup, volume_id, resource_id, resource, retired=None)
            return
        name = _quarantine_name(pool, resource)
        if self._has_intent(name, owner):
            # The quarantine keeps the entry until later offers confirm that the resource is gone.
            self._quarantine(pool, name, resource, owner, now)
            self._unreserve_quarantined(cleanup, name, resource_id, resource)
        elif not belongs_to_another_service(self._ledger, resource):
            cleanup.still_present.add(name)
            if self._quarantine(pool, name, resource, owner, now):
                why = "no record knows it" if owner is None else f"it belongs to {owner}"
                cleanup.log_lines.append(
                    f"quarantined {name} on {pool.hostname}: it is reserved for {pool.role}, but"
                    f" {why}. It is kept"
                )

    def _unreserve_quarantined(
        self, cleanup: _Cleanup, name: str, resource_id: str, resource: Resource
    ) -> None:
        """Unreserve a resource without a volume, unless that would repeat a recent UNRESERVE."""
        pool, now = cleanup.pool, cleanup.now
        # Several resources of one pool can have the same name. They are released together.
        if name not in cleanup.unreserved_names:
            if not self.release_guard.try_release(pool.agent_id, resource_id, resource, None, now):
                cleanup.still_present.add(name)
                return
            cleanup.unreserved_names.add(name)
        self._absences[name] = _Absence(now, SHORT_ABSENCE_SECONDS)
        cleanup.unreserve.append(resource.raw)
        cleanup.log_lines.append(
            f"unreserving {name} on {pool.hostname}, as ordered by the operator"
        )

    def _foreign_owner(self, resource: Resource) -> str | None:
        """Return the framework id of a foreign resource, or None if this service reserved it."""
        service = self._ledger.service.name
        return foreign_owner(resource.labels, service, self._ledger.framework.all)

    def _volume_to_destroy(self, resource: Resource, owner: str | None) -> str | None:
        """Return the persistence id if the resource is a volume with an intent, else None."""
        volume_id = resource.persistence_id
        return volume_id if volume_id and self._has_intent(volume_id, owner) else None

    def _has_intent(self, name: str, owner: str | None) -> bool:
        """Return whether an intent has this name and this foreign owner (None for our own)."""
        intent = self._ledger.destroy_intents.get(name)
        return intent is not None and intent.owner == owner

    def _quarantine(
        self, pool: AgentPool, name: str, resource: Resource, owner: str | None, now: float
    ) -> bool:
        """Add the resource to the quarantine. Return False if it is already there."""
        if name in self.quarantined:
            return False
        self.quarantined[name] = quarantine_entry(pool, resource, owner, now)
        self._watch(pool.key, name)
        return True

    def _destroy(
        self,
        cleanup: _Cleanup,
        volume_id: str,
        resource_id: str,
        resource: Resource,
        retired: Retired | None,
    ) -> None:
        """Destroy the volume and unreserve its disk, unless that would repeat a recent DESTROY."""
        pool, now = cleanup.pool, cleanup.now
        reservation = retired.reservation if retired is not None else None
        if not self.release_guard.try_release(
            pool.agent_id, resource_id, resource, reservation, now
        ):
            cleanup.still_present.add(volume_id)
            return
        self._record_destroy(volume_id, pool, is_retired=retired is not None)
        cleanup.destroy.append(resource.raw)
        cleanup.unreserve.append(operations.without_volume(resource.raw))
        why = "as ordered by the operator"
        if retired is None:
            cleanup.new_absences[volume_id] = _Absence(now, SHORT_ABSENCE_SECONDS)
        else:
            is_slow = self._needs_half_copy_wait(retired)
            seconds = HALF_COPY_SECONDS if is_slow else SHORT_ABSENCE_SECONDS
            cleanup.new_absences[retired.id] = _Absence(now, seconds)
            why = _WHY_DESTROYED.get(retired.reason.code, why)
        cleanup.log_lines.append(f"destroying volume {volume_id} on {pool.hostname}, {why}")

    def _record_destroy(self, volume_id: str, pool: AgentPool, is_retired: bool) -> None:
        """Remember the DESTROY. For an encrypted volume, also store in its intent that it was sent.

        The volume's key is deleted once the volume is gone. If this scheduler fails before that,
        its successor learns from the intent which agent to watch.
        """
        ledger = self._ledger
        self._destroyed.add(volume_id)
        key = ledger.keys.known.get(volume_id)
        if key is None or key.service != ledger.service.name:
            return
        ledger.put_intent(
            replace(ledger.destroy_intents[volume_id], sent_to=(pool.agent_id, pool.role))
        )
        if not is_retired:
            self._watch(pool.key, volume_id)

    # -- Forgetting the resources that are gone ---------------------------------------------------

    def _forget_gone_resources(self, pool: AgentPool, still_present: set[str], now: float) -> None:
        """Drop the entries, records and intents of all that the pool has lacked for long enough."""
        watched = self._watched.get(pool.key, {})
        for name in list(watched):
            was_offered = name in self.quarantined or name in self._destroyed
            seconds = SHORT_ABSENCE_SECONDS if was_offered else LONG_ABSENCE_SECONDS
            if self._update_absence(name, name in still_present, pool, now, seconds):
                del watched[name]
                self.quarantined.pop(name, None)
                if name in self._ledger.destroy_intents:
                    self._drop_intent(name)
        for retired_id in self._ledger.index.retired_on_agent(pool.agent_id):
            self._drop_retired_if_gone(self._ledger.retired[retired_id], pool, now)

    def _drop_retired_if_gone(self, retired: Retired, pool: AgentPool, now: float) -> None:
        """Drop a retired record of this agent when its tasks, volumes and resources are gone."""
        ledger, reservation = self._ledger, retired.reservation
        # `task.since` is when the task entered its present state.
        absence = self._absences.get(retired.id)
        if absence is not None and any(absence.since < task.since <= now for task in retired.tasks):
            # A task has changed its state after the timer began. So the resources were missing from
            # the offers because the task held them, and the timer must start again.
            del self._absences[retired.id]

        # The record stays if these offers are for another role, if a volume is to be kept, or if a
        # task may still run or write to an external volume.
        if role_for(ledger.service, reservation.pre_reserved_role) != pool.role:
            return
        if not all(volume.id in ledger.destroy_intents for volume in reservation.volumes):
            return
        if not all(task.dead for task in retired.tasks) or may_write(ledger, retired.former_record):
            return
        is_offered = not pool.reserved.keys().isdisjoint(reservation.resource_ids)
        if self._update_absence(retired.id, is_offered, pool, now, self._required_absence(retired)):
            ledger.drop_retired(retired.id)
            for volume in reservation.volumes:
                self._drop_intent(volume.id)
                self._destroyed.discard(volume.id)

    def _drop_intent(self, name: str) -> None:
        """Drop the intent. Delete the volume's encryption key only if a DESTROY was really sent."""
        if self._ledger.destroy_intents[name].sent_to is not None:
            self._ledger.key_effects.append(DropKey(name))
        self._ledger.drop_intent(name)

    def _needs_half_copy_wait(self, retired: Retired) -> bool:
        """Return whether HALF_COPY_SECONDS applies. An uninstall does not wait that long."""
        return retired.reason.code is CauseCode.HALF_COPY and self._ledger.uninstalling is None

    def _required_absence(self, retired: Retired) -> float:
        """Return for how many seconds the offers must lack a retired reservation.

        The time is long wherever an ending executor may still hold the resources. It is short only
        if this process has sent a DESTROY for each volume.
        """
        pod = retired.former_record
        if self._needs_half_copy_wait(retired):
            return HALF_COPY_SECONDS
        if any(task.unmounting for task in retired.tasks):
            return UNMOUNT_SECONDS  # the executor's resources are offered only after the unmount
        if retired.tasks and self._ledger.spec_of(pod).external_volumes:
            # No unmount is tracked if the volume's driver cuts off old writers by itself. But the
            # unmount still takes time.
            return LONG_ABSENCE_SECONDS
        has_replicated_volumes = bool(pod.mounted_replicated_ids)
        if has_replicated_volumes and pod.executor_id not in self._exited_executors:
            return LONG_ABSENCE_SECONDS  # the executor may still be detaching them
        all_destroyed = all(volume.id in self._destroyed for volume in retired.reservation.volumes)
        return SHORT_ABSENCE_SECONDS if all_destroyed else LONG_ABSENCE_SECONDS

    def _update_absence(
        self, name: str, is_offered: bool, pool: AgentPool, now: float, required_seconds: float
    ) -> bool:
        """Start or stop the timer of a resource. Return whether the resource counts as gone."""
        if is_offered:
            self._absences.pop(name, None)
            return False
        absence = self._absences.setdefault(name, _Absence(now, required_seconds))
        # The scheduler may have held the offers for a while. `made_after` is when they arrived.
        observed_at = min(now, pool.made_after)
        if observed_at - absence.since < required_seconds:
            return False
        del self._absences[name]
        return True

    def needs_offers(self, now: float) -> bool:
        """Return whether offers are needed now, to confirm an absence or to repeat a release."""
        if self.release_guard.needs_offers(now):
            return True
        return any(
            absence.recheck_after <= now - absence.since < absence.recheck_after + RECHECK_SECONDS
            for absence in self._absences.values()
        )

    # -- Finding volumes that show outdated records -----------------------------------------------

    def find_unrecorded_volumes(self, pools: Iterable[AgentPool]) -> dict[str, UnrecordedResource]:
        """Return, by instance, a volume that the service made for it and that the records lack.

        The records are then older than the volume, which may have the instance's newest data. The
        volume is in the quarantine, or in the pools.
        """
        result: dict[str, UnrecordedResource] = {}
        for entry in self.quarantined.values():
            if entry.kind == "volume" and entry.owner is None:
                result |= self._blocked_instance(entry.id, entry.labels, entry.hostname)
        for pool in pools:
            for resource_id, resources in pool.reserved.items():
                if self._ledger.index.has_resource(resource_id):
                    continue
                for resource in resources:
                    volume_id = resource.persistence_id
                    if volume_id and self._foreign_owner(resource) is None:
                        result |= self._blocked_instance(volume_id, resource.labels, pool.hostname)
        return result

    def _blocked_instance(
        self, volume_id: str, labels: Mapping[str, str], hostname: str
    ) -> dict[str, UnrecordedResource]:
        """Return the instance that a volume without a record blocks, with the reason, or nothing.

        A volume that the service dropped from its records on purpose (`given_up`) blocks nothing.
        Holdfast 0.1.0 did not store such decisions, so its volumes block nothing either. They are
        recognized by their lack of the label `reservation`.
        """
        if POD_LABEL not in labels or RESERVATION_LABEL not in labels:
            return {}
        if labels.get(RESOURCE_ID) in self._ledger.given_up:
            return {}
        name = labels[POD_LABEL]
        reason = (
            f"no record knows volume {volume_id} of {name}: the records are older than it,"
            f" and it may have the newest data. To use it, {OUTDATED_RECORDS_ADVICE}. To start"
            " the instance"
            f" WITHOUT that data, type `holdfast volumes forget {volume_id}`"
        )
        return {name: UnrecordedResource(hostname, reason)}


def belongs_to_another_service(stored: StoredService, resource: Resource) -> bool:
    """Return whether the resource belongs to another service or framework in a shared role."""
    return resource.labels.get(SERVICE_LABEL) != stored.service.name and shares_its_role(stored)


def quarantine_entry(
    agent: OnAgent, resource: Resource, owner: str | None, since: float
) -> Quarantined:
    """Return the entry for an offered resource. `owner` is a foreign framework's id, or None."""
    return Quarantined(
        id=_quarantine_name(agent, resource),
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


def _quarantine_name(agent: OnAgent, resource: Resource) -> str:
    """Return the name by which operators refer to a resource that is in no record."""
    if resource.persistence_id:
        return resource.persistence_id
    return reservation_name(resource.labels.get(RESOURCE_ID, ""), resource.name, agent.agent_id)


def reservation_name(resource_id: str, kind: str, agent_id: str) -> str:
    """Return that name for a resource other than a volume. `kind` is `cpus`, `mem` or the like."""
    return f"{resource_id or 'unlabelled'}/{kind}@{agent_id}"
