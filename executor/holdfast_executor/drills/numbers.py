"""A set of millions of numbers in a few MB, which come in any order. No I/O, no clock."""

from __future__ import annotations

from collections.abc import Iterator

BLOCK = 512
MOST_BLOCKS = 16_384


class TooMany(Exception):
    """The numbers are too many, or too far apart."""


class Numbers:
    """It has a byte for each number of the blocks that are in use."""

    def __init__(self) -> None:
        self._blocks: dict[int, bytearray] = {}

    def add(self, number: int) -> None:
        """Raises TooMany."""
        index, place = divmod(number, BLOCK)
        if index not in self._blocks:
            if len(self._blocks) >= MOST_BLOCKS:
                raise TooMany
            self._blocks[index] = bytearray(BLOCK + 1)  # the last byte ends each run
        self._blocks[index][place] = 1

    def ranges(self, most: int) -> tuple[tuple[int, int], ...]:
        """Return ascending ranges, each from its first number to its last. Raises TooMany."""
        found: list[tuple[int, int]] = []
        for first, last in self._runs():
            if found and found[-1][1] == first - 1:
                found[-1] = (found[-1][0], last)
            elif len(found) < most:
                found.append((first, last))
            else:
                raise TooMany
        return tuple(found)

    def _runs(self) -> Iterator[tuple[int, int]]:
        for index, block in sorted(self._blocks.items()):
            end = 0
            while (begin := block.find(1, end)) >= 0:
                end = block.find(0, begin)
                yield index * BLOCK + begin, index * BLOCK + end - 1
