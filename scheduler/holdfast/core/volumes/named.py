"""Resolves the target of `volumes grow` and `volumes shrink` to the volumes that it means.

The operator names a volume's id, an instance such as `db-0`, or a pod type such as `db`. A volume
is *local* (a persistent volume on an agent), which is resized during a restart of its instance, or
*replicated* (an image in Ceph), which grows in use. While a pod type is being converted from one
kind to the other, its instances have both. `grows_in_use` is true for a replicated volume.
"""

from collections.abc import Iterator, Mapping
from dataclasses import dataclass

from holdfast.core.errors import Conflict, NotFound
from holdfast.core.instances.volumes import AnyVolume, volumes_of
from holdfast.core.records.ledger import Ledger
from holdfast.service.instance_names import type_of
from holdfast.service.model import PodSpec, VolumeKind, VolumeSpec
from holdfast.service.volume_kinds import as_local


@dataclass(frozen=True, slots=True)
class NamedVolumes:
    """The volumes that a command on sizes applies to."""

    owner: str
    """The name of an instance, or a pod type for all of its instances."""
    path: str
    """The path of the volume in svc.yml."""
    volumes: Mapping[str, AnyVolume]
    """The existing volumes at that path, by instance name. Empty if none was created yet."""


def find_volumes(ledger: Ledger, target: str, path: str) -> NamedVolumes:
    """Return the volumes that the operator means. Raises CommandRefused if they cannot be resized.

    `target` is the id of a volume, an instance or a pod type. `path` may be empty if the pod has
    only one volume.
    """
    # Find the owner. The id of a volume stands for its instance and its path.
    candidates = list(resizable_volumes(ledger, target))
    owner = target
    if candidates:
        instance_name, volume = candidates[0]
        if volume.id == target:
            owner, path = instance_name, volume.path
    else:
        _require_instance_or_type(ledger, target)

    # Find the path. The operator may also name a volume by where it is mounted in the image.
    specs = volume_specs_by_path(ledger, owner)
    if pod_spec := _pod_spec_of(ledger, owner):
        path = pod_spec.volume_named(path)
    replicated_paths = {volume.path for _, volume in candidates if volume.grows_in_use}
    path = _choose_path(owner, path, specs.keys() | replicated_paths)
    volumes = {name: volume for name, volume in candidates if volume.path == path}

    # A volume that takes a whole MOUNT disk has a fixed size, so it is refused. So is a volume for
    # which svc.yml asks for such a disk, unless all existing volumes are replicated.
    all_grow_in_use = bool(volumes) and all(volume.grows_in_use for volume in volumes.values())
    asks_for_mount_disk = path in specs and specs[path].kind is VolumeKind.MOUNT
    has_mount_disk = not all(volume.can_grow for volume in volumes.values())
    if has_mount_disk or (asks_for_mount_disk and not all_grow_in_use):
        raise Conflict(
            f"volume {path} of {owner} is a whole disk, whose size cannot change. Nothing was"
            " changed. To move to larger disks, set a larger `size` in svc.yml, update, and type"
            " `holdfast pod move` for each instance: its data is copied",
        )
    return NamedVolumes(owner, path, volumes)


def _require_instance_or_type(ledger: Ledger, target: str) -> None:
    names = [*(spec.type for spec in ledger.service.pods), *ledger.instance_names()]
    if target not in names:
        raise NotFound(
            f"{target} is no volume in use, pod instance or pod type; nothing was changed. There"
            f" are {', '.join(names)}",
        )


def _choose_path(owner: str, path: str, paths: set[str]) -> str:
    """Return `path` if it is among `paths`, or the only one if it is empty. Raises Conflict."""
    if not paths:
        raise Conflict(f"{owner} has no volumes; nothing was changed")
    if not path and len(paths) == 1:
        (path,) = paths
    if path not in paths:
        problem = f"has no volume {path} in svc.yml" if path else "has several volumes"
        choices = ", ".join(sorted(paths))
        raise Conflict(f"{owner} {problem}: name one of {choices} with --path. Nothing was changed")
    return path


def volume_specs_by_path(ledger: Ledger, owner: str) -> dict[str, VolumeSpec]:
    """Return the volumes that svc.yml has for an instance or pod type, by their paths.

    Replicated volumes are described as local ones, which an instance still has until it is
    converted.
    """
    spec = _pod_spec_of(ledger, owner)
    if spec is None:
        return {}
    return {volume.path: volume for volume in as_local(spec, ()).volumes}


def _pod_spec_of(ledger: Ledger, owner: str) -> PodSpec | None:
    """Return the pod of svc.yml for the name of an instance or of a pod type."""
    specs = {spec.type: spec for spec in ledger.service.pods}
    return specs.get(owner if owner in specs else type_of(owner))


def resizable_volumes(ledger: Ledger, target: str) -> Iterator[tuple[str, AnyVolume]]:
    """Yield the instance name and the volume for each volume in use that `target` names.

    An instance that svc.yml no longer asks for is being decommissioned, and will not restart. So
    its local volumes cannot be resized any more, and are left out.
    """
    for pod in sorted(ledger.pods.values(), key=lambda pod: pod.index):
        is_in_definition = ledger.position_if_wanted(pod.name) is not None
        for volume in volumes_of(ledger, pod):
            is_named = target in (volume.id, pod.name, pod.type)
            if is_named and (volume.grows_in_use or is_in_definition):
                yield pod.name, volume
