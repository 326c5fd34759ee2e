"""Takes out of the offers what the records have on another host: the recorded host wins.

Every offer passes `screen` before any other part of the core sees it. So nothing can be started,
resized, copied, relabelled or destroyed on a cloned machine, and its offers prove nothing about the
original. Duplicates are not stored: after a takeover the offers show them again.
"""

import hashlib
from collections.abc import Collection, Iterator, Mapping
from dataclasses import dataclass, field, replace
from typing import NamedTuple

from holdfast.core.offers.batch import OfferBatch
from holdfast.core.offers.releases import Releases
from holdfast.core.offers.unexpected_resources import (
    GONE_SECONDS,
    LOOK_SECONDS,
    UNSEEN_SECONDS,
    UnexpectedResources,
    as_quarantined,
)
from holdfast.core.placement.difference import Json
from holdfast.core.placement.owner import POD, RESOURCE_ID
from holdfast.core.placement.pool import AgentPool
from holdfast.core.records.ledger import Ledger
from holdfast.core.records.pods import Reservation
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

LAPSE_SECONDS = 120.0
"""An order to destroy a duplicate is dropped when no agent has offered it for this long."""


class _Record(NamedTuple):
    """What the records, or the quarantine, know about an offered resource."""

    key: str
    """The id of the reservation, or of the quarantined volume."""
    pod: str
    host: Host
    reservation: Reservation | None = None


@dataclass(slots=True)
class _Offered:
    """What the agent of a duplicate has offered."""

    offer: Offer
    """Its last offer with a part of the duplicate."""
    sample: Resource
    """A part of the duplicate, by which its record is found."""
    withheld: dict[str, list[Resource]] = field(default_factory=dict)
    """The parts that were taken out of unanswered offers, by offer id."""
    parts: dict[str, Quarantined] = field(default_factory=dict)
    """All parts that it has offered, by the names that they have without a record."""
    missing_since: float | None = None


class Duplicates:
    """The reservations of a service that other hosts than the recorded ones offer."""

    def __init__(self, ledger: Ledger, unexpected: UnexpectedResources) -> None:
        self._ledger = ledger
        self._quarantined: Mapping[str, Quarantined] = unexpected.quarantined
        self._releases: Releases = unexpected.releases
        self._messages: list[str] = []
        self.known: dict[str, Duplicate] = {}
        self._offered: dict[str, _Offered] = {}
        self._orders_without_duplicate: dict[str, float] = {}
        self._with_wrong_data: set[str] = set()

    def note_wrong_data(self, held: Reservation) -> None:
        """An instance leaves this host, whose duplicate must not be advised as the original."""
        self._with_wrong_data.add(_duplicate_id(held.resource_id, held.agent_id))

    def screen(self, batch: OfferBatch, now: float) -> OfferBatch:
        """Return the offers without the resources that belong on other hosts."""
        changed: dict[str, Offer] = {}
        for offer in batch.reserved.values():
            own = []
            for resource in offer.resources:
                record = self._record_of(resource) if resource.role == offer.role else None
                if record is None or is_same_host(record.host, offer):
                    own.append(resource)
                else:
                    self._withhold(record, offer, resource, now)
            if len(own) < len(offer.resources):
                changed[offer.id] = replace(offer, resources=tuple(own))
        if not changed:
            return batch
        return OfferBatch([changed.get(offer.id, offer) for offer in batch])

    def _record_of(self, resource: Resource) -> _Record | None:
        ledger, index = self._ledger, self._ledger.index
        resource_id = resource.labels.get(RESOURCE_ID, "")
        volume_id = resource.persistence_id or ""
        # Marathon's volumes lack our labels until they are adopted.
        if name := index.holders.get(resource_id) or index.volumes.get(volume_id):
            held = ledger.pods[name].reservation
        elif name := index.targets.get(resource_id):
            held = ledger.moves[name].target
        elif resource_id in index.left:
            left = ledger.retired[index.left[resource_id]]
            name, held = left.pod, left.reservation
        elif (item := self._quarantined.get(volume_id)) is not None and item.owner is None:
            return _Record(item.id, item.labels.get(POD, "an unknown instance"), Host.of(item))
        else:
            return None
        assert held is not None
        return _Record(held.resource_id, name, Host.of(held), held)

    def _withhold(self, record: _Record, offer: Offer, resource: Resource, now: float) -> None:
        id_ = _duplicate_id(record.key, offer.agent_id)
        duplicate = self.known.get(id_)
        if duplicate is None:
            host = Host.of(offer)
            duplicate = Duplicate(
                id_, record.pod, host, record.host, offer.role, frozenset(), {}, now
            )
            duplicate = replace(duplicate, had_wrong_data=id_ in self._with_wrong_data)
            self._offered[id_] = _Offered(offer, resource)
            self._messages.append(
                f"{duplicate.where} offers a reservation of {record.pod} that is recorded on"
                f" {duplicate.recorded_where}. It is kept as {id_}, and is not used"
            )
        volumes, resource_id = dict(duplicate.volumes), resource.labels.get(RESOURCE_ID, "")
        if resource.persistence_id:
            volumes[resource.persistence_id] = resource
            if record.reservation is not None:
                is_recorded = resource_id in record.reservation.resource_ids
                duplicate = replace(duplicate, has_other_ids=not is_recorded)
        resource_ids = duplicate.resource_ids | {resource_id}
        self.known[id_] = replace(duplicate, volumes=volumes, resource_ids=resource_ids)
        offered = self._offered[id_]
        offered.offer, offered.missing_since = offer, None
        part = as_quarantined(offer, resource, None, duplicate.since)
        offered.parts[part.id] = part
        offered.withheld.setdefault(offer.id, []).append(resource)

    def take_messages(self) -> list[str]:
        """Return what is to be logged since the last call."""
        messages, self._messages = self._messages, []
        return messages

    def advice(self) -> dict[str, str]:
        """Return, by pod instance, how to use its volumes that another host offers."""
        return advice_on_duplicates(self.known.values(), self._ledger.pods, self._ledger.intents)

    def last_offer(self, id_: str) -> Offer:
        """Return the last offer of the agent that has this duplicate."""
        return self._offered[id_].offer

    def clean(self, pool: AgentPool, decisions: list[str], now: float) -> list[Json]:
        """Return the operations that destroy the duplicates on this agent that an operator has
        named. Forget those that the agent no longer has."""
        result: list[Json] = []
        for id_, duplicate in list(self.known.items()):
            if (duplicate.host.agent_id, duplicate.role) != pool.key:
                continue
            offered = self._offered[id_]
            withheld, offered.withheld = offered.withheld, {}
            parts = [each for offer_id in pool.offer_ids for each in withheld.get(offer_id, ())]
            if parts and id_ in self._ledger.intents:
                result += self._destroy(duplicate, parts, decisions, now)
            elif parts:
                continue
            elif offered.missing_since is None:
                offered.missing_since = now
            elif min(now, pool.made_after) - offered.missing_since >= self._patience(id_):
                self._forget(id_)
                if id_ in self._ledger.intents:
                    self._ledger.drop_intent(id_)
        return result

    def _destroy(
        self, duplicate: Duplicate, parts: Collection[Resource], decisions: list[str], now: float
    ) -> list[Json]:
        destroy, unreserve = [], []
        for part in parts:
            record = self._record_of(part)
            whole = record.reservation if record is not None else None
            key = part.labels.get(RESOURCE_ID, "")
            if not self._releases.may_release(duplicate.host.agent_id, key, part, whole, now):
                continue
            if part.persistence_id:
                destroy.append(part.raw)
                unreserve.append(operations.without_volume(part.raw))
            else:
                unreserve.append(part.raw)
        if not unreserve:
            return []
        self._offered[duplicate.id].missing_since = now
        decisions.append(
            f"destroying the duplicate of {duplicate.what} on {duplicate.where}, as ordered by the"
            " operator"
        )
        return operations.accepting(destroy=destroy, unreserve=unreserve)

    def _patience(self, id_: str) -> float:
        """Return how long a duplicate must be missing from the offers to count as gone."""
        return GONE_SECONDS if id_ in self._ledger.intents else UNSEEN_SECONDS

    def needs(self, now: float) -> Iterator[str]:
        """Yield a key for each duplicate whose absence an offer has to confirm now."""
        for id_, offered in self._offered.items():
            if offered.missing_since is None:
                continue
            due = offered.missing_since + self._patience(id_)
            if due <= now < due + LOOK_SECONDS:
                yield f"whether {id_} is gone since {offered.missing_since}"

    def follow_records(self, now: float) -> bool:
        """Forget the duplicates whose record has gone, or has moved to their host.

        Return whether there were any: their agents must then offer them again.
        """
        count = len(self.known)
        # An uninstall drops all records, and reports the duplicates at its end.
        for id_ in list(self.known) if self._ledger.uninstalling is None else ():
            duplicate, record = self.known[id_], self._record_of(self._offered[id_].sample)
            if record is None or is_same_host(record.host, duplicate.host):
                self._forget(id_)
            elif record.host != duplicate.recorded:
                self.known[id_] = replace(duplicate, recorded=record.host)
        self._drop_lapsed_orders(now)
        return len(self.known) < count

    def _drop_lapsed_orders(self, now: float) -> None:
        """Nothing shows that such an order is done if the scheduler or the agent has failed."""
        waiting = {
            id_: self._orders_without_duplicate.get(id_, now)
            for id_ in self._ledger.intents
            if id_.startswith(ID_PREFIX) and id_ not in self.known
        }
        self._orders_without_duplicate = waiting
        for id_, since in waiting.items():
            if now - since >= LAPSE_SECONDS:
                self._ledger.drop_intent(id_)
                self._messages.append(
                    f"no agent offers {id_} any more, so the order to destroy it has ended"
                )

    def is_any_among(self, reserved: Mapping[str, Collection[str]]) -> bool:
        """Return whether an agent other than the recorded one has a reservation of the service.

        `reserved` has, by resource id, the ids of the agents that have the resource.
        """
        ledger, index = self._ledger, self._ledger.index
        names = {index.holders[id_] for id_ in index.holders.keys() & reserved.keys()}
        retired = {index.left[id_] for id_ in index.left.keys() & reserved.keys()}
        held = [ledger.pods[name].reservation for name in names]
        held += [ledger.retired[id_].reservation for id_ in retired]
        return any(
            agent_id != each.agent_id
            for each in held
            if each is not None
            for resource_id in each.resource_ids
            for agent_id in reserved.get(resource_id, ())
        )

    def agent_lost(self, agent_id: str) -> None:
        """Forget the duplicates of an agent that Mesos has removed."""
        for id_ in [id_ for id_, each in self.known.items() if each.host.agent_id == agent_id]:
            self._forget(id_)

    def clear(self) -> None:
        """Forget all duplicates. Agents may have gone while the scheduler was not subscribed."""
        self.known.clear()
        self._offered.clear()

    def _forget(self, id_: str) -> None:
        del self.known[id_]
        del self._offered[id_]

    def as_quarantined(self) -> dict[str, Quarantined]:
        """Return the parts of the duplicates as they are listed once their records are gone."""
        return {name: part for each in self._offered.values() for name, part in each.parts.items()}


def _duplicate_id(key: str, agent_id: str) -> str:
    """A machine that is cloned again has a new agent id, so an earlier order does not name it."""
    return ID_PREFIX + hashlib.sha256(f"{key} {agent_id}".encode()).hexdigest()[:12]
