"""Lists the replicated volumes, each with its state."""

from collections.abc import Iterator
from dataclasses import replace

from holdfast.api.routes.storage_bodies import replicated_body
from holdfast.api.routes.volume_bodies import (
    HALF,
    VolumeBody,
    VolumeState,
    add_use,
    encryption_body,
)
from holdfast.core.instances.encryption import state_of
from holdfast.core.progress.replicated import claim_of, copied_from, growing_to, pending_change
from holdfast.core.records.causes import CauseCode
from holdfast.core.records.contents import label_of
from holdfast.core.records.half_restored import is_half_restored
from holdfast.core.records.moves import BEFORE_SWITCH
from holdfast.core.records.replicated import ReplicatedVolume
from holdfast.core.replicated.adoption import found_volume
from holdfast.core.replicated.copies import is_half_copy
from holdfast.core.replicated.foreign import later_than
from holdfast.core.replicated.returning import staying
from holdfast.core.replicated.supply import why_missing
from holdfast.core.view import View
from holdfast.service.instance_names import type_and_index

OF_ANOTHER = "it is from another installation with this name"


def replicated_volumes(view: View, now: float) -> Iterator[VolumeBody]:
    """Yield the replicated volumes: those of instances first, those of other installations last."""
    known = view.replicas
    for volume in sorted(known.volumes.values(), key=_replicated_order):
        yield _replicated(view, volume, now)
    for id_, (storage, image) in sorted(known.foreign().items()):
        body = _replicated(view, replace(found_volume(storage, id_, image, now), foreign=True), now)
        later = later_than(known, id_)
        reason = f"{OF_ANOTHER}, and OLDER than volume {later}" if later else OF_ANOTHER
        yield {**body, "reason": reason, "since": None, "age": None}


def _replicated_order(volume: ReplicatedVolume) -> tuple[object, ...]:
    return volume.left is not None, *type_and_index(volume.pod), volume.path, volume.epoch


def _replicated(view: View, volume: ReplicatedVolume, now: float) -> VolumeBody:
    left, (state, reason) = volume.left, _replicated_state(view, volume)
    pod = view.pods.get(volume.pod) if left is None else None
    since = left.at or now if left else None if volume.created else volume.at
    body: VolumeBody = {
        "id": volume.id,
        "state": state.value,
        "pod": volume.pod,
        "agent": pod.reservation.hostname if pod and pod.reservation else "",
        "path": volume.path,
        "size": float(volume.size_mb),
        "used": None,
        "disk": None,
        "reason": reason,
        "since": since,
        "age": None if since is None else max(0.0, now - since),
        "replicated": replicated_body(view, volume),
    }
    if state is not VolumeState.MISSING:
        add_use(view, volume.pod, body)
    if (its := volume.encryption) is not None:
        body["encryption"] = encryption_body(view, volume.id, its, state_of(volume).value)
        if not volume.created:  # a clone gets its key then
            body["encryption"].pop("key_missing", None)
    if is_half_copy(volume):
        body["half_copy"] = True
    elif (left and left.partial) or (pod and is_half_restored(pod)):
        body["half_restored"] = True
    if left and left.reason.code is CauseCode.MOVED:
        body["gives_up"] = f"This gives up all that {volume.pod} has written since its conversion"
    if volume.group is not None and len(together := view.replicas.left_with(volume)) > 1:
        body["together"] = list(together)
    if left is not None and (stays := staying(view.replicas, volume)):
        body["stays"] = stays
    if volume.foreign and (claim := claim_of(view, volume)) is not None:
        body["owner"] = claim.owner.framework_id
    return body


def _replicated_state(view: View, volume: ReplicatedVolume) -> tuple[VolumeState, str | None]:
    """Return its state, and the reason for that or what it waits for."""
    known, left = view.replicas, volume.left
    trouble, change = known.troubles.get(volume.id), pending_change(view, volume)
    why = known.why_away(volume.storage) or (trouble.text if trouble else "")
    waits = f"it cannot {change}: {why}" if change and why else None
    if volume.destroy:
        for copy in (each for each in known.volumes.values() if each.pod == volume.pod):
            if copied_from(view, copy) == volume.id:
                waits = waits or f"volume {copy.id} still copies from it"
        return VolumeState.TO_BE_DESTROYED, waits or (label_of(left.reason) if left else None)
    if volume.foreign and left is None:
        return VolumeState.FOREIGN, waits or f"{volume.pod} takes it over"
    if volume.foreign:
        return VolumeState.FOREIGN, "it was forgotten, and stays in its storage"
    if missing := why_missing(known, volume):
        return VolumeState.MISSING, missing
    move = view.moves.get(volume.pod)
    if left and move and move.phase in BEFORE_SWITCH and volume.id in move.images:
        return VolumeState.MOVE_TARGET, waits or f"{volume.pod} is being copied to it"
    if left is not None and not volume.created:
        return (
            VolumeState.MISSING,
            f"it was never created. Type `holdfast volumes destroy {volume.id}`",
        )
    if left is not None:
        half = left.partial and not is_half_copy(volume)
        return VolumeState.RETIRED, (f"{HALF}; " if half else "") + label_of(left.reason)
    if not volume.created:
        return VolumeState.CREATING, waits
    size = growing_to(view, volume)
    flaw = image.flaw if (image := known.image_of(volume)) else ""
    copies = (source := copied_from(view, volume)) and f"it still copies from {source}"
    return VolumeState.IN_USE, waits or (
        f"it grows to {size} MB" if size else flaw or copies or None
    )
