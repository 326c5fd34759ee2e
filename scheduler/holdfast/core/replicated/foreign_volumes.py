"""Ranks the volumes that another installation has left in Ceph, and explains the choice.

Suppose that a service is installed again under the same name, with a new framework id. Ceph still
has the images of the old installation. Their claims (objects next to the images) name the old
framework, the instance and the path. Such a volume is *foreign*.

An instance for which a foreign volume exists does not start, because it would silently start EMPTY.
An operator must choose: `volumes restore` continues with the old data, and `volumes forget` ignores
it. This module finds the volume with the latest data, and writes the message about that choice.
`Replicas` is the snapshot of the service's volume records and of the images that Ceph has listed.
"""

from holdfast.agent.ceph.rules.claim import Claim
from holdfast.agent.ceph.rules.state import ImageState
from holdfast.core.records.replicated import Replicas

_IMAGE_IS_MISSING = "Its image is missing: look in `rbd trash list POOL`"


def blocking_foreign_ids(replicas: Replicas, instance: str, path: str) -> list[str]:
    """Return the ids of the foreign volumes that block the instance, the latest data first.

    Only volumes without a record count. A volume gets a record with the operator's decision.
    """
    claims_by_id = {}
    for volume_id, (_, image) in sorted(replicas.unrecorded_images().items()):
        if image.claim is not None and _is_claimed_for(image.claim, instance, path):
            claims_by_id[volume_id] = image.claim
    return sorted(claims_by_id, key=lambda id_: _recency(claims_by_id[id_]), reverse=True)


def newer_foreign_volume_id(replicas: Replicas, volume_id: str) -> str:
    """Return the id of the latest foreign volume with later data than this foreign volume.

    Only volumes of the same instance and path are compared. Return "" if none has later data.
    """
    claims_by_id = _foreign_claims(replicas)
    own_claim = claims_by_id.get(volume_id)
    if own_claim is None:
        return ""
    later_ids = []
    for other_id, claim in claims_by_id.items():
        if not _is_claimed_for(claim, own_claim.owner.pod, own_claim.owner.path):
            continue
        if _is_complete(claim) and claim.formatted and _recency(claim) > _recency(own_claim):
            later_ids.append(other_id)
    return max(later_ids, key=lambda id_: (_recency(claims_by_id[id_]), id_), default="")


def _foreign_claims(replicas: Replicas) -> dict[str, Claim]:
    """Return by volume id the claims of all foreign volumes, with or without a record."""
    images = {volume_id: image for volume_id, (_, image) in replicas.unrecorded_images().items()}
    for volume in replicas.volumes.values():
        if not volume.foreign or volume.destroy:
            continue
        image = replicas.image_of(volume)
        if image is not None:
            images[volume.id] = image
    return {id_: image.claim for id_, image in images.items() if image.claim is not None}


def describe_foreign_choice(replicas: Replicas, instance: str, path: str) -> str:
    """Return which foreign volumes block the instance, and what an operator can do; "" if none."""
    volume_ids = blocking_foreign_ids(replicas, instance, path)
    if not volume_ids:
        return ""
    latest_id, *older_ids = volume_ids
    storage, image = replicas.unrecorded_images()[latest_id]
    assert image.claim is not None
    sentences = [
        f"storage {storage} has volume {latest_id} for {instance}, from another installation with"
        f" this name (framework {image.claim.owner.framework_id})",
        _restore_advice(latest_id, image),
    ]
    # A volume with still later data may exist. It does not block, because it was forgotten.
    if later_id := newer_foreign_volume_id(replicas, latest_id):
        sentences.append(f"It is OLDER than volume {later_id}")
    if older_ids:
        sentences.append(f"Older or incomplete: {', '.join(older_ids)}")
        sentences.append(
            f"To start it EMPTY, forget all, first with `holdfast volumes forget {latest_id}`"
        )
    else:
        sentences.append(
            f"`holdfast volumes forget {latest_id}` leaves it alone, and {instance} starts EMPTY"
        )
    return ". ".join(sentences)


def take_back_advice(volume_id: str, image: ImageState) -> str:
    """Return what an operator can do after another installation has taken the volume over."""
    if image.is_missing:
        return f"{_IMAGE_IS_MISSING}. Only if the image is lost, use `holdfast restore`"
    return f"`holdfast volumes restore {volume_id}` takes it back, and cuts that one off"


def _restore_advice(volume_id: str, image: ImageState) -> str:
    """Return how an operator can continue with the volume's data, or why that is impossible."""
    if image.claim is None or not _is_complete(image.claim):
        return "It was never filled completely"
    if not image.usable:
        return _IMAGE_IS_MISSING
    advice = (
        f"If that is gone for good, `holdfast volumes restore {volume_id}` continues with its data"
    )
    if image.claim.is_for_restore:
        return f"{advice}. A backup was being restored into it, so it may be empty"
    return advice


def _is_claimed_for(claim: Claim, instance: str, path: str) -> bool:
    return claim.owner.pod == instance and claim.owner.path == path


def _is_complete(claim: Claim) -> bool:
    """Return whether the volume was fully created, and is not being destroyed.

    The unfinished copy that a move has left (a *half copy*) does not count as complete.
    """
    return claim.complete and not claim.is_half_copy and not claim.removed


def _recency(claim: Claim) -> tuple[bool, bool, int]:
    """Return a sort key that is greater for a volume with later data.

    Completeness counts most, then a file system, and then the epoch: the last launch's number.
    """
    return _is_complete(claim), claim.formatted, claim.epoch
