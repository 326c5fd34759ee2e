"""Carries out operators' commands on replicated volumes: destroy, forget and snapshot.

A replicated volume is an image in Ceph. The commands in `core/volumes/` handle all kinds of volume,
and call this module for the part that concerns Ceph. A command only checks and changes the volume's
record in the ledger, the service's records in memory. The storage runner later sends the requests
to Ceph. A refused command raises an error; otherwise it returns the reply for the operator.

Each image has a *claim*, an object next to it that names its owner. The claim can outlast the
image. A *foreign* volume is ignored: another installation with the same service name owns it, or an
operator has forgotten it. A *found* volume is one that Ceph has shown, and the records had lacked.

The last part of the file checks the free space of pools, for commands that grow or add volumes.
"""

import re
from collections import Counter
from collections.abc import Iterable
from dataclasses import replace

from holdfast.agent.ceph.rules.manage import FOR_CLONE, too_many_snapshots
from holdfast.agent.ceph.rules.state import MOST_SNAPSHOTS, ImageState
from holdfast.core.errors import Conflict, Invalid, NotFound
from holdfast.core.records.causes import Cause, CauseCode
from holdfast.core.records.ledger import Ledger
from holdfast.core.records.replicated import ReplicatedVolume
from holdfast.core.replicated.changes import SCHEDULED_PREFIX, snapshot_timestamp
from holdfast.core.replicated.claim_corrections import record_from_image
from holdfast.core.replicated.move_copies import is_half_copy
from holdfast.core.replicated.supply import why_image_missing, why_no_new_volume
from holdfast.service.instance_names import type_of
from holdfast.service.model import PodSpec

OF_ANOTHER_INSTALLATION = Cause(CauseCode.OTHER, "it is from another installation with this name")
"""Why no instance uses a volume that another installation has left in Ceph."""

_SNAPSHOT_NAME = re.compile(r"[A-Za-z0-9][A-Za-z0-9_.-]{0,62}")
"""The form of the names that an operator may give to snapshots."""

_RESERVED_SNAPSHOTS = 2
"""So many of an image's snapshots stay free: the schedule and a clone each need one briefly."""

_UNCHANGED = "Nothing was changed"


def is_replicated(ledger: Ledger, target: str) -> bool:
    """Return whether `target` is the id of a replicated volume, or names its snapshot `ID@NAME`."""
    volume_id = target.partition("@")[0]
    return (
        volume_id in ledger.replicated.volumes or volume_id in ledger.replicas.unrecorded_images()
    )


def record_of(ledger: Ledger, volume_id: str, now: float) -> ReplicatedVolume:
    """Return the record of a volume. Raise `NotFound` if the id is unknown.

    A volume of another installation may have no record. Then one is made, but not stored.
    """
    if volume_id in ledger.replicated.volumes:
        return ledger.replicated.volumes[volume_id]
    unrecorded_images = ledger.replicas.unrecorded_images()
    if volume_id not in unrecorded_images:
        raise NotFound(
            f"there is no replicated volume {volume_id}; `holdfast volumes list` shows all"
        )
    storage, image = unrecorded_images[volume_id]
    volume = record_from_image(storage, volume_id, image, now)
    assert volume.left is not None
    return replace(volume, foreign=True, left=replace(volume.left, reason=OF_ANOTHER_INSTALLATION))


def require_usable_image(ledger: Ledger, volume: ReplicatedVolume) -> ImageState:
    """Return the state of the volume's image. Raise `Conflict` unless the image can be used now."""
    replicas = ledger.replicas
    problem = replicas.why_unavailable(volume.storage) or why_image_missing(replicas, volume)
    if problem:
        raise Conflict(f"{problem}. {_UNCHANGED}")
    image = replicas.image_of(volume)
    if image is None or not image.usable or volume.destroy:
        state = "is being destroyed" if volume.destroy else "is not created"
        raise Conflict(f"volume {volume.id} {state}. {_UNCHANGED}")
    return image


# -- `volumes destroy` and `volumes forget` -------------------------------------------------------


def check_destruction(
    ledger: Ledger, volume_id: str, now: float
) -> tuple[ReplicatedVolume, str | None]:
    """Check that an unused volume can be destroyed. Return its record and its foreign owner.

    The owner is the framework id in the claim of a foreign volume, which the operator must confirm.
    It is None for any other volume.
    """
    volume = record_of(ledger, volume_id, now)
    if volume.is_found:
        _require_no_unrecorded_user(ledger, volume)
    if not volume.foreign:
        return volume, None
    # A foreign volume needs only its claim here. The image itself may be deleted or half destroyed,
    # and the claim can still be destroyed. But refuse if the storage is unavailable, the claim is
    # missing, or the image was renamed or exchanged (`displaced`).
    image = (
        None
        if ledger.replicas.why_unavailable(volume.storage)
        else ledger.replicas.image_of(volume)
    )
    if image is None or image.claim is None or image.displaced:
        image = require_usable_image(ledger, volume)  # This raises the fitting refusal.
    assert image.claim is not None
    # The removal names the epoch, the number of the last launch. Ceph refuses it after a later one.
    return replace(volume, epoch=image.claim.epoch), image.claim.owner.framework_id


def _require_no_unrecorded_user(ledger: Ledger, volume: ReplicatedVolume) -> None:
    """Raise `Conflict` if a task that the records lack may be using the found volume."""
    unrecorded_tasks = ledger.observed.unrecorded
    if unrecorded_tasks.awaits_reconciliation:
        raise Conflict(
            f"Mesos has not told yet whether a task uses volume {volume.id}. {_UNCHANGED}. Repeat"
            " the command later"
        )
    if task_id := unrecorded_tasks.running_task_of(volume.pod, ledger.task_prefix):
        raise Conflict(
            f"{task_id}, which no record knows, may use volume {volume.id}. {_UNCHANGED}. To kill"
            f" the task first, type `holdfast orphans --free {task_id}`"
        )


def destroy(ledger: Ledger, volume: ReplicatedVolume) -> str:
    """Mark a volume for destruction. `volume` is the result of `check_destruction`."""
    ledger.replicated.put(replace(volume, destroy=True))
    reply = f"volume {volume.id} will be destroyed with its snapshots"
    if outage := ledger.replicas.why_unavailable(volume.storage):
        return f"{reply}. For now, {outage}"
    return reply


def forget(ledger: Ledger, volume_id: str, now: float) -> str:
    """Make a volume foreign: it stays in Ceph, and is never used or destroyed automatically.

    If the image no longer exists, the record is dropped instead. The exception is a claim that
    names another framework. Such a claim without a record keeps the instance from starting until an
    operator decides. So the record must stay, as the proof of that decision.
    """
    volume = record_of(ledger, volume_id, now)
    image = ledger.replicas.image_of(volume)
    if volume.destroy:
        return _forget_instead_of_destroying(ledger, volume, image)

    claim = image.claim if image is not None else None
    # The storage lists a missing image without a size.
    is_image_gone = volume.created and image is not None and image.size_mb is None
    has_other_owner = claim is not None and claim.owner.framework_id not in ledger.framework.all
    if is_image_gone and not has_other_owner:
        _drop_record_and_listing(ledger, volume)
        return f"volume {volume_id}, which the storage does not have, was forgotten"

    ledger.replicated.put(replace(volume, foreign=True))
    if is_image_gone and claim is not None:
        return (
            f"volume {volume_id}, which the storage does not have, was forgotten. To remove its"
            f" claim, too, type `holdfast volumes destroy {volume_id} --owner"
            f" {claim.owner.framework_id}`"
        )
    return (
        f"volume {volume_id} was forgotten, but not destroyed: it stays in storage"
        f" {volume.storage}, also after an uninstall"
    )


def _drop_record_and_listing(ledger: Ledger, volume: ReplicatedVolume) -> None:
    """Drop the volume's record, and its entry in the last listing of its storage.

    A listed claim without a record would count as the claim of another installation.
    """
    if volume.id in ledger.replicated.volumes:
        ledger.replicated.drop(volume.id)
    observed = ledger.replicas.storages[volume.storage]
    assert observed.images is not None
    without_volume = replace(observed, images=observed.images.delete(volume.id))
    ledger.replicated.set_storage_state(volume.storage, without_volume)


def _forget_instead_of_destroying(
    ledger: Ledger, volume: ReplicatedVolume, image: ImageState | None
) -> str:
    """Forget a volume that is marked for destruction.

    The record stays, because the volume would otherwise be found again. A destruction that has
    begun is given up only during an uninstall, or while the storage is unavailable.
    """
    # The first step of a destruction marks the claim as `removed`.
    has_begun = image is not None and image.claim is not None and image.claim.removed
    begun_message = f"the destruction of volume {volume.id} has begun, and cannot be undone"
    if (
        has_begun
        and ledger.uninstalling is None
        and not ledger.replicas.why_unavailable(volume.storage)
    ):
        raise Conflict(
            f"{begun_message}. {_UNCHANGED}. `holdfast volumes list` shows what it waits for"
        )
    ledger.replicated.put(replace(volume, destroy=False, foreign=True))
    if has_begun:
        return f"{begun_message}. It was forgotten: what is left stays in storage {volume.storage}"
    return (
        f"volume {volume.id} was forgotten, and stays in storage {volume.storage}. But if a request"
        " to destroy it is under way, that cannot be undone"
    )


# -- snapshots ------------------------------------------------------------------------------------


def request_snapshot(ledger: Ledger, target: str, name: str, now: float) -> str:
    """Request a snapshot of each volume that `target` names: a volume id, instance or pod type.

    An empty `name` is replaced by one with the time. If one volume is refused, none is changed.
    """
    name = name or f"manual-{snapshot_timestamp(now)}"
    if not _SNAPSHOT_NAME.fullmatch(name) or name.startswith((SCHEDULED_PREFIX, FOR_CLONE)):
        raise Invalid(
            f"{name!r} is no name for a snapshot: use up to 63 letters, digits and `_.-`, and do"
            f" not begin with {SCHEDULED_PREFIX} or {FOR_CLONE}. {_UNCHANGED}"
        )
    volumes = _volumes_in_use(ledger, target) or [record_of(ledger, target, now)]
    # Check all volumes first. `take` then gets the name: it lists the snapshots still to be taken.
    for volume in volumes:
        _require_snapshot_possible(ledger, volume, name)
    for volume in volumes:
        ledger.replicated.put(replace(volume, take=(*volume.take, name)))
    snapshot_ids = [f"{volume.id}@{name}" for volume in volumes]
    return f"taking {', '.join(snapshot_ids)}"


def _volumes_in_use(ledger: Ledger, target: str) -> list[ReplicatedVolume]:
    """Return the volumes in use that a volume id, an instance's name or a pod type selects."""
    # A volume has `left` only while its instance does not use it.
    volumes = [
        volume
        for volume in ledger.replicated.volumes.values()
        if volume.left is None and target in (volume.id, volume.pod, type_of(volume.pod))
    ]
    # The length puts `db-2` before `db-10`.
    return sorted(volumes, key=lambda volume: (len(volume.pod), volume.pod, volume.path))


def _require_snapshot_possible(ledger: Ledger, volume: ReplicatedVolume, name: str) -> None:
    """Raise `Conflict` unless the volume can get a new snapshot with this name."""
    _require_not_foreign(volume)
    if is_half_copy(volume):
        raise Conflict(f"volume {volume.id} is only the half copy of a move. {_UNCHANGED}")
    existing_names = [existing.name for existing in require_usable_image(ledger, volume).snapshots]
    if name in volume.take or name in existing_names:
        raise Conflict(f"volume {volume.id} has a snapshot {name} already. {_UNCHANGED}")
    count = len(existing_names) + len(volume.take)
    if count >= MOST_SNAPSHOTS - _RESERVED_SNAPSHOTS:
        raise Conflict(f"{too_many_snapshots(volume.id, count)}. {_UNCHANGED}")
    if not volume.used:
        raise Conflict(f"{volume.pod} has not started on its volume yet. {_UNCHANGED}")


def destroy_snapshot(ledger: Ledger, target: str, now: float) -> str:
    """Request the removal of the snapshot `target`, which has the form `ID@NAME`."""
    volume_id, _, name = target.partition("@")
    volume = record_of(ledger, volume_id, now)
    require_snapshot(ledger, volume, name)
    _require_not_foreign(volume)
    # `drop` lists the snapshots that are still to be removed.
    names_without_duplicates = dict.fromkeys((*volume.drop, name))
    ledger.replicated.put(replace(volume, drop=tuple(names_without_duplicates)))
    return f"snapshot {name} of volume {volume_id} will be destroyed"


def require_snapshot(ledger: Ledger, volume: ReplicatedVolume, name: str) -> None:
    """Raise `NotFound` unless the volume has this snapshot, and its removal is not requested."""
    image = require_usable_image(ledger, volume)
    names = [existing.name for existing in image.snapshots if existing.name not in volume.drop]
    if name not in names:
        alternatives = f"it has {', '.join(names)}" if names else "it has none"
        raise NotFound(f"volume {volume.id} has no snapshot {name}; {alternatives}. {_UNCHANGED}")


def _require_not_foreign(volume: ReplicatedVolume) -> None:
    if volume.foreign:
        raise Conflict(
            f"volume {volume.id} is not this service's. {_UNCHANGED}. `holdfast volumes restore"
            f" {volume.id}` takes it over"
        )


# -- free space, for commands that grow or add volumes --------------------------------------------


def free_space_warnings(ledger: Ledger, storages: Iterable[str], size_mb: int) -> str:
    """Return warnings to append to a reply, for pools with too little free space; "" if none.

    `storages` has the storage class of each volume that grows to `size_mb`, so names can repeat.
    """
    warnings = ""
    for storage, volume_count in sorted(Counter(storages).items()):
        observed = ledger.replicas.storages.get(storage)
        if observed is None or observed.pool is None:
            continue
        if volume_count * size_mb > observed.pool.free_mb:
            warnings += (
                f". WARNING: storage {storage} has only {observed.pool.free_mb} MB free. Once it is"
                " full, writes to all its volumes hang"
            )
    return warnings


def why_no_room(ledger: Ledger, spec: PodSpec, megabytes: float) -> str | None:
    """Return why a pod type cannot get new replicated volumes for so much data; None if it can.

    A full pool stops all services that use it. The free space of the pod type's pools is added up,
    because it is not known which volume gets how much of the data.
    """
    if why := why_no_new_volume(ledger.replicas, spec):
        return (
            f"{why}. Repeat the command when that is mended. With --force the instances stop now,"
            " and wait until there is room"
        )
    storages = sorted({volume.storage for volume in spec.replicated_volumes})
    pools = [ledger.replicas.storages[storage].pool for storage in storages]
    free_mb = sum(pool.free_mb for pool in pools if pool is not None)
    if megabytes <= free_mb:
        return None
    return (
        f"the present volumes are kept, so the data needs {megabytes:.0f} MB again, and storage"
        f" {', '.join(storages)} has {free_mb:.0f} MB free. Add disks, or destroy retired volumes"
        " and snapshots that you can do without. --force tries all the same, but a full pool stops"
        " all of its services"
    )


def require_room(ledger: Ledger, spec: PodSpec, megabytes: float = 0) -> None:
    """Raise `Conflict` if a pod type cannot get new replicated volumes for so much data."""
    if why := why_no_room(ledger, spec, megabytes):
        raise Conflict(f"{_UNCHANGED}: {why}")
