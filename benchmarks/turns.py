"""Measures the sides of a comparison in turns, so that a drift of the machine hits all alike."""

from collections.abc import Callable, Sequence
from statistics import median

import click

from benchmarks.report import Row, shown


def in_turns[T](sides: Sequence[Callable[[], T]], turns: int) -> list[list[T]]:
    """Return the results of each side. Their order is reversed in every other turn."""
    found: list[list[T]] = [[] for _ in sides]
    for turn in range(turns):
        for number in range(len(sides))[:: -1 if turn % 2 else 1]:
            found[number].append(sides[number]())
    return found


def time_ratio(
    name: str, ours: Sequence[float], theirs: Sequence[float], other: str, limit: float
) -> Row:
    """Return the median ratio of the seconds in each turn. Print them all, to show their spread."""
    pairs = list(zip(ours, theirs, strict=True))
    click.echo(f"{name}: " + ", ".join(f"{one:.2f} / {two:.2f} s" for one, two in pairs), err=True)
    ratio, note = median(one / two for one, two in pairs), f"{shown(median(ours))} s"
    return Row(name, ratio, f"times as long as {other}", limit, headline=True, note=note)
