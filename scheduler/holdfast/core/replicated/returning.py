"""Tells which volumes of an instance return with one that is restored, and which stay."""

from holdfast.core.instances.homes import former_replicated
from holdfast.core.records.groups import why_too_few
from holdfast.core.records.pods import Pod
from holdfast.core.records.replicated import Replicas, ReplicatedVolume
from holdfast.core.records.stored_service import StoredService
from holdfast.core.replicated.supply import why_missing
from holdfast.service.model import PodSpec


def returning_with(
    known: Replicas, volume: ReplicatedVolume, snapshot: str = ""
) -> list[ReplicatedVolume]:
    """Return it and those that its instance had beside it, if they have that snapshot, too."""
    if volume.left is None:
        beside = _present(known, volume.pod)
    else:
        beside = [known.volumes[id_] for id_ in volume.left.together if id_ in known.volumes]
    others = [v for v in beside if v.path != volume.path and not (v.destroy or v.foreign)]
    if not snapshot:
        return [volume, *(each for each in others if each.left is not None)]
    return [volume, *(each for each in others if _has_snapshot(known, each, snapshot))]


def staying(known: Replicas, volume: ReplicatedVolume, snapshot: str = "") -> list[str]:
    """Return the ids of the volumes that its instance keeps in use, with their present data."""
    paths = {each.path for each in returning_with(known, volume, snapshot)}
    return [each.id for each in _present(known, volume.pod) if each.path not in paths]


def _present(known: Replicas, name: str) -> list[ReplicatedVolume]:
    used = (each for each in known.volumes.values() if each.pod == name and each.left is None)
    return sorted(used, key=lambda each: each.path)


def _has_snapshot(known: Replicas, volume: ReplicatedVolume, name: str) -> bool:
    image = known.image_of(volume)
    if image is None or not image.usable or name in volume.drop:
        return False
    return any(each.name == name for each in image.snapshots)


def before_restore(view: StoredService, pod: Pod, spec: PodSpec) -> str:
    """Return the volume from before a restore, if all that left with it can return; or ""."""
    known = view.replicas
    volume = former_replicated(known.volumes.values(), pod.name)
    if volume is None:
        return ""
    group = known.left_with(volume)
    whole = not any(
        each.destroy or why_missing(known, each) or (each.left and each.left.partial)
        for each in group.values()
    )
    return volume.id if whole and not why_too_few(spec, group, pod.name) else ""
