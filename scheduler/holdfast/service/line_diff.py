"""Compares two texts line by line, within a budget.

difflib takes cubic time for texts whose lines repeat, and a reader can ask for any comparison.
"""

from collections.abc import Iterator, Sequence
from difflib import Match, SequenceMatcher


class OverBudget(Exception):
    """The comparison would take more steps than are left."""


class Budget:
    """The steps that one request may still take. A step is about a tenth of a microsecond."""

    def __init__(self, steps: int) -> None:
        self._left = steps

    def spend(self, steps: int) -> None:
        """Raise OverBudget, and spend nothing, unless so many steps are left."""
        if steps > self._left:
            raise OverBudget
        self._left -= steps


class _Matcher(SequenceMatcher[str]):
    a: Sequence[str]
    b2j: dict[str, list[int]]

    def __init__(self, old: Sequence[str], new: Sequence[str], budget: Budget) -> None:
        super().__init__(None, old, new)
        self._budget = budget

    def find_longest_match(
        self, alo: int = 0, ahi: int | None = None, blo: int = 0, bhi: int | None = None
    ) -> Match:
        """The search visits each pair of equal lines."""
        lines = self.a[alo:ahi]
        self._budget.spend(4 * len(lines))
        self._budget.spend(sum(len(self.b2j.get(line, ())) for line in lines))
        return super().find_longest_match(alo, ahi, blo, bhi)


def unified_lines(old: Sequence[str], new: Sequence[str], budget: Budget) -> Iterator[str]:
    """Yield the lines of a unified diff without context and file names. Raises OverBudget."""
    for kind, start, end, new_start, new_end in _Matcher(old, new, budget).get_opcodes():
        if kind != "equal":
            yield f"@@ -{_range(start, end)} +{_range(new_start, new_end)} @@"
            yield from (f"-{line}" for line in old[start:end])
            yield from (f"+{line}" for line in new[new_start:new_end])


def _range(start: int, end: int) -> str:
    """An empty range is named by the line before it."""
    if end - start == 1:
        return str(end)
    return f"{start + 1 if end > start else start},{end - start}"
