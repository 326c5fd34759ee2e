"""Corrects the records of replicated volumes from their claims in Ceph.

A replicated volume is an image in Ceph. Its *claim* is a small object next to the image, with the
owner and the *epoch*: the number of the last launch that has attached the volume. If the records
in ZooKeeper were lost, or restored from an old copy, the claims know more than the records. The
storage runner therefore passes each image that Ceph reports to `update_record_from_claim`.

A volume is *retired* (its record has `left`) while its instance does not use it. A volume that
the records lack, or that was used later than they say, is retired as *found*. `supply.py` decides
afterwards whether the instance continues with it. A *foreign* volume is ignored: it belongs to
another installation with the same service name, or an operator has typed `volumes forget`.

A claim is `complete` once its image exists, `formatted` once that has a file system, and `removed`
once its destruction has begun. `--rebuild` is the scheduler's option that makes new records after a
loss. `ledger.framework.all` has the present and all previous framework ids.
"""

from dataclasses import replace

from holdfast.agent.ceph.rules.claim import Claim
from holdfast.agent.ceph.rules.state import ImageState
from holdfast.core.records.causes import KEPT_TARGET, Cause, CauseCode
from holdfast.core.records.first_time_work import protect_outdated_instance
from holdfast.core.records.ledger import Ledger
from holdfast.core.records.replicated import FOUND_IN_STORAGE, ReplicatedVolume, VolumeRetirement
from holdfast.core.replicated.encryption import encryption_in_claim, with_inherited_key
from holdfast.core.replicated.lost_restores import is_rebuilt
from holdfast.service.instance_names import type_and_index

NEVER_COMPLETE = Cause(CauseCode.NEVER_STARTED, "its creation was not finished")
"""Why a volume is retired if its claim shows that its creation was interrupted."""

FORGOTTEN_BY_OPERATOR = Cause(CauseCode.OTHER, "an operator has forgotten it")
"""Why a found volume is retired if its claim has the mark of `volumes forget`."""

INSTANCE_REMOVED = Cause(CauseCode.OTHER, "svc.yml did not ask for its instance when it was found")
"""Why a found volume is retired if its instance was removed from the service."""


def is_relevant_image(ledger: Ledger, volume_id: str, image: ImageState) -> bool:
    """Return whether the scheduler must process this entry of a storage's listing.

    An entry is skipped only if it is a leftover claim, with neither an image nor a record. Usually
    the image was lost, and an operator has dropped the record with `volumes forget`. Such a claim
    still counts if another framework owns it, or if `--rebuild` has made the instance's record. It
    may then belong to the instance's newest volume, and an older volume must not silently take its
    place.
    """
    claim = image.claim
    image_exists = image.size_mb is not None
    if claim is None or image_exists or volume_id in ledger.replicated.volumes:
        return True
    if claim.removed or not claim.complete:
        return False
    if claim.owner.framework_id not in ledger.framework.all:
        return True
    pod = ledger.pods.get(claim.owner.pod)
    return pod is not None and is_rebuilt(pod)


def update_record_from_claim(
    ledger: Ledger, storage: str, volume_id: str, image: ImageState, now: float
) -> str:
    """Create, correct or drop the record of a volume, so that it agrees with the image's claim.

    Return a warning for the operator; "" if nothing unusual was found.

    1. The volume has no record. It gets one, if this framework owns the claim.
    2. The volume is foreign. It is ignored, unless this framework has used it since.
    3. Another framework has taken the claim over. The record is dropped.
    4. The claim has a later epoch, and the volume is retired. It becomes a found volume.
    5. The claim has a later epoch, and the volume is in use. The instance's record is outdated.

    In cases 1, 4 and 5, and if nothing is unusual, the record then gets the facts of the claim.
    """
    claim = image.claim
    if claim is None:
        return ""
    is_ours = claim.owner.framework_id in ledger.framework.all
    volume = ledger.replicated.volumes.get(volume_id)

    if volume is None:
        if not is_ours or ledger.uninstalling is not None:
            return ""
        volume = _first_record(ledger, storage, volume_id, image, now)
        warning = (
            f"volume {volume_id} of {volume.pod} had no record, and was found in storage {storage}"
        )
        return _store(ledger, volume, image, claim) or warning

    if volume.storage != storage:  # Two storage classes can name the same pool.
        return ""
    is_claim_newer = claim.epoch > volume.epoch
    if volume.foreign and not (is_ours and is_claim_newer):
        return ""
    if not is_ours and not claim.removed:
        ledger.replicated.drop(volume_id)
        new_owner = claim.owner.framework_id
        return f"framework {new_owner} has taken volume {volume_id} of {volume.pod} over"

    warning = ""
    if is_claim_newer and volume.left is not None and ledger.uninstalling is None:
        volume = replace(volume, left=_found_retirement(claim, now), destroy=False, foreign=False)
        warning = (
            f"volume {volume_id} of {volume.pod} was used later than the records knew, and is kept"
        )
    elif is_claim_newer and claim.formatted and not claim.is_for_restore:
        # The volume has data that the records do not know of. So mark the instance's first-time
        # tasks, which prepare an empty volume, as done.
        warning = protect_outdated_instance(ledger, volume.pod)
    return _store(ledger, volume, image, claim) or warning


def _first_record(
    ledger: Ledger, storage: str, volume_id: str, image: ImageState, now: float
) -> ReplicatedVolume:
    """Return the record for a volume of this framework that had no record."""
    volume = record_from_image(storage, volume_id, image, now)
    pod = ledger.pods.get(volume.pod)
    if pod is not None and volume_id in pod.replicated_volume_ids:
        # The instance's record names the volume, as after `--rebuild`. So the volume is in use.
        return replace(volume, left=None)
    if volume.is_found and is_removed_instance(ledger, volume.pod):
        return replace(volume, left=VolumeRetirement(INSTANCE_REMOVED, now))
    return volume


def _store(ledger: Ledger, volume: ReplicatedVolume, image: ImageState, claim: Claim) -> str:
    """Copy the facts of the image and its claim into the record, and store the record.

    Return a warning if the claim shows that an operator has forgotten the volume; otherwise "".
    """
    warning = ""
    if claim.is_forgotten and volume.left is not None:
        retirement = volume.left
        if volume.is_found:
            retirement = replace(retirement, reason=FORGOTTEN_BY_OPERATOR)
        volume = replace(volume, left=retirement, foreign=True, destroy=False)
        warning = (
            f"volume {volume.id} of {volume.pod} was forgotten, as its claim says, and is left"
            " alone"
        )
    destruction_has_begun = claim.removed and volume.left is not None
    volume = replace(
        volume,
        epoch=max(volume.epoch, claim.epoch),
        created=volume.created or claim.complete,
        used=volume.used or claim.formatted,
        size_mb=image.size_mb if image.usable and image.size_mb else volume.size_mb,
        destroy=volume.destroy or destruction_has_begun,
    )
    ledger.replicated.put(with_inherited_key(ledger, volume, claim))
    return warning


def is_removed_instance(ledger: Ledger, instance: str) -> bool:
    """Return whether the instance of a found volume was removed from the service.

    A removed instance starts EMPTY if it is added again, so it must not get the found volume. An
    instance counts as removed in two cases:

    - The records were made by `--rebuild`, and the svc.yml of that time lacked the instance.
    - The present svc.yml lacks the instance, and it has neither a record nor a running task.
    """
    pod_type, index = type_and_index(instance)
    for overrides in ledger.plan_overrides.values():
        counts_at_rebuild = overrides.rebuilt_counts
        if counts_at_rebuild and index >= counts_at_rebuild.get(pod_type, 0):
            return True
    is_wanted = ledger.position_if_wanted(instance) is not None
    if is_wanted or instance in ledger.pods:
        return False
    unrecorded_tasks = ledger.observed.unrecorded
    if unrecorded_tasks.awaits_reconciliation:  # Mesos may still report a task of the instance.
        return False
    return unrecorded_tasks.running_task_of(instance, ledger.task_prefix) is None


def drop_rebuild_counts(ledger: Ledger) -> None:
    """Drop the instance counts that `--rebuild` has stored. Call this once all storages answer.

    A volume that is found after that moment may be newer than the rebuild, so the counts of that
    time say nothing about its instance.
    """
    for overrides in list(ledger.plan_overrides.values()):
        if overrides.rebuilt_counts:
            ledger.put_plan_overrides(replace(overrides, rebuilt_counts={}))


def record_from_image(
    storage: str, volume_id: str, image: ImageState, now: float
) -> ReplicatedVolume:
    """Return the record of a retired volume, made only from an image that has a claim."""
    claim = image.claim
    assert claim is not None
    if claim.complete:
        retirement = _found_retirement(claim, now)
    else:
        retirement = VolumeRetirement(NEVER_COMPLETE, now, partial=True)
    return ReplicatedVolume(
        id=volume_id,
        pod=claim.owner.pod,
        path=claim.owner.path,
        storage=storage,
        size_mb=image.size_mb or 0,
        at=now,
        epoch=claim.epoch,
        created=True,
        used=claim.formatted,
        left=retirement,
        encryption=encryption_in_claim(volume_id, claim),
    )


def _found_retirement(claim: Claim, now: float) -> VolumeRetirement:
    """Return the retirement for a volume whose claim knows more than the records.

    If only a move has written to the volume, the volume is kept as a partial copy.
    """
    if claim.is_half_copy:
        return VolumeRetirement(KEPT_TARGET, now, partial=True)
    return VolumeRetirement(FOUND_IN_STORAGE, now)
