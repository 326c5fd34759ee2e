"""Keeps the images in Ceph in line with the records of a service's replicated volumes.

A replicated volume is an image in a Ceph pool, and a *storage* (or storage class) is the operator's
name for such a pool. The core does no input or output. So `StorageRunner` puts each request into
the outbox as an `AskStorage` effect, and gets the response later as a `StorageAnswered` event.

There are two kinds of request:

- An *inspection* lists a storage's health and images. Each storage in use is inspected regularly.
  The images' *claims* (metadata with the owner and the last launch) then correct the records.
- A *change* creates, grows, snapshots, flattens or removes one image. `changes.py` decides which
  change a volume needs. To *flatten* a clone is to copy its original's data into it.

The runner's own state is not stored. Each request may be repeated, so a new scheduler simply
inspects the storages, and derives the changes again from the ledger: the records in memory.

The runner is also the entry for starts: `ensure_volumes` gives an instance its volumes, or says why
it must wait. And if an agent could not attach a volume, `handle_attach_failures` moves the instance
to another agent, where it starts after a new inspection.
"""

import math
from collections.abc import Callable, Collection, Iterable, Mapping
from dataclasses import dataclass, field, replace

from immutables import Map

from holdfast.agent.ceph.rules import requests
from holdfast.agent.ceph.rules.faults import Fault
from holdfast.agent.ceph.rules.state import ImageState, PoolState, StorageState, why_unfit
from holdfast.core.effects import AskStorage
from holdfast.core.events import StorageAnswered
from holdfast.core.outbox import Outbox
from holdfast.core.records.kept_volume_kind import storage_classes_of
from holdfast.core.records.ledger import Ledger
from holdfast.core.records.replicated import ObservedStorage, ReplicatedVolume, StorageFailure
from holdfast.core.replicated.changes import next_change, record_after_change, refreshed_record
from holdfast.core.replicated.claim_corrections import (
    drop_rebuild_counts,
    is_relevant_image,
    update_record_from_claim,
)
from holdfast.core.replicated.encryption import drop_key
from holdfast.core.replicated.failover import AttachFailureHandler
from holdfast.core.replicated.guardrails import volume_creation_breach
from holdfast.core.replicated.hanging_writes import is_pool_full
from holdfast.core.replicated.lost_restores import hold_doubtful_volumes
from holdfast.core.replicated.move_copies import why_newest_data_may_be_elsewhere
from holdfast.core.replicated.search import LostVolumeSearch, allowed_storage_classes
from holdfast.core.replicated.supply import supply_volumes, why_image_missing
from holdfast.service.model import PodSpec

INSPECT_SECONDS = 20.0
"""The time between two inspections of a storage that works."""

RETRY_SECONDS = 5.0
"""The pause after a failed request, and the time between two scans of all volumes' records."""

RESPONSE_SECONDS = 15.0
"""The state in a response counts as observed at most this long after the request was sent.

A response that took a minute may show the state of a minute ago, so it must not count as fresh."""

INSPECTION_TIMEOUT_SECONDS = 120.0
"""After this time without a response, an inspection counts as failed."""

CHANGE_TIMEOUT_SECONDS = 300.0
"""After this time without a response, a change counts as failed."""

SLOW_CHANGE_TIMEOUT_SECONDS = 3600.0
"""The same for the `_SLOW_CHANGES`."""

FLATTEN_LIMIT_SECONDS = 3000.0
"""A flatten that ends without a result after this time has met its time limit, and is continued."""

FILLING_FROM_SHARE = 0.8
"""The used share of a pool from which it counts as *filling*, that is, nearly full."""

FILLING_UNTIL_SHARE = 0.75
"""The used share below which a filling pool no longer counts as filling."""

MAX_PENDING_CHANGES = 3
"""How many changes may be in flight. At most one of them is a flatten, and one a removal."""

_SLOW_CHANGES = (requests.Flatten, requests.Remove)
"""The changes that take long on a large image."""

_POOL_INACTIVE = "parts of its pool take no reads or writes. `ceph health detail` tells why"
"""The message for an inspection that reports the pool's health, but no images and no error."""


@dataclass(slots=True)
class _PendingRequest:
    """A request to a storage that has no response yet."""

    storage: str
    request: requests.Request
    sent_at: float
    changed_ids: set[str] = field(default_factory=set)
    """The volumes that were changed since `sent_at`. An inspection may show their older state."""

    @property
    def timeout_seconds(self) -> float:
        if isinstance(self.request, requests.Inspect):
            return INSPECTION_TIMEOUT_SECONDS
        if isinstance(self.request, _SLOW_CHANGES):
            return SLOW_CHANGE_TIMEOUT_SECONDS
        return CHANGE_TIMEOUT_SECONDS


class StorageRunner:
    """The part of the core that sends one service's requests to Ceph, and handles the responses."""

    def __init__(
        self,
        ledger: Ledger,
        outbox: Outbox,
        new_id: Callable[[], str],
        users_by_class: Mapping[str, Collection[str] | None],
    ) -> None:
        """`users_by_class` has the services that may use each storage class; None means all."""
        self._ledger = ledger
        self._outbox = outbox
        self._new_id = new_id
        self._records = ledger.replicated
        """The volumes' records, and the last observed state of their storages."""
        self._storages_in_use = _storages_in_use(ledger)
        """The storages that are inspected regularly. Without any, the runner does nothing."""
        self._records.forget_storages_except(self._storages_in_use)

        allowed_storages = allowed_storage_classes(ledger.service.name, users_by_class)
        self._search = LostVolumeSearch(ledger, self._storages_in_use, allowed_storages)
        """Adds further storages to inspect, if the records were lost."""
        self._changed_instances = ledger.changes.follow() if self._storages_in_use else {}
        """The names of the instances that have changed since the last step. The ledger fills it."""
        self._attach_failures = (
            AttachFailureHandler(ledger, outbox, new_id) if self._storages_in_use else None
        )
        """Moves instances off the agents that cannot attach their volumes."""
        self._framework_id = ledger.framework_id
        """The framework id that the runner has last seen."""

        self._pending: dict[str, _PendingRequest] = {}
        """The requests in flight, by request id."""
        self._next_inspection_at: dict[str, float] = {}
        """By storage, when its next inspection is due. Without an entry it is due immediately."""
        self._listing_requested_at: dict[str, float] = {}
        """By storage, when the last inspection was sent that has listed its images."""
        self._retry_at: dict[str, float] = {}
        """By volume id, the earliest time for the volume's next change."""
        self._failed_changes: dict[str, set[requests.Change]] = {}
        """By volume id, the changes that have failed. The volume's other changes go first."""
        self._next_full_scan_at = 0.0
        """When all volumes are checked again for due changes."""
        self._attach_failed_at: dict[str, float] = {}
        """By instance name, when an attach has failed. A later inspection removes the entry."""
        self.waiting_instances: set[str] = set()
        """The names of the instances whose start is decided again after the next response."""

    # -- calls from other parts of the core -------------------------------------------------------

    def ensure_volumes(self, instance: str, spec: PodSpec, now: float) -> str | None:
        """Request the missing volumes. Return why the instance cannot start; None if it can.

        1. Wait if outdated records may hide newer data in another storage. This also concerns an
           instance with local volumes, whose data a move may have copied into Ceph.
        2. After a loss of the records, wait until all storages were searched for its volumes.
        3. After a failed attach, wait for an inspection, which shows whether the storage works.
        4. Let `supply_volumes` keep, find or request each volume.
        """
        if not self._storages_in_use:
            return None
        why_elsewhere = why_newest_data_may_be_elsewhere(self._ledger, instance, spec)
        if why_elsewhere or spec.replicated_volumes or self._records.of_pod(instance):
            self.waiting_instances.add(instance)
        if why_elsewhere:
            return why_elsewhere
        if not spec.replicated_volumes:
            return None
        if why := self._search.why_instance_waits(instance):
            return why
        if instance in self._attach_failed_at:
            return "its volume could not be attached, so its storage is checked first"

        pod_before = self._ledger.pods.get(instance)
        why = supply_volumes(self._ledger, instance, spec, self._new_id, now)
        if why is None and self._ledger.pods.get(instance) is not pod_before:
            # The instance has got an existing volume that the records lacked. First-time tasks must
            # not run on its data, so the caller must decide again which tasks start.
            return "it continues with a volume that was found in its storage"
        return why

    def ensure_listed_since(self, storage: str, since: float) -> bool:
        """Return whether an inspection sent at or after `since` has listed the storage's images.

        If not, the next inspection becomes due immediately.
        """
        if self._listing_requested_at.get(storage, -math.inf) >= since:
            return True
        self._next_inspection_at.pop(storage, None)
        return False

    def handle_attach_failures(self, now: float) -> bool:
        """Handle failed attaches and a new framework id. Call this before starts are decided.

        Return whether an attach has newly failed.
        """
        if self._attach_failures is None:
            return False
        if self._framework_id != self._ledger.framework_id:  # All claims must name the new id.
            self._framework_id = self._ledger.framework_id
            self._recheck_volumes_and_starts()
        failed_instances = self._attach_failures.handle_new_failures(now)
        for instance in failed_instances:
            self._attach_failed_at[instance] = now
        return bool(failed_instances)

    def step(self, now: float) -> None:
        """Fail the requests that have timed out, and send the requests that are due."""
        if not self._storages_in_use:
            return
        for request_id, pending in list(self._pending.items()):
            if now - pending.sent_at > pending.timeout_seconds:
                timeout = StorageAnswered(request_id, "", None, Fault.UNREACHABLE, "no answer")
                self.on_response(timeout, now)
        self._send_due_inspections(now)
        self._send_due_changes(self._take_volumes_to_check(now), now)

    def on_response(self, event: StorageAnswered, now: float) -> None:
        """Handle the response to a request. A response that is not awaited is ignored."""
        pending = self._pending.pop(event.id, None)
        if pending is None:
            return
        request = pending.request
        # A change has succeeded if its response has the new state of the image.
        if isinstance(request, requests.Inspect):
            self._on_inspection_ended(pending, event, now)
            self._records.forget_storages_except(self._storages_in_use | self._search.unsearched)
        elif isinstance(event.state, ImageState):
            self._on_change_made(pending.storage, request, event.state, now)
        elif _has_flatten_met_time_limit(pending, event, now):
            self._outbox.log(f"the copy into volume {request.volume_id} takes long, and goes on")
        else:
            self._on_change_failed(request, event, now)
        self._recheck_volumes_and_starts()

    def _recheck_volumes_and_starts(self) -> None:
        """Make the scan of all volumes due, and have the waiting starts decided again."""
        self._next_full_scan_at = 0.0
        for instance in sorted(self.waiting_instances):
            self._ledger.changes.mark_changed(instance)
        self.waiting_instances.clear()

    # -- sending requests -------------------------------------------------------------------------

    def _send_due_inspections(self, now: float) -> None:
        """Inspect each storage that is due. After a failed attach, all storages are due."""
        being_inspected = {
            pending.storage
            for pending in self._pending.values()
            if isinstance(pending.request, requests.Inspect)
        }
        storages = self._storages_in_use | self._search.classes_to_inspect()
        for storage in sorted(storages - being_inspected):
            if self._attach_failed_at or now >= self._next_inspection_at.get(storage, 0.0):
                volumes = self._records.volumes.values()
                volume_ids = sorted(volume.id for volume in volumes if volume.storage == storage)
                self._send(storage, requests.Inspect(tuple(volume_ids)), now)

    def _take_volumes_to_check(self, now: float) -> list[str]:
        """Return the ids of all volumes if a full scan is due, else those of changed instances."""
        volume_ids: list[str] = []
        if now >= self._next_full_scan_at:
            volume_ids = sorted(self._records.volumes)
            self._next_full_scan_at = now + RETRY_SECONDS
        else:
            for instance in self._changed_instances:
                for volume in self._records.of_pod(instance):
                    volume_ids.append(volume.id)
        self._changed_instances.clear()
        return volume_ids

    def _send_due_changes(self, volume_ids: Iterable[str], now: float) -> None:
        """Update the record of each volume, and send its next change if its storage works."""
        for volume_id in volume_ids:
            volume = refreshed_record(self._ledger, self._records.volumes[volume_id], now)
            self._records.put(volume)
            if self._records.snapshot.why_unavailable(volume.storage):
                continue
            if now >= self._retry_at.get(volume_id, 0.0):
                self._send_next_change(volume, now)

    def _send_next_change(self, volume: ReplicatedVolume, now: float) -> None:
        """Send the change that the volume needs, unless the policy or other requests prevent it."""
        failed_changes = self._failed_changes.get(volume.id, ())
        change = next_change(self._ledger, volume, now, failed_changes)
        if isinstance(change, requests.Flatten) and not self._may_send(change):
            # The failed changes were passed over for a flatten, which cannot be sent now. So choose
            # again without passing them over.
            change = next_change(self._ledger, volume, now)
        if change is None:
            self._records.set_failure(volume.id, None)
            self._failed_changes.pop(volume.id, None)
            return
        if isinstance(change, requests.Create) and self._refuse_forbidden_creation(volume, now):
            return
        if not self._may_send(change):
            return
        # A failed change is chosen only when no untried one is left. Forget the failures then, so
        # that each change gets its turn again.
        if change in failed_changes:
            del self._failed_changes[volume.id]
        self._send(volume.storage, change, now)

    def _refuse_forbidden_creation(self, volume: ReplicatedVolume, now: float) -> bool:
        """Record a failure if the operator's policy forbids the volume. Return whether it does.

        The policy may have changed since the volume's record was made.
        """
        is_encrypted = volume.encryption is not None
        breach = volume_creation_breach(self._ledger, volume.storage, is_encrypted, volume.source)
        if breach is None:
            return False
        previous_failure = self._records.snapshot.failures.get(volume.id)
        since = previous_failure.since if previous_failure else now
        self._records.set_failure(volume.id, StorageFailure(Fault.REFUSED, str(breach), since))
        return True

    def _may_send(self, change: requests.Change) -> bool:
        """Return whether the changes in flight allow this further change.

        A volume has one change at a time. A flatten is the exception, because it may take hours: it
        blocks only other flattens, and the removal of its volume and of that volume's original.
        """
        in_flight = [
            pending.request
            for pending in self._pending.values()
            if not isinstance(pending.request, requests.Inspect)
        ]
        if len(in_flight) >= MAX_PENDING_CHANGES:
            return False
        for other in in_flight:
            if isinstance(change, _SLOW_CHANGES) and type(other) is type(change):
                return False
            if isinstance(other, requests.Flatten):
                if isinstance(change, requests.Remove) and self._flatten_uses(
                    other, change.volume_id
                ):
                    return False
            elif other.volume_id == change.volume_id:
                return False
        return True

    def _flatten_uses(self, flatten: requests.Flatten, volume_id: str) -> bool:
        """Return whether the flatten writes to this volume, or reads from it."""
        clone = self._records.volumes.get(flatten.volume_id)
        original_id = clone.source.volume_id if clone and clone.source else ""
        return volume_id in (flatten.volume_id, original_id)

    def _send(self, storage: str, request: requests.Request, now: float) -> None:
        request_id = self._new_id()
        self._pending[request_id] = _PendingRequest(storage, request, sent_at=now)
        self._outbox.send(AskStorage(request_id, self._ledger.service.name, storage, request))

    # -- responses to inspections -----------------------------------------------------------------

    def _on_inspection_ended(
        self, pending: _PendingRequest, event: StorageAnswered, now: float
    ) -> None:
        """Handle the result of an inspection: pool and images, only the pool, or a failure."""
        storage = pending.storage
        state = event.state if isinstance(event.state, StorageState) else None
        # The instances whose attach had failed before this inspection was sent need wait no longer.
        self._attach_failed_at = {
            instance: failed_at
            for instance, failed_at in self._attach_failed_at.items()
            if failed_at > pending.sent_at
        }
        is_unusable = state is None or state.images is None or is_pool_full(state.pool)
        if is_unusable and storage in self._storages_in_use:
            # An agent that fails to attach a volume is avoided for a while. But here the storage is
            # at fault, and no agent could have attached one. So stop avoiding those agents.
            self._records.unfit_agents.clear()

        observed = self._records.snapshot.storages.get(storage, ObservedStorage())
        if state is None:
            self._on_storage_failed(storage, observed, event, now, now)
            return
        observed_at = min(now, pending.sent_at + RESPONSE_SECONDS)
        bad_states = _bad_states_since(state.pool, observed, now)
        observed = replace(observed, pool=state.pool, at=observed_at, bad_states_since=bad_states)
        if state.images is None:
            self._on_storage_failed(storage, observed, event, observed_at, now)
        else:
            self._on_images_listed(pending, observed, state.images, now)

    def _on_storage_failed(
        self,
        storage: str,
        observed: ObservedStorage,
        event: StorageAnswered,
        failed_at: float,
        now: float,
    ) -> None:
        """Add the failure to the `observed` state of the storage, and inspect it again soon."""
        previous_failure = observed.failure
        since = previous_failure.since if previous_failure else failed_at
        failure = StorageFailure(
            event.fault or Fault.UNREACHABLE, event.text or _POOL_INACTIVE, since
        )
        self._records.set_storage_state(storage, replace(observed, failure=failure))
        self._next_inspection_at[storage] = now + RETRY_SECONDS
        self._search.on_inspection_failed(storage)
        if previous_failure is None:
            self._outbox.log(self._records.snapshot.why_unavailable(storage), warning=True)

    def _on_images_listed(
        self,
        pending: _PendingRequest,
        observed: ObservedStorage,
        listed_images: Mapping[str, ImageState],
        now: float,
    ) -> None:
        """Add the listed images to the `observed` state of the storage, and correct the records."""
        storage = pending.storage
        fresh_images = {
            volume_id: image
            for volume_id, image in listed_images.items()
            if volume_id not in pending.changed_ids
            and is_relevant_image(self._ledger, volume_id, image)
        }
        # For a volume that was changed meanwhile, the response to that change is more recent.
        images = dict(fresh_images)
        for volume_id, image in (observed.images or {}).items():
            if volume_id in pending.changed_ids:
                images[volume_id] = image

        self._records.set_storage_state(storage, _with_listing(observed, images, now))
        self._listing_requested_at[storage] = pending.sent_at
        self._next_inspection_at[storage] = observed.at + INSPECT_SECONDS
        if observed.failure is not None:
            self._outbox.log(f"storage {storage} can be used again")
        self._correct_records(storage, fresh_images, now)

    def _correct_records(self, storage: str, images: Mapping[str, ImageState], now: float) -> None:
        """Update the records from the claims of a storage's images, and log the findings."""
        for volume_id, image in sorted(images.items()):
            if warning := update_record_from_claim(self._ledger, storage, volume_id, image, now):
                self._outbox.log(warning, warning=True)
        is_in_use = self._search.on_images_listed(storage)
        if is_in_use:
            self._storages_in_use.add(storage)
        # `--rebuild`, which replaces lost records, stores the instance counts of that moment to
        # judge the volumes that are found. They are not needed once all storages have answered.
        if not any(self._records.snapshot.why_unavailable(name) for name in self._storages_in_use):
            drop_rebuild_counts(self._ledger)
        # If the records were lost during a restore, an operator must choose among the found
        # volumes.
        for warning in hold_doubtful_volumes(self._ledger):
            self._outbox.log(warning, warning=True)

    # -- responses to changes ---------------------------------------------------------------------

    def _on_change_made(
        self, storage: str, change: requests.Change, image: ImageState, now: float
    ) -> None:
        """Handle a successful change. `image` is the state of the image after the change."""
        volume_id = change.volume_id
        volume = self._records.volumes.get(volume_id)
        # Remember the image's new state, unless an inspection has found the image missing. That
        # inspection may be more recent than this response.
        if volume is None or not why_image_missing(self._records.snapshot, volume):
            self._remember_changed_image(storage, volume_id, image)
        if volume_id not in self._failed_changes:  # Otherwise another change still fails.
            self._records.set_failure(volume_id, None)
        self._retry_at.pop(volume_id, None)
        if volume is None:
            return
        # An image without a size no longer exists.
        if isinstance(change, requests.Remove) and image.size_mb is None:
            self._drop_destroyed_volume(storage, volume)
            return

        self._records.put(record_after_change(volume, change))
        update_record_from_claim(self._ledger, storage, volume_id, image, now)
        if isinstance(change, requests.Create):
            self._outbox.log(f"created volume {volume_id} of {volume.pod} in storage {storage}")
        elif isinstance(change, requests.Grow):
            self._outbox.log(f"volume {volume.path} of {volume.pod} has {image.size_mb} MB now")

        # If the same change is still due, pause before it is repeated.
        updated = self._records.volumes.get(volume_id)
        if updated is not None and next_change(self._ledger, updated, now) == change:
            self._retry_at[volume_id] = now + RETRY_SECONDS

    def _remember_changed_image(self, storage: str, volume_id: str, image: ImageState) -> None:
        """Remember the image's new state, and protect it from the inspections in flight."""
        for pending in self._pending.values():
            pending.changed_ids.add(volume_id)
        observed = self._records.snapshot.storages[storage]
        images = (observed.images or Map()).set(volume_id, image)
        self._records.set_storage_state(storage, replace(observed, images=images))

    def _drop_destroyed_volume(self, storage: str, volume: ReplicatedVolume) -> None:
        """Drop the record, the observed image and the key of a volume that Ceph has removed."""
        self._records.drop(volume.id)
        self._records.forget_image(volume.id)
        drop_key(self._ledger, volume.id)
        self._failed_changes.pop(volume.id, None)
        self._outbox.log(f"destroyed volume {volume.id} of {volume.pod} in storage {storage}")

    def _on_change_failed(
        self, change: requests.Change, event: StorageAnswered, now: float
    ) -> None:
        """Record the failure, delay the volume's next change, and inspect all storages again."""
        volume_id = change.volume_id
        volume = self._records.volumes.get(volume_id)
        if volume is None:
            return
        previous_failure = self._records.snapshot.failures.get(volume_id)
        if previous_failure is not None and volume_id in self._failed_changes:
            failure = previous_failure  # Of several failing changes, the first stays on display.
        else:
            since = previous_failure.since if previous_failure else now
            failure = StorageFailure(event.fault or Fault.UNREACHABLE, event.text, since)
        self._failed_changes.setdefault(volume_id, set()).add(change)
        self._records.set_failure(volume_id, failure)
        self._retry_at[volume_id] = now + RETRY_SECONDS
        self._next_inspection_at.clear()
        if previous_failure is None or previous_failure.text != failure.text:
            self._outbox.log(f"volume {volume_id} of {volume.pod}: {failure.text}", warning=True)


def _storages_in_use(ledger: Ledger) -> set[str]:
    """Return the storage classes that svc.yml, the volumes' records or the instances name."""
    storages: set[str] = set()
    for pod_spec in ledger.service.pods:
        storages.update(volume_spec.storage for volume_spec in pod_spec.replicated_volumes)
    storages.update(volume.storage for volume in ledger.replicated.volumes.values())
    for pod in ledger.pods.values():
        if pod.replicated_volume_ids:
            storages.update(storage_classes_of(pod, ledger.replicas).values())
    return storages


def _has_flatten_met_time_limit(
    pending: _PendingRequest, event: StorageAnswered, now: float
) -> bool:
    """Return whether a request without a result is a flatten that has only run out of time."""
    if not isinstance(pending.request, requests.Flatten):
        return False
    return event.fault is Fault.UNREACHABLE and now - pending.sent_at >= FLATTEN_LIMIT_SECONDS


def _with_listing(
    observed: ObservedStorage, images: Mapping[str, ImageState], now: float
) -> ObservedStorage:
    """Return the state of a storage that works, and has listed these images."""
    was_usable = observed.failure is None and observed.images is not None
    unusable_since = {
        volume_id: observed.unusable_since.get(volume_id, now)
        for volume_id, image in images.items()
        if not image.usable
    }
    return replace(
        observed,
        images=Map(images),
        unusable_since=Map(unusable_since),
        failure=None,
        since=observed.since if was_usable else now,
    )


def _bad_states_since(pool: PoolState, previous: ObservedStorage, now: float) -> Map[str, float]:
    """Return since when the pool has been in each of its present bad states."""
    filling_share = (
        FILLING_UNTIL_SHARE if "filling" in previous.bad_states_since else FILLING_FROM_SHARE
    )
    states = {
        "degraded": bool(pool.degraded or pool.unfound or pool.inconsistent),
        # The pool's settings could lose an acknowledged write when one machine fails.
        "unfit": bool(why_unfit(pool)),
        "full": is_pool_full(pool),
        "filling": pool.used >= filling_share,
    }
    return Map(
        {
            state: previous.bad_states_since.get(state, now)
            for state, holds in states.items()
            if holds
        }
    )
