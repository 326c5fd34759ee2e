"""Measures the data of a backup on its way to or from the repository."""

from __future__ import annotations

import hashlib
from typing import Iterable, Iterator


class Meter:
    """Has the length and the digest of what has passed. `content` is the length without the zeros
    at its end, with which tar fills its last record."""

    def __init__(self) -> None:
        self.length = self.content = 0
        self._hash = hashlib.sha256()

    def through(self, blocks: Iterable[bytes]) -> Iterator[bytes]:
        for block in blocks:
            if filled := len(block.rstrip(b"\0")):
                self.content = self.length + filled
            self.length += len(block)
            self._hash.update(block)
            yield block

    @property
    def digest(self) -> str:
        return f"sha256:{self._hash.hexdigest()}"
