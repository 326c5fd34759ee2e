"""Proposes a move for volumes that cannot become where they are what they should be."""

from collections.abc import Iterator

from holdfast.core.conditions.storage import conversion_advice
from holdfast.core.evidence.volumes import Short
from holdfast.core.instances.activity import activities
from holdfast.core.instances.activity_table import Activity
from holdfast.core.records.pods import Pod, Volume
from holdfast.core.view import View
from holdfast.service.model import VolumeKind, VolumeSpec
from holdfast.service.volume_kinds import LOCAL, storages_of

_OF_THE_DISK = (Short.DISK, Short.DISK_SOON, Short.FULL)
_OF_THE_SIZE = (Short.SIZE, Short.SIZE_SOON)


def move_advice(view: View, name: str) -> list[str]:
    """Return a sentence for each volume of the instance that a move would help. It is no alarm."""
    pod = view.pods.get(name)
    if pod is None or pod.reservation is None or view.uninstalling is not None:
        return []
    if activities(view, name, [Activity.MOVE]):
        return []
    specs = [spec for spec in view.service.pods if spec.type == pod.type and pod.index < spec.count]
    if specs and (conversion := conversion_advice(view, pod, specs[0])):
        return [conversion]
    asked = {volume.path: volume for spec in specs for volume in spec.volumes}
    host, command = pod.reservation.hostname, f"`holdfast pod move {name}`"
    found = []
    for volume in (each for each in pod.reservation.volumes if each.path in asked):
        if differences := list(_differences(volume, asked[volume.path])):
            found.append(
                f"Volume {volume.path} {', and '.join(differences)}. To get that with its data,"
                f" type {command}; add `--to {host}` for another disk of the same machine."
            )
        elif _has_no_room(view, volume):
            larger = (
                "set a larger `size` in svc.yml and " if volume.kind is VolumeKind.MOUNT else ""
            )
            found.append(
                f"Volume {volume.path} cannot grow on {host}: its disk is short of space. To take"
                f" its data to another disk, {larger}type {command}."
            )
    return found


def command_to_encrypt(view: View, pod: Pod) -> str:
    """Return the command that copies its data to new volumes of the kind that svc.yml asks for.
    Local ones stay on their host, unless the policy forbids that."""
    asked = (s for spec in view.service.pods if spec.type == pod.type for s in storages_of(spec))
    storage, held = min(asked, default=LOCAL), pod.reservation
    if storage != LOCAL or held is None or not held.volumes:
        return f"holdfast pod move {pod.name} --storage {storage}"
    to = "" if view.guardrails.region(held.region) else f" --to {held.hostname}"
    return f"holdfast pod move {pod.name}{to}"


def _differences(volume: Volume, asked: VolumeSpec) -> Iterator[str]:
    if volume.kind is not asked.kind:
        yield f"has the type {volume.kind.value}, but svc.yml asks for {asked.kind.value}"
        return
    if volume.profile not in (asked.profiles or (None,)):
        has = f"the profile {volume.profile}" if volume.profile else "no profile"
        yield f"has {has}, but svc.yml asks for {' or '.join(asked.profiles) or 'none'}"
    if volume.kind is VolumeKind.MOUNT and volume.size_mb < asked.size_mb:
        yield f"is a disk of {volume.size_mb:.0f} MB, but svc.yml asks for {asked.size_mb} MB"


def _has_no_room(view: View, volume: Volume) -> bool:
    known = view.evidence.volumes.get(volume.id)
    kinds = _OF_THE_DISK + (_OF_THE_SIZE if volume.kind is VolumeKind.MOUNT else ())
    return known is not None and any(kind in known.short for kind in kinds)
