"""Suggests a move if the volumes of a pod instance cannot be changed in place.

An existing volume keeps its type of disk, its profile, its encryption and its kind of storage, even
if svc.yml changes. A volume also cannot grow beyond its disk. The command `holdfast pod move`
solves all of these, because it copies the data to new volumes that are created as svc.yml asks.

`holdfast explain` shows the sentences of `move_advice`. They are advice, and raise no alarm. All
functions read the view, a snapshot of the service. A local volume is a persistent volume on one
agent. A replicated volume is an image in a Ceph pool, which is called a "storage".

`command_to_encrypt` returns the move that gives an instance encrypted volumes. Other modules of
this package suggest that command.
"""

from collections.abc import Iterator

from holdfast.core.evidence.volumes import VolumeShortage
from holdfast.core.instances.activity import activities
from holdfast.core.instances.activity_table import Activity
from holdfast.core.records.kept_volume_kind import needs_conversion, storage_classes_of
from holdfast.core.records.pods import Pod
from holdfast.core.records.reservations import Volume
from holdfast.core.view import View
from holdfast.service.model import PodSpec, VolumeKind, VolumeSpec
from holdfast.service.volume_kinds import LOCAL, storages_of

_DISK_SHORTAGES = (VolumeShortage.DISK, VolumeShortage.DISK_SOON, VolumeShortage.FULL)
"""With these shortages, the file system that holds a volume is full, or will be full soon."""

_SIZE_SHORTAGES = (VolumeShortage.SIZE, VolumeShortage.SIZE_SOON)
"""With these shortages, the data has reached the size of the volume, or will reach it soon."""


def move_advice(view: View, name: str) -> list[str]:
    """Return the advice for each volume of the instance that a move would help."""
    pod = view.pods.get(name)
    if pod is None or pod.reservation is None or view.uninstalling is not None:
        return []
    is_moving = bool(activities(view, name, [Activity.MOVE]))
    spec = _spec_of_type(view, pod.type)
    if is_moving or spec is None or pod.index >= spec.count:
        return []
    # A conversion copies the data between local and replicated volumes, or between two storages.
    if needs_conversion(spec, pod, view.replicas):
        return [_advice_to_convert(view, pod, spec)]

    wanted_by_path = {wanted.path: wanted for wanted in spec.volumes}
    host = pod.reservation.hostname
    command = f"`holdfast pod move {name}`"
    advice = []
    for volume in pod.reservation.volumes:
        if volume.path not in wanted_by_path:
            continue
        if differences := list(_describe_differences(volume, wanted_by_path[volume.path])):
            advice.append(
                f"Volume {volume.path} {', and '.join(differences)}. To get that with its data,"
                f" type {command}; add `--to {host}` for another disk of the same machine."
            )
        elif _cannot_grow_in_place(view, volume):
            is_mount_disk = volume.kind is VolumeKind.MOUNT
            first_step = "set a larger `size` in svc.yml and " if is_mount_disk else ""
            advice.append(
                f"Volume {volume.path} cannot grow on {host}: its disk is short of space. To take"
                f" its data to another disk, {first_step}type {command}."
            )
    return advice


def _spec_of_type(view: View, pod_type: str) -> PodSpec | None:
    """Return the definition of the pod type, or None if svc.yml no longer has that type."""
    return next((spec for spec in view.service.pods if spec.type == pod_type), None)


def _advice_to_convert(view: View, pod: Pod, spec: PodSpec) -> str:
    """Return the advice for an instance whose volumes are in another storage than svc.yml names."""
    storage_by_path = storage_classes_of(pod, view.replicas)
    present_storages = sorted(set(storage_by_path.values()))
    wanted_storages = storages_of(spec)
    if present_storages == [LOCAL]:
        present = "local and do not fail over"
    else:
        present = f"in storage {', '.join(present_storages)}"
    wanted = "local ones" if wanted_storages == [LOCAL] else f"storage {', '.join(wanted_storages)}"
    return (
        f"Its volumes are {present}, but svc.yml asks for {wanted}. To get that with its data, type"
        f" `holdfast pod move {pod.name} --storage {wanted_storages[0]}`."
    )


def _describe_differences(volume: Volume, wanted: VolumeSpec) -> Iterator[str]:
    """Yield a phrase for each difference from svc.yml that only a new volume can remove."""
    if volume.kind is not wanted.kind:
        yield f"has the type {volume.kind.value}, but svc.yml asks for {wanted.kind.value}"
        return
    allowed_profiles = wanted.profiles or (None,)  # Without profiles, the disk must have none.
    if volume.profile not in allowed_profiles:
        present = f"the profile {volume.profile}" if volume.profile else "no profile"
        yield f"has {present}, but svc.yml asks for {' or '.join(wanted.profiles) or 'none'}"
    if volume.kind is VolumeKind.MOUNT and volume.size_mb < wanted.size_mb:
        yield f"is a disk of {volume.size_mb:.0f} MB, but svc.yml asks for {wanted.size_mb} MB"


def _cannot_grow_in_place(view: View, volume: Volume) -> bool:
    """Return whether the volume is short of space, and growing it on its disk would not help."""
    measurement = view.evidence.volumes.get(volume.id)
    if measurement is None:
        return False
    if any(shortage in measurement.shortages for shortage in _DISK_SHORTAGES):
        return True
    is_mount_disk = volume.kind is VolumeKind.MOUNT  # It takes an entire disk, so it cannot grow.
    return is_mount_disk and any(shortage in measurement.shortages for shortage in _SIZE_SHORTAGES)


def command_to_encrypt(view: View, pod: Pod) -> str:
    """Return the command that copies the instance's data to new volumes as svc.yml defines them.

    Local volumes stay on their host, unless the operator's policy forbids the region of that host.
    """
    spec = _spec_of_type(view, pod.type)
    wanted_storages = storages_of(spec) if spec is not None else []
    storage = min(wanted_storages, default=LOCAL)
    reservation = pod.reservation
    if storage != LOCAL or reservation is None or not reservation.volumes:
        return f"holdfast pod move {pod.name} --storage {storage}"
    region_breach = view.guardrails.region(reservation.region)
    target = "" if region_breach else f" --to {reservation.hostname}"
    return f"holdfast pod move {pod.name}{target}"
