"""Lists all volumes of a service, each with its state."""

from collections import defaultdict
from collections.abc import Iterator, Mapping
from dataclasses import replace
from typing import NamedTuple

from holdfast.api.routes.storage_bodies import replicated_body
from holdfast.api.routes.volume_bodies import (
    HALF,
    StampBody,
    VolumeBody,
    VolumeState,
    add_use,
    encryption_body,
)
from holdfast.core.conditions.stamps import describe_mismatch
from holdfast.core.instances.encryption import EncryptionState, encryption_state_of
from holdfast.core.instances.volumes import AnyVolume
from holdfast.core.launch.executor_release import checks_stamps
from holdfast.core.progress.duplicates import last_copy_warning
from holdfast.core.progress.last_copy import last_copies
from holdfast.core.progress.replicated import (
    claim_of,
    pending_change,
    pending_size_mb,
    unfinished_clone_source,
)
from holdfast.core.records.causes import CauseCode
from holdfast.core.records.encryption import encryption_from_labels
from holdfast.core.records.half_restored import RESTORE_LABEL, is_half_restored
from holdfast.core.records.moves import PHASES_BEFORE_SWITCH
from holdfast.core.records.pods import Pod
from holdfast.core.records.replicated import ReplicatedVolume
from holdfast.core.records.reservations import Volume
from holdfast.core.records.retired_contents import describe_retired_volume
from holdfast.core.replicated.claim_corrections import record_from_image
from holdfast.core.replicated.foreign_volumes import newer_foreign_volume_id
from holdfast.core.replicated.move_copies import is_half_copy
from holdfast.core.replicated.returning import ids_of_staying_volumes
from holdfast.core.replicated.supply import why_image_missing
from holdfast.core.view import View
from holdfast.core.volumes.duplicate import Duplicate
from holdfast.core.volumes.from_agent import describe_lost_writes
from holdfast.service.instance_names import type_and_index, type_of
from holdfast_executor.contract.volume_use import VANISHED

OF_ANOTHER = "it is from another installation with this name"


class _State(NamedTuple):
    name: VolumeState
    reason: str | None = None
    since: float | None = None


def volumes_body(view: View, now: float) -> list[VolumeBody]:
    """Return volumes in use first, then kept ones. `now` is in seconds since the epoch."""
    bodies, last = list(_volumes(view, now)), last_copies(view)
    for body in bodies:
        if body["id"] in last:
            body["last_copy"] = str(last[body["id"]])
    return bodies


def _volumes(view: View, now: float) -> Iterator[VolumeBody]:
    for pod in view.pods.values():
        yield from _held(view, pod, _State(VolumeState.IN_USE), now)
    yield from replicated_volumes(view, now)
    for name, move in view.moves.items():
        why = (
            f"{name} is being copied to it" if move.wants_target else "a half copy, being given up"
        )
        target = Pod(*type_and_index(name), move.target)
        for held in _held(view, target, _State(VolumeState.MOVE_TARGET, why, move.since), now):
            yield {**held, "half_copy": True}
    groups = defaultdict(list)
    for left in view.retired.values():
        groups[left.group].append(left.pod)
    for left in view.retired.values():
        together = groups[left.group] if left.group is not None else []
        label = describe_retired_volume(left.reason)
        for held in _held(
            view, left.former_record, _State(VolumeState.RETIRED, label, left.at), now
        ):
            if len(together) > 1:
                held["together"] = together
            if left.reason.code is CauseCode.HALF_COPY:
                held["half_copy"] = True
            present = view.pods[left.pod].reservation if left.pod in view.pods else None
            if left.reason.code is CauseCode.MOVED and present is not None:
                held["gives_up"] = describe_lost_writes(left, present)
            yield held
    for item in view.quarantined.values():
        if item.kind == "volume":
            state = VolumeState.FOREIGN if item.owner else VolumeState.QUARANTINED
            body: VolumeBody = {
                "id": item.id,
                "state": state.value,
                "pod": item.labels.get("pod"),
                "agent": item.hostname,
                "path": None,
                "size": item.size,
                "used": None,
                "disk": None,
                "reason": f"it belongs to {item.owner}"
                if item.owner
                else f"it is not in the records{made_for_restore(item.labels)}",
                "since": item.since,
                "age": now - item.since,
            }
            if item.owner:
                body["owner"] = item.owner
            elif (its := encryption_from_labels(item.labels)) is not None:
                body["encryption"] = encryption_body(
                    view, item.id, its, EncryptionState.UNPROVEN.value
                )
            yield _ordered(view, body, now)
    for duplicate in view.duplicates.values():
        yield _ordered(view, _duplicate_body(view, duplicate, now), now)


def _duplicate_body(view: View, duplicate: Duplicate, now: float) -> VolumeBody:
    """Return one entry for all volumes of the duplicate, because commands take them together."""
    volumes = duplicate.volumes.values()
    body: VolumeBody = {
        "id": duplicate.id,
        "state": VolumeState.DUPLICATE.value,
        "pod": duplicate.pod,
        "agent": duplicate.host.hostname,
        "path": ", ".join(sorted(each.container_path or "" for each in volumes)) or None,
        "size": sum((each.amount for each in volumes), 0.0),
        "used": None,
        "disk": None,
        "reason": f"{duplicate.description} is recorded on {duplicate.recorded_host_label}",
        "since": duplicate.since,
        "age": max(0.0, now - duplicate.since),
    }
    pod = view.pods.get(duplicate.pod)
    if pod is not None and duplicate.duplicates_part_of(pod.reservation):
        body["duplicate_of"] = VolumeState.IN_USE.value
    elif any(duplicate.duplicates_part_of(left.reservation) for left in view.retired.values()):
        body["duplicate_of"] = VolumeState.RETIRED.value
    if warning := last_copy_warning(view, duplicate):
        body["last_copy"] = warning
    return body


def _body(
    view: View, volume: AnyVolume, name: str, host: str, state: _State, now: float
) -> VolumeBody:
    """Return what is told of each volume that has a record. `name` is its instance."""
    body: VolumeBody = {
        "id": volume.id,
        "state": state.name.value,
        "pod": name,
        "agent": host,
        "path": volume.path,
        "size": float(volume.size_mb),
        "used": None,
        "disk": None,
        "reason": state.reason,
        "since": state.since,
        "age": None if state.since is None else max(0.0, now - state.since),
    }
    pods = (pod for pod in view.service.pods if pod.type == type_of(name))
    if targets := [m.target for pod in pods for m in pod.mounts if m.source == volume.path]:
        body["mounts"] = targets
    if state.name is not VolumeState.MISSING:
        add_use(view, name, body)
    if (its := volume.encryption) is not None:
        body["encryption"] = encryption_body(
            view, volume.id, its, encryption_state_of(volume).value
        )
        if not volume.created:  # a clone gets its key then
            body["encryption"].pop("key_missing", None)
    return body


def _held(view: View, pod: Pod, state: _State, now: float) -> Iterator[VolumeBody]:
    host = pod.reservation.hostname if pod.reservation else ""
    for volume in pod.local_volumes:
        body = _body(view, volume, pod.name, host, state, now)
        body["stamp"] = _stamp(view, pod, volume)
        if volume.vanished is not None:
            known = view.evidence.volumes.get(volume.id)
            at, due = (known.counted_at, known.next_report) if known else (None, now)
            body["measured"] = {"at": at, "due": due, "fault": VANISHED}
        if is_half_restored(pod):
            body["half_restored"] = True
            body["reason"] = f"{HALF}; {state.reason}" if state.reason else HALF
        yield _ordered(view, body, now)


def _stamp(view: View, pod: Pod, volume: Volume) -> StampBody:
    if volume.stamp.wrong is not None:
        return {"state": "wrong", "reason": f"it {describe_mismatch(volume)}"}
    known = view.evidence.volumes.get(volume.id)
    error = known.stamp_error if known is not None else ""
    if volume.stamp.reported is not None:
        reason = f"its stamp is no longer written: {error}" if error else None
        return {"state": "stamped", "reason": reason}
    if not error and pod.has_live_tasks and not checks_stamps(pod.executor):
        error = "it gets one when its instance restarts"
    return {"state": "none", "reason": f"it has no stamp: {error}" if error else None}


def _ordered(view: View, body: VolumeBody, now: float) -> VolumeBody:
    """Return the volume, with a mark if an operator ordered its destruction."""
    intent = view.destroy_intents.get(body["id"])
    if intent is None:
        return body
    return {
        **body,
        "state": VolumeState.TO_BE_DESTROYED.value,
        "since": intent.at,
        "age": now - intent.at,
    }


def made_for_restore(labels: Mapping[str, str]) -> str:
    """Return a warning on a volume that no record knows, if its labels call for one."""
    return f". It was created for a restore, and may be {HALF}" if RESTORE_LABEL in labels else ""


def replicated_volumes(view: View, now: float) -> Iterator[VolumeBody]:
    """Yield the replicated volumes: those of instances first, those of other installations last."""
    known = view.replicas
    for volume in sorted(known.volumes.values(), key=_replicated_order):
        yield _replicated(view, volume, now)
    for id_, (storage, image) in sorted(known.unrecorded_images().items()):
        body = _replicated(
            view, replace(record_from_image(storage, id_, image, now), foreign=True), now
        )
        later = newer_foreign_volume_id(known, id_)
        reason = f"{OF_ANOTHER}, and OLDER than volume {later}" if later else OF_ANOTHER
        yield {**body, "reason": reason, "since": None, "age": None}


def _replicated_order(volume: ReplicatedVolume) -> tuple[object, ...]:
    return volume.left is not None, *type_and_index(volume.pod), volume.path, volume.epoch


def _replicated(view: View, volume: ReplicatedVolume, now: float) -> VolumeBody:
    left = volume.left
    pod = view.pods.get(volume.pod) if left is None else None
    host = pod.reservation.hostname if pod and pod.reservation else ""
    since = left.at or now if left else None if volume.created else volume.at
    body = _body(
        view, volume, volume.pod, host, _State(*_replicated_state(view, volume), since), now
    )
    body["replicated"] = replicated_body(view, volume)
    if is_half_copy(volume):
        body["half_copy"] = True
    elif (left and left.partial) or (pod and is_half_restored(pod)):
        body["half_restored"] = True
    if left and left.reason.code is CauseCode.MOVED:
        body["gives_up"] = f"This gives up all that {volume.pod} has written since its conversion"
    if (
        volume.group is not None
        and len(together := view.replicas.retired_together_with(volume)) > 1
    ):
        body["together"] = list(together)
    if left is not None and (stays := ids_of_staying_volumes(view.replicas, volume)):
        body["stays"] = stays
    if volume.foreign and (claim := claim_of(view, volume)) is not None:
        body["owner"] = claim.owner.framework_id
    return body


def _replicated_state(view: View, volume: ReplicatedVolume) -> tuple[VolumeState, str | None]:
    """Return its state, and the reason for that or what it waits for."""
    known, left = view.replicas, volume.left
    trouble, change = known.failures.get(volume.id), pending_change(view, volume)
    why = known.why_unavailable(volume.storage) or (trouble.text if trouble else "")
    waits = f"it cannot {change}: {why}" if change and why else None
    if volume.destroy:
        for copy in (each for each in known.volumes.values() if each.pod == volume.pod):
            if unfinished_clone_source(view, copy) == volume.id:
                waits = waits or f"volume {copy.id} still copies from it"
        return VolumeState.TO_BE_DESTROYED, waits or (
            describe_retired_volume(left.reason) if left else None
        )
    if volume.foreign and left is None:
        return VolumeState.FOREIGN, waits or f"{volume.pod} takes it over"
    if volume.foreign:
        return VolumeState.FOREIGN, "it was forgotten, and stays in its storage"
    if missing := why_image_missing(known, volume):
        return VolumeState.MISSING, missing
    move = view.moves.get(volume.pod)
    if left and move and move.phase in PHASES_BEFORE_SWITCH and volume.id in move.images:
        return VolumeState.MOVE_TARGET, waits or f"{volume.pod} is being copied to it"
    if left is not None and not volume.created:
        return (
            VolumeState.MISSING,
            f"it was never created. Type `holdfast volumes destroy {volume.id}`",
        )
    if left is not None:
        half = left.partial and not is_half_copy(volume)
        return VolumeState.RETIRED, (f"{HALF}; " if half else "") + describe_retired_volume(
            left.reason
        )
    if not volume.created:
        return VolumeState.CREATING, waits
    size = pending_size_mb(view, volume)
    flaw = image.flaw if (image := known.image_of(volume)) else ""
    copies = (source := unfinished_clone_source(view, volume)) and f"it still copies from {source}"
    return VolumeState.IN_USE, waits or (
        f"it grows to {size} MB" if size else flaw or copies or None
    )
