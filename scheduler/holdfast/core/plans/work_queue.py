"""Queue of the pod instances to look at, with those that wait for others or for a time."""

import heapq
from collections.abc import Collection, Mapping
from math import inf

from sortedcontainers import SortedDict

from holdfast.core.records.pods import Pod
from holdfast.service.instance_names import type_and_index

Rank = tuple[int, int]
"""Where a pod instance stands in the order of the service: its type, and its index."""

Entry = tuple[Rank, str]


class HeldBack:
    """The instances that must not be stopped while too many of their type are down."""

    def __init__(self) -> None:
        self._groups: dict[tuple[str, int], SortedDict[Rank, str]] = {}
        self._where: dict[Rank, set[tuple[str, int]]] = {}

    def add(self, rank: Rank, name: str, pod_type: str, most: int) -> None:
        """It waits until fewer than `most` instances of the type are down."""
        self._where.setdefault(rank, set()).add((pod_type, most))
        self._groups.setdefault((pod_type, most), SortedDict())[rank] = name

    def discard(self, rank: Rank) -> None:
        for key in self._where.pop(rank, ()):
            del self._groups[key][rank]
            if not self._groups[key]:
                del self._groups[key]

    def next(self, queue: list[Entry], down: Mapping[str, Collection[str]]) -> Entry | None:
        """Return the next instance to look at: of the queue, a heap, or of those that need not wait
        any more."""
        free = [
            entry
            for (pod_type, most), group in self._groups.items()
            if (entry := _free(group, down.get(pod_type, ()), most)) is not None
        ]
        first = min(free, default=None)
        if first is not None and (not queue or first < queue[0]):
            return first
        return heapq.heappop(queue) if queue else None


def _free(group: SortedDict[Rank, str], down: Collection[str], most: int) -> Entry | None:
    """Return the first instance for which fewer than `most` others are down."""
    if len(down) < most:
        return group.keys()[0], group.values()[0]
    if len(down) > most:
        return None
    type_rank, _ = group.keys()[0]
    entries = (((type_rank, type_and_index(name)[1]), name) for name in down)
    return min((entry for entry in entries if entry[0] in group), default=None)


def next_alarm(pod: Pod | None, now: float, also: float | None) -> float:
    """Return when the instance must be looked at although nothing changed: when a pause after
    failures is over, or `also` then."""
    times = [*(task.not_before for task in pod.tasks), also or 0.0] if pod else []
    return min((at for at in times if at > now), default=inf)
