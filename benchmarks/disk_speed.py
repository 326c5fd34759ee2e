"""Measures the throughput and the commits of the file system that has a folder."""

import mmap
import os
import time
from collections.abc import Iterator, Sequence
from pathlib import Path
from statistics import median
from typing import NamedTuple

from benchmarks.rig import Failed

BLOCK = 4 << 20
BLOCKS = 48
"""The size of a file. It must be a multiple of `PARTS`."""
PARTS = 4
COMMITS = 25


class Speed(NamedTuple):
    """For each turn: MB a second, and the seconds of the median commit."""

    write: list[float]
    read: list[float]
    commit: list[float]


def speeds_of(folders: Sequence[Path], turns: int, size: int) -> list[Speed]:
    """Measure the folders in short turns, so that a slow moment of the machine hits all of them.

    Their order is reversed in every other turn. One more turn comes first, and does not count.
    """
    found = {folder: Speed([], [], []) for folder in folders}
    for folder in folders:
        write(folder / "large", range(size))  # the turns overwrite it, and allocate nothing

    def in_turns() -> Iterator[tuple[Path, range]]:
        for number in range(turns + 1):
            yield from (
                (folder, _part(number, size)) for folder in folders[:: -1 if number % 2 else 1]
            )

    for folder, blocks in in_turns():
        found[folder].write.append(write(folder / "large", blocks))
    for folder, blocks in in_turns():
        found[folder].read.append(read(folder / "large", blocks))
    for folder, _ in in_turns():
        found[folder].commit.append(commit(folder / "log"))
    return [Speed(*(values[1:] for values in speed)) for speed in found.values()]


def _part(number: int, size: int) -> range:
    """Return the blocks for one short measurement. Those in a row go through the whole file."""
    first = number % PARTS * size // PARTS
    return range(first, first + size // PARTS)


def write(file: Path, blocks: range) -> float:
    """Write or overwrite the file past the page cache, and return the MB a second."""
    with open(file, "r+b", 0, opener=_direct) as stream, mmap.mmap(-1, BLOCK) as block:
        block.write(os.urandom(BLOCK))
        stream.seek(blocks.start * BLOCK)
        began = time.monotonic()
        done = sum(stream.write(block) for _ in blocks)
        os.fsync(stream.fileno())
        return _rate(file, done, blocks, began)


def read(file: Path, blocks: range) -> float:
    """Read the file past the page cache, and return the MB a second."""
    with open(file, "rb", 0, opener=_direct) as stream, mmap.mmap(-1, BLOCK) as block:
        stream.seek(blocks.start * BLOCK)
        began = time.monotonic()
        return _rate(file, sum(stream.readinto(block) for _ in blocks), blocks, began)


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


def _rate(file: Path, done: int, blocks: range, began: float) -> float:
    if done != BLOCK * len(blocks):
        raise Failed(f"{file}: only {done} of {BLOCK * len(blocks)} bytes")
    return done / 1e6 / (time.monotonic() - began)
