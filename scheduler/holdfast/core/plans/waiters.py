"""Remembers which instances wait for others, and enqueues them when they may be able to go on."""

from collections.abc import Iterable, Mapping

from holdfast.core.disruption.doubts import Doubts
from holdfast.core.disruption.gate import OF_LEADERS, Denial, Gate, Rule
from holdfast.core.instances.requirement import NOTHING, Reason, WorkResult
from holdfast.core.plans.work_queue import Rank, WorkQueue
from holdfast.core.records.pods import Pod

FEW = 20
"""So many wait for Mesos, or for doubted instances, with that as their reason. The others wait in
line: to decide on thousands again at each change would take seconds."""

MOST_POLLED = 10
"""While no more stops than these are denied, each step asks the gate again, so that operators see
the first obstacle as it is now. With more, an instance keeps its reason until that one is gone."""

_OF_MANY = (Rule.READY, Rule.RECONCILED, Rule.ECHO)

ReadinessBasis = tuple[Doubts, Mapping[str, bool], frozenset[str]]
"""Who may not serve, who is down, and which agents are being serviced."""


class Waiters:
    """The instances of which their own record does not tell when they can go on."""

    def __init__(self, queue: WorkQueue, gate: Gate, for_storage: set[str]) -> None:
        """Those that wait for their storage are added to `for_storage`."""
        self._queue, self._gate, self._for_storage = queue, gate, for_storage
        self._denied: set[str] = set()
        self.for_writers: set[str] = set()
        """Those that wait until another task has left their external volumes."""
        self.for_others: set[str] = set()
        """Those that must not be stopped before Mesos has told all, or while an update fails."""
        self._for_echo: set[str] = set()
        self._for_image: set[str] = set()
        """Those whose next image is unchecked. They go on once another instance runs with it."""
        self._types_that_ran: frozenset[str] = frozenset()
        self._for_ready: set[str] = set()
        """Those that wait for instances that may not serve any more, as judged by `_ready_by`."""
        self._ready_by: ReadinessBasis | None = None
        self._types_for_ready: set[str] = set()
        self._serving_in_line: set[str] = set()
        self._for_leaders: set[str] = set()
        """Those that wait for a role or a switchover, or as leaders for their followers."""
        self._weights: Mapping[str, int] = {}

    def denied(self, rank: Rank, pod: Pod, denial: Denial, now: float) -> Reason:
        """Note when to ask the gate again about the stop of the instance; return why it waits."""
        self._denied.add(pod.name)
        if self._depends_on_lead(pod, denial.rule):
            self._for_leaders.add(pod.name)  # the lead may change meanwhile
        reason, serves = denial.reason, self._surely_serves(pod, now)
        if denial.rule in _OF_MANY and self._is_crowded(pod.type, serves, now):
            reason = self._gate.in_line(pod.type)
        if reason.most is not None:
            self._queue.held.add(rank, pod.name, reason.most, self._gate.down.by_type, serves)
            if serves:
                self._serving_in_line.add(pod.name)
        elif denial.rule is Rule.ECHO:
            self._for_echo.add(pod.name)
        elif denial.rule is Rule.IMAGE:
            self._for_image.add(pod.name)
        elif denial.rule is Rule.WRITERS:
            self.for_writers.add(pod.name)
        elif denial.rule in (Rule.STORAGE, Rule.STOPPABLE):
            self._for_storage.add(pod.name)
        elif denial.rule is Rule.READY:
            self._for_ready.add(pod.name)
            self._types_for_ready.add(pod.type)
            if len(self._for_ready) == 1:  # later ones must not hide a change from the first
                self._ready_by = self._readiness_basis(now)
        elif denial.rule in (Rule.RECONCILED, Rule.UPDATE):
            self.for_others.add(pod.name)
        return reason

    def may_stop(self, pod_type: str, serves: bool, now: float) -> bool:
        """Return whether the next in line is to be decided on, once few enough are down."""
        return not self._gate.news.is_behind(now) and not self._is_crowded(pod_type, serves, now)

    def _is_crowded(self, pod_type: str, serves: bool, now: float) -> bool:
        """Return whether the gate denies the stop, and enough instances wait to tell why."""
        if len(self.for_others) >= FEW and not self._gate.reconciled:
            return True
        if len(self._for_echo) >= FEW and not self._gate.news.is_confirmed(now):
            return True
        return serves and len(self._for_ready) >= FEW and self._gate.is_full(pod_type, now)

    def _surely_serves(self, pod: Pod, now: float) -> bool:
        doubted, down = self._gate.doubts(now).by_type, self._gate.down.by_type
        return pod.name not in doubted.get(pod.type, ()) and pod.name not in down.get(pod.type, ())

    def forget(self, name: str) -> None:
        """The instance is decided on anew, or nobody asks for it any more."""
        self._denied.discard(name)
        self.for_others.discard(name)
        self._for_echo.discard(name)
        self._for_image.discard(name)
        self.for_writers.discard(name)
        self._for_ready.discard(name)
        self._for_leaders.discard(name)
        self._serving_in_line.discard(name)

    def confirmed(self, now: float) -> Iterable[str]:
        """Return those whose echo has come."""
        return self._for_echo if self._for_echo and self._gate.news.is_confirmed(now) else ()

    def poll(self, outcomes: Mapping[str, WorkResult], now: float) -> None:
        """Enqueue those that depend on who leads, or on who is ready; all, if they are few."""
        queue, weights = self._queue, self._gate.leaders.known.weights
        queue.enqueue(self._denied if len(self._denied) <= MOST_POLLED else self._for_leaders)
        ran = self._gate.types_that_ran() if self._for_image else frozenset()
        if ran != self._types_that_ran:
            self._types_that_ran = ran
            queue.enqueue(self._for_image)
        if weights != self._weights:
            concerned, self._weights = (*weights, *self._weights), weights
            queue.enqueue(name for name in concerned if outcomes.get(name, NOTHING).reason)
        for names in self._gate.doubts(now).by_type.values() if self._for_ready else ():
            queue.enqueue(self._serving_in_line & names)  # the rule spares them
        if self._for_ready and (known := self._readiness_basis(now)) != self._ready_by:
            before, self._ready_by = self._ready_by, known
            is_full = all(self._gate.is_full(type_, now) for type_ in self._types_for_ready)
            if len(self._for_ready) <= FEW or not is_full:
                self._types_for_ready.clear()
                queue.enqueue(self._for_ready)
            else:
                # The rule counts less against those that are doubted themselves. They can be many.
                doubted = known[0].unready | known[0].overdue
                queue.enqueue(self._for_ready - doubted)
                if before is None or _may_be_better(before, known):
                    queue.enqueue(self._for_ready & doubted)

    def _readiness_basis(self, now: float) -> ReadinessBasis:
        return self._gate.doubts(now), self._gate.down.names, self._gate.down.serviced

    def _depends_on_lead(self, pod: Pod, rule: Rule) -> bool:
        """Return whether a rule on leaders has denied the stop, or was applied before that one."""
        known = self._gate.leaders.known
        applied = rule in OF_LEADERS or rule is Rule.CHECK or pod.name in known.weights
        return applied and next(known.of_type(pod.type), None) is not None


def _may_be_better(before: ReadinessBasis, now: ReadinessBasis) -> bool:
    has_changed = before[0] is not now[0] or before[2] != now[2]
    return has_changed or any(name not in now[1] for name in before[1])
