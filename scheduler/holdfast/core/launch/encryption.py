"""Lists the keys that a launch needs for the encrypted volumes of its instance.

The executor unlocks each encrypted volume before it starts a task. The core never has the value of
a key. It puts a *reference* into the launch, and the engine replaces that with the value just
before it sends the launch. A reference has the form `VOLUME_ID[@ORIGIN]:[SECRET]`:

- ORIGIN is given for a volume that was cloned from another, and so shares its key. It is the id of
  the volume that the key was made for.
- SECRET is the path of the secret that the key is derived from. Without it, the scheduler has made
  and stored the key.
"""

from collections.abc import Iterable, Mapping
from typing import Any

from holdfast.core.instances.encryption import volumes_to_unlock
from holdfast.core.records.encryption import Encryption
from holdfast.core.records.replicated import Replicas
from holdfast.core.records.reservations import Reservation
from holdfast.service.model import PodSpec, VolumeKind
from holdfast_executor.contract.encryption import VolumeKey, disk_path
from holdfast_executor.contract.replicated import replicated_ids

UNPROVEN = "0" * 32
"""The kernel derives an identifier from each key, by which the executor recognizes the right
key. This placeholder is sent until an executor has reported the real identifier."""


def volume_keys(
    reservation: Reservation, spec: PodSpec | None, replicas: Replicas, executor: Mapping[str, Any]
) -> tuple[VolumeKey, ...]:
    """Return references to the keys of the instance's encrypted volumes.

    The `reservation` has the local volumes. The ExecutorInfo names the replicated volumes (images
    in Ceph), whose records are in `replicas`.
    """
    local = volumes_to_unlock(reservation.volumes, spec)
    keys = [_key(volume.id, volume.path, encryption) for volume, encryption in local]
    if replicas.volumes:
        replicated = replicas.encrypted(replicated_ids(executor).values())
        keys += [_key(volume.id, volume.path, encryption) for volume, encryption in replicated]
    return tuple(keys)


def _key(volume_id: str, path: str, encryption: Encryption) -> VolumeKey:
    name = f"{volume_id}@{encryption.origin}" if encryption.origin else volume_id
    reference = f"{name}:{encryption.secret}"
    return VolumeKey(path, reference, encryption.identifier or UNPROVEN, encryption.new)


def parse_key_reference(key: VolumeKey) -> tuple[str, str, str]:
    """Return the volume id, the secret and the origin in a reference. A missing part is ""."""
    name, _, secret = key.reference.partition(":")
    volume_id, _, origin = name.partition("@")
    return volume_id, secret, origin


def as_mounted(
    volumes: Iterable[Mapping[str, Any]], reservation: Reservation, spec: PodSpec | None
) -> list[dict[str, Any]]:
    """Return the instance's persistent volumes as the resources of its ExecutorInfo.

    The root directory of a file system cannot be encrypted. So an encrypted MOUNT disk gets another
    `container_path`, and the executor links the usual path to a directory on that disk.
    """
    other_paths = {
        volume.id: disk_path(volume.path)
        for volume, _ in volumes_to_unlock(reservation.volumes, spec)
        if volume.kind is VolumeKind.MOUNT
    }
    resources = [dict(volume) for volume in volumes]
    if not other_paths:
        return resources
    for resource in resources:
        disk = resource["disk"]
        if path := other_paths.get(disk["persistence"]["id"]):
            resource["disk"] = {**disk, "volume": {**disk["volume"], "container_path": path}}
    return resources
