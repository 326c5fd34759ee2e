"""Holds the instances that count as serving, but on which nobody can rely."""

from collections.abc import Collection, Mapping

from holdfast.core.records.ledger import Ledger
from holdfast.service.instance_names import type_of


class Doubts:
    """Those that are `unready`, and those whose report is `overdue`. `by_type` has the wanted
    ones among both."""

    def __init__(
        self, ledger: Ledger, unready: frozenset[str], overdue: Mapping[str, float]
    ) -> None:
        self._given = overdue
        self.unready, self.overdue = unready, frozenset(overdue)
        self.by_type: dict[str, set[str]] = {}
        for name in self.unready | self.overdue:
            if ledger.rank(name) is not None:
                self.by_type.setdefault(type_of(name), set()).add(name)

    def are_made_of(self, unready: frozenset[str], overdue: Mapping[str, float]) -> bool:
        return unready is self.unready and overdue is self._given

    def against(self, name: str) -> tuple[frozenset[str], ...]:
        """Return those of `unready` and `overdue` that count against the stop of that instance
        alone. `too_many` has the rule."""
        if name in self.unready:
            return ()
        return (self.unready,) if name in self.overdue else (self.unready, self.overdue)

    def fill(self, limit: int, pod_type: str, down: Collection[str]) -> bool:
        """Return whether with those that are `down` they leave no room for one more."""
        doubted = self.by_type.get(pod_type, set())
        return max(len(down), len(doubted)) >= limit or len(doubted.union(down)) >= limit
