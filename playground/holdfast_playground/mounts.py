"""Reads the mounts that this process sees."""

import os
from dataclasses import dataclass
from pathlib import Path


@dataclass(frozen=True, slots=True)
class Mount:
    """A line of /proc/self/mountinfo (proc(5))."""

    point: Path
    kind: str
    """The type of the file system."""
    options: frozenset[str]
    """The options of the file system."""


def mount_table() -> list[Mount]:
    """Return all mounts, in the order in which they were made."""
    mounts = []
    for line in os.fsdecode(Path("/proc/self/mountinfo").read_bytes()).split("\n")[:-1]:
        of_mount, _, of_file_system = line.partition(" - ")
        # The path has octal escapes for blanks and backslashes.
        escaped = os.fsencode(of_mount.split(" ")[4])
        point = os.fsdecode(escaped.decode("unicode_escape").encode("latin-1"))
        kind, _, options = of_file_system.split(" ", 2)
        mounts.append(Mount(Path(point), kind, frozenset(options.split(","))))
    return mounts
