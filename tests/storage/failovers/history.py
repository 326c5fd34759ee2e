"""Finds lost writes and overlaps in the acknowledgements of the servers on one volume.

Each write appends a new key to one list, and the server answers with its position in that list.
"""

from collections.abc import Sequence
from dataclasses import dataclass


@dataclass(frozen=True, slots=True)
class Write:
    """An acknowledged write. `server` names one run of a server; times are the client's."""

    key: str
    position: int
    server: str
    host: str
    sent: float
    acknowledged: float


def lost(writes: Sequence[Write], kept: Sequence[str]) -> list[Write]:
    """Return the writes that are not at their position in the list, which counts from 1."""
    return [each for each in writes if [*kept[each.position - 1 : each.position]] != [each.key]]


def overlaps(writes: Sequence[Write]) -> list[Write]:
    """Return the writes that a server acknowledged although a later server had the volume.

    Such a write was sent after the later server's first acknowledgement, or has a position that the
    later server did not find at its start. A late answer to a write that it found is no overlap.
    """
    firsts: dict[str, Write] = {}
    for each in sorted(writes, key=lambda write: write.acknowledged):
        firsts.setdefault(each.server, each)
    order = list(firsts.values())
    limits = {
        first.server: (later[0].acknowledged, min(each.position for each in later))
        for number, first in enumerate(order, 1)
        if (later := order[number:])
    }
    return [
        each
        for each in writes
        if (limit := limits.get(each.server))
        and (each.sent > limit[0] or each.position >= limit[1])
    ]
