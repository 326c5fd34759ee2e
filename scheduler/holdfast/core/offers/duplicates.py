"""Hides reserved resources that a host offers although the records have them on another host.

If a machine is cloned with its disk, two agents offer the same reservations and volumes. The same
happens if a machine returns with a new agent id and a new name or address. A reservation on another
host than the recorded one is a *duplicate*. The recorded host always wins.

Every offer passes `remove_from_offers` before any other part of the scheduler sees it. So nothing
is started, changed or destroyed on a clone by accident. Nor is a clone's offer taken as proof that
the original volume is unused. A duplicate is destroyed only if an operator names it, which stores a
*destroy intent*. The duplicates themselves are only in memory, and a new scheduler finds them again
in the offers.

A duplicate is forgotten once its agent's offers have lacked it for a while: a short time if it is
being destroyed, and otherwise a long time. Its *parts* are the `Resource` messages of its cpus,
memory, ports and volumes.

Terms: the *ledger* holds the service's records. A *retired* reservation is one that its pod
instance has left. A *quarantined* volume is reserved for the service, but is in no record.
"""

import hashlib
from collections.abc import Collection, Iterator, Mapping
from dataclasses import dataclass, field, replace
from typing import NamedTuple

from holdfast.core.offers.batch import OfferBatch
from holdfast.core.offers.release_guard import ReleaseGuard
from holdfast.core.offers.unexpected_resources import (
    LONG_ABSENCE_SECONDS,
    RECHECK_SECONDS,
    SHORT_ABSENCE_SECONDS,
    UnexpectedResources,
    quarantine_entry,
)
from holdfast.core.placement.difference import Json
from holdfast.core.placement.owner import POD_LABEL, RESOURCE_ID
from holdfast.core.placement.pool import AgentPool
from holdfast.core.records.ledger import Ledger
from holdfast.core.records.reservations import Reservation
from holdfast.core.volumes.duplicate import (
    ID_PREFIX,
    Duplicate,
    Host,
    advice_on_duplicates,
    is_same_host,
)
from holdfast.core.volumes.quarantined import Quarantined
from holdfast.mesos import operations
from holdfast.mesos.messages import Offer, Resource

INTENT_EXPIRY_SECONDS = 120.0
"""A destroy intent is dropped when its duplicate has been unknown for this long."""

_ID_HASH_DIGITS = 12
"""The number of hexadecimal digits in the id of a duplicate."""


class _Original(NamedTuple):
    """The entry of the records, or of the quarantine, to which an offered resource belongs."""

    key: str
    """The resource id of the reservation, or the persistence id of the quarantined volume."""
    pod: str
    """The name of the pod instance."""
    host: Host
    """The host on which the resource should be."""
    reservation: Reservation | None = None
    """The complete reservation. None for a quarantined volume."""


@dataclass(slots=True)
class _Sightings:
    """The offers in which one duplicate has appeared."""

    last_offer: Offer
    """The latest offer with a part of the duplicate."""
    sample: Resource
    """One part of the duplicate, by which the original is looked up again."""
    hidden: dict[str, list[Resource]] = field(default_factory=dict)
    """The parts that were removed from offers that are not answered yet, by offer id."""
    parts: dict[str, Quarantined] = field(default_factory=dict)
    """All parts that were ever offered, as entries of the quarantine, by the entries' ids."""
    missing_since: float | None = None
    """When the agent's offers first lacked the duplicate, or when its destruction was sent. None
    while the duplicate is offered."""


class DuplicateTracker:
    """The reservations of a service that other hosts than the recorded ones offer."""

    def __init__(self, ledger: Ledger, unexpected: UnexpectedResources) -> None:
        self._ledger = ledger
        self._quarantined: Mapping[str, Quarantined] = unexpected.quarantined
        """The current quarantine, by id. A quarantined volume can have a duplicate too."""
        self._release_guard: ReleaseGuard = unexpected.release_guard
        """Prevents a second UNRESERVE or DESTROY of a resource, which would crash the agent."""
        self._log_lines: list[str] = []
        """The warnings that `take_messages` has not returned yet."""
        self.by_id: dict[str, Duplicate] = {}
        """The duplicates, by their ids."""
        self._sightings: dict[str, _Sightings] = {}
        """The offers of each duplicate, by its id."""
        self._unmatched_intents: dict[str, float] = {}
        """Since when each destroy intent has named an unknown duplicate, by the duplicate's id."""
        self._with_wrong_data: set[str] = set()
        """The ids of the duplicates whose volumes are known to have wrong or outdated data."""

    def record_wrong_data(self, reservation: Reservation) -> None:
        """Record that an instance leaves this reservation because its volumes have the wrong data.

        An operator has chosen the copy on another host, which becomes the recorded one. So this
        reservation will appear as a duplicate, and operators must not be advised to return to it.
        """
        self._with_wrong_data.add(_duplicate_id(reservation.resource_id, reservation.agent_id))

    def remove_from_offers(self, batch: OfferBatch, now: float) -> OfferBatch:
        """Return the offers without the resources that belong on other hosts, and record these."""
        changed: dict[str, Offer] = {}
        for offer in batch.with_reservations.values():
            kept = []
            for resource in offer.resources:
                is_reserved = resource.role == offer.role
                original = self._original_of(resource) if is_reserved else None
                if original is None or is_same_host(original.host, offer):
                    kept.append(resource)
                else:
                    self._record_part(original, offer, resource, now)
            if len(kept) < len(offer.resources):
                changed[offer.id] = replace(offer, resources=tuple(kept))
        if not changed:
            return batch
        return OfferBatch([changed.get(offer.id, offer) for offer in batch])

    def _original_of(self, resource: Resource) -> _Original | None:
        """Return the entry that has the resource, or None if the service does not know it."""
        ledger, index = self._ledger, self._ledger.index
        resource_id = resource.labels.get(RESOURCE_ID, "")
        volume_id = resource.persistence_id or ""
        # While Holdfast takes an instance over from Marathon, its volume still lacks Holdfast's
        # labels. So the persistence id is looked up as well.
        name = index.instance_by_resource.get(resource_id) or index.instance_by_volume.get(
            volume_id
        )
        if name:  # the current reservation of an instance
            reservation = ledger.pods[name].reservation
        elif name := index.move_by_target_resource.get(resource_id):
            # The reservation on another agent to which the instance's data is being copied.
            reservation = ledger.moves[name].target
        elif resource_id in index.retired_by_resource:  # a retired reservation
            retired = ledger.retired[index.retired_by_resource[resource_id]]
            name = retired.pod
            reservation = retired.reservation
        else:
            return self._quarantined_original(volume_id)
        assert reservation is not None
        return _Original(reservation.resource_id, name, Host.of(reservation), reservation)

    def _quarantined_original(self, volume_id: str) -> _Original | None:
        volume = self._quarantined.get(volume_id)
        if volume is None or volume.owner is not None:  # only a foreign volume has an `owner`
            return None
        return _Original(
            volume.id, volume.labels.get(POD_LABEL, "an unknown instance"), Host.of(volume)
        )

    def _record_part(
        self, original: _Original, offer: Offer, resource: Resource, now: float
    ) -> None:
        """Add an offered resource to its duplicate, which is created with its first resource."""
        duplicate_id = _duplicate_id(original.key, offer.agent_id)
        duplicate = self.by_id.get(duplicate_id)
        if duplicate is None:
            duplicate = self._empty_duplicate(duplicate_id, original, offer, now)
            self._sightings[duplicate_id] = _Sightings(offer, resource)
            self._log_lines.append(
                f"{duplicate.host_label} offers a reservation of {original.pod} that is recorded on"
                f" {duplicate.recorded_host_label}. It is kept as {duplicate_id}, and is not used"
            )
        self.by_id[duplicate_id] = _with_part(duplicate, resource, original)
        sightings = self._sightings[duplicate_id]
        sightings.last_offer = offer
        sightings.missing_since = None
        part = quarantine_entry(offer, resource, None, duplicate.since)
        sightings.parts[part.id] = part
        sightings.hidden.setdefault(offer.id, []).append(resource)

    def _empty_duplicate(
        self, duplicate_id: str, original: _Original, offer: Offer, now: float
    ) -> Duplicate:
        return Duplicate(
            id=duplicate_id,
            pod=original.pod,
            host=Host.of(offer),
            location=offer,
            recorded=original.host,
            role=offer.role,
            resource_ids=frozenset(),
            volumes={},
            since=now,
            had_wrong_data=duplicate_id in self._with_wrong_data,
        )

    def take_messages(self) -> list[str]:
        """Return the warnings for the log that have arisen since the last call."""
        lines = self._log_lines
        self._log_lines = []
        return lines

    def advice_by_instance(self) -> dict[str, str]:
        """Return, by instance, how an operator can use its volumes on the duplicate's host."""
        return advice_on_duplicates(
            self.by_id.values(), self._ledger.pods, self._ledger.destroy_intents
        )

    def last_offer(self, duplicate_id: str) -> Offer:
        """Return the latest offer that contained a part of the duplicate."""
        return self._sightings[duplicate_id].last_offer

    def cleanup_operations(self, pool: AgentPool, log_lines: list[str], now: float) -> list[Json]:
        """Return the operations that destroy this agent's duplicates that have a destroy intent.

        `pool` has the agent's offers that are about to be answered. A duplicate that has been
        missing from the offers for long enough is forgotten.
        """
        result: list[Json] = []
        for duplicate_id, duplicate in list(self.by_id.items()):
            if (duplicate.host.agent_id, duplicate.role) != pool.key:
                continue
            sightings = self._sightings[duplicate_id]
            parts: list[Resource] = []
            for offer_id in pool.offer_ids:
                parts += sightings.hidden.get(offer_id, ())
            sightings.hidden = {}
            if not parts:
                self._record_absence(duplicate_id, pool, now)
            elif duplicate_id in self._ledger.destroy_intents:
                result += self._destroy(duplicate, parts, log_lines, now)
        return result

    def _record_absence(self, duplicate_id: str, pool: AgentPool, now: float) -> None:
        """Start the duplicate's timer, or forget the duplicate and its intent when that is due."""
        sightings = self._sightings[duplicate_id]
        if sightings.missing_since is None:
            sightings.missing_since = now
            return
        # The scheduler may have held the offers for a while. `made_after` is when they arrived.
        observed_at = min(now, pool.made_after)
        if observed_at - sightings.missing_since >= self._required_absence(duplicate_id):
            self._forget(duplicate_id)
            if duplicate_id in self._ledger.destroy_intents:
                self._ledger.drop_intent(duplicate_id)

    def _destroy(
        self, duplicate: Duplicate, parts: Collection[Resource], log_lines: list[str], now: float
    ) -> list[Json]:
        """Return the DESTROY and UNRESERVE operations for the offered parts of the duplicate."""
        agent_id = duplicate.host.agent_id
        destroy: list[Json] = []
        unreserve: list[Json] = []
        for part in parts:
            original = self._original_of(part)
            reservation = original.reservation if original is not None else None
            resource_id = part.labels.get(RESOURCE_ID, "")
            if not self._release_guard.try_release(agent_id, resource_id, part, reservation, now):
                continue
            if part.persistence_id:
                destroy.append(part.raw)
                unreserve.append(operations.without_volume(part.raw))
            else:
                unreserve.append(part.raw)
        if not unreserve:
            return []
        self._sightings[duplicate.id].missing_since = now
        log_lines.append(
            f"destroying the duplicate of {duplicate.description} on {duplicate.host_label}, as"
            " ordered by the"
            " operator"
        )
        return operations.accepting(destroy=destroy, unreserve=unreserve)

    def _required_absence(self, duplicate_id: str) -> float:
        """Return for how many seconds the offers must lack a duplicate before it counts as gone."""
        is_being_destroyed = duplicate_id in self._ledger.destroy_intents
        return SHORT_ABSENCE_SECONDS if is_being_destroyed else LONG_ABSENCE_SECONDS

    def offer_needs(self, now: float) -> Iterator[str]:
        """Yield a reason to revive offers for each duplicate whose absence is due for a check."""
        for duplicate_id, sightings in self._sightings.items():
            if sightings.missing_since is None:
                continue
            due = sightings.missing_since + self._required_absence(duplicate_id)
            # Offers are requested only for a few seconds. Each new text causes one REVIVE.
            if due <= now < due + RECHECK_SECONDS:
                yield f"whether {duplicate_id} is gone since {sightings.missing_since}"

    def forget_resolved(self, now: float) -> bool:
        """Forget the duplicates whose original has left the records, or is now on their own host.

        Return whether any was forgotten. The caller then revives offers, because those resources
        must be offered again to be used or quarantined.
        """
        count_before = len(self.by_id)
        # An uninstall drops all records, but must still report the duplicates at its end.
        if self._ledger.uninstalling is None:
            for duplicate_id, duplicate in list(self.by_id.items()):
                original = self._original_of(self._sightings[duplicate_id].sample)
                if original is None or is_same_host(original.host, duplicate.host):
                    self._forget(duplicate_id)
                elif original.host != duplicate.recorded:
                    self.by_id[duplicate_id] = replace(duplicate, recorded=original.host)
        self._drop_expired_intents(now)
        return len(self.by_id) < count_before

    def _drop_expired_intents(self, now: float) -> None:
        """Drop the destroy intents for duplicates that no agent has offered for a while.

        An intent is normally dropped when its duplicate disappears from the offers. If the
        scheduler restarts or the agent fails after the DESTROY, the duplicate is forgotten first,
        and its intent would stay for ever.
        """
        self._unmatched_intents = {
            id_: self._unmatched_intents.get(id_, now)
            for id_ in self._ledger.destroy_intents
            if id_.startswith(ID_PREFIX) and id_ not in self.by_id
        }
        for duplicate_id, since in self._unmatched_intents.items():
            if now - since >= INTENT_EXPIRY_SECONDS:
                self._ledger.drop_intent(duplicate_id)
                self._log_lines.append(
                    f"no agent offers {duplicate_id} any more, so the order to destroy it has ended"
                )

    def has_duplicate_among(self, reserved: Mapping[str, Collection[str]]) -> bool:
        """Return whether an agent other than the recorded one has a reservation of the service.

        `reserved` describes agents that have just joined the cluster. It has, by resource id, the
        ids of the agents that have the resource.
        """
        ledger, index = self._ledger, self._ledger.index
        names = {
            index.instance_by_resource[id_]
            for id_ in index.instance_by_resource.keys() & reserved.keys()
        }
        retired_ids = {
            index.retired_by_resource[id_]
            for id_ in index.retired_by_resource.keys() & reserved.keys()
        }
        reservations = [ledger.pods[name].reservation for name in names]
        reservations += [ledger.retired[id_].reservation for id_ in retired_ids]
        for reservation in reservations:
            if reservation is None:
                continue
            for resource_id in reservation.resource_ids:
                agent_ids = reserved.get(resource_id, ())
                if any(agent_id != reservation.agent_id for agent_id in agent_ids):
                    return True
        return False

    def on_agent_lost(self, agent_id: str) -> None:
        """Forget the duplicates of an agent that Mesos has removed."""
        for duplicate_id, duplicate in list(self.by_id.items()):
            if duplicate.host.agent_id == agent_id:
                self._forget(duplicate_id)

    def clear(self) -> None:
        """Forget all duplicates. Agents may have gone while the scheduler was not subscribed."""
        self.by_id.clear()
        self._sightings.clear()

    def _forget(self, duplicate_id: str) -> None:
        del self.by_id[duplicate_id]
        del self._sightings[duplicate_id]

    def as_quarantined(self) -> dict[str, Quarantined]:
        """Return the parts of all duplicates as entries of the quarantine, by the entries' ids.

        An uninstall of the service drops all records. It then uses this form to show operators what
        remains on the agents.
        """
        entries: dict[str, Quarantined] = {}
        for sightings in self._sightings.values():
            entries |= sightings.parts
        return entries


def _with_part(duplicate: Duplicate, resource: Resource, original: _Original) -> Duplicate:
    """Return the duplicate with one more offered resource."""
    resource_id = resource.labels.get(RESOURCE_ID, "")
    volumes = dict(duplicate.volumes)
    if resource.persistence_id:
        volumes[resource.persistence_id] = resource
        if original.reservation is not None:
            has_recorded_id = resource_id in original.reservation.resource_ids
            duplicate = replace(duplicate, has_other_ids=not has_recorded_id)
    return replace(duplicate, volumes=volumes, resource_ids=duplicate.resource_ids | {resource_id})


def _duplicate_id(original_key: str, agent_id: str) -> str:
    """Return the id by which operators name the duplicate of an original on this agent.

    A second clone has another agent id. So an intent for the first clone never destroys the second.
    """
    digest = hashlib.sha256(f"{original_key} {agent_id}".encode()).hexdigest()
    return ID_PREFIX + digest[:_ID_HASH_DIGITS]
