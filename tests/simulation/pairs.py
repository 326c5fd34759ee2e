"""Tells which capabilities were at work in a run, by what its schedulers have stored."""

from collections import Counter
from collections.abc import Collection, Iterable
from itertools import combinations

RECORDS = {
    "moves": "moves",
    "backup-runs": "backups",
    "replicated": "replicated",
    "keys": "encryption",
    "switchovers": "leaders",
    "triggers": "triggers",
    "policy": "guardrails",
    "drills": "drills",
}
"""The capability that each kind of record shows."""

PAIRS = list(combinations((*RECORDS.values(), "records", "many"), 2))


def at_work(world) -> frozenset[str]:
    found = {RECORDS[kind] for kind in world.records.kinds & RECORDS.keys()}
    found |= {"records"} if world.judge.only is not None else set()
    return frozenset(found | ({"many"} if world.tenants else set()))


def meetings(runs: Iterable[Collection[str]]) -> Counter[tuple[str, str]]:
    """Count the runs in which each pair of capabilities has met."""
    return Counter(pair for each in runs for pair in PAIRS if pair[0] in each and pair[1] in each)


def summary(met: Counter[tuple[str, str]]) -> str:
    counts = ", ".join(f"{one}+{other} {n}" for (one, other), n in met.most_common())
    return f"{len(met)} of {len(PAIRS)} pairs of capabilities have met: {counts}"
