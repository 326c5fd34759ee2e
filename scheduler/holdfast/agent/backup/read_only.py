"""Restores the extended attributes and ACLs of files that their owner may not write.

GNU tar makes such a file with its mode and attributes first, and then only root can fill it. So tar
gets these files without attributes, which are set afterwards.
"""

from __future__ import annotations

import os
import stat
from typing import Iterator
from urllib.parse import unquote_to_bytes

from holdfast.agent.backup.files import NOT_COPIED

BLOCK = 512
MODE, SIZE, KIND, FORMAT = slice(100, 108), slice(124, 136), slice(156, 157), slice(257, 263)
NAME, PREFIX = slice(0, 100), slice(345, 500)
"""The fields of a header, as POSIX describes them for pax."""

ATTRIBUTE = b"SCHILY.xattr."
LONGEST_RECORDS = 16 << 20


class _Stream:
    def __init__(self, blocks: Iterator[bytes]) -> None:
        self._blocks, self._block, self._at = blocks, b"", 0

    def pieces(self, length: float) -> Iterator[bytes]:
        """Yield so many bytes, or all that are left."""
        while length > 0:
            if self._at == len(self._block):
                block = next(self._blocks, None)
                if block is None:
                    return
                self._block, self._at = block, 0
            piece = self._block[self._at : int(min(self._at + length, len(self._block)))]
            self._at, length = self._at + len(piece), length - len(piece)
            yield piece

    def take(self, length: int) -> bytes:
        return b"".join(self.pieces(length))


class ReadOnlyFiles:
    """Those of one archive, with their attributes."""

    def __init__(self) -> None:
        self._attributes: dict[str, dict[str, bytes]] = {}

    def taken_from(self, blocks: Iterator[bytes]) -> Iterator[bytes]:
        """Yield the archive without their attributes. What is not in the format pax stays as it
        is: tar reads it, or says what is wrong."""
        stream, extension = _Stream(blocks), b""
        while True:
            header = stream.take(BLOCK)
            try:
                size, mode = (int(header[each].strip(b"\0 "), 8) for each in (SIZE, MODE))
                records = _records(extension[BLOCK:])
                size = int(dict(records).get(b"size", size))
            except ValueError:
                break
            if header[FORMAT] != b"ustar\0":
                break
            size += -size % BLOCK
            if header[KIND] == b"x" and not extension and size <= LONGEST_RECORDS:
                extension = header + stream.take(size)
                continue
            if not mode & stat.S_IWUSR:
                extension = self._without_attributes(extension, records, header)
            yield extension + header
            extension = b""
            yield from stream.pieces(size)
        yield extension + header
        yield from stream.pieces(float("inf"))

    def _without_attributes(
        self, extension: bytes, records: list[tuple[bytes, bytes]], header: bytes
    ) -> bytes:
        """Return the extended header of a file with comments of the same length in their place."""
        named, left, attributes = dict(records), extension[:BLOCK], {}
        for key, value in records:
            length = int(extension[len(left) :].partition(b" ")[0])
            record = extension[len(left) : len(left) + length]
            if key.startswith(ATTRIBUTE):
                attributes[os.fsdecode(unquote_to_bytes(key[len(ATTRIBUTE) :]))] = value
                record = (b"%d comment=" % length).ljust(length - 1) + b"\n"
            left += record
        short = os.path.join(*(header[each].partition(b"\0")[0] for each in (PREFIX, NAME)))
        path = named.get(b"GNU.sparse.name") or named.get(b"path") or short
        if attributes:
            self._attributes[os.fsdecode(path)] = attributes
        return left.ljust(len(extension), b"\0")

    def set_attributes(self, folder: str) -> str:
        """Do so where the archive was unpacked. Return the first failure; "" without one."""
        failure = ""
        for name, attributes in self._attributes.items():
            path = os.path.join(folder, name)
            for key in sorted(set(attributes) - set(NOT_COPIED)):
                try:
                    _set(path, key, attributes[key])
                except OSError as error:
                    failure = failure or f"{key} of {name} was not set: {error.strerror}"
        return failure


def _records(text: bytes) -> list[tuple[bytes, bytes]]:
    """Return the keys and values of an extended header. Raises ValueError."""
    found = []
    while text[:1] not in (b"", b"\0"):
        length = int(text.partition(b" ")[0])
        key, value = text[: max(length - 1, 0)].partition(b" ")[2].split(b"=", 1)
        found.append((key, value))
        text = text[length:]
    return found


def _set(path: str, key: str, value: bytes) -> None:
    mode = stat.S_IMODE(os.stat(path).st_mode)
    os.chmod(path, mode | stat.S_IWUSR)
    try:
        os.setxattr(path, key, value)
    finally:
        os.chmod(path, mode)
