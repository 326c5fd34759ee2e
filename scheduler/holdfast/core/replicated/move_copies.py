"""Tracks the replicated volumes that a move copies into, and blocks starts on outdated data.

A *conversion* is a move that copies an instance's data to another kind of storage, for example
from a local volume to a replicated volume (an image in Ceph). The move's *switch* then gives the
new volume to the instance. Until the switch, the new volume is a *half copy*: its record is retired
(it has `left`) and partial. The receiving task also marks the volume's claim in Ceph, so a half
copy is recognized even without records.

Records that were restored from an old copy may not know of a switch. The instance would then start
on its previous volume, and lose all later writes. `why_newest_data_may_be_elsewhere` prevents that.
"""

from dataclasses import replace

from holdfast.core.records.causes import KEEP_HALF_COPY, KEPT_TARGET, CauseCode
from holdfast.core.records.kept_volume_kind import has_local_volumes
from holdfast.core.records.ledger import Ledger
from holdfast.core.records.moves import PHASES_BEFORE_SWITCH
from holdfast.core.records.replicated import ObservedStorage, ReplicatedVolume
from holdfast.service.instance_names import type_of
from holdfast.service.model import PodSpec

# -- half copies ----------------------------------------------------------------------------------


def is_half_copy(volume: ReplicatedVolume) -> bool:
    """Return whether the volume was made for a move, and was never given to its instance."""
    return volume.left is not None and volume.left.reason.code is CauseCode.HALF_COPY


def is_only_a_copy(volume: ReplicatedVolume) -> bool:
    """Return whether the volume is a half copy that surely has no data of its own.

    A half copy is marked to be kept if its move may have switched without the records knowing.
    """
    if volume.left is None or not is_half_copy(volume):
        return False
    # That mark is stored as the `subject` of the reason for the retirement.
    return volume.left.reason.subject != KEEP_HALF_COPY


def is_target_of_move(ledger: Ledger, volume: ReplicatedVolume) -> bool:
    """Return whether a move is copying into the volume, or is about to."""
    move = ledger.moves.get(volume.pod)
    if move is None or move.phase not in PHASES_BEFORE_SWITCH:
        return False
    return volume.id in move.images and is_half_copy(volume)


def marked_if_abandoned(ledger: Ledger, volume: ReplicatedVolume) -> ReplicatedVolume:
    """Return the record, marked for destruction if it is a half copy that no move needs.

    Outdated records may not know of a later launch on the volume. The storage then refuses the
    destruction, because the volume's claim shows that launch.
    """
    if not is_only_a_copy(volume) or volume.destroy or volume.foreign:
        return volume
    if ledger.replicas.why_unavailable(volume.storage):
        return volume  # Only the storage can show that the volume was not used later.
    # A new scheduler *doubts* each unfinished move until it knows that its records are current.
    move_may_have_switched = volume.pod in ledger.observed.doubted_moves
    if is_target_of_move(ledger, volume) or move_may_have_switched:
        return volume
    return replace(volume, destroy=True)


def keep_half_copies(ledger: Ledger, instance: str) -> list[ReplicatedVolume]:
    """Protect the instance's half copies from automatic destruction, and return them.

    Call this if the move may have switched long ago, so that the copies have the newest data.
    """
    kept_volumes = []
    for volume in ledger.replicated.of_pod(instance):
        if volume.left is not None and is_only_a_copy(volume) and not volume.destroy:
            kept = replace(volume, left=replace(volume.left, reason=KEPT_TARGET))
            ledger.replicated.put(kept)
            kept_volumes.append(kept)
    return kept_volumes


def may_conversion_be_unmounting(
    ledger: Ledger, volume: ReplicatedVolume, unmount_seconds: float, now: float
) -> bool:
    """Return whether the sender or the receiver of a conversion may still be unmounting the volume.

    That is so while the transfer is ending, and in the first `unmount_seconds` of a move's phase.
    """
    move = ledger.moves.get(volume.pod)
    if move is None or not move.storage:  # Only a conversion has a target storage.
        return False
    if volume.left is not None and not is_half_copy(volume):
        return False
    is_transfer_ending = move.session is not None and move.session.over
    return is_transfer_ending or 0 <= now - move.since < unmount_seconds


# -- where the newest data is ---------------------------------------------------------------------


def why_newest_data_may_be_elsewhere(ledger: Ledger, instance: str, spec: PodSpec) -> str | None:
    """Return why the instance's newest data may be outside the storage of `spec`; None if not.

    That can happen if the records are older than a conversion. The instance must not start then.
    """
    if why := _why_other_storage_unchecked(ledger, instance, spec):
        return why
    if not has_local_volumes(ledger.pods.get(instance)):
        return None
    newer_id = newer_found_volume_id(ledger, instance)
    if newer_id is None:
        return None
    return (
        f"it has used the replicated volume {newer_id}, of which the records know nothing, so that"
        f" may have its newest data. `holdfast volumes restore {newer_id}` continues with it."
        f" `holdfast volumes forget {newer_id}` leaves it alone, and {instance} starts on its local"
        " volume"
    )


def _why_other_storage_unchecked(ledger: Ledger, instance: str, spec: PodSpec) -> str | None:
    """Return why the instance waits for a storage that `spec` does not use; None if it need not.

    A *storage* is a Ceph pool. Example: the records say that `db-0` has a local volume, but svc.yml
    asks for the storage `fast`. A conversion may have finished, which only `fast` can show. So the
    instance waits for the first response of each storage that it may have been converted to. If
    that response is a failure, the instance keeps waiting only if a move was copying its data
    there.
    """
    volumes = _own_volumes(ledger, instance)
    possible_storages = {volume.storage for volume in volumes}
    for pod_spec in ledger.service.pods:
        if pod_spec.type == type_of(instance):
            possible_storages.update(wanted.storage for wanted in pod_spec.replicated_volumes)
    storages_of_spec = {wanted.storage for wanted in spec.replicated_volumes}

    for storage in sorted(possible_storages - storages_of_spec):
        observed = ledger.replicas.storages.get(storage, ObservedStorage())
        # `images` is None until the storage has listed its images once.
        if observed.images is not None:
            continue
        outage = ledger.replicas.why_unavailable(storage)
        if observed.failure is None:
            return outage
        for volume in volumes:
            if volume.storage == storage and is_half_copy(volume):
                return (
                    f"{outage}. Volume {volume.id} there was made for a move, and has the"
                    f" newest data of {instance} if the records were restored from a copy. If they"
                    f" were not, type `holdfast volumes forget {volume.id}`"
                )
    return None


def newer_found_volume_id(ledger: Ledger, instance: str) -> str | None:
    """Return the id of a volume that may have newer data than the instance has; None if none does.

    Such a volume was *found*: its claim in Ceph shows a launch that the records lack. Its epoch
    (launch number) is higher than the epochs of the instance's present replicated volumes.
    """
    volumes = _own_volumes(ledger, instance)
    present_epoch = max((volume.epoch for volume in volumes if volume.left is None), default=0)
    newer_volumes = [
        volume
        for volume in volumes
        if volume.is_found and volume.used and not volume.destroy and volume.epoch > present_epoch
    ]
    if not newer_volumes:
        return None
    return max(newer_volumes, key=lambda volume: (volume.epoch, volume.id)).id


def _own_volumes(ledger: Ledger, instance: str) -> list[ReplicatedVolume]:
    """Return the instance's volumes, except forgotten ones and those of other installations."""
    return [volume for volume in ledger.replicated.of_pod(instance) if not volume.foreign]


def runs_on_local_volumes(ledger: Ledger, instance: str) -> bool:
    """Return whether the instance has live tasks, and a report on one of its local volumes.

    Reports of executors are not stored, so this result cannot come from outdated records.
    """
    pod = ledger.pods.get(instance)
    if pod is None or pod.reservation is None or not pod.has_live_tasks:
        return False
    return any(volume.id in ledger.observed.evidence.volumes for volume in pod.reservation.volumes)


def retired_local_volume_ids(ledger: Ledger, instance: str) -> list[str]:
    """Return one volume id for each set of local volumes that the instance could return to."""
    volume_ids = []
    # A retired reservation is one that the instance has left. It keeps its volumes.
    for retired_id in ledger.index.retired_of(instance):
        retired = ledger.retired[retired_id]
        if retired.reason.code is CauseCode.HALF_COPY or not retired.reservation.volumes:
            continue
        volume_id = retired.reservation.volumes[0].id
        is_being_destroyed = volume_id in ledger.destroy_intents
        if not is_being_destroyed:
            volume_ids.append(volume_id)
    return volume_ids
