"""Decides which request a replicated volume needs next in Ceph, and records its success.

A replicated volume is an image in Ceph. Its record in the ledger (the service's records in memory)
says what is wanted: the image must exist, have a size, get the snapshots in `take`, lose those in
`drop`, or be destroyed (`destroy`). The storage runner calls three functions for each volume:

1. `refreshed_record` adds the wishes that follow from the instance and the snapshot schedule.
2. `next_change` compares the record with the image, and returns one request for Ceph.
3. `record_after_change` removes the wish that Ceph has fulfilled.

A volume is *retired* (its record has `left`) while its instance does not use it. A *foreign* volume
belongs to another installation, or an operator has typed `volumes forget` for it. The *claim* is
an object next to the image, which names the volume's owner even if the records are lost.

`created` says that the image was made, and `used` that a task may have written to it. The `epoch`
is the number of the last launch on the volume.
"""

from collections.abc import Container, Iterator
from dataclasses import replace
from datetime import UTC, datetime

from holdfast.agent.ceph.rules import requests
from holdfast.agent.ceph.rules.claim import Owner
from holdfast.agent.ceph.rules.state import MOST_SNAPSHOTS, ImageState
from holdfast.core.instances.availability import is_down, is_recently_restarted
from holdfast.core.records.ledger import Ledger
from holdfast.core.records.replicated import ReplicatedVolume, VolumeRetirement
from holdfast.core.replicated.attachments import UNMOUNT_WAIT_SECONDS
from holdfast.core.replicated.claim_corrections import INSTANCE_REMOVED, is_removed_instance
from holdfast.core.replicated.encryption import key_name_for_claim, keys_for_clone
from holdfast.core.replicated.hanging_writes import is_kill_stuck
from holdfast.core.replicated.move_copies import (
    is_half_copy,
    is_target_of_move,
    marked_if_abandoned,
    may_conversion_be_unmounting,
    runs_on_local_volumes,
)
from holdfast.core.replicated.supply import HAS_OLDER_DATA, wanted_size
from holdfast.mesos.messages import TaskState
from holdfast.service.instance_names import type_of
from holdfast.service.model import ReplicatedVolumeSpec, ServiceSpec
from holdfast.service.schedule import next_time
from holdfast.service.volume_kinds import as_replicated
from holdfast_executor.contract.volume_use import NO_SPACE

SCHEDULED_PREFIX = "auto-"
"""The prefix of the names of scheduled snapshots. `keep` of svc.yml removes no other snapshot."""

STEADY_SECONDS = 45.0
"""How long a task that has failed before must run, until its data counts as healthy."""


def spec_of_volume(service: ServiceSpec, volume: ReplicatedVolume) -> ReplicatedVolumeSpec | None:
    """Return what svc.yml asks of the volume; None if it is retired, or svc.yml lacks its path.

    If svc.yml asks for a local volume at that path, its settings apply to this replicated volume.
    """
    if volume.left is not None:
        return None
    for pod_spec in service.pods:
        if pod_spec.type != type_of(volume.pod):
            continue
        for volume_spec in as_replicated(pod_spec, volume.storage).replicated_volumes:
            if volume_spec.path == volume.path:
                return volume_spec
    return None


def snapshot_timestamp(now: float) -> str:
    """Return the time in the form that snapshot names use, such as "20270104-190000" (UTC)."""
    return f"{datetime.fromtimestamp(now, UTC):%Y%m%d-%H%M%S}"


def is_known_good(ledger: Ledger, volume: ReplicatedVolume, now: float) -> bool:
    """Return whether the instance runs well on the volume, so that its data counts as healthy.

    The schedule pauses otherwise. A snapshot of damaged data must not displace a good snapshot.
    """
    pod = ledger.pods.get(volume.pod)
    if pod is None or volume.id not in pod.mounted_replicated_ids:
        return False
    if is_down(ledger, pod) or is_recently_restarted(pod):
        return False
    measurement = ledger.observed.evidence.volumes.get(volume.id)
    fault = measurement.fault if measurement is not None else None
    # The executor has reported a fault of the file system. A full volume still has healthy data.
    if fault is not None and fault.kind != NO_SPACE:
        return False
    for task in pod.tasks:
        if task.running and (not task.failure_count or abs(now - task.since) >= STEADY_SECONDS):
            return True
    return False


# -- 1. what the record asks for ------------------------------------------------------------------


def refreshed_record(ledger: Ledger, volume: ReplicatedVolume, now: float) -> ReplicatedVolume:
    """Return the record, updated from the state of its instance and from its snapshot schedule."""
    # A half copy is a volume that a move copies into. It is destroyed if the move has given it up.
    if is_half_copy(volume):
        return marked_if_abandoned(ledger, volume)
    if volume.left is not None:
        return _refreshed_retired(ledger, volume, volume.left, now)
    pod = ledger.pods.get(volume.pod)
    awaits_first_use = volume.created and not volume.used
    if awaits_first_use and pod is not None and volume.id in pod.mounted_replicated_ids:
        has_running_task = any(task.state is TaskState.RUNNING for task in pod.tasks)
        volume = replace(volume, used=has_running_task)
    return _with_scheduled_snapshots(ledger, volume, now)


def _refreshed_retired(
    ledger: Ledger, volume: ReplicatedVolume, retirement: VolumeRetirement, now: float
) -> ReplicatedVolume:
    """Return the updated record of a retired volume.

    A *found* volume is one that Ceph has shown and the records did not expect. At its next start
    the instance would continue with that volume. That must not happen if the instance runs on local
    volumes, or was removed from svc.yml. So the volume then gets another reason, with which it is
    an ordinary retired volume.
    """
    if volume.is_found:
        if runs_on_local_volumes(ledger, volume.pod):
            return replace(volume, left=replace(retirement, reason=HAS_OLDER_DATA))
        if is_removed_instance(ledger, volume.pod):
            return replace(volume, left=replace(retirement, reason=INSTANCE_REMOVED))
    # Cancel the pending scheduled snapshots, and add the time of the retirement if it is missing.
    manual_snapshots = tuple(name for name in volume.take if not name.startswith(SCHEDULED_PREFIX))
    if retirement.at and manual_snapshots == volume.take:
        return volume
    return replace(volume, take=manual_snapshots, left=replace(retirement, at=retirement.at or now))


def _with_scheduled_snapshots(
    ledger: Ledger, volume: ReplicatedVolume, now: float
) -> ReplicatedVolume:
    """Return the record with a due snapshot added to `take`, or surplus ones added to `drop`."""
    spec = spec_of_volume(ledger.service, volume)
    image = ledger.replicas.image_of(volume)
    if spec is None or spec.snapshots is None or image is None or not volume.used:
        return volume
    is_snapshot_pending = any(name.startswith(SCHEDULED_PREFIX) for name in volume.take)
    # Old snapshots are removed after the pending one was taken. But if the image has reached its
    # limit, the pending snapshot needs a removal first.
    if is_snapshot_pending and len(image.snapshots) < MOST_SNAPSHOTS:
        return volume

    # When the schedule last requested a snapshot, or else when the volume was requested.
    last_scheduled_at = max(volume.scheduled, volume.at)
    if last_scheduled_at > now:  # A clock was ahead.
        return replace(volume, scheduled=now, at=min(volume.at, now))
    if not is_known_good(ledger, volume, now):
        return volume
    if not is_snapshot_pending and now >= next_time(spec.snapshots.schedule, last_scheduled_at):
        return replace(
            volume, take=(*volume.take, SCHEDULED_PREFIX + snapshot_timestamp(now)), scheduled=now
        )

    oldest_first = sorted(image.snapshots, key=lambda snapshot: (snapshot.at, snapshot.name))
    scheduled = [
        snapshot.name for snapshot in oldest_first if snapshot.name.startswith(SCHEDULED_PREFIX)
    ]
    surplus = scheduled[: -spec.snapshots.keep]
    names_without_duplicates = dict.fromkeys((*volume.drop, *surplus))
    return replace(volume, drop=tuple(names_without_duplicates))


# -- 2. the next request --------------------------------------------------------------------------


def next_change(
    ledger: Ledger, volume: ReplicatedVolume, now: float, failed: Container[requests.Change] = ()
) -> requests.Change | None:
    """Return the next request for the volume; None if it needs none, or none is possible now.

    `failed` has the requests that have failed lately. The volume's other requests go first.

    The first case that applies decides:

    1. The volume is to be destroyed: remove it, once nothing uses it.
    2. It was forgotten: mark its claim.
    3. Its image does not exist yet: create it.
    4. Its image is missing or not listed yet: do nothing.
    5. Its claim names another or an earlier framework id: take the claim over.
    6. Otherwise grow it, remove or take snapshots, or flatten it.
    """
    if volume.destroy:
        if _may_be_mounted(ledger, volume, now) or _snapshots_needed_for_clones(ledger, volume):
            return None
        return requests.Remove(volume.id, volume.epoch)
    image = ledger.replicas.image_of(volume)
    if volume.foreign and volume.left is not None:
        return _forget_request(ledger, volume, image)

    framework_id = ledger.framework_id
    if framework_id is None:
        return None
    if not volume.created:
        return _create_request(ledger, volume, framework_id)
    if image is None or image.claim is None or not image.usable:
        return None
    if volume.foreign or image.claim.owner.framework_id != framework_id:
        return requests.Adopt(volume.id, framework_id)  # The claim must name this framework.

    due_changes = list(_size_and_snapshot_requests(ledger, volume, image, now))
    for change in due_changes:
        if change not in failed:
            return change
    return due_changes[0] if due_changes else None


def _create_request(
    ledger: Ledger, volume: ReplicatedVolume, framework_id: str
) -> requests.Create | None:
    """Return the request that creates the image; None if no instance or move needs the image."""
    if volume.left is not None and not is_target_of_move(ledger, volume):
        return None
    return requests.Create(
        volume_id=volume.id,
        owner=Owner(ledger.service.name, framework_id, volume.pod, volume.path),
        size_mb=volume.size_mb,
        epoch=volume.epoch,
        source=volume.source,
        encryption=key_name_for_claim(volume),
        keys=keys_for_clone(ledger.keys, volume),
    )


def _forget_request(
    ledger: Ledger, volume: ReplicatedVolume, image: ImageState | None
) -> requests.Forget | None:
    """Return the request that marks the claim as forgotten; None if the claim needs no mark.

    The mark is needed because the claim outlasts the records. The claim of another installation
    is never marked.
    """
    claim = image.claim if image is not None else None
    if claim is None or claim.is_forgotten or claim.removed:
        return None
    if claim.owner.framework_id not in ledger.framework.all:
        return None
    return requests.Forget(volume.id, claim.epoch)


def _size_and_snapshot_requests(
    ledger: Ledger, volume: ReplicatedVolume, image: ImageState, now: float
) -> Iterator[requests.Change]:
    """Yield all due requests for a usable image of this framework, the most urgent first."""
    spec = spec_of_volume(ledger.service, volume)
    if spec is not None:
        size_mb = wanted_size(ledger, volume.pod, spec)
        if size_mb > volume.size_mb:
            yield requests.Grow(volume.id, size_mb)

    # Removals come before new snapshots, because a full pool has no room for a new snapshot.
    needed_for_clones = _snapshots_needed_for_clones(ledger, volume)
    for name in volume.drop:
        if name not in needed_for_clones:
            yield requests.RemoveSnapshot(volume.id, name, _time_of_snapshot(image, name))
    for name in volume.take:
        if not name.startswith(SCHEDULED_PREFIX) or is_known_good(ledger, volume, now):
            yield requests.TakeSnapshot(volume.id, name)

    if image.has_parent:  # The image is a clone, and needs its own copy of the parent's data.
        yield requests.Flatten(volume.id)


def _time_of_snapshot(image: ImageState, name: str) -> float:
    """Return when the snapshot was taken; 0 if the image has no such snapshot."""
    return next((snapshot.at for snapshot in image.snapshots if snapshot.name == name), 0.0)


def _snapshots_needed_for_clones(ledger: Ledger, volume: ReplicatedVolume) -> set[str]:
    """Return the names of the volume's snapshots from which a volume must still be created."""
    names = set()
    for clone in ledger.replicated.of_pod(volume.pod):
        if clone.created or clone.left is not None:
            continue
        if clone.source is not None and clone.source.volume_id == volume.id:
            names.add(clone.source.snapshot)
    return names


def _may_be_mounted(ledger: Ledger, volume: ReplicatedVolume, now: float) -> bool:
    """Return whether the destruction of the volume must wait for a clean unmount.

    A task on a reachable agent is stopped first, and gets time to unmount. The destruction waits
    neither for an unreachable task nor for a task that hangs, because the removal fences them.
    """
    # A conversion is a move between local and replicated volumes. Its tasks mount the volume too.
    if may_conversion_be_unmounting(ledger, volume, UNMOUNT_WAIT_SECONDS, now):
        return True
    storage_usable_since = ledger.replicas.storages[volume.storage].since
    for retired_id in ledger.index.retired_of(volume.pod):
        retired = ledger.retired[retired_id]  # a reservation that the instance has left
        if is_kill_stuck(ledger, retired, storage_usable_since, now):
            continue
        if volume.id not in retired.former_record.mounted_replicated_ids:
            continue
        for task in retired.former_record.tasks:
            has_just_ended = task.dead and 0 <= now - task.since < UNMOUNT_WAIT_SECONDS
            if task.live or has_just_ended:
                return True
    return False


# -- 3. the record after a request ----------------------------------------------------------------


def record_after_change(volume: ReplicatedVolume, change: requests.Request) -> ReplicatedVolume:
    """Return the record after Ceph has carried out `change`, so that it is not requested again."""
    if isinstance(change, requests.Create):
        # Even if the image has vanished since, it counts as created. It is then reported as
        # missing, and not created again as an empty volume.
        return replace(volume, created=True)
    if isinstance(change, requests.Adopt) and volume.left is None:
        return replace(volume, foreign=False)
    if isinstance(change, requests.TakeSnapshot):
        return replace(volume, take=tuple(name for name in volume.take if name != change.name))
    if isinstance(change, requests.RemoveSnapshot):
        return replace(volume, drop=tuple(name for name in volume.drop if name != change.name))
    return volume
