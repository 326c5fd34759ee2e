"""Compares the size of a backup with the volumes that it goes into.

The core refuses or warns by it, and the command line asks its question by it.
"""

from collections.abc import Mapping
from math import ceil
from typing import NamedTuple

MB = 2**20


class Misfit(NamedTuple):
    """`why` the data may not fit. It is `certain` if the backup is larger than the new volumes, and
    they are smaller than the saved ones. Data that was in volumes of the same size has fitted
    before: few agents enforce `size`, and a backup may be larger than its files."""

    why: str
    certain: bool


def misfit(
    length: int, saved: Mapping[str, float], new: Mapping[str, float], exact: bool = False
) -> Misfit | None:
    """Compare a backup of so many bytes with the MB of its volumes and of the new ones, by path.

    It is `exact` if the backup is unpacked into volumes whose size is enforced.
    """
    smaller = ", ".join(
        f"volume {path} had {size:.0f} MB and gets {new[path]:.0f} MB"
        for path, size in saved.items()
        if new.get(path, size) < size
    )
    total = sum(new.values())
    if not new or length <= MB * total:
        return Misfit(smaller, certain=False) if smaller else None
    room = smaller or f"the new volumes have {total:.0f} MB"
    return Misfit(
        f"the backup has {ceil(length / MB)} MB, and {room}", certain=exact or bool(smaller)
    )
