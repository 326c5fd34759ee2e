"""Tells which volumes are nearly full."""

from collections.abc import Iterator, Mapping
from typing import NamedTuple

from holdfast.core.records.pods import Pod, Volume
from holdfast_executor.contract.volume_use import VolumeUse

FILLING = 0.9
"""A volume of whose size so much is used is told; one with a little less is not well again yet."""
CALM = 0.85

DISK_FULL = 0.95
"""From here on a file system is about to refuse the writes of everybody who has a volume on it."""


class Filling(NamedTuple):
    """A volume that is nearly full, or whose file system is; `why` has the numbers.

    `surely` is false while it is only near to that.
    """

    pod: str
    volume: Volume
    why: str
    surely: bool


def filling(pods: Mapping[str, Pod], used: Mapping[str, VolumeUse]) -> Iterator[Filling]:
    """Yield the volumes of pod instances that are nearly full, given the use of volumes by id."""
    for name, pod in pods.items() if used else ():
        for volume in pod.reservation.volumes if pod.reservation else ():
            use = used.get(volume.id)
            if use is None:
                continue
            if (share := use.used / volume.size_mb) >= CALM:
                why = f"{use.used:.0f} of {volume.size_mb:g} MB are used"
                yield Filling(name, volume, why, share >= FILLING)
            elif use.disk and 1 - use.free / use.disk >= DISK_FULL:
                why = f"its file system has {use.free:.0f} of {use.disk:.0f} MB left"
                yield Filling(name, volume, why, surely=True)
