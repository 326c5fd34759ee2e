"""Measures the throughput and the commits of the file system that has a folder."""

import mmap
import os
import time
from pathlib import Path
from statistics import median
from typing import NamedTuple

from benchmarks.rig import Failed

BLOCK = 4 << 20
BLOCKS = 48
MEGABYTES = BLOCK * BLOCKS / 1e6
COMMITS = 200


class Speed(NamedTuple):
    """MB a second, and the seconds of the median commit."""

    write: float
    read: float
    commit: float


def speed_of(folder: Path) -> Speed:
    return Speed(write(folder / "large"), read(folder / "large"), commit(folder / "log"))


def write(file: Path) -> float:
    """Write or overwrite the file past the page cache, and return the MB a second."""
    with open(file, "r+b", 0, opener=_direct) as stream, mmap.mmap(-1, BLOCK) as block:
        block.write(os.urandom(BLOCK))
        began = time.monotonic()
        done = sum(stream.write(block) for _ in range(BLOCKS))
        os.fsync(stream.fileno())
        return _rate(file, done, began)


def read(file: Path) -> float:
    """Read the file past the page cache, and return the MB a second."""
    with open(file, "rb", 0, opener=_direct) as stream, mmap.mmap(-1, BLOCK) as block:
        began = time.monotonic()
        return _rate(file, sum(stream.readinto(block) for _ in range(BLOCKS)), began)


def commit(file: Path) -> float:
    """Append 4 KiB and sync them, many times. Return the median seconds."""
    seconds, record = [], os.urandom(4096)
    with file.open("ab", 0) as stream:
        for _ in range(COMMITS):
            began = time.monotonic()
            stream.write(record)
            os.fdatasync(stream.fileno())
            seconds.append(time.monotonic() - began)
    return median(seconds)


def _direct(path: str, flags: int) -> int:
    return os.open(path, flags | os.O_DIRECT | os.O_CREAT, 0o600)


def _rate(file: Path, done: int, began: float) -> float:
    if done != BLOCK * BLOCKS:
        raise Failed(f"{file}: only {done} of {BLOCK * BLOCKS} bytes")
    return MEGABYTES / (time.monotonic() - began)
