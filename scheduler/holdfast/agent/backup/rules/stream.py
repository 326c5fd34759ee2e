"""Measures the data of a backup on its way to or from the repository."""

from __future__ import annotations

import hashlib
from typing import Iterable, Iterator, Protocol, TypeVar, Union


class UnreadBlock(Protocol):
    """Bytes that this process has not read, so that they can go straight to their consumer.

    `bytes(block)` reads them after all. What is left of the block is dropped when the next one is
    asked for.
    """

    def __len__(self) -> int: ...

    def __bytes__(self) -> bytes: ...


Block = Union[bytes, UnreadBlock]
B = TypeVar("B", bound=Block)


class Meter:
    """Has the length and the digest of what has passed. `content` is the length without the zeros
    at its end, with which tar fills its last record."""

    def __init__(self) -> None:
        self.length = self.content = 0
        self.has_read_all = True
        """Only then is `digest` that of the data."""
        self._hash = hashlib.sha256()

    def through(self, blocks: Iterable[B]) -> Iterator[B]:
        for block in blocks:
            if isinstance(block, bytes):
                filled = len(block.rstrip(b"\0"))
                self._hash.update(block)
            else:
                filled = len(block)
                self.has_read_all = False
            if filled:
                self.content = self.length + filled
            self.length += len(block)
            yield block

    @property
    def digest(self) -> str:
        return f"sha256:{self._hash.hexdigest()}"
