"""Finds and makes the holes of files.

A hole is a run of whole, aligned blocks of 4 KiB for which the file has no space on the disk.
Zeros that were written, and space from fallocate(2), are not holes.
"""

from __future__ import annotations

import ctypes
import errno
import fcntl
import os
import struct
from typing import Iterator

BLOCK = 4096

_RANGE = struct.Struct("!QQ")
_FIEMAP = 0xC020660B
_REQUEST, _EXTENT = struct.Struct("=QQIIII"), struct.Struct("=QQQ32x")
_EXTENTS = 512
_PUNCH_AND_KEEP_SIZE = 3
_ZEROS = bytes(1 << 20)
_libc = ctypes.CDLL(None, use_errno=True)


def find(file: int, size: int) -> bytes:
    """Return the starts and ends of the holes of an open file, packed."""
    if size < BLOCK or _seek(file, 0, os.SEEK_HOLE, size) >= size:
        return b""
    try:
        return _between(_extents(file, size), size)
    except OSError as error:
        if error.errno not in (errno.EOPNOTSUPP, errno.ENOTTY):
            raise
        return _between(_data(file, size), size)


def total(found: bytes) -> int:
    """Return the bytes in these holes."""
    return sum(end - start for start, end in _RANGE.iter_unpack(found))


def next_data(file: int, offset: int, size: int) -> int:
    """Return the first position from `offset` on that may not be zero; `size` without one."""
    return _seek(file, offset, os.SEEK_DATA, size)


def confirmed(file: int, found: bytes) -> bytes:
    """Return the parts of these holes that read as zeros."""

    def not_zeros() -> Iterator[tuple[int, int]]:
        position = 0
        for start, end in _RANGE.iter_unpack(found):
            yield position, start
            for offset in range(start, end, len(_ZEROS)):
                length = min(len(_ZEROS), end - offset)
                if os.pread(file, length, offset) != _ZEROS[:length]:
                    yield offset, offset + length
            position = end

    return found and _between(not_zeros(), _RANGE.unpack(found[-_RANGE.size :])[1])


def make(file: int, size: int, wanted: bytes) -> None:
    """Give a file exactly these holes, as far as its file system can."""
    for start, end in _RANGE.iter_unpack(wanted):
        offset, length = ctypes.c_int64(start), ctypes.c_int64(end - start)
        punch = getattr(_libc, "fallocate64", None) or _libc.fallocate
        if punch(file, _PUNCH_AND_KEEP_SIZE, offset, length) != 0:
            number = ctypes.get_errno()
            if number == errno.EOPNOTSUPP:
                break
            raise OSError(number, os.strerror(number))
    filled = _RANGE.iter_unpack(_between(_RANGE.iter_unpack(wanted), size))
    start = end = 0
    for hole, hole_end in _RANGE.iter_unpack(find(file, size)):
        while hole < hole_end:
            while end <= hole:
                start, end = next(filled, (size, size))
            hole = max(hole, start)
            if hole < min(end, hole_end):
                hole += os.pwrite(file, _ZEROS[: min(end, hole_end) - hole], hole)


def _between(used: Iterator[tuple[int, int]], size: int) -> bytes:
    """Return the whole blocks between sorted ranges."""
    found, position = bytearray(), 0

    def add(until: int) -> None:
        start, end = -(-position // BLOCK) * BLOCK, min(until, size) // BLOCK * BLOCK
        if start < end:
            found.extend(_RANGE.pack(start, end))

    for start, end in used:
        add(start)
        position = max(position, end)
    add(size)
    return bytes(found)


def _extents(file: int, size: int) -> Iterator[tuple[int, int]]:
    """Yield the ranges that have space. Unlike SEEK_DATA, this does not depend on the cache."""
    position = 0
    while position < size:
        buffer = bytearray(_REQUEST.size + _EXTENTS * _EXTENT.size)
        _REQUEST.pack_into(buffer, 0, position, size - position, 0, 0, _EXTENTS, 0)
        fcntl.ioctl(file, _FIEMAP, buffer)
        count = _REQUEST.unpack_from(buffer)[3]
        for number in range(count):
            start, _, length = _EXTENT.unpack_from(buffer, _REQUEST.size + number * _EXTENT.size)
            position = start + length
            yield start, position
        if count < _EXTENTS:
            return


def _data(file: int, size: int) -> Iterator[tuple[int, int]]:
    position = next_data(file, 0, size)
    while position < size:
        end = _seek(file, position, os.SEEK_HOLE, size)
        yield position, end
        position = next_data(file, end, size)


def _seek(file: int, offset: int, whence: int, size: int) -> int:
    try:
        return os.lseek(file, offset, whence)
    except OSError as error:
        if error.errno == errno.ENXIO:
            return size
        if error.errno == errno.EINVAL:  # the file system knows no holes
            return offset if whence == os.SEEK_DATA else size
        raise
