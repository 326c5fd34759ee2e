"""Chooses the pod instances that one step of the core works on, within the budget of that step.

A step is one call of `Core.step`. It must stay short even in a service with thousands of instances,
so it does only a *slice* of the work and leaves the rest to the next steps.

An instance passes two stages, and each stage has its own queue and budget:

1. *Process.* The coordinator updates what it caches about a changed instance: its plan steps, and
   whether it is down.
2. *Decide.* The coordinator determines the next action of the instance. This stage goes through the
   instances in the order of svc.yml.

`requeue` puts an instance into the first stage, and `enqueue` into the second. Instances that only
wait for their turn to stop are parked in the `StopLine`, and return to the second stage from there.
The *ledger* has the service's records. An instance is *wanted* if svc.yml asks for it, and
*surplus* otherwise. `SLICE` is the usual number of instances for one step.
"""

import heapq
import sys
from collections.abc import Callable, Collection, Iterable, Iterator, Mapping
from math import inf

from sortedcontainers import SortedDict

from holdfast.core.pacing import SLICE, take_first
from holdfast.core.records.ledger import Ledger
from holdfast.core.records.pods import Pod
from holdfast.service.instance_names import type_of

# These are plain tuples, because they are built and compared for each instance in inner loops.

Rank = tuple[int, int]
"""The position of an instance in svc.yml: the position of its pod type, and its index."""

RankedName = tuple[Rank, str]
"""The rank and the name of an instance."""

LEAVING_RANK: Rank = (sys.maxsize, 0)
"""The rank of the surplus instance that is removed next. It comes after all wanted instances."""

DownByType = Mapping[str, Collection[str]]
"""The names of the instances that count as down, by pod type."""

MayStop = Callable[[str, bool], bool]
"""Returns whether it is worth asking to stop an instance now. The arguments are its pod type, and
whether the instance *surely serves*: it is not down, it is ready, and its executor reports."""

ENQUEUED_PER_DECISION = 100
"""To enqueue this many instances costs about as much as to decide on one instance."""

SMALLEST_SLICE = SLICE // 4
"""How many instances a step may handle in each stage besides those that its events change."""

HURRIED_SLICE = 50 * SLICE
"""How many instances a step processes while an operator's command waits for the first stage."""


class StopLine:
    """The line of instances that wait to be stopped, mostly because of `max-unavailable`.

    In an update nearly all instances wait here. They cost nothing until few enough others are down.
    """

    def __init__(self) -> None:
        self._groups: dict[tuple[str, int, bool], SortedDict[Rank, str]] = {}
        """The names by rank, in groups that wait for the same condition. The key has the pod type,
        the number of down instances that is still too high, and whether they surely serve."""

    def add(
        self, rank: Rank, name: str, max_unavailable: int, down: DownByType, serves: bool
    ) -> None:
        """Let the instance wait until fewer than `max_unavailable` others of its type are down.

        `serves` says whether the instance surely serves. The caller must discard the instance when
        that ends, and when the instance itself begins or ceases to count as down.
        """
        pod_type = type_of(name)
        # The instance does not wait for itself. If it is among those that are down, one more may
        # be.
        is_down_itself = name in down.get(pod_type, ())
        limit = max_unavailable + 1 if is_down_itself else max_unavailable
        key = (pod_type, limit, serves)
        if key not in self._groups:
            self._groups[key] = SortedDict()
        self._groups[key][rank] = name

    def discard(self, rank: Rank) -> None:
        """Take the instance out of the line, if it is in the line."""
        keys = [key for key, group in self._groups.items() if rank in group]
        for key in keys:
            del self._groups[key][rank]
            if not self._groups[key]:
                del self._groups[key]

    def first_released(self, down: DownByType, may_stop: MayStop) -> RankedName | None:
        """Return the first instance whose wait is over, or None. It stays in the line."""
        heads = []
        for (pod_type, limit, serves), group in self._groups.items():
            if len(down.get(pod_type, ())) < limit and may_stop(pod_type, serves):
                heads.append(group.peekitem(0))
        return min(heads, default=None)


class WorkQueue:
    """The queues and budgets of both stages. At first, all wanted instances count as changed."""

    def __init__(self, ledger: Ledger) -> None:
        self._ledger = ledger
        """The records of the service."""
        self._changes = ledger.changes.follow()
        """The ledger adds the name of each changed instance to this ordered set. At first the set
        has all instances that have a record."""
        self._unprocessed = dict.fromkeys(ledger.instance_names())
        """The queue of the first stage, as an ordered set of names."""
        if ledger.next_to_decommission() is not None:
            self._unprocessed |= self._changes  # This adds the surplus instances.
        self._changes.clear()
        self._changed_types = {spec.type for spec in ledger.service.pods}
        """The pod types with a changed record since the last `take_changed_types`."""

        self._decision_heap: list[RankedName] = []
        """The queue of the second stage."""
        self._names_in_heap: set[str] = set()
        """The names in `_decision_heap`, so that no instance is added twice."""
        self._unwanted: dict[str, None] = {}
        """The enqueued instances that svc.yml does not ask for, as an ordered set of names."""
        self.stop_line = StopLine()
        """The instances that return to the second stage when it is their turn to stop."""

        self._process_budget = SLICE
        """How many more instances this step may process."""
        self._decision_budget = SLICE
        """How many more decisions this step may make."""
        self._event_credit = 0
        """The events of this step that have not been paid back yet. Each event lowers the budget
        for decisions, and each instance that is then processed gives one decision back."""
        self.work = 0
        """How many events and instances this step has handled. The core paces itself by this."""
        self.has_undecided = False
        """Whether the last `take_for_decision` has left enqueued instances in the queue."""
        self.needs_another_step = False
        """Whether the last `take_for_decision` has left work in the queue or in `stop_line`.
        Work in `stop_line` needs another step, but does not delay the matching of offers."""

    def begin_step(self, events: int) -> None:
        """Set the budgets for a step that has this many events.

        The events use up a part of the slice. But a step may always process and decide on as many
        instances as its events can change, and a few more. Otherwise the queues might never empty.
        """
        self._process_budget = max(SLICE, events + SMALLEST_SLICE)
        self._decision_budget = max(SLICE - events, SMALLEST_SLICE)
        self._event_credit = events
        self.work = events

    def enlarge_slice(self) -> None:
        """Let this step process many more instances, because an operator's command waits.

        Usual slices would take long, because the master's events are handled between them. A
        scheduler that has just taken over gets several events for each instance.
        """
        self._process_budget = max(self._process_budget, HURRIED_SLICE)

    # -- the first stage: process -----------------------------------------------------------------

    def requeue(self, names: Iterable[str]) -> None:
        """Put the instances into the first stage, so that they pass both stages again."""
        self._unprocessed.update(dict.fromkeys(names))

    def collect_changes(self) -> None:
        """Requeue the instances whose records have changed."""
        if self._changes:
            self.requeue(self._take_changes())

    @property
    def unprocessed(self) -> Collection[str]:
        """The instances that wait for the first stage, as of the last `collect_changes`."""
        return self._unprocessed.keys()

    def take_slice(self) -> list[str]:
        """Remove and return as many unprocessed instances as the budget allows."""
        names = take_first(self._unprocessed, self._process_budget)
        self._charge_processing(len(names))
        return names

    def extend_slice(self, names: list[str]) -> list[str]:
        """Return the slice `names` and the instances that have changed since it was taken.

        If no record has changed, the result is the same list object.
        """
        if not self._changes:
            return names
        in_slice = set(names)
        additional = [name for name in self._take_changes() if name not in in_slice]
        self._charge_processing(len(additional))
        return names + additional

    def take_changed_types(self) -> set[str]:
        """Return the pod types in which a record has changed since the last call."""
        changed_types = self._changed_types
        self._changed_types = set()
        return changed_types

    def _take_changes(self) -> list[str]:
        self._changed_types.update(map(type_of, self._changes))
        return take_first(self._changes, len(self._changes))

    def _charge_processing(self, count: int) -> None:
        """Charge the first stage for `count` instances, and give back decisions
        (`_event_credit`)."""
        self._process_budget -= count
        credit = min(self._event_credit, count)
        self._event_credit -= credit
        self._decision_budget += credit
        self.work += count

    # -- the second stage: decide -----------------------------------------------------------------

    def enqueue(self, names: Iterable[str]) -> None:
        """Put the instances into the second stage. Thousands at once use up the step's budget."""
        size_before = len(self._names_in_heap)
        for name in names:
            if name in self._names_in_heap:
                continue
            rank = self._ledger.position_if_wanted(name)
            if rank is None:
                self._unwanted[name] = None
            else:
                self._names_in_heap.add(name)
                heapq.heappush(self._decision_heap, (rank, name))
        added = len(self._names_in_heap) - size_before
        self._decision_budget -= added // ENQUEUED_PER_DECISION

    def take_unwanted(self) -> list[str]:
        """Remove and return the enqueued instances that svc.yml does not ask for."""
        return take_first(self._unwanted, len(self._unwanted))

    def take_for_decision(self, down: DownByType, may_stop: MayStop) -> Iterator[RankedName]:
        """Yield as many instances as the budget allows, in the order of svc.yml.

        This includes the instances in `stop_line` whose wait is over. The caller must discard each
        yielded instance from `stop_line`.
        """
        while True:
            entry = self._peek(down, may_stop)
            if entry is None or self._decision_budget <= 0:
                break
            # An entry from the heap is removed here. The caller removes an entry from `stop_line`.
            if self._decision_heap and entry is self._decision_heap[0]:
                _, name = heapq.heappop(self._decision_heap)
                self._names_in_heap.discard(name)
            self._decision_budget -= 1
            self.work += 1
            yield entry
        self.has_undecided = bool(self._decision_heap)
        self.needs_another_step = entry is not None

    def charge_stop(self) -> None:
        """Charge a stop like a second decision, because it writes a record and sends kills."""
        self._decision_budget -= 1
        self.work += 2

    def _peek(self, down: DownByType, may_stop: MayStop) -> RankedName | None:
        """Return the instance with the lowest rank that is ready for a decision, or None."""
        from_line = self.stop_line.first_released(down, may_stop)
        if not self._decision_heap:
            return from_line
        from_heap = self._decision_heap[0]
        if from_line is not None and from_line < from_heap:
            return from_line
        return from_heap


def with_ranks(ledger: Ledger, names: Iterable[str]) -> list[RankedName]:
    """Return the rank and name of each of these instances that svc.yml asks for, unsorted."""
    entries = []
    for name in names:
        rank = ledger.position_if_wanted(name)
        if rank is not None:
            entries.append((rank, name))
    return entries


def wanted_pod(ledger: Ledger, name: str) -> Pod | None:
    """Return the record of the instance. None if it has none, or svc.yml does not ask for it."""
    return ledger.pods.get(name) if ledger.position_if_wanted(name) is not None else None


def next_alarm(pod: Pod | None, now: float, other_time: float | None) -> float:
    """Return when the instance must be requeued even if its record does not change.

    That is the next end of a task's backoff, or `other_time` if that comes first. The result is
    `inf` if none of these times is in the future.
    """
    if pod is None:
        return inf
    times = [task.backoff_ends_at for task in pod.tasks]
    times.append(other_time or 0.0)
    return min((time for time in times if time > now), default=inf)
