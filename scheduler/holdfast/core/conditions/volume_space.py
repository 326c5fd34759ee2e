"""Reports a volume that runs out of space or inodes, with the command that makes the volume grow.

A local volume is a persistent volume on a disk of the agent. It has two limits: its own reserved
size, and the free space of the agent's file system, which other volumes may share. Growth only
helps against the first limit.

A replicated volume is an image in a Ceph storage, with its own file system. It can grow while it is
in use, and its file system grows with it. So growth helps against each of its shortages. In the
code, `volume.grows_in_use` is true exactly for a replicated volume.

`volumes.py` uses `VolumeSpace` to find conditions, which are the faults that operators are shown.
The code reads the view, a snapshot of the service. All sizes are in MB.
"""

import math
import shlex
from collections.abc import Iterator

from holdfast.core.conditions.codes import ConditionCode
from holdfast.core.conditions.condition import Condition, Subject, SubjectType
from holdfast.core.conditions.data_impact import make_instance_condition
from holdfast.core.conditions.storage import LIST_VOLUMES_COMMAND
from holdfast.core.evidence.volumes import (
    ENOUGH_MB,
    VolumeMeasurement,
    VolumeShortage,
    current_shortages,
)
from holdfast.core.instances.data_loss import duration
from holdfast.core.instances.volumes import AnyVolume
from holdfast.core.records.pods import Pod
from holdfast.core.view import View
from holdfast.service.instance_names import type_of
from holdfast.service.model import ReplicatedVolumeSpec, VolumeSpec

GROWTH_FACTOR = 1.5
"""The proposed size, as a multiple of the present size, or of the use if the use is larger."""

_MIN_DELETED_MB = 1.0
_DELETED_SHARE_DIVISOR = 20
"""Deleted files that are still open are mentioned if they take 1 MB and a 20th of the use."""

_SECONDS_PER_HOUR = 3600


class VolumeSpace:
    """An assessment of the space and the inodes of one volume, based on its last measurement.

    The kinds of shortage are: SIZE (the use is near the volume's size), DISK (the file system has
    little free space), INODES, and FULL (the file system takes no more writes). SIZE_SOON and
    DISK_SOON are forecasts from the rate at which the data grows.
    """

    def __init__(
        self, view: View, pod: Pod, volume: AnyVolume, measurement: VolumeMeasurement
    ) -> None:
        self._view = view
        """The snapshot of the service."""
        self._pod = pod
        """The instance that uses the volume."""
        self._volume = volume
        """The record of the volume."""
        self._measurement = measurement
        """The executor's last measurement of the volume's file system."""
        self._used_mb = view.volume_use[volume.id].used if volume.id in view.volume_use else 0.0
        """The size of the files on the volume, or 0 if it is not known."""
        self._shortages = set(current_shortages(measurement, volume.size_mb, self._used_mb))
        """The present shortages, without the forecasts."""
        self._host = pod.reservation.hostname if pod.reservation else ""
        """The host of the instance's agent."""
        self._space_left = f"{measurement.free:.0f} of {measurement.disk:.0f} MB left"
        """The phrase for the free space of the file system."""
        self._inodes_left = f"{measurement.inodes_free} of {measurement.inodes} inodes left"
        """The phrase for the free inodes of the file system."""
        self._file_system = "it" if volume.grows_in_use else f"its file system on {self._host}"
        """The phrase for the file system. A replicated volume is its own file system."""

    def find_conditions(self, is_growth_proposed: bool) -> Iterator[Condition]:
        """Yield that the volume is full, or else its lack of inodes and its worst lack of space.

        `is_growth_proposed` means that a growth already waits for an operator's approval. That has
        its own condition, so a lack of space that the growth will end is not reported here.
        """
        if VolumeShortage.FULL in self._shortages:
            yield self._condition(
                ConditionCode.VOLUME_FULL, VolumeShortage.FULL, self._describe_full_volume()
            )
            return
        if VolumeShortage.INODES in self._shortages:
            text = f"{self._file_system} has {self._inodes_left}; each file needs one"
            yield self._condition(ConditionCode.INODES_LOW, VolumeShortage.INODES, text)
        if not self._volume.grows_in_use:
            yield from self._of_local_volume(is_growth_proposed)
        elif not is_growth_proposed:
            yield from self._of_replicated_volume()

    def _describe_full_volume(self) -> str:
        """Return what the full volume lacks: space, inodes, or both."""
        lacks_space = VolumeShortage.DISK in self._shortages
        lacks_inodes = VolumeShortage.INODES in self._shortages
        if self._volume.grows_in_use:
            text = f"it is full: {self._space_left}"
            return f"{text}, and {self._inodes_left}" if lacks_inodes else text
        # The numbers show enough space and inodes, but a write has failed for lack of space.
        if not lacks_space and not lacks_inodes and self._measurement.free >= ENOUGH_MB:
            return (
                f"its disk on {self._host} has {self._space_left}, but refused a write for lack of"
                " space. If you have freed space, this ends within 2 min. If not, look at its quota"
            )
        details = []
        if lacks_space or not lacks_inodes:
            details.append(self._space_left)
        if lacks_inodes:
            details.append(f"{self._inodes_left}, so it takes no more files")
        return f"its disk on {self._host} is full: {'; '.join(details)}"

    def _of_local_volume(self, is_growth_proposed: bool) -> Iterator[Condition]:
        """Yield the worst lack of space. A present shortage comes before a forecast.

        The volume's own size is not reported while a growth waits for approval. Its forecast is
        also left out if the volume will grow automatically. The disk is reported in any case.
        """
        size_mb = self._volume.size_mb
        use = f"{self._used_mb:.0f} of {size_mb:g} MB are used"
        # The rates are in MB per second. A rate only exists if that shortage is forecast.
        volume_rate = self._measurement.growth_rates.get(VolumeShortage.SIZE_SOON)
        disk_rate = self._measurement.growth_rates.get(VolumeShortage.DISK_SOON)
        if VolumeShortage.SIZE in self._shortages and not is_growth_proposed:
            yield self._condition(ConditionCode.VOLUME_FILLING, VolumeShortage.SIZE, use)
        elif VolumeShortage.DISK in self._shortages:
            text = f"{self._file_system} has {self._space_left}"
            yield self._condition(ConditionCode.DISK_FILLING, VolumeShortage.DISK, text)
        elif volume_rate and not is_growth_proposed and not self._grows_automatically():
            text = f"{_describe_forecast(size_mb - self._used_mb, volume_rate)}; {use}"
            yield self._condition(ConditionCode.VOLUME_FULL_SOON, VolumeShortage.SIZE_SOON, text)
        elif disk_rate:
            forecast = _describe_forecast(self._measurement.free, disk_rate)
            text = f"{self._file_system} is {forecast}; it has {self._space_left}"
            yield self._condition(ConditionCode.VOLUME_FULL_SOON, VolumeShortage.DISK_SOON, text)

    def _of_replicated_volume(self) -> Iterator[Condition]:
        """Yield the worst lack of space. Size and file system are the same limit here."""
        for shortage in (VolumeShortage.SIZE, VolumeShortage.DISK):
            if shortage in self._shortages:
                yield self._condition(
                    ConditionCode.VOLUME_FILLING, shortage, f"it has {self._space_left}"
                )
                return
        if self._grows_automatically():
            return
        rates = self._measurement.growth_rates
        for shortage in (VolumeShortage.DISK_SOON, VolumeShortage.SIZE_SOON):
            if shortage in rates:
                forecast = _describe_forecast(self._measurement.free, rates[shortage])
                text = f"{forecast}; it has {self._space_left}"
                yield self._condition(ConditionCode.VOLUME_FULL_SOON, shortage, text)
                return

    def _grows_automatically(self) -> bool:
        """Return whether a `grow` rule of svc.yml will enlarge the volume without an approval."""
        spec = _volume_specs_by_path(self._view, self._pod.type).get(self._volume.path)
        rule = spec.grow if spec is not None else None
        return rule is not None and not rule.approve and self._volume.size_mb < rule.up_to_mb

    def _condition(self, code: ConditionCode, shortage: VolumeShortage, text: str) -> Condition:
        """Return the condition for the shortage. Append a hint to the text if one applies."""
        measurement = self._measurement
        notable_deleted_mb = max(_MIN_DELETED_MB, self._used_mb / _DELETED_SHARE_DIVISOR)
        deleted_mb = measurement.deleted
        if self._volume.grows_in_use:
            text += ". It can grow without a restart"
        elif shortage is not VolumeShortage.INODES and deleted_mb >= notable_deleted_mb:
            text += f". {deleted_mb:.0f} MB are in deleted files that a process still holds open"
        subject = Subject(SubjectType.VOLUME, self._volume.path, self._pod.name)
        # If the beginning of the shortage is not known, take the time of the last report.
        since = measurement.shortages.get(shortage, measurement.reported_at or self._view.taken_at)
        command = self._command(shortage)
        return make_instance_condition(
            self._view, code, subject, since, f"{subject}: {text}", command
        )

    def _command(self, shortage: VolumeShortage) -> str:
        """Return the command to grow the volume if growth is possible and helps, else a listing."""
        growth_helps = self._volume.grows_in_use or shortage in (
            VolumeShortage.SIZE,
            VolumeShortage.SIZE_SOON,
        )
        if not growth_helps:
            return LIST_VOLUMES_COMMAND
        arguments = growth_arguments(self._view, self._pod.name, self._volume)
        return shlex.join(("holdfast", *arguments)) if arguments else LIST_VOLUMES_COMMAND


def growth_arguments(view: View, name: str, volume: AnyVolume) -> tuple[str, ...]:
    """Return the arguments of `holdfast` that enlarge this volume of the instance `name`.

    Return an empty tuple if the volume cannot grow, or if its disk is known to lack the space.
    """
    use = view.volume_use.get(volume.id)
    used_mb = use.used if use else 0.0
    new_size_mb = _round_up_to_two_digits(GROWTH_FACTOR * max(volume.size_mb, used_mb))
    specs_by_path = _volume_specs_by_path(view, type_of(name))
    if not volume.grows_in_use:
        # A MOUNT volume takes an entire disk, so it cannot grow.
        if not volume.can_grow or volume.path not in specs_by_path:
            return ()
        if _free_disk_mb(view, volume) < new_size_mb - used_mb:
            return ()
    path_option = ("--path", volume.path) if len(specs_by_path) > 1 else ()
    return ("volumes", "grow", name, str(new_size_mb), *path_option)


def _round_up_to_two_digits(size_mb: float) -> int:
    """Round up to two significant digits: 1536 becomes 1600."""
    step: int = 10 ** max(int(math.log10(size_mb)) - 1, 0)
    return math.ceil(size_mb / step) * step


def _free_disk_mb(view: View, volume: AnyVolume) -> float:
    """Return the free space of the volume's file system, or infinity if it is not known."""
    measurement = view.evidence.volumes.get(volume.id)
    if measurement is not None:
        return measurement.free
    use = view.volume_use.get(volume.id)
    return use.free if use else math.inf


def _volume_specs_by_path(
    view: View, pod_type: str
) -> dict[str, VolumeSpec | ReplicatedVolumeSpec]:
    """Return the volumes that svc.yml defines for the pod type. A removed pod type has none."""
    for spec in view.service.pods:
        if spec.type == pod_type:
            return {volume.path: volume for volume in spec.all_volumes}
    return {}


def _describe_forecast(free_mb: float, mb_per_second: float) -> str:
    time_left = duration(free_mb / mb_per_second)
    mb_per_hour = mb_per_second * _SECONDS_PER_HOUR
    return f"full in {time_left} if it keeps growing by {mb_per_hour:.0f} MB an hour"
