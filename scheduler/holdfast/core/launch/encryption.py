"""Tells a launch which keys it needs. The engine adds them just before it is sent."""

from collections.abc import Iterable, Mapping
from typing import Any

from holdfast.core.instances.encryption import to_unlock
from holdfast.core.records.encryption import Encryption
from holdfast.core.records.pods import Reservation
from holdfast.core.records.replicated import Replicas
from holdfast.service.model import PodSpec, VolumeKind
from holdfast_executor.contract.encryption import VolumeKey, disk_path
from holdfast_executor.contract.replicated import replicated_ids

UNPROVEN = "0" * 32
"""Stands for the identifier of a key until an executor has found it on the volume."""


def volume_keys(
    held: Reservation, spec: PodSpec | None, known: Replicas, executor: Mapping[str, Any]
) -> tuple[VolumeKey, ...]:
    """Return the keys that a launch needs for its volumes of either kind, without their values.

    The reservation `held` has the local volumes. The ExecutorInfo names the replicated volumes.
    """
    keys = [_key(volume.id, volume.path, its) for volume, its in to_unlock(held.volumes, spec)]
    if known.volumes:
        mounted = known.encrypted(replicated_ids(executor).values())
        keys += [_key(volume.id, volume.path, its) for volume, its in mounted]
    return tuple(keys)


def _key(volume_id: str, path: str, its: Encryption) -> VolumeKey:
    name = f"{volume_id}@{its.origin}" if its.origin else volume_id
    return VolumeKey(path, f"{name}:{its.secret}", its.identifier or UNPROVEN, its.new)


def referred_to(key: VolumeKey) -> tuple[str, str, str]:
    """Return the id of the volume; and the path of the secret and the key's origin, if any."""
    name, _, secret = key.reference.partition(":")
    volume_id, _, origin = name.partition("@")
    return volume_id, secret, origin


def as_mounted(
    volumes: Iterable[Mapping[str, Any]], held: Reservation, spec: PodSpec | None
) -> list[dict[str, Any]]:
    """Return the volumes for an ExecutorInfo. An encrypted whole disk is mounted at another path,
    and the executor links a folder on it."""
    paths = {
        v.id: disk_path(v.path)
        for v, _ in to_unlock(held.volumes, spec)
        if v.kind is VolumeKind.MOUNT
    }
    mounted = [dict(volume) for volume in volumes]
    for each in mounted if paths else ():
        disk = each["disk"]
        if path := paths.get(disk["persistence"]["id"]):
            each["disk"] = {**disk, "volume": {**disk["volume"], "container_path": path}}
    return mounted
