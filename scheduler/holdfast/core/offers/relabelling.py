"""Changes the key of the id label on old reservations, in a role that other frameworks share.

Releases before 0.17.0 labelled a reservation with the *old key* `resource_id`. dcos-commons before
0.57.3 destroys foreign volumes with that key if they are offered to it. So in a shared role the
scheduler *relabels* the reservation: it replaces that key with the *new key*, by calls to the
master's operator API. The label's value, the resource id, stays the same.

A reservation can only be relabelled while nothing uses it, which an offer proves. The core holds
its offers until the master has responded, because a declined offer would go to the other
frameworks. Whatever the response is, the pod instance then starts on the labels that are offered.

The *ledger* holds the service's records. A reservation is in the record of an instance (`Pod`), or
in a `Retired` record if the instance has left it and only its volumes are kept.
"""

from collections.abc import Callable, Sequence
from dataclasses import replace
from typing import NamedTuple

from holdfast.core.effects import Decline, Relabel
from holdfast.core.events import RelabelAnswered
from holdfast.core.offers.held_offers import HeldOffers
from holdfast.core.outbox import Outbox
from holdfast.core.placement.evaluate import missing_parts
from holdfast.core.placement.owner import MARATHON_GUARD_LABEL
from holdfast.core.placement.pool import AgentPool, group_into_pools
from holdfast.core.records.ledger import Ledger
from holdfast.core.records.pods import Pod, Retired
from holdfast.core.records.reservations import Reservation
from holdfast.mesos import operations
from holdfast.mesos.messages import NEW_KEY, RESOURCE_ID, Json, Resource

HOLD_SECONDS = 10.0
"""The longest time that offers are held for a response."""


class _OpenRequest(NamedTuple):
    """A request to relabel one reservation, to which the master has not responded yet."""

    reservation: Reservation
    """The reservation as it was before the request."""
    agent_id: str
    """The agent that offered the reservation."""
    sent_at: float
    """When the request was sent."""


class Relabelling:
    """The attempts to relabel reservations.

    A failed attempt must not hold up every offer. So each resource id gets one attempt, and the
    next one only after its instance has been launched again, with a new executor id.
    """

    def __init__(
        self, ledger: Ledger, outbox: Outbox, offers: HeldOffers, new_id: Callable[[], str]
    ) -> None:
        self._ledger = ledger
        self._outbox = outbox
        """Collects the requests, calls and log lines, which are sent later."""
        self._offers = offers
        """The offers that are not answered yet."""
        self._new_id = new_id
        """Returns a new id for a request."""
        self._open_requests: dict[str, _OpenRequest] = {}
        """The requests without a response, by request id."""
        self._tried_after: dict[str, str] = {}
        """By resource id, the id of the instance's last executor at the time of the attempt."""

    def relabel_and_hold_offers(self, now: float) -> bool:
        """Request the relabelling of offered reservations. Return whether the offers must wait."""
        if self._ledger.service.shared_role is None:
            return False
        for pool in group_into_pools(self._offers.current_group()).values():
            for resource_id in pool.reserved:
                record = self._record_with(resource_id)
                if record is not None:
                    self._relabel_if_idle(record, pool, now)
        return any(now < request.sent_at + HOLD_SECONDS for request in self._open_requests.values())

    def _relabel_if_idle(self, record: Pod | Retired, pool: AgentPool, now: float) -> None:
        """Request the new key where the offers (`pool`) show the old one, and update the record."""
        is_idle = isinstance(record, Retired) or all(task.dead for task in record.tasks)
        if record.reservation is None or not is_idle:
            return
        # Correct the record, so that it has the keys that the offers show.
        reservation = pool.with_offered_keys(record.reservation)
        calls = self._take_due_calls(record, reservation, pool)
        if calls:
            request_id = self._new_id()
            self._open_requests[request_id] = _OpenRequest(reservation, pool.agent_id, now)
            # The master may apply the call while the agent misses it. `relabelling` records that
            # the agent may have either key, until the next launch proves which.
            reservation = replace(reservation, relabelling=True)
            self._outbox.send(Relabel(request_id, pool.agent_id, calls))
            name = _pod_of(record).name
            self._outbox.log(f"relabelling the reservation of {name} on {pool.hostname}")
        if reservation != record.reservation:
            self._store_reservation(record, reservation)

    def _take_due_calls(
        self, record: Pod | Retired, reservation: Reservation, pool: AgentPool
    ) -> tuple[Json, ...]:
        """Return a call for each resource id that is due for an attempt, and record the attempts.

        The volumes come first, except those that are about to be destroyed. The cpus, memory and
        ports follow only if an instance still has them, and the complete reservation is offered.
        """
        to_destroy = self._ledger.destroy_intents
        ids = [volume.resource_id for volume in reservation.volumes if volume.id not in to_destroy]
        if isinstance(record, Pod) and not missing_parts(
            reservation, pool.offered_parts(reservation)
        ):
            ids.append(reservation.resource_id)
        last_executor_id = _pod_of(record).executor_id or ""
        calls = []
        for resource_id in ids:
            if resource_id not in pool.reserved:
                continue
            with_old_key = [part for part in pool.reserved[resource_id] if not part.new_key]
            if not with_old_key:
                # Allow another attempt: the old key returns if the agent has missed the call.
                self._tried_after.pop(resource_id, None)
            elif self._tried_after.get(resource_id) != last_executor_id:
                self._tried_after[resource_id] = last_executor_id
                calls.append(_relabel_call(pool, with_old_key))
        return tuple(calls)

    def on_relabel_response(self, event: RelabelAnswered) -> None:
        """Handle the master's response to a request."""
        request = self._open_requests.pop(event.id, None)
        if request is None:
            return
        if not event.no_effect:  # some labels may have changed
            self._decline_offers_of(request.agent_id)
        if event.refusal:
            self._on_failure(request, event)

    def _decline_offers_of(self, agent_id: str) -> None:
        """Decline the agent's offers, whose labels are outdated. Their RESCIND may arrive later."""
        offer_ids = tuple(
            offer.id for offer in self._offers.current_group() if offer.agent_id == agent_id
        )
        if offer_ids:
            self._offers.drop(offer_ids)
            self._outbox.send(Decline(offer_ids, 0.0))

    def _on_failure(self, request: _OpenRequest, event: RelabelAnswered) -> None:
        """Log the failure. If certainly no label has changed, reset `relabelling` as it was."""
        record = self._record_with(request.reservation.resource_id)
        if record is None or record.reservation is None:
            return
        reservation = record.reservation
        subject = f"the reservation of {_pod_of(record).name} on {reservation.hostname}"
        self._outbox.log(f"cannot relabel {subject}: {event.refusal}. It is kept", warning=True)
        still_open = {other.reservation.resource_id for other in self._open_requests.values()}
        if event.no_effect and reservation.resource_id not in still_open:
            self._store_reservation(
                record, replace(reservation, relabelling=request.reservation.relabelling)
            )

    def _record_with(self, resource_id: str) -> Pod | Retired | None:
        """Return the record whose reservation has this resource id, or None."""
        ledger = self._ledger
        name = ledger.index.instance_by_resource.get(resource_id)
        if name is not None:
            return ledger.pods[name]
        retired_id = ledger.index.retired_by_resource.get(resource_id, "")
        return ledger.retired.get(retired_id)

    def _store_reservation(self, record: Pod | Retired, reservation: Reservation) -> None:
        """Store the record with this reservation."""
        pod = replace(_pod_of(record), reservation=reservation)
        if isinstance(record, Retired):
            self._ledger.put_retired(replace(record, former_record=pod))
        else:
            self._ledger.put_pod(pod)


def _relabel_call(pool: AgentPool, parts: Sequence[Resource]) -> Json:
    """Return the call that gives the new key to these resources, which have one resource id."""
    first = parts[0]
    labels = {NEW_KEY if key == RESOURCE_ID else key: value for key, value in first.labels.items()}
    if first.name != "disk":
        labels |= MARATHON_GUARD_LABEL  # keeps Marathon's apps off idle cpus, memory and ports
    relabelled = operations.reservation(role=pool.role, principal=first.principal, labels=labels)
    return operations.relabel(pool.agent_id, [part.raw for part in parts], relabelled)


def _pod_of(record: Pod | Retired) -> Pod:
    """Return the instance's record. A `Retired` has it as it was when the instance left."""
    return record.former_record if isinstance(record, Retired) else record
