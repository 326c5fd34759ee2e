"""Finds the volumes that an operator names in an order about their size."""

from collections.abc import Iterator, Mapping
from dataclasses import dataclass

from holdfast.core.errors import Conflict, NotFound
from holdfast.core.instances.volumes import AnyVolume, volumes_of
from holdfast.core.records.ledger import Ledger
from holdfast.service.instance_names import type_of
from holdfast.service.model import PodSpec, VolumeKind, VolumeSpec
from holdfast.service.volume_kinds import as_local


@dataclass(frozen=True, slots=True)
class Named:
    """The `volumes` at one `path`, by instance. `owner` is a pod instance or a pod type."""

    owner: str
    path: str
    volumes: Mapping[str, AnyVolume]


def find_volumes(ledger: Ledger, target: str, path: str) -> Named:
    """Return the volumes of either kind that are to change their size. Raises CommandRefused.

    `target` is the id of a volume, a pod instance, or a pod type for all of its instances; `path`
    may be empty where there is but one.
    """
    found = list(in_use(ledger, target))
    if found and found[0][1].id == target:
        target, path = found[0][0], found[0][1].path
    names = [*(spec.type for spec in ledger.service.pods), *ledger.instance_names()]
    if not found and target not in names:
        raise NotFound(
            f"{target} is no volume in use, pod instance or pod type; nothing was changed. There"
            f" are {', '.join(names)}",
        )
    asked = specs_of(ledger, target)
    if spec := _pod_of(ledger, target):
        path = spec.volume_named(path)
    path = _one_path(target, path, {*asked, *(v.path for _, v in found if v.grows_in_use)})
    held = {name: volume for name, volume in found if volume.path == path}
    restarts = not held or not all(volume.grows_in_use for volume in held.values())
    wants_disk = restarts and path in asked and asked[path].kind is VolumeKind.MOUNT
    if wants_disk or not all(volume.can_grow for volume in held.values()):
        raise Conflict(
            f"volume {path} of {target} is a whole disk, whose size cannot change. Nothing was"
            " changed. To move to larger disks, set a larger `size` in svc.yml, update, and type"
            " `holdfast pod move` for each instance: its data is copied",
        )
    return Named(target, path, held)


def _one_path(owner: str, path: str, paths: set[str]) -> str:
    if not paths:
        raise Conflict(f"{owner} has no volumes; nothing was changed")
    if not path and len(paths) == 1:
        (path,) = paths
    if path not in paths:
        what = f"has no volume {path} in svc.yml" if path else "has several volumes"
        there = ", ".join(sorted(paths))
        raise Conflict(f"{owner} {what}: name one of {there} with --path. Nothing was changed")
    return path


def specs_of(ledger: Ledger, owner: str) -> dict[str, VolumeSpec]:
    """Return by path the volumes that svc.yml has for a pod instance or type, as local ones: an
    instance that is not converted yet has those."""
    spec = _pod_of(ledger, owner)
    return {volume.path: volume for volume in as_local(spec, ()).volumes} if spec else {}


def _pod_of(ledger: Ledger, owner: str) -> PodSpec | None:
    types = {spec.type: spec for spec in ledger.service.pods}
    return types.get(owner if owner in types else type_of(owner))


def in_use(ledger: Ledger, target: str) -> Iterator[tuple[str, AnyVolume]]:
    """Yield the volumes that `target` names, each after its instance. An instance that is being
    decommissioned does not restart any more, so only what grows in use counts of it."""
    for pod in sorted(ledger.pods.values(), key=lambda each: each.index):
        for volume in volumes_of(ledger, pod):
            is_named = target in (volume.id, pod.name, pod.type)
            if is_named and (volume.grows_in_use or ledger.rank(pod.name) is not None):
                yield pod.name, volume
