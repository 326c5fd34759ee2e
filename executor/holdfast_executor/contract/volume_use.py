"""The use of volumes, and the message in which the executor tells it to the scheduler."""

from __future__ import annotations

from typing import Mapping, NamedTuple

from holdfast_executor.contract import features, framework_message

_KEY = "volume_use"


class VolumeUse(NamedTuple):
    """The use of a volume, in MB: its files take `used`.

    Its file system has `disk` MB, of which `free` are left for everybody who has a volume on it.
    """

    used: float
    disk: float
    free: float


def encode(measured: Mapping[str, VolumeUse]) -> str:
    """Return the use of volumes, by persistence id, as the data of a message to the scheduler."""
    return framework_message.encode(_KEY, measured, [features.VOLUME_USE])


def decode(data: str) -> dict[str, VolumeUse]:
    """Return what `encode` was given. Raises ValueError for any other message."""
    try:
        found = framework_message.decode(_KEY, data)
        return {str(id_): VolumeUse(*map(float, numbers)) for id_, numbers in found.items()}
    except (ValueError, TypeError) as error:
        raise ValueError(f"expected the use of volumes: {error!r}") from None
