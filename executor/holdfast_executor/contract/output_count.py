"""The count of an output's bytes, by which a reader keeps its place when files are rotated.

A rotation renames the file, then writes the count, and only then creates the next file. So a reader
that finds the file, and after that an unchanged count, has met no rotation. Executors before 0.9.0
keep no count.
"""

from __future__ import annotations

import re
from typing import NamedTuple

SIZE = 63
"""Each count has so many bytes, so that writing the next one needs no room on the disk."""


class Count(NamedTuple):
    """So many bytes of the output came before the `current` file, and before the `full` one.

    The executor has `opened` the output at that nanosecond of the epoch.
    """

    opened: int
    full: int = 0
    current: int = 0


def file_of(name: str) -> str:
    """Return the name of the file with the count of the output `name`."""
    return f".{name}.count"


def encode(count: Count) -> bytes:
    return b"%020d %020d %020d\n" % count


def decode(data: bytes) -> Count | None:
    """Return the count in a file; None if it has something else."""
    found = re.fullmatch(rb"(\d{20}) (\d{20}) (\d{20})\n", data)
    return Count(*map(int, found.groups())) if found else None
