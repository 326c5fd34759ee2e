"""Keeps steps short: large work goes in slices, and what waits for a time has an alarm."""

import heapq
from itertools import islice
from math import inf

SLICE = 40
"""How many pod instances a step looks at, unless it has about as many events."""


def take(names: dict[str, None], most: int) -> list[str]:
    """Remove the first names, and return them."""
    taken = list(islice(names, max(0, most)))
    if len(taken) == len(names):
        names.clear()  # also frees the table, which a loop would still walk through
        return taken
    for name in taken:
        del names[name]
    return taken


class Alarms:
    """One time for each name."""

    def __init__(self) -> None:
        self._heap: list[tuple[float, str]] = []
        self._times: dict[str, float] = {}

    def set(self, name: str, at: float) -> None:
        """Replace the alarm of that name; `inf` is none."""
        if at == inf:
            self._times.pop(name, None)
        elif self._times.get(name) != at:
            self._times[name] = at
            heapq.heappush(self._heap, (at, name))

    def due(self, now: float) -> list[str]:
        """Remove the alarms whose time has come, and return their names, the earliest first."""
        names = []
        while self._heap and self._heap[0][0] <= now:
            at, name = heapq.heappop(self._heap)
            if self._times.get(name) == at:
                del self._times[name]
                names.append(name)
        return names
