"""Chooses the pod instances that a step looks at, within the budget of the step.

An instance passes two stages. First its changes are taken into the picture; then it is decided on.
"""

import heapq
from collections.abc import Callable, Collection, Iterable, Iterator, Mapping
from math import inf

from sortedcontainers import SortedDict

from holdfast.core.pacing import SLICE, take
from holdfast.core.records.ledger import Ledger
from holdfast.core.records.pods import Pod
from holdfast.service.instance_names import type_of

Rank = tuple[int, int]
"""Where a pod instance stands in the order of the service: its type, and its index."""

Entry = tuple[Rank, str]

Down = Mapping[str, Collection[str]]
"""The instances that count as down, by pod type."""

ENQUEUED_FOR_A_DECISION = 100
"""To enqueue so many instances costs about as much as to decide on one."""

HURRIED_SLICE = 50 * SLICE
"""So many instances a step takes in while a command waits for the whole picture."""

MayStop = Callable[[str, bool], bool]
"""Whether it is worth asking the gate for an instance of that type, which surely serves or not."""


class HeldBack:
    """The instances that wait in line for their stop, mostly because too many are down."""

    def __init__(self) -> None:
        self._groups: dict[tuple[str, int, bool], SortedDict[Rank, str]] = {}

    def add(self, rank: Rank, name: str, most: int, down: Down, serves: bool) -> None:
        """It waits until fewer than `most` others of its type are down.

        Discard it when it begins or ceases to count as down itself, or no longer surely `serves`.
        """
        pod_type = type_of(name)
        key = pod_type, most + (name in down.get(pod_type, ())), serves
        if key not in self._groups:
            self._groups[key] = SortedDict()
        self._groups[key][rank] = name

    def discard(self, rank: Rank) -> None:
        for key in [key for key, group in self._groups.items() if rank in group]:
            del self._groups[key][rank]
            if not self._groups[key]:
                del self._groups[key]

    def first_free(self, down: Down, may_stop: MayStop) -> Entry | None:
        """Return the first instance that need not wait any more."""
        free = [
            group.peekitem(0)
            for (pod_type, limit, serves), group in self._groups.items()
            if len(down.get(pod_type, ())) < limit and may_stop(pod_type, serves)
        ]
        return min(free, default=None)


class WorkQueue:
    """Follows the ledger. To begin with, all wanted instances count as changed."""

    def __init__(self, ledger: Ledger) -> None:
        self._ledger = ledger
        self._changes = ledger.changes.follow()
        self._to_take_in = dict.fromkeys(ledger.instance_names())
        if ledger.leaving() is not None:
            self._to_take_in |= self._changes
        self._changes.clear()
        self._changed_types = {spec.type for spec in ledger.service.pods}
        self._to_decide: list[Entry] = []
        self._queued: set[str] = set()
        self._gone: dict[str, None] = {}
        """What is yet to be decided on: a heap, its names, and those that nobody asks for."""
        self.held = HeldBack()
        self._may_take = self._may_decide = SLICE
        self._owed = 0
        """For so many more changes the step gets a decision."""
        self.work = 0
        """How many events and instances this step has looked at."""
        self.undecided = False
        """Whether the last `to_decide` has left instances that were enqueued."""
        self.has_more = False
        """Whether it has left any. Those that only wait in line for a stop hold up no start."""

    def begin_step(self, events: int) -> None:
        """Allow what the events leave of a slice. To take in what they change is always allowed,
        and so is a decision on that and some more: otherwise the work might never end."""
        self._may_take = max(SLICE, events + SLICE // 4)
        self._may_decide = max(SLICE - events, SLICE // 4)
        self._owed = events
        self.work = events

    def hurry(self) -> None:
        """Let this step take in many more. Between usual slices come the master's events, of which
        a new leader has several for each instance."""
        self._may_take = max(self._may_take, HURRIED_SLICE)

    # -- the first stage ------------------------------------------------------------------------

    def look_again(self, names: Iterable[str]) -> None:
        """Have the instances taken into the picture again, and then decided on."""
        self._to_take_in.update(dict.fromkeys(names))

    def collect_changes(self) -> None:
        """Do the same for the instances whose records have changed."""
        if self._changes:
            self.look_again(self._take_changes())

    @property
    def to_take_in(self) -> Collection[str]:
        """The instances that the picture may have wrong, as of the last `collect_changes`."""
        return self._to_take_in.keys()

    def take_slice(self) -> list[str]:
        """Remove as many of `to_take_in` as the step can afford, and return them."""
        return self._charged(take(self._to_take_in, self._may_take))

    def with_changes(self, names: list[str]) -> list[str]:
        """Return that slice, and the instances that have changed since it was taken."""
        if not self._changes:
            return names
        known = set(names)
        return names + self._charged([name for name in self._take_changes() if name not in known])

    def take_changed_types(self) -> set[str]:
        """Return the pod types with a changed record since the last call."""
        changed, self._changed_types = self._changed_types, set()
        return changed

    def _take_changes(self) -> list[str]:
        self._changed_types.update(map(type_of, self._changes))
        return take(self._changes, len(self._changes))

    def _charged(self, names: list[str]) -> list[str]:
        self._may_take -= len(names)
        owed = min(self._owed, len(names))
        self._owed, self._may_decide = self._owed - owed, self._may_decide + owed
        self.work += len(names)
        return names

    # -- the second stage -----------------------------------------------------------------------

    def enqueue(self, names: Iterable[str]) -> None:
        """Have the instances decided on again. Thousands at once leave the step no other work."""
        before = len(self._queued)
        for name in names:
            if name in self._queued:
                continue
            if (rank := self._ledger.rank(name)) is None:
                self._gone[name] = None
            else:
                self._queued.add(name)
                heapq.heappush(self._to_decide, (rank, name))
        self._may_decide -= (len(self._queued) - before) // ENQUEUED_FOR_A_DECISION

    def take_gone(self) -> list[str]:
        """Remove the enqueued instances that svc.yml does not ask for, and return them."""
        return take(self._gone, len(self._gone))

    def to_decide(self, down: Down, may_stop: MayStop) -> Iterator[Entry]:
        """Yield as many instances as the step can afford, in the order of the service.

        Those are among them that need not be held back any more.
        """
        while (entry := self._next(down, may_stop)) is not None:
            if self._may_decide <= 0:
                break
            if self._to_decide and entry is self._to_decide[0]:
                self._queued.discard(heapq.heappop(self._to_decide)[1])
            self._may_decide -= 1
            self.work += 1
            yield entry
        self.undecided, self.has_more = bool(self._to_decide), entry is not None

    def charge_stop(self) -> None:
        """A stop costs as much again as its decision: it writes a record, and sends kills."""
        self._may_decide -= 1
        self.work += 2

    def _next(self, down: Down, may_stop: MayStop) -> Entry | None:
        first = self.held.first_free(down, may_stop)
        if first is not None and (not self._to_decide or first < self._to_decide[0]):
            return first
        return self._to_decide[0] if self._to_decide else None


def ranked(ledger: Ledger, names: Iterable[str]) -> list[Entry]:
    """Return those of the instances that are wanted, with their place in the service."""
    entries = ((ledger.rank(name), name) for name in names)
    return [(rank, name) for rank, name in entries if rank is not None]


def next_alarm(pod: Pod | None, now: float, also: float | None) -> float:
    """Return when the instance must be looked at although nothing changed: when a pause after
    failures is over, or `also` then."""
    times = [*(task.not_before for task in pod.tasks), also or 0.0] if pod else []
    return min((at for at in times if at > now), default=inf)
