"""Reads the mounts of a process from /proc (proc(5)), without touching their file systems."""

from __future__ import annotations

import os
import re
from typing import NamedTuple


class Mount(NamedTuple):
    """The folder `root` of a file system appears at `point`. `options` are the file system's."""

    id: int
    root: str
    point: str
    kind: str
    device: str
    options: list[str]


def read_mounts(process: str = "/proc/self") -> list[Mount]:
    """Return the mounts that a process sees. Raises OSError."""
    with open(f"{process}/mountinfo", "rb") as lines:
        return [_parse(line.rstrip(b"\n")) for line in lines]


def mount_id(descriptor: int) -> int | None:
    """Return the id of the mount that an open file is on; None if the kernel does not tell."""
    with open(f"/proc/self/fdinfo/{descriptor}") as facts:
        return next((int(line.split()[1]) for line in facts if line.startswith("mnt_id:")), None)


def _parse(line: bytes) -> Mount:
    of_mount, _, of_file_system = line.partition(b" - ")
    id_, _parent, _numbers, root, point = map(_unescape, of_mount.split(b" ")[:5])
    kind, device, options = map(_unescape, of_file_system.split(b" ", 2))
    return Mount(int(id_), root, point, kind, device, options.split(","))


def _unescape(word: bytes) -> str:
    return os.fsdecode(re.sub(rb"\\([0-3][0-7]{2})", lambda code: bytes([int(code[1], 8)]), word))
