"""The gate leaves out the doubts that do not count against a stop."""

from itertools import combinations, product

import pytest

from benchmarks.in_memory import empty
from holdfast.core.disruption.disruption_budget import find_budget_excess
from holdfast.core.disruption.unreliable import UnreliableInstances
from tests.unit.core.situations import Definition

NAMES = ("node-0", "node-1", "node-2")
SUBSETS = [frozenset(some) for size in range(4) for some in combinations(NAMES, size)]


@pytest.mark.parametrize("limit", [1, 2])
def test_the_budget_says_the_same_without_them(limit: int) -> None:
    ledger = empty(Definition(3, pod=f"max-unavailable: {limit}").spec)
    for unready, overdue, down in product(SUBSETS, repeat=3):
        doubts = UnreliableInstances(ledger, unready, dict.fromkeys(overdue, 0.0))
        down_of = {"node": dict.fromkeys(down, True)}.__getitem__
        given = ledger.service, down_of, ["node-0"], ()
        assert find_budget_excess(
            *given, *doubts.sets_counting_against("node-0")
        ) == find_budget_excess(*given, unready, overdue)
