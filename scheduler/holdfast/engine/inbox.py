"""The queue of events that wait for the next step of the scheduler's core.

Any thread adds events. The engine's thread takes all of them at once, and the core processes them
in one *step*. A step must stay short, so that operators' commands get quick replies. Therefore the
thread that reads the Mesos master's stream blocks here as soon as the next step has enough work.
The remaining events stay with the master, as on a slow network, and commands overtake them.
"""

import threading
from collections.abc import Callable, Sequence

from holdfast.core import events as ev
from holdfast.core import operator_commands as cmd
from holdfast_executor.contract.report import Report

MAX_WEIGHT_PER_STEP = 48
"""The inbox is full at this total weight. An offer, a report and most other events weigh 1. The
offers of one event stay together, so a step can get more."""

STATUS_WEIGHT = 2
"""The weight of a status update. An answer to reconciliation weighs 1: it seldom changes much."""

_OWN_STEP_WEIGHT = 1_000
"""An event with this many offers waits until the master's earlier events have been taken."""


class Inbox:
    """The events and the executors' reports for the next step. Thread-safe."""

    def __init__(self) -> None:
        self._lock = threading.RLock()
        self._arrived = threading.Condition(self._lock)
        """The engine's thread waits on this condition for work."""
        self._emptied = threading.Condition(self._lock)
        """The thread of the master's stream waits on this condition while the inbox is full."""
        self._events: list[ev.Event] = []
        self._reports: list[Report] = []
        """The executors' periodic reports about their volumes and checks."""
        self._master_weight = 0
        """The weight of the events and reports from the master since the last `take`."""
        self._has_command = False
        """Whether an operator's command is among the events."""
        self.was_full = False
        """Whether the last `take` found the inbox full. More events may then be unread."""
        self.closed = False
        """Whether the engine is stopping."""

    def post(self, event: ev.Event) -> None:
        """Add an event without blocking."""
        with self._lock:
            self._events.append(event)
            self._has_command = self._has_command or isinstance(event, cmd.AnyCommand)
            self._arrived.notify()

    def from_master(self, event: ev.Event) -> None:
        """Add an event of the master's stream. If that fills the inbox, block until `take`."""
        weight = _weight_of(event)
        with self._lock:
            if weight >= _OWN_STEP_WEIGHT and self._master_weight:
                self._add_weight_and_wait(MAX_WEIGHT_PER_STEP)  # force a step before this event
            self.post(event)
            self._add_weight_and_wait(weight)

    def reported(self, report: Report) -> None:
        """Add an executor's report. If that fills the inbox, block until `take`.

        A report is not urgent, so it wakes the engine only if the inbox is full.
        """
        with self._lock:
            self._reports.append(report)
            self._add_weight_and_wait(1)

    def _add_weight_and_wait(self, weight: int) -> None:
        """Add to the weight, and wait while the inbox is full. The caller holds the lock."""
        self._master_weight += weight
        if self._is_full:
            self._arrived.notify()
            self._emptied.wait_for(lambda: self.closed or not self._is_full)

    @property
    def has_events(self) -> bool:
        return bool(self._events)

    @property
    def _is_full(self) -> bool:
        return self._master_weight >= MAX_WEIGHT_PER_STEP

    def take(self, seconds: float) -> list[ev.Event]:
        """Remove and return all events. Wait at most `seconds` for the first event."""
        with self._lock:
            self._arrived.wait_for(lambda: self._events or self._is_full or self.closed, seconds)
            self.was_full = self._is_full
            self._has_command = False
            events = self._events
            self._events = []
            self._master_weight = 0
            self._emptied.notify_all()
            return events

    def wait_for_command(self, seconds: float | None, unless: Callable[[], bool]) -> None:
        """Wait until a command is queued, the inbox closes, or `unless` returns True.

        `unless` is checked again after each event and each `wake`. `seconds` is the timeout, if
        any.
        """
        with self._lock:
            self._arrived.wait_for(lambda: self._has_command or self.closed or unless(), seconds)

    def wake(self) -> None:
        """Let the engine's thread check the condition of its wait again."""
        with self._lock:
            self._arrived.notify()

    def take_reports(self) -> Sequence[Report]:
        """Remove and return all reports."""
        with self._lock:
            reports = self._reports
            self._reports = []
            return reports

    def close(self) -> None:
        """End all present and future waits."""
        with self._lock:
            self.closed = True
            self._arrived.notify_all()
            self._emptied.notify_all()


def _weight_of(event: ev.Event) -> int:
    """Return an estimate of the work that the event causes in the core."""
    match event:
        case ev.OffersReceived(offers):
            return len(offers)
        case ev.StatusReceived(status) if status.reason != "REASON_RECONCILIATION":
            return STATUS_WEIGHT
    return 1
