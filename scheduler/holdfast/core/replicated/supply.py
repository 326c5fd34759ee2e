"""Gives an instance its replicated volumes before it starts, or explains why it must wait.

A replicated volume is an image in Ceph. For each volume that svc.yml asks for, `supply_volumes`
keeps the present volume, continues with a found one, or stores the record of a new one. The storage
runner creates the image later. The main rule: while an instance's data may exist somewhere, the
instance never gets an empty volume without an operator's command.

The terms:

- The *ledger* has the service's records in memory. `ledger.replicas` is a snapshot of the volumes'
  records, and of the images that each *storage* (a Ceph pool) has listed.
- The *claim* of an image is an object next to it, with the owner and the *epoch*: the number of the
  last launch. The claims correct records that are lost or outdated.
- A volume is *retired* (its record has `left`) while its instance does not use it. It is *found* if
  its claim shows a use that the records lacked. It is *foreign* if it belongs to another
  installation, or if an operator has forgotten it.
- An instance is *rebuilt* if `--rebuild` has made its record, which then names no volume.
- A volume is `created` once its image exists, and `used` once a task may have written to it.
- *First-time work* prepares empty volumes: the `create` hook of svc.yml, and one-time tasks.

The last part of the file says whether an instance's volumes can be attached at present.
"""

from collections.abc import Callable
from dataclasses import replace

from holdfast.agent.ceph.rules.claim import FORGOTTEN
from holdfast.agent.ceph.rules.requests import Source
from holdfast.agent.ceph.rules.state import why_unfit
from holdfast.core.instances.activity import activities
from holdfast.core.instances.activity_table import NEW_DATA_ACTIVITIES, Activity
from holdfast.core.instances.encryption import encryption_spec_of
from holdfast.core.instances.replace import CREATE_HOOK
from holdfast.core.instances.requirement import Requirement
from holdfast.core.records.causes import Cause, CauseCode
from holdfast.core.records.first_time_work import for_start_on_data
from holdfast.core.records.ledger import Ledger
from holdfast.core.records.pods import Pod
from holdfast.core.records.replicated import Replicas, ReplicatedVolume, VolumeRetirement
from holdfast.core.replicated.encryption import wanted_encryption, with_requested_key
from holdfast.core.replicated.foreign_volumes import describe_foreign_choice, take_back_advice
from holdfast.core.replicated.guardrails import volume_creation_breach
from holdfast.core.replicated.hanging_writes import is_pool_full
from holdfast.core.replicated.lost_restores import (
    is_held,
    is_rebuilt,
    own_volumes,
    was_restore_target,
    why_undecided,
)
from holdfast.core.replicated.move_copies import is_half_copy, retired_local_volume_ids
from holdfast.service.instance_names import type_and_index
from holdfast.service.model import PodSpec, ReplicatedVolumeSpec

HAS_OLDER_DATA = Cause(CauseCode.VOLUME_RESTORED, "its instance has a volume with later data")
"""Why a volume is retired if its instance continues with a newer volume."""

_REQUESTED_AGAIN_SUBJECT = "anew"
"""The stored subject that distinguishes `REQUESTED_AGAIN` from other causes with the same code."""

REQUESTED_AGAIN = Cause(
    CauseCode.NEVER_STARTED, "svc.yml changed before it was created", _REQUESTED_AGAIN_SUBJECT
)
"""Why a volume is retired that could not be created, and was replaced by a corrected request."""

_MAY_BE_LOCAL = (
    "If it was not converted yet, its data is on an agent that was away. When that is back, stop"
    " the scheduler, delete its records, and start it with --rebuild again"
)
_WITHOUT_RECORD = "its volume {} has no record, and is not found in the storage"


def supply_volumes(
    ledger: Ledger, instance: str, spec: PodSpec, new_id: Callable[[], str], now: float
) -> str | None:
    """Give the instance each volume of `spec`. Return why it cannot start yet; None if it can."""
    if why := _why_volumes_uncertain(ledger, instance, spec):
        return why
    for volume_spec in spec.replicated_volumes:
        if why := _supply_one(ledger, instance, volume_spec, new_id, now):
            return why
        retire_found_volumes(ledger, instance, volume_spec.path)
    return why_volumes_unusable(ledger.replicas, ledger.pods.get(instance))


def _supply_one(
    ledger: Ledger,
    instance: str,
    volume_spec: ReplicatedVolumeSpec,
    new_id: Callable[[], str],
    now: float,
) -> str | None:
    """Give the instance a volume at one path. Return why that is impossible; None on success.

    1. If the present volume cannot be created, and svc.yml was corrected since, withdraw it.
    2. If a found volume has later data than the present one, continue with the found one.
    3. If the instance has no volume at the path, request a new one.
    """
    present = volume_at(ledger, instance, volume_spec.path)
    spec_to_request = volume_spec
    if present is not None:
        corrected_spec = _corrected_spec(ledger, present, volume_spec)
        if corrected_spec is not None:
            for volume in (*_clones_of_outdated_source(ledger, present, volume_spec), present):
                _withdraw_request(ledger, volume, now)
            present = None
            spec_to_request = corrected_spec

    found = _newest_if_found(ledger, instance, volume_spec.path, present)
    if found is not None:
        _continue_with(ledger, replace(found, size_mb=found.size_mb or volume_spec.size_mb))
        return None
    if present is None:
        return _request_volume(ledger, instance, spec_to_request, new_id, now)
    return None


def volume_at(ledger: Ledger, instance: str, path: str) -> ReplicatedVolume | None:
    """Return the volume that the instance uses at this path; None if it has none with a record."""
    pod = ledger.pods.get(instance)
    if pod is None:
        return None
    for volume_id in pod.replicated_volume_ids:
        volume = ledger.replicated.volumes.get(volume_id)
        if volume is not None and volume.path == path:
            return volume
    return None


def _existing_or_new_pod(ledger: Ledger, instance: str) -> Pod:
    """Return the instance's record, or the record of a new instance that owes its `create` hook."""
    return ledger.pods.get(instance) or Pod(*type_and_index(instance), pending_hook=CREATE_HOOK)


# -- is it certain where the instance's data is? --------------------------------------------------


def _why_volumes_uncertain(ledger: Ledger, instance: str, spec: PodSpec) -> str | None:
    """Return why it is not certain which volumes have the instance's data; None if it is.

    1. A storage does not answer, so it may have a newer volume.
    2. The newest volume was found, and a backup was being restored into it. It may be empty.
    3. The instance names a volume that has no record.
    4. The instance is rebuilt, and its volumes are missing or ambiguous.
    5. The instance has returned to only some of the volumes that belong together.
    """
    for volume_spec in spec.replicated_volumes:
        present = volume_at(ledger, instance, volume_spec.path)
        if why := ledger.replicas.why_unavailable(
            present.storage if present else volume_spec.storage
        ):
            return why
        found = _newest_if_found(ledger, instance, volume_spec.path, present)
        if found is not None and was_restore_target(ledger.replicas, found):
            return (
                f"the records know nothing of a restore into volume {found.id}, which may be empty."
                f" If that had ended, `holdfast volumes restore {found.id}` continues with it."
                f" `holdfast volumes forget {found.id}` leaves it alone"
            )

    pod = ledger.pods.get(instance)
    if pod is None:
        return None
    for volume_id in pod.replicated_volume_ids:
        if volume_id not in ledger.replicas.volumes:
            why = _describe_missing_record(ledger.replicas, volume_id)
            return f"{why}. {_start_empty_advice(instance)}"
    if is_rebuilt(pod):
        why_waiting = _why_rebuilt_instance_waits(ledger, instance, spec)
        if why_waiting:
            return why_waiting
    separated = _separated_volume(ledger, pod, spec)
    if separated is not None:
        return (
            f"its volume {separated.path} has not returned with the others. `holdfast volumes"
            f" restore {separated.id}` brings it back. {_start_empty_advice(instance)}"
        )
    return None


def _start_empty_advice(instance: str) -> str:
    return f"To start it EMPTY, type `holdfast pod replace {instance} --confirm {instance}:empty`"


def _describe_missing_record(replicas: Replicas, volume_id: str) -> str:
    """Return what became of a volume that its instance names, but that has no record."""
    _, image = replicas.unrecorded_images().get(volume_id, (None, None))
    if image is None or image.claim is None:
        return _WITHOUT_RECORD.format(volume_id)
    return (
        f"framework {image.claim.owner.framework_id} has taken its volume {volume_id} over."
        f" {take_back_advice(volume_id, image)}"
    )


def _why_rebuilt_instance_waits(ledger: Ledger, instance: str, spec: PodSpec) -> str | None:
    """Return why an operator must choose the volumes of a rebuilt instance; None if not.

    1. The records were lost during a restore or a replacement, or the last volume was forgotten.
    2. The instance also has retired local volumes, which may have its newest data.
    3. No volume was found for a path. A rebuilt instance existed before, so it must have had one.
    """
    if why := why_undecided(ledger, instance):
        return f"{why}. {_start_empty_advice(instance)}"

    candidate_ids = retired_local_volume_ids(ledger, instance)
    if candidate_ids:
        # Propose one replicated volume too, if one with data was found.
        for volume_spec in spec.replicated_volumes:
            found = _newest_if_found(ledger, instance, volume_spec.path, None)
            if found is not None and found.used:
                candidate_ids.append(found.id)
                break
        commands = " or ".join(f"`holdfast volumes restore {id_}`" for id_ in candidate_ids)
        return f"its records were lost, and a local volume may have its data. Type {commands}"

    for volume_spec in spec.replicated_volumes:
        if _newest_if_found(ledger, instance, volume_spec.path, None) is not None:
            continue
        if why := describe_foreign_choice(ledger.replicas, instance, volume_spec.path):
            return why
        return (
            f"its records were lost, and storage {volume_spec.storage} has no volume"
            f" {volume_spec.path} of it. {_MAY_BE_LOCAL}. {_start_empty_advice(instance)}"
        )
    return None


def _separated_volume(ledger: Ledger, pod: Pod, spec: PodSpec) -> ReplicatedVolume | None:
    """Return a volume that the instance lacks, but last used together with a volume that it has.

    Example: `db-0` had the volumes `data` and `log`, and an operator has brought back only `data`.
    An empty `log` would not fit that data, so the old `log` is returned here. Retired volumes
    normally return together. But a volume that was forgotten, or that is *held* for an operator's
    choice after a loss of the records, can stay retired when the others return.
    """
    replicas = ledger.replicas
    all_volumes = ledger.replicated.of_pod(pod.name)
    with_data = [volume for volume in all_volumes if volume.used and not volume.destroy]
    in_use = [volume for volume in with_data if volume.id in pod.replicated_volume_ids]
    present_launches = {_last_launch(replicas, volume) for volume in in_use} - {None}
    for volume_spec in spec.replicated_volumes:
        path = volume_spec.path
        if volume_at(ledger, pod.name, path) or _newest_if_found(ledger, pod.name, path, None):
            continue
        for volume in with_data:
            if volume.path != path or is_half_copy(volume):
                continue
            is_set_aside = volume.foreign or is_held(volume)
            if is_set_aside and _last_launch(replicas, volume) in present_launches:
                return volume
    return None


def _last_launch(replicas: Replicas, volume: ReplicatedVolume) -> tuple[int, str] | None:
    """Return the epoch and the name of the last launch on the volume; None without a claim.

    The epoch alone is not enough, because another installation may have reached the same epoch.
    """
    image = replicas.image_of(volume)
    if image is None or image.claim is None:
        return None
    # `volumes forget` appends a mark to the name of the launch in the claim.
    return volume.epoch, image.claim.launch.removesuffix(FORGOTTEN)


# -- found volumes --------------------------------------------------------------------------------


def _newest_if_found(
    ledger: Ledger, instance: str, path: str, present: ReplicatedVolume | None
) -> ReplicatedVolume | None:
    """Return the volume that the instance has last used at `path`, if that is a found volume.

    `present` is the volume that the records give the instance there. It wins a tie.
    """
    if present is None and activities(ledger, instance, [Activity.RESTORE]):
        return None  # A backup is always restored into a new volume.
    volumes = [volume for volume in own_volumes(ledger, instance) if volume.path == path]
    if not volumes:
        return None
    newest = max(volumes, key=lambda volume: (volume.used, volume.epoch, volume is present))
    return newest if newest.is_found and not newest.destroy else None


def _continue_with(ledger: Ledger, found: ReplicatedVolume) -> None:
    """Give a found volume to its instance, and retire the instance's volume at the same path."""
    pod = _existing_or_new_pod(ledger, found.pod)
    volumes = ledger.replicated.volumes
    other_ids = [
        id_
        for id_ in pod.replicated_volume_ids
        if id_ in volumes and volumes[id_].path != found.path
    ]
    # A rebuilt record has no hook. It owes the `create` hook, unless the volume has data (below).
    hook = CREATE_HOOK if is_rebuilt(pod) else pod.pending_hook
    pod = replace(pod, replicated_volume_ids=(*other_ids, found.id), pending_hook=hook)
    if found.used:
        pod = for_start_on_data(ledger, pod)  # First-time work must not run on existing data.
    ledger.put_pod(pod, retire_reason=HAS_OLDER_DATA)
    ledger.replicated.put(replace(found, left=None))


def retire_found_volumes(ledger: Ledger, instance: str, path: str) -> None:
    """Turn the instance's found volumes at `path` into ordinary retired volumes, which are kept.

    Call this once the instance has its volume there, so that it never changes to a found one.
    """
    for volume in ledger.replicated.of_pod(instance):
        if volume.left is not None and volume.is_found and volume.path == path:
            ledger.replicated.put(replace(volume, left=replace(volume.left, reason=HAS_OLDER_DATA)))


# -- new volumes ----------------------------------------------------------------------------------


def wanted_size(ledger: Ledger, instance: str, volume_spec: ReplicatedVolumeSpec) -> int:
    """Return the size in MB from svc.yml, or a larger size that a command has requested."""
    return max(volume_spec.size_mb, ledger.requested_size(instance, volume_spec.path))


def _request_volume(
    ledger: Ledger,
    instance: str,
    volume_spec: ReplicatedVolumeSpec,
    new_id: Callable[[], str],
    now: float,
) -> str | None:
    """Give the instance the record of a new volume. Return why it gets none; None on success."""
    pool = ledger.replicas.storages[volume_spec.storage].pool
    # A pool is unfit if the failure of one machine could lose an acknowledged write.
    pool_flaws = why_unfit(pool) if pool is not None else ""
    if pool_flaws:
        return f"storage {volume_spec.storage} is refused, because {pool_flaws}"
    if ledger.framework_id is None:  # The claim must name the framework.
        return "its volume is created when the scheduler has subscribed to Mesos"
    # Another installation has left a volume for this instance, so an operator must choose.
    if why := describe_foreign_choice(ledger.replicas, instance, volume_spec.path):
        return why

    pod = _existing_or_new_pod(ledger, instance)
    source = _clone_source(ledger, pod, volume_spec)
    is_encrypted = wanted_encryption(ledger, instance, volume_spec) is not None
    if breach := volume_creation_breach(ledger, volume_spec.storage, is_encrypted, source):
        return f"it gets no volume: {breach}"

    volume = store_new_volume(ledger, instance, volume_spec, new_id(), now, source)
    pod = replace(pod, replicated_volume_ids=(*pod.replicated_volume_ids, volume.id))
    if source is not None:
        pod = for_start_on_data(ledger, pod)  # First-time work must not run on cloned data.
    ledger.put_pod(pod)
    return None


def store_new_volume(
    ledger: Ledger,
    instance: str,
    volume_spec: ReplicatedVolumeSpec,
    volume_id: str,
    now: float,
    source: Source | None = None,
) -> ReplicatedVolume:
    """Store and return the record of a volume that must be created, empty or from `source`."""
    volume = ReplicatedVolume(
        id=volume_id,
        pod=instance,
        path=volume_spec.path,
        storage=volume_spec.storage,
        size_mb=wanted_size(ledger, instance, volume_spec),
        at=now,
        epoch=ledger.replicated.next_epoch(instance),
        source=source,
        used=source is not None,
    )
    volume = with_requested_key(ledger, volume, wanted_encryption(ledger, instance, volume_spec))
    ledger.replicated.put(volume)
    return volume


def _clone_source(ledger: Ledger, pod: Pod, volume_spec: ReplicatedVolumeSpec) -> Source | None:
    """Return the snapshot that a new volume is cloned from; None if the volume starts empty.

    `clone` in svc.yml applies only to the instance's first volume at a path, and not to the volume
    of a replacement or a restore. A withdrawn request does not count as a first volume.
    """
    if volume_spec.clone is None or activities(ledger, pod.name, NEW_DATA_ACTIVITIES):
        return None
    # Any retired volume at this path was an earlier one, unless its reason is REQUESTED_AGAIN.
    for volume in ledger.replicated.of_pod(pod.name):
        if volume.path != volume_spec.path or volume.foreign or volume.left is None:
            continue
        reason = volume.left.reason
        if reason.code is not CauseCode.NEVER_STARTED or reason.subject != _REQUESTED_AGAIN_SUBJECT:
            return None
    return Source(volume_spec.clone.service, snapshot=volume_spec.clone.snapshot)


def _corrected_spec(
    ledger: Ledger, volume: ReplicatedVolume, volume_spec: ReplicatedVolumeSpec
) -> ReplicatedVolumeSpec | None:
    """Return a new request to replace a volume whose creation fails; None to keep the volume.

    The volume is replaced if svc.yml has changed its storage, clone source or encryption, or has
    reduced its size. The storage must just have failed the creation. The record alone proves
    nothing, because an outdated record may not know that the volume exists and has data.
    """
    replicas = ledger.replicas
    pod = ledger.pods[volume.pod]
    # A clone of a named volume was requested by `volumes restore`, and not by svc.yml.
    is_snapshot_restore = volume.source is not None and bool(volume.source.volume_id)
    if volume.created or volume.foreign or is_snapshot_restore:
        return None
    if volume.id not in replicas.failures:
        return None
    # A new request is pointless unless the storage that svc.yml names now can take it.
    storage = _storage_in_present_definition(ledger, pod, volume)
    pool = None if replicas.why_unavailable(storage) else replicas.storages[storage].pool
    if pool is None or why_unfit(pool):
        return None
    still_fits = (
        volume.storage == storage
        and volume.source == _clone_source(ledger, pod, volume_spec)
        and encryption_spec_of(volume.encryption)
        == wanted_encryption(ledger, volume.pod, volume_spec)
        and volume.size_mb <= wanted_size(ledger, volume.pod, volume_spec)
    )
    return None if still_fits else replace(volume_spec, storage=storage)


def _storage_in_present_definition(ledger: Ledger, pod: Pod, volume: ReplicatedVolume) -> str:
    """Return the storage class that svc.yml names for the volume; its own if svc.yml names none."""
    for pod_spec in ledger.service.pods:
        if pod_spec.type != pod.type:
            continue
        for volume_spec in pod_spec.replicated_volumes:
            if volume_spec.path == volume.path:
                return volume_spec.storage
    return volume.storage


def _clones_of_outdated_source(
    ledger: Ledger, volume: ReplicatedVolume, volume_spec: ReplicatedVolumeSpec
) -> list[ReplicatedVolume]:
    """Return the instance's other clones of `volume`'s source, if svc.yml has changed that source.

    They must be replaced together with `volume`, but only if the instance has never started.
    """
    pod = ledger.pods[volume.pod]
    if pod.tasks or volume.source is None:
        return []
    if volume.source == _clone_source(ledger, pod, volume_spec):
        return []
    others = [
        ledger.replicated.volumes[id_] for id_ in pod.replicated_volume_ids if id_ != volume.id
    ]
    return [other for other in others if other.source == volume.source]


def _withdraw_request(ledger: Ledger, volume: ReplicatedVolume, now: float) -> None:
    """Take a volume that was never used from its instance, so that no task ever starts on it.

    The volume's record stays, because a request in flight may still create the image.
    """
    pod = ledger.pods[volume.pod]
    pod = replace(
        pod,
        replicated_volume_ids=tuple(id_ for id_ in pod.replicated_volume_ids if id_ != volume.id),
    )
    volumes = ledger.replicated.volumes
    if volume.source is not None and not any(
        volumes[id_].used for id_ in pod.replicated_volume_ids
    ):
        # The instance has no cloned data any more, so its first-time work is due again.
        pod = replace(pod, pending_hook=CREATE_HOOK, tasks_counted_as_done={})
    ledger.put_pod(pod, retire_reason=REQUESTED_AGAIN)
    retirement = VolumeRetirement(REQUESTED_AGAIN, now, partial=True)
    ledger.replicated.put(replace(volume, used=False, left=retirement))


# -- can the volumes be attached? -----------------------------------------------------------------


def has_lost_storage(ledger: Ledger, requirement: Requirement) -> bool:
    """Return whether a volume has become unusable since the start `requirement` was decided.

    If so, the instance is also marked as changed, so that its start is decided again.
    """
    volume_specs = requirement.spec.replicated_volumes
    if not volume_specs:
        return False
    instance = requirement.name
    has_all = all(volume_at(ledger, instance, volume_spec.path) for volume_spec in volume_specs)
    if has_all and why_volumes_unusable(ledger.replicas, ledger.pods.get(instance)) is None:
        return False
    ledger.changes.mark_changed(instance)
    return True


def why_volumes_unusable(replicas: Replicas, pod: Pod | None) -> str | None:
    """Return why a new executor of the instance would not get its volumes; None if it would."""
    if pod is None:
        return None
    for volume_id in pod.replicated_volume_ids:
        volume = replicas.volumes.get(volume_id)
        if volume is None:
            return _WITHOUT_RECORD.format(volume_id)
        if why := replicas.why_unavailable(volume.storage):
            return why
        if why := why_image_missing(replicas, volume):
            return why + _older_volume_advice(replicas, volume)
        pool = replicas.storages[volume.storage].pool
        if pool is not None and is_pool_full(pool):
            return f"storage {volume.storage} is full, so no volume can be attached"
        if not volume.created or volume.foreign:
            return _describe_pending_volume(replicas, volume)
    return None


def _describe_pending_volume(replicas: Replicas, volume: ReplicatedVolume) -> str:
    """Return the state of a volume that must still be created, or taken over from its owner."""
    subject = f"its volume {volume.path} in storage {volume.storage}"
    action = "taken over" if volume.foreign else "created"
    failure = replicas.failures.get(volume.id)
    if failure is None:
        return f"{subject} is being {action}"
    return f"{subject} cannot be {action}: {failure.text}{previous_volume_advice(replicas, volume)}"


def _older_volume_advice(replicas: Replicas, missing: ReplicatedVolume) -> str:
    """Return a sentence to append, on the newest found volume beside `missing`; "" if none."""
    same_place = [
        volume
        for volume in replicas.volumes.values()
        if volume.pod == missing.pod and volume.path == missing.path
    ]
    for volume in sorted(same_place, key=lambda volume: -volume.epoch):
        # Consider only volumes that were once found. Any other retired volume has `done`, the list
        # of the one-time tasks that its instance had finished on it.
        if volume.left is None or volume.left.done is not None:
            continue
        if volume.left.partial or volume.destroy or volume.foreign:
            continue
        image = replicas.image_of(volume)
        if volume.used and image is not None and image.usable:
            return f". If it is lost, `holdfast volumes restore {volume.id}` returns to OLDER data"
    return ""


def previous_volume_advice(replicas: Replicas, volume: ReplicatedVolume) -> str:
    """Return a sentence to append, on the volume that the instance has left for `volume`.

    Return "" unless `volume` is in use but not created, and the previous volume still exists.
    """
    if volume.left is not None or volume.created:
        return ""
    for previous in replicas.volumes.values():
        if previous.left is None or previous.pod != volume.pod or previous.path != volume.path:
            continue
        # After `volumes restore`, the reason's subject is the id of a volume that took over.
        successor = replicas.volumes.get(previous.left.reason.subject or "")
        if successor is None or successor.left is not None:
            continue
        if not previous.destroy and not replicas.with_missing_image([previous.id]):
            return f". To return to its former data, type `holdfast volumes restore {previous.id}`"
    return ""


def why_no_new_volume(replicas: Replicas, spec: PodSpec) -> str:
    """Return why a storage that `spec` names takes no new volume now; "" if all of them do."""
    for storage in sorted({volume_spec.storage for volume_spec in spec.replicated_volumes}):
        if why := replicas.why_unavailable(storage):
            return why
        pool = replicas.storages[storage].pool
        if pool is None:
            continue
        why = "it is full" if is_pool_full(pool) else why_unfit(pool)
        if why:
            return f"storage {storage} takes no new volume, because {why}"
    return ""


def why_image_missing(replicas: Replicas, volume: ReplicatedVolume) -> str:
    """Return what is wrong with the image of a created volume; "" if no problem is known."""
    image = replicas.image_of(volume)
    if image is None or image.usable or not volume.created or volume.destroy:
        return ""
    subject = f"volume {volume.id} of {volume.pod}"
    if image.displaced:  # The image was renamed, moved to the trash, or exchanged for another.
        return f"{subject} is missing in storage {volume.storage}: {image.displaced}"
    if image.unreadable:
        problem = f"has a claim that cannot be read ({image.unreadable})"
    elif image.size_mb is not None:
        problem = "has no claim"
    else:
        problem = "does not exist"
    return f"{subject} {problem} in storage {volume.storage}"
