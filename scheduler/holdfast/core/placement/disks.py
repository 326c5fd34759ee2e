"""Chooses the disks for new persistent volumes among the free disks of one agent.

A ROOT volume takes space on the agent's root disk. A MOUNT volume takes a complete MOUNT disk: the
smallest one that is large enough. A PATH volume takes space on the PATH disk with the most free
space. A disk with a profile is only used for a volume that asks for that profile.

All sizes are in MB.
"""

from collections.abc import Sequence

from holdfast.core.placement.constraints import Refusal
from holdfast.core.placement.pool import FreeResources
from holdfast.mesos.messages import Resource
from holdfast.mesos.scalars import scalar_text
from holdfast.service.model import VolumeKind, VolumeSpec


def choose_disks(
    volumes: Sequence[VolumeSpec], free: FreeResources
) -> list[Resource | None] | Refusal:
    """Return the disk for each volume, in the order of the volumes, or why a volume does not fit.

    None in the list stands for the root disk. The space is subtracted from `free`. After a refusal,
    `free` may have lost a part of the space, so the caller passes a copy.
    """
    root_disk_mb = sum(volume.size_mb for volume in volumes if volume.kind is VolumeKind.ROOT)
    refusal = free.take({"disk": root_disk_mb})
    if refusal is not None:
        return refusal
    chosen: list[Resource | None] = [None] * len(volumes)
    if all(volume.kind is VolumeKind.ROOT for volume in volumes):
        return chosen
    refusal = _take_mount_disks(volumes, free, chosen) or _take_path_disks(volumes, free, chosen)
    return refusal or chosen


def _take_mount_disks(
    volumes: Sequence[VolumeSpec], free: FreeResources, chosen: list[Resource | None]
) -> Refusal | None:
    """Take a disk for each MOUNT volume, and put the disk at the volume's position in `chosen`."""
    positions = _positions_of_kind(VolumeKind.MOUNT, volumes)
    mount_volumes = [volumes[position] for position in positions]
    matched = _match_mount_disks(mount_volumes, _disks_of_kind(VolumeKind.MOUNT, free))
    if isinstance(matched, VolumeSpec):
        return _no_disk_refusal(matched, free)
    for position, disk in zip(positions, matched, strict=True):
        chosen[position] = disk
        free.take_disk(disk, disk.amount)
    return None


def _take_path_disks(
    volumes: Sequence[VolumeSpec], free: FreeResources, chosen: list[Resource | None]
) -> Refusal | None:
    """Take space for each PATH volume, and put its disk at the volume's position in `chosen`."""
    positions = _positions_of_kind(VolumeKind.PATH, volumes)
    largest_first = sorted(positions, key=lambda position: -volumes[position].size_mb)
    for position in largest_first:
        volume = volumes[position]
        candidates = [disk for disk in _disks_of_kind(VolumeKind.PATH, free) if _fits(volume, disk)]
        if not candidates:
            return _no_disk_refusal(volume, free)
        emptiest = max(candidates, key=lambda disk: disk.amount)
        chosen[position] = emptiest
        free.take_disk(emptiest, volume.size_mb)
    return None


def _positions_of_kind(kind: VolumeKind, volumes: Sequence[VolumeSpec]) -> list[int]:
    return [position for position, volume in enumerate(volumes) if volume.kind is kind]


def _disks_of_kind(kind: VolumeKind, free: FreeResources) -> list[Resource]:
    return [disk for disk in free.disks if disk.source and disk.source.kind == kind.value]


def _fits(volume: VolumeSpec, disk: Resource) -> bool:
    """Return whether the disk has the right profile and enough free space for the volume."""
    assert disk.source is not None
    profile = disk.source.profile
    has_right_profile = profile in volume.profiles if volume.profiles else profile is None
    return has_right_profile and disk.amount >= volume.size_mb


def _match_mount_disks(
    volumes: Sequence[VolumeSpec], disks: Sequence[Resource]
) -> list[Resource] | VolumeSpec:
    """Return a separate disk for each volume, or else the first volume for which no disk is left.

    This is Kuhn's bipartite matching by augmenting paths. Each volume tries the smallest disk
    first. A later volume may take the disk of an earlier volume, if that one finds another disk.
    """
    smallest_first = sorted(range(len(disks)), key=lambda disk_index: disks[disk_index].amount)
    volume_on_disk: dict[int, int] = {}  # from an index in `disks` to an index in `volumes`

    def assign(volume_index: int, tried_disks: set[int]) -> bool:
        for disk_index in smallest_first:
            if disk_index in tried_disks or not _fits(volumes[volume_index], disks[disk_index]):
                continue
            tried_disks.add(disk_index)
            occupant = volume_on_disk.get(disk_index)
            if occupant is None or assign(occupant, tried_disks):
                volume_on_disk[disk_index] = volume_index
                return True
        return False

    for volume_index, volume in enumerate(volumes):
        if not assign(volume_index, set()):
            return volume
    disk_of_volume = {volume_index: disks[index] for index, volume_index in volume_on_disk.items()}
    return [disk_of_volume[volume_index] for volume_index in range(len(volumes))]


def _no_disk_refusal(volume: VolumeSpec, free: FreeResources) -> Refusal:
    """Return a refusal that compares the volume with the free disks of its type."""
    offered = []
    for disk in _disks_of_kind(volume.kind, free):
        assert disk.source is not None
        location = disk.source.root or disk.source.id or "an unnamed root"
        disk_profile = f" (profile {disk.source.profile})" if disk.source.profile else ""
        offered.append(f"{scalar_text(disk.amount)} at {location}{disk_profile}")
    profile = f" of profile {' or '.join(volume.profiles)}" if volume.profiles else ""
    needed = "a disk" if volume.kind is VolumeKind.MOUNT else "a share of a disk"
    return Refusal(
        "disk",
        f"volume {volume.path} needs {needed} of type {volume.kind}{profile} with {volume.size_mb},"
        f" the agent offers {', '.join(offered) or 'none'}",
    )
