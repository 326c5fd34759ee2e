"""Keeps each step of the core short, also for a service with thousands of pod instances.

The core processes events in steps, and nothing else happens while a step runs. So in a usual step
no component scans all instances. Instead:

- A component follows the changes of the records, and processes only the changed instances.
- If an instance waits for a time, such as the end of a backoff, the component sets an alarm.
- If many instances need work, the component processes only a *slice* of them in each step.
  `Core.has_unfinished_work` then asks for the next step immediately.

`core.py` says what must wait while slices remain. `framework/inboxes.py` limits the work in the
same way when a framework has many services.
"""

import heapq
from itertools import islice
from math import inf

SLICE = 40
"""How many instances one step processes. A step with about that many events, or more, also
processes the instances that those events have changed."""


def take_first(names: dict[str, None], limit: int) -> list[str]:
    """Remove up to `limit` names from the front of an ordered set, and return them.

    The ordered set is a dict without values. A negative `limit` counts as 0.
    """
    taken = list(islice(names, max(0, limit)))
    if len(taken) == len(names):
        # Unlike `del`, this frees the dict's table. Later loops would walk its empty slots.
        names.clear()
        return taken
    for name in taken:
        del names[name]
    return taken


class Alarms:
    """A set of timers, with at most one timer for each name. The owner polls `take_due`."""

    def __init__(self) -> None:
        self._heap: list[tuple[float, str]] = []
        """A min-heap of (time, name). Replaced and cancelled alarms stay in it until their time,
        because removing an entry from a heap is slow."""
        self._time_by_name: dict[str, float] = {}
        """The time of each valid alarm. A heap entry with another time is outdated."""

    def set(self, name: str, at: float) -> None:
        """Set the alarm for `name`, in place of its previous one. The time `inf` cancels it."""
        if at == inf:
            self._time_by_name.pop(name, None)
        elif self._time_by_name.get(name) != at:
            self._time_by_name[name] = at
            heapq.heappush(self._heap, (at, name))

    def take_due(self, now: float) -> list[str]:
        """Remove the alarms whose time has come, and return their names, the earliest first."""
        due_names = []
        while self._heap and self._heap[0][0] <= now:
            at, name = heapq.heappop(self._heap)
            if self._time_by_name.get(name) == at:
                del self._time_by_name[name]
                due_names.append(name)
        return due_names
