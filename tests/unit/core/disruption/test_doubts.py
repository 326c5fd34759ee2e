"""The gate leaves out the doubts that do not count against a stop."""

from itertools import combinations, product

import pytest

from benchmarks.in_memory import empty
from holdfast.core.disruption.disruption_budget import too_many
from holdfast.core.disruption.doubts import Doubts
from tests.unit.core.situations import Definition

NAMES = ("node-0", "node-1", "node-2")
SUBSETS = [frozenset(some) for size in range(4) for some in combinations(NAMES, size)]


@pytest.mark.parametrize("limit", [1, 2])
def test_the_budget_says_the_same_without_them(limit: int) -> None:
    ledger = empty(Definition(3, pod=f"max-unavailable: {limit}").spec)
    for unready, overdue, down in product(SUBSETS, repeat=3):
        doubts = Doubts(ledger, unready, dict.fromkeys(overdue, 0.0))
        down_of = {"node": dict.fromkeys(down, True)}.__getitem__
        given = ledger.service, down_of, ["node-0"], ()
        assert too_many(*given, *doubts.against("node-0")) == too_many(*given, unready, overdue)
