"""Handles conversions: moves that give an instance another kind of volumes (`pod move --storage`).

A *local* volume is a persistent volume on one agent. A *replicated* volume is an image in a Ceph
storage class, which any agent can attach. A change of the kind in svc.yml does not touch existing
data. The operator converts each instance with a move, whose `Move.storage` names the new kind.

A conversion copies, verifies and switches like any other move. A sender task reads the old volumes,
and a receiver task writes the new ones. Each mounts the replicated volumes of its side. At the
*switch*, the instance gets the new volumes. `Move.images` has the ids of the new replicated
volumes. This module has the additional checks, and creates the images to copy into. The move
commands, the move runner and the offer handling call it for every move; most functions do nothing
for an ordinary move.

`ledger` holds the service's records in memory, and `pod` is the record of the moving instance.

The records may have been restored from an old copy of ZooKeeper, and not know that a conversion has
finished. Ceph then shows a volume with a later use than the records know: a *found* volume.
"""

import math
from collections.abc import Callable
from dataclasses import replace

from holdfast.agent.ceph.rules.state import FILES_PER_MB, OVERHEAD, OVERHEAD_MB
from holdfast.core.errors import Conflict
from holdfast.core.instances import encryption, new_volumes
from holdfast.core.instances.volumes import volumes_of
from holdfast.core.moves.target import SIZE_MARGIN, target_spec
from holdfast.core.records.causes import HALF_COPY
from holdfast.core.records.kept_volume_kind import (
    needs_conversion,
    storage_classes_of,
    with_present_volume_kind,
)
from holdfast.core.records.ledger import Ledger
from holdfast.core.records.moves import Move
from holdfast.core.records.pods import Pod
from holdfast.core.records.replicated import ReplicatedVolume, VolumeRetirement
from holdfast.core.replicated.guardrails import pod_volumes_breach
from holdfast.core.replicated.move_copies import (
    is_only_a_copy,
    newer_found_volume_id,
    why_newest_data_may_be_elsewhere,
)
from holdfast.core.replicated.supply import (
    store_new_volume,
    wanted_size,
    why_image_missing,
    why_no_new_volume,
    why_volumes_unusable,
)
from holdfast.service.model import PodSpec
from holdfast.service.volume_kinds import LOCAL, storages_of, with_local_volumes


def is_needed(ledger: Ledger, pod: Pod, storage: str, new_key: bool = False) -> bool:
    """Return whether the instance needs a conversion to have its data in `storage`.

    `storage` is a storage class, or LOCAL. An instance that is in that class already still needs a
    conversion for another `encryption` or for a `new_key`: only a copy changes these for a
    replicated volume. Raises Conflict if a conversion is needed, but not possible.
    """
    spec = ledger.service.pod(pod.type)
    non_local_volumes = [volume for volume in volumes_of(ledger, pod) if volume.outlives_agent]
    encryption_differs = encryption.volumes_with_other_encryption(spec, non_local_volumes)
    needs_new_key = new_key and any(volume.encryption for volume in non_local_volumes)
    # svc.yml must name the destination. So the instance is there if its volumes match svc.yml.
    kind_differs = needs_conversion(spec, pod, ledger.replicas)
    is_in_storage = not kind_differs and storage in storages_of(spec)
    if is_in_storage and not encryption_differs and not needs_new_key:
        return False
    _refuse_impossible_conversion(ledger, pod, storage)
    return True


def _refuse_impossible_conversion(ledger: Ledger, pod: Pod, storage: str) -> None:
    """Raise Conflict if svc.yml, the policy, the storage or a missing key prevents it."""
    spec = ledger.service.pod(pod.type)
    if why := _why_definition_differs(ledger, pod, storage):
        raise Conflict(
            f"{pod.name} cannot move to {describe_storage(storage)}: {why}. Nothing was changed"
        )
    if breach := pod_volumes_breach(ledger, spec):
        raise Conflict(f"{pod.name} cannot move: {breach}. Nothing was changed")
    if newer_id := newer_found_volume_id(ledger, pod.name):
        raise Conflict(
            f"{pod.name} cannot move: volume {newer_id} may have newer data. Nothing was changed."
            f" `holdfast explain {pod.name}` and `holdfast volumes list` tell more"
        )
    storage_problem = why_no_new_volume(ledger.replicas, spec) or why_volumes_unusable(
        ledger.replicas, pod
    )
    if storage_problem:
        raise Conflict(f"{pod.name} cannot move: {storage_problem}. Nothing was changed")
    if for_key_source := encryption.why_no_key_for_new_volume(ledger.keys, spec.replicated_volumes):
        raise Conflict(f"{pod.name} cannot move: it waits {for_key_source}. Nothing was changed")


def describe_storage(storage: str) -> str:
    """Return the destination of a conversion as a phrase for messages."""
    return "a local volume" if storage == LOCAL else f"storage {storage}"


def _why_definition_differs(ledger: Ledger, pod: Pod, storage: str) -> str | None:
    """Return why svc.yml does not describe the result of converting the instance to `storage`."""
    spec = ledger.service.pod(pod.type)
    defined_storages = storages_of(spec)
    if storage not in defined_storages:
        keys = (
            "a local `type`" if storage == LOCAL else f"`type: REPLICATED` and `storage: {storage}`"
        )
        defined = " and ".join(map(describe_storage, defined_storages)) or "no volume"
        return f"svc.yml asks for {defined}. First update the service with {keys} for its volumes"
    present_paths = sorted(storage_classes_of(pod, ledger.replicas))  # a mapping by volume path
    defined_paths = sorted(spec.volume_paths)
    if present_paths != defined_paths:
        return (
            f"it has the volumes {', '.join(present_paths)},"
            f" but svc.yml asks for {', '.join(defined_paths)}"
        )
    return None


def target_images(ledger: Ledger, move: Move) -> list[ReplicatedVolume]:
    """Return the replicated volumes that the move copies into, as far as they have records."""
    volumes = ledger.replicas.volumes
    return [volumes[image_id] for image_id in move.images if image_id in volumes]


def why_obsolete(ledger: Ledger, move: Move, pod: Pod) -> str | None:
    """Return why a conversion must be cancelled, or None if it is still wanted.

    The policy or svc.yml may have changed since the command. Or the records were restored from an
    old copy, and the conversion finished long ago.
    """
    if not move.storage:
        return None
    if newer_id := newer_found_volume_id(ledger, pod.name):
        return f"it has used volume {newer_id} later than the records knew"
    spec = ledger.service.pod(pod.type)
    if breach := pod_volumes_breach(ledger, spec):
        return f"the policy no longer allows it: {breach}"
    if (
        _target_has_other_volumes(ledger, move, spec)
        or encryption.volumes_with_other_encryption(spec, target_images(ledger, move))
        or _why_definition_differs(ledger, pod, move.storage)
    ):
        return "svc.yml asks for other volumes meanwhile"
    return None


def _target_has_other_volumes(ledger: Ledger, move: Move, spec: PodSpec) -> bool:
    """Return whether the volumes made for the move differ from `spec` in paths or storages."""
    # A conversion to local volumes has them in its `target`, the reservation on the new agent.
    if move.wants_target and move.target is not None and move.target.volumes:
        target_paths = {volume.path for volume in move.target.volumes}
        return target_paths != {volume.path for volume in spec.volumes}
    # A conversion to replicated volumes has them in `images`, once they are requested.
    if not move.images:
        return False
    defined = {(volume.path, volume.storage) for volume in spec.replicated_volumes}
    if len(move.images) != len(defined):
        return True
    return any((image.path, image.storage) not in defined for image in target_images(ledger, move))


def why_images_lost(ledger: Ledger, move: Move) -> str | None:
    """Return why the move can no longer copy into one of its images, or None if it can."""
    for image_id in move.images:
        image = ledger.replicas.volumes.get(image_id)
        # An operator has destroyed or forgotten the volume, or another installation has taken it.
        if image is None or image.destroy or image.foreign:
            return f"volume {image_id}, into which it was copied, was given up"
        # The instance may have run on the volume, so another copy would overwrite newer data.
        if not is_only_a_copy(image):
            return f"volume {image_id} was used later than the records knew, and is kept"
        if why := why_image_missing(ledger.replicas, image):
            return why
    return None


def why_not_attachable(ledger: Ledger, move: Move, pod: Pod) -> str | None:
    """Return why a conversion cannot attach the replicated volumes of either side at present."""
    if not move.storage:
        return None
    # The pod type of svc.yml, but with the kind of volumes that the instance has now.
    present_spec = with_present_volume_kind(ledger.service.pod(pod.type), pod, ledger.replicas)
    if why := why_newest_data_may_be_elsewhere(ledger, pod.name, present_spec):
        return why
    if for_key := encryption.why_key_missing(ledger.keys, target_images(ledger, move)):
        return f"it waits {for_key}"
    pod_with_both_sides = replace(
        pod, replicated_volume_ids=(*pod.replicated_volume_ids, *move.images)
    )
    return why_volumes_unusable(ledger.replicas, pod_with_both_sides) or None


def prepare_images(
    ledger: Ledger, move: Move, pod: Pod, new_id: Callable[[], str], now: float
) -> str | None:
    """Request the images that a conversion copies into, unless the move has them already.

    Return what the move must still wait for, or None if the copy can begin.
    """
    spec = ledger.service.pod(pod.type)
    if move.storage and spec.replicated_volumes and not move.images:
        if why := why_no_new_volume(ledger.replicas, spec):
            return why
        if for_key_source := encryption.why_no_key_for_new_volume(
            ledger.keys, spec.replicated_volumes
        ):
            return f"it waits {for_key_source}"
        move = replace(move, images=_record_new_images(ledger, spec, pod, new_id, now))
        ledger.put_move(move)
    return why_not_attachable(ledger, move, pod)


def _record_new_images(
    ledger: Ledger, spec: PodSpec, pod: Pod, new_id: Callable[[], str], now: float
) -> tuple[str, ...]:
    """Store a record for each replicated volume of `spec`, and return the ids.

    Another part of the core then creates the images. Until the switch, each record has `left`,
    which says that the instance does not use the volume. The reason is HALF_COPY: an unfinished
    copy.
    """
    image_ids = []
    for wanted in spec.replicated_volumes:
        data_mb = _needed_mb(ledger, pod, wanted.path, for_inodes=wanted.encryption is not None)
        # The file system needs a fixed amount, and a share of the image, for itself.
        with_overhead_mb = (data_mb + OVERHEAD_MB) / (1 - OVERHEAD)
        size_mb = max(wanted_size(ledger, pod.name, wanted), math.ceil(with_overhead_mb))
        image = store_new_volume(ledger, pod.name, replace(wanted, size_mb=size_mb), new_id(), now)
        ledger.replicated.put(replace(image, left=VolumeRetirement(HALF_COPY, now, partial=True)))
        image_ids.append(image.id)
    return tuple(image_ids)


def is_wait_blocked(ledger: Ledger, move: Move) -> bool:
    """Return whether a wait that `prepare_images` has reported may need an operator.

    The only wait that ends by itself is for an image that is being created without a problem.
    """
    replicas = ledger.replicas
    stored_move = ledger.moves[move.pod]  # `move` may lack the images that were just requested
    # Look for an image that does not exist yet, has not failed, and whose storage works.
    for image in target_images(ledger, stored_move):
        if image.created or image.id in replicas.failures:
            continue
        if not replicas.why_unavailable(image.storage):
            return False
    return True


def _needed_mb(ledger: Ledger, pod: Pod, path: str, for_inodes: bool = False) -> float:
    """Return the size that a copy of the instance's volume at `path` needs, with a margin.

    Without a measurement, return the volume's present size. With `for_inodes`, the size also
    provides enough inodes for the number of files.
    """
    sizes_mb = [0.0]
    for volume in volumes_of(ledger, pod):
        if volume.path != path:
            continue
        use = ledger.observed.volume_use.get(volume.id)
        sizes_mb.append(use.used * SIZE_MARGIN if use is not None else volume.size_mb)
        if for_inodes:
            file_count = new_volumes.count_files(ledger.observed.evidence, volume)
            sizes_mb.append(file_count * SIZE_MARGIN / FILES_PER_MB)
    return max(sizes_mb)


def spec_to_reserve(ledger: Ledger, move: Move, pod: Pod, same_host: bool) -> PodSpec:
    """Return the pod definition by which the target of a move is reserved.

    For a conversion it has the volumes of svc.yml, and local ones are enlarged to fit the data.
    `same_host` says that the target is on the host of the source.
    """
    spec = target_spec(ledger, ledger.observed.volume_use, pod, same_host)
    if not move.storage:
        return spec
    defined = ledger.with_requested_sizes(ledger.service.pod(pod.type), pod.name)
    local_volumes = []
    for volume in defined.volumes:
        needed_mb = math.ceil(_needed_mb(ledger, pod, volume.path))
        local_volumes.append(replace(volume, size_mb=max(volume.size_mb, needed_mb)))
    spec = with_local_volumes(spec, tuple(local_volumes))
    return replace(spec, replicated_volumes=defined.replicated_volumes)


def copied_paths(ledger: Ledger, move: Move) -> tuple[str, ...]:
    """Return the paths of all volumes that a move copies into, local and replicated."""
    assert move.target is not None
    local_paths = [volume.path for volume in move.target.volumes]
    replicated_paths = [image.path for image in target_images(ledger, move)]
    return (*local_paths, *replicated_paths)
