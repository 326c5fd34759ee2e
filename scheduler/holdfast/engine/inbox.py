"""The events that wait for the engine's next step.

A step takes all of them. To keep it short, the master's stream is not read while many wait: the
rest stays with the master, as on a slow network, and commands need not wait for it.
"""

import threading
from collections.abc import Callable, Sequence

from holdfast.core import events as ev
from holdfast.core import orders as od
from holdfast_executor.contract.report import Report

MOST_FROM_MASTER = 48
"""Events, offers and reports of executors for one step. The offers of one event stay together."""

STATUS_WEIGHT = 2
"""A status counts so often, unless it answers a question: then it seldom changes a record."""

_STEP_OF_ITS_OWN = 1_000
"""So many offers wait until the events before them are taken."""


class Inbox:
    """Thread-safe."""

    def __init__(self) -> None:
        self._lock = threading.RLock()
        self._arrived = threading.Condition(self._lock)
        self._emptied = threading.Condition(self._lock)
        self._events: list[ev.Event] = []
        self._reports: list[Report] = []
        self._from_master = 0
        self._has_order = False
        self.was_full = False
        """Whether the stream was waiting for the last `take`."""
        self.closed = False

    def post(self, event: ev.Event) -> None:
        """Add an event without waiting."""
        with self._lock:
            self._events.append(event)
            self._has_order = self._has_order or isinstance(event, od.Order)
            self._arrived.notify()

    def from_master(self, event: ev.Event) -> None:
        """Add an event, and wait for the next step if that was the last one for it."""
        weight = _weight(event)
        with self._lock:
            if weight >= _STEP_OF_ITS_OWN and self._from_master:
                self._count(MOST_FROM_MASTER)
            self.post(event)
            self._count(weight)

    def reported(self, report: Report) -> None:
        """The same for the report of an executor. It is not urgent: only many begin a step."""
        with self._lock:
            self._reports.append(report)
            self._count(1)

    def _count(self, more: int) -> None:
        self._from_master += more
        if self._is_full:
            self._arrived.notify()
            self._emptied.wait_for(lambda: self.closed or not self._is_full)

    @property
    def has_events(self) -> bool:
        return bool(self._events)

    @property
    def _is_full(self) -> bool:
        return self._from_master >= MOST_FROM_MASTER

    def take(self, seconds: float) -> list[ev.Event]:
        """Return all events; wait at most so long for the first one."""
        with self._lock:
            self._arrived.wait_for(lambda: self._events or self._is_full or self.closed, seconds)
            self.was_full, self._has_order = self._is_full, False
            events, self._events, self._from_master = self._events, [], 0
            self._emptied.notify_all()
            return events

    def await_order(self, seconds: float | None, unless: Callable[[], bool]) -> None:
        """Wait for an operator's order, or until `unless` is true after a `wake` or an event."""
        with self._lock:
            self._arrived.wait_for(lambda: self._has_order or self.closed or unless(), seconds)

    def wake(self) -> None:
        with self._lock:
            self._arrived.notify()

    def take_reports(self) -> Sequence[Report]:
        """Return all reports."""
        with self._lock:
            reports, self._reports = self._reports, []
            return reports

    def close(self) -> None:
        """Let nobody wait any longer."""
        with self._lock:
            self.closed = True
            self._arrived.notify_all()
            self._emptied.notify_all()


def _weight(event: ev.Event) -> int:
    match event:
        case ev.OffersReceived(offers):
            return len(offers)
        case ev.StatusReceived(status) if status.reason != "REASON_RECONCILIATION":
            return STATUS_WEIGHT
    return 1
