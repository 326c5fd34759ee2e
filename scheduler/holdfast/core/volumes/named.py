"""Finds the volumes that an operator names in an order about their size."""

from holdfast.core.errors import Conflict, NotFound
from holdfast.core.records.ledger import Ledger
from holdfast.core.records.pods import Volume
from holdfast.service.instance_names import type_of
from holdfast.service.model import VolumeKind, VolumeSpec
from holdfast.service.volume_kinds import as_local


def find_volumes(ledger: Ledger, target: str, path: str) -> tuple[str, str]:
    """Return the pod instance or type, and the path of the volume. Raises CommandRefused.

    `target` is the id of a volume, a pod instance, or a pod type for all of its instances; `path`
    may be empty where there is but one.
    """
    user = ledger.index.volumes.get(target)
    if user is not None and ledger.rank(user) is not None:
        held = ledger.pods[user].reservation
        assert held is not None
        (path,) = (volume.path for volume in held.volumes if volume.id == target)
        target = user
    names = [*(spec.type for spec in ledger.service.pods), *ledger.instance_names()]
    if target not in names:
        raise NotFound(
            f"{target} is no volume in use, pod instance or pod type; nothing was changed. There"
            f" are {', '.join(names)}",
        )
    volumes = {volume.path: volume for volume in specs_of(ledger, target)}
    if not volumes:
        raise Conflict(f"{target} has no volumes; nothing was changed")
    if not path and len(volumes) == 1:
        (path,) = volumes
    if path not in volumes:
        what = f"has no volume {path} in svc.yml" if path else "has several volumes"
        raise Conflict(
            f"{target} {what}: name one of {', '.join(volumes)} with --path. Nothing was changed",
        )
    kinds = {volume.kind for volume in held_by(ledger, target, path).values()}
    if VolumeKind.MOUNT in {volumes[path].kind, *kinds}:
        raise Conflict(
            f"volume {path} of {target} is a whole disk, whose size cannot change. Nothing was"
            " changed. To move to larger disks, set a larger `size` in svc.yml, update, and type"
            " `holdfast pod move` for each instance: its data is copied",
        )
    return target, path


def specs_of(ledger: Ledger, owner: str) -> tuple[VolumeSpec, ...]:
    """Return the volumes that svc.yml has for a pod instance or type, as local ones: an instance
    that is not converted yet has those."""
    types = {spec.type: spec for spec in ledger.service.pods}
    spec = types[owner if owner in types else type_of(owner)]
    return spec.volumes or as_local(spec, ()).volumes


def held_by(ledger: Ledger, owner: str, path: str) -> dict[str, Volume]:
    """Return the volumes at the path that there are, by pod instance."""
    found = {}
    for name in ledger.instance_names():
        pod = ledger.pods.get(name)
        if owner in (name, type_of(name)) and pod is not None and pod.reservation is not None:
            for volume in pod.reservation.volumes:
                if volume.path == path:
                    found[name] = volume
    return found
