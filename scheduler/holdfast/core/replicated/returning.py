"""Decides which replicated volumes of an instance return to older data together.

`holdfast volumes restore ID` gives an instance a retired volume back, which is a volume that the
instance has left. `holdfast volumes restore ID@NAME` gives it the data of a snapshot. An instance
can have several volumes, such as `data` and `log`, whose contents must fit together. So the volumes
that it has used at the same time return too, where that is possible. The others stay as they are.

`Replicas` is the snapshot of the service's volume records and of their images in Ceph. A volume's
record has `left` if the volume is retired.
"""

from holdfast.core.instances.homes import replicated_before_restore
from holdfast.core.records.pods import Pod
from holdfast.core.records.replicated import Replicas, ReplicatedVolume
from holdfast.core.records.restore_groups import why_group_cannot_return
from holdfast.core.records.stored_service import StoredService
from holdfast.core.replicated.supply import why_image_missing
from holdfast.service.model import PodSpec


def volumes_returning_with(
    replicas: Replicas, volume: ReplicatedVolume, snapshot: str = ""
) -> list[ReplicatedVolume]:
    """Return `volume`, followed by the volumes that return with it.

    Those are volumes that its instance has used at the same time. With the name of a `snapshot`,
    they must have a snapshot of that name too. Without one, they must be retired.
    """
    if volume.left is None:
        companions = _volumes_in_use(replicas, volume.pod)
    else:
        # `together` has the ids of all volumes that the instance had when it left this one.
        companions = [
            replicas.volumes[id_] for id_ in volume.left.together if id_ in replicas.volumes
        ]
    returning = [volume]
    for other in companions:
        # Skip the volume itself, and those that are being destroyed or were forgotten (`foreign`).
        if other.path == volume.path or other.destroy or other.foreign:
            continue
        can_return = (
            _has_snapshot(replicas, other, snapshot) if snapshot else other.left is not None
        )
        if can_return:
            returning.append(other)
    return returning


def ids_of_staying_volumes(
    replicas: Replicas, volume: ReplicatedVolume, snapshot: str = ""
) -> list[str]:
    """Return the ids of the instance's volumes that keep their present data if `volume` returns."""
    replaced_paths = {
        returning.path for returning in volumes_returning_with(replicas, volume, snapshot)
    }
    present_volumes = _volumes_in_use(replicas, volume.pod)
    return [present.id for present in present_volumes if present.path not in replaced_paths]


def volume_id_before_restore(service: StoredService, pod: Pod, spec: PodSpec) -> str:
    """Return the id of a volume with the instance's data from before the restore of a backup.

    Return "" if there is none, or if a return to it is impossible. The instances that were restored
    together can only return together, so all their previous volumes must be intact.
    """
    replicas = service.replicas
    volume = replicated_before_restore(replicas.volumes.values(), pod.name)
    if volume is None:
        return ""
    volume_by_instance = replicas.retired_together_with(volume)
    if not all(_is_intact(replicas, member) for member in volume_by_instance.values()):
        return ""
    if why_group_cannot_return(spec, volume_by_instance, pod.name):
        return ""
    return volume.id


def _is_intact(replicas: Replicas, volume: ReplicatedVolume) -> bool:
    """Return whether the volume is neither being destroyed, nor missing, nor only partly filled."""
    if volume.destroy or why_image_missing(replicas, volume):
        return False
    return volume.left is None or not volume.left.partial


def _volumes_in_use(replicas: Replicas, instance: str) -> list[ReplicatedVolume]:
    """Return the volumes that the instance uses, sorted by path."""
    volumes = replicas.volumes.values()
    in_use = [volume for volume in volumes if volume.pod == instance and volume.left is None]
    return sorted(in_use, key=lambda volume: volume.path)


def _has_snapshot(replicas: Replicas, volume: ReplicatedVolume, name: str) -> bool:
    """Return whether the volume's image is usable, and has and keeps this snapshot."""
    image = replicas.image_of(volume)
    if image is None or not image.usable or name in volume.drop:
        return False
    return any(snapshot.name == name for snapshot in image.snapshots)
