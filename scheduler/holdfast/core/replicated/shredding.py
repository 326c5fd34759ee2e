"""Checks replicated volumes (images in Ceph) before the key of an encrypted volume is shredded.

To *shred* a volume is to destroy all copies of its key, so that its data can never be read again.
`core/volumes/shred.py` carries the command out, and calls these checks first.

A clone has the same key as its original. Each volume has its own copy of that key. So the key is
gone only if the copies of the original and of all its clones are destroyed, and none of these
volumes may still be needed. A check that fails raises `Conflict`, which refuses the operator's
command.
"""

from holdfast.core.errors import Conflict
from holdfast.core.records.ledger import Ledger


def refuse_in_use(ledger: Ledger, volume_id: str) -> None:
    """Raise `Conflict` if an instance uses the volume, even if the volume itself has no record."""
    for pod in ledger.pods.values():
        if volume_id in pod.replicated_volume_ids:
            raise Conflict(
                f"{pod.name} uses volume {volume_id}. Nothing was changed. `holdfast pod move"
                f" {pod.name} --storage NAME --recopy` copies it to one with a new key"
            )


def other_ids_to_shred(ledger: Ledger, volume_id: str) -> list[str]:
    """Return the ids of the other volumes whose copies of this volume's key must be shredded too.

    Raise `Conflict` if one of the volumes with that key is still needed: its key is not shredded,
    and it is not marked for destruction.
    """
    keys = ledger.keys.known
    volumes = ledger.replicas.volumes
    origin = keys[volume_id].origin or volume_id  # the volume for which the key was first made

    ids_with_key = set(ledger.keys.volumes_sharing_key(volume_id))
    # A new clone has the origin in its record before its copy of the key exists.
    for clone, encryption in ledger.replicas.encrypted(volumes):
        if encryption.origin == origin:
            ids_with_key.add(clone.id)
    other_ids = sorted(ids_with_key - {volume_id})

    for other_id in other_ids:
        key = keys.get(other_id)
        volume = volumes.get(other_id)
        is_shredded = key is not None and key.shredded
        is_being_destroyed = volume is not None and volume.destroy
        if is_shredded or is_being_destroyed:
            continue
        owner = volume.pod if volume is not None else f"service {keys[other_id].service}"
        raise Conflict(
            f"volume {volume_id} cannot be shredded: volume {other_id} of {owner} has the same key,"
            " because one is a clone of the other. Nothing was changed. Destroy that one first. If"
            " it is in use, `holdfast pod move POD --storage NAME --recopy` copies it to one with a"
            " new key"
        )
    return [other_id for other_id in other_ids if other_id in keys]


def was_forgotten(ledger: Ledger, volume_id: str) -> bool:
    """Return whether `volumes forget` has left this service's own volume in Ceph.

    Such a volume is marked as foreign, like a volume of another installation. The two differ in
    the owner that the claim (an object next to the image) names.
    """
    volume = ledger.replicas.volumes.get(volume_id)
    if volume is None or not volume.foreign:
        return False
    image = ledger.replicas.image_of(volume)
    claim = image.claim if image is not None else None
    return claim is None or claim.owner.framework_id in ledger.framework.all


def require_listings(ledger: Ledger, volume_id: str) -> None:
    """Raise `Conflict` unless each storage class of svc.yml has listed its images and is available.

    Call this for a volume without a record. Any of these storages may have that volume in use.
    """
    storages: set[str] = set()
    for pod_spec in ledger.service.pods:
        storages.update(volume_spec.storage for volume_spec in pod_spec.replicated_volumes)
    for storage in sorted(storages):
        if why := ledger.replicas.why_unavailable(storage):
            raise Conflict(
                f"volume {volume_id} has no record, so only its storage can tell whether it is in"
                f" use, but {why}. Nothing was changed"
            )
