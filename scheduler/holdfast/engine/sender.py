"""Sends the calls of each step to the master, in their order, and collects those that fail.

A master answers nothing while it makes thousands of offers. So another thread can wait for it.
"""

import time
from collections import deque
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from concurrent import futures
from concurrent.futures import Executor, Future
from dataclasses import dataclass, field, replace
from itertools import groupby
from math import inf
from typing import Any, Protocol

import structlog

from holdfast.core import effects as ef
from holdfast.core import events as ev
from holdfast.core.framework.asking_for_all import FOR_ALL
from holdfast.core.framework.overlap import doubted_by, without_question
from holdfast.core.tasks.echo import asks_for_echo
from holdfast.engine.messages import message_of
from holdfast.mesos.backoff import Backoff
from holdfast.mesos.channel import CallOutcome, CallResult, rejected
from holdfast.secrets.delivery import Delivery
from holdfast.secrets.store import Unavailable

RETRY_SECONDS = 0.2
MOST_RETRY_SECONDS = 5.0
SLOW_SECONDS = 0.25
"""The master is slow when the calls of a step have no answer for so long."""

log = structlog.get_logger("holdfast.engine.loop")

Outgoing = ef.Call | ef.Ack
Prepared = Callable[[], CallResult]
"""Sends one call, whose message the connection makes."""
_Filled = list[tuple[Outgoing, ef.Worded | ef.Ack | Prepared]]
"""Each call, and what is sent for it. That has secrets: never store or show it."""
_Results = list[tuple[Outgoing, CallResult]]


class Master(Protocol):
    """The Mesos master, as the engine uses it: the `SchedulerConnection`."""

    def call_all(self, messages: Sequence[Mapping[str, Any]]) -> Iterable[CallResult]:
        """Send the calls in their order, and return a result for each."""
        ...

    def teardown(self) -> CallResult:
        """End the framework. Once this is SENT, the master sends nothing more."""
        ...

    def framework_update(self) -> Prepared:
        """Return what sends the roles that the framework has at this moment."""
        ...

    def has_unread(self) -> bool:
        """Return whether events wait on the connection."""
        ...

    def silence(self) -> float:
        """Return for how many seconds the master may have kept news back."""
        ...


@dataclass(slots=True)
class _Queued:
    """The calls of a step, which wait for the master `since` it is stored."""

    since: float
    asks_for_all: bool
    is_awaited: bool
    """No step depends on whether the question for an echo has arrived."""
    results: "Future[_Results]" = field(init=False)


class Sender:
    """Used by the engine's thread."""

    def __init__(
        self,
        master: Master,
        delivery: Delivery,
        now: Callable[[], float],
        answered: Callable[[bool], None],
    ) -> None:
        """The other thread calls `answered` after each step, with whether all went well."""
        self._master, self._delivery, self._now, self._answered = master, delivery, now, answered
        self._ended = self._ends_told = 0
        """How many subscriptions have ended, and of how many the core knows that."""
        self._late: deque[float] = deque()
        """The times of queued steps whose answers were slow."""
        self._queue: deque[_Queued] = deque()
        self._doubted: set[str] = set()
        """The tasks of failed launches that the core has not heard of. Whoever sends owns it."""
        self.failed: list[ev.Event] = []
        """What the core has yet to hear."""
        self.patience = Backoff(RETRY_SECONDS, MOST_RETRY_SECONDS)

    @property
    def asks_for_all(self) -> bool:
        """Whether the question for all tasks is among the queued calls."""
        return any(each.asks_for_all for each in self._queue)

    def unanswered(self) -> list[float]:
        """Return since when each step waits for the master; `inf` if unstored. Thread-safe."""
        return [each.since for each in self._queue.copy() if not each.results.done()]

    def take_slow(self, now: float) -> float | None:
        """Return since when the master is slow, if it has been since the last call."""
        times = [at for at in self.unanswered() if now - at >= SLOW_SECONDS]
        while self._late:
            times.append(self._late.popleft())
        return min(times, default=None)

    def subscription_ended(self) -> None:
        """What was decided for it is not sent on the next one. For the thread that reads events."""
        self._ended += 1

    @property
    def has_untold_end(self) -> bool:
        """Whether the core still believes in a subscription that has ended."""
        return self._ended > self._ends_told

    def told(self, events: Iterable[ev.Event]) -> None:
        """The core gets these events."""
        self._ends_told += sum(isinstance(event, ev.Disconnected) for event in events)

    def send(self, calls: Sequence[Outgoing]) -> None:
        """Send the calls of a stored step after all others, and wait for their answers."""
        while calls and self._queue:
            self._collect_one()
        self._note(self._send(self._filled(calls), self._ends_told))

    def queue(
        self, thread: Executor, calls: Sequence[Outgoing], commit: "Future[None] | None" = None
    ) -> None:
        """Have the only `thread` of that executor send them, once the `commit` has succeeded."""
        if not (filled := self._filled(calls)):
            return
        ends_told = self._ends_told
        queued = _Queued(
            inf if commit else self._now(), FOR_ALL in calls, not all(map(asks_for_echo, calls))
        )

        def send() -> _Results:
            if commit is not None:
                commit.result()
                queued.since = self._now()
            answers = self._send(filled, ends_told)
            if self._now() - queued.since >= SLOW_SECONDS:
                self._late.append(queued.since)
            return answers

        queued.results = thread.submit(send)
        self._queue.append(queued)
        queued.results.add_done_callback(lambda done: self._answered(_went_well(done)))

    def collect(self, leave: int) -> None:
        """Take in the answers that have come, and wait until at most so many steps are left that
        are awaited; after a failure none at all. Raises what the thread has raised."""
        queue = self._queue
        while queue and (
            self.failed or queue[0].results.done() or sum(each.is_awaited for each in queue) > leave
        ):
            self._collect_one()

    def _collect_one(self) -> None:
        self._note(self._queue[0].results.result())
        self._queue.popleft()

    def take_failed(self) -> list[ev.Event]:
        """Return the failures for the core's next step, after `collect`."""
        failed, self.failed = self.failed, []
        if not self._queue:
            self._doubted.clear()
        return failed

    def wait(self, seconds: float) -> None:
        """Give the queued calls at most so long."""
        futures.wait([each.results for each in self._queue], seconds)

    def abandon(self) -> None:
        """Drop the calls that have not begun."""
        for each in reversed(self._queue):  # or the thread could skip one, and send a later one
            each.results.cancel()

    def _filled(self, calls: Sequence[Outgoing]) -> _Filled:
        """Return the calls that can be sent. The others have failed."""
        sendable: _Filled = []
        for call in calls:
            try:
                sendable.append((call, self._to_send(call)))
            except Unavailable as error:
                assert isinstance(call, ef.Accept)
                self.failed.append(ev.CallFailed(call, str(error), sent=False))
        return sendable

    def _to_send(self, call: Outgoing) -> ef.Worded | ef.Ack | Prepared:
        match call:
            case ef.Accept():
                return replace(call, operations=self._delivery.filled(call.operations))
            case ef.Teardown():
                return self._master.teardown
            case ef.UpdateFramework():
                return self._master.framework_update()  # later roles may not be stored yet
        return call

    def _send(self, calls: _Filled, ends_told: int) -> _Results:
        began = time.perf_counter()
        results = list(self._results(calls, ends_told))
        self._doubted |= doubted_by(call for call, result in results if _has_failed(call, result))
        if (seconds := time.perf_counter() - began) >= SLOW_SECONDS:
            log.info("the master is slow", calls=len(results), answer_ms=round(seconds * 1000))
        return results

    def _results(self, calls: _Filled, ends_told: int) -> Iterator[tuple[Outgoing, CallResult]]:
        for _, some in groupby(calls, lambda each: callable(each[1])):
            sent, messages = [], []
            for call, filled in some:
                if self._ended > ends_told:
                    yield call, rejected("its subscription has ended")
                elif callable(filled):
                    yield call, filled()
                elif (left := without_question(filled, self._doubted)) is not None:
                    sent.append(call)
                    messages.append(message_of(left))
            if messages:
                yield from zip(sent, self._master.call_all(messages), strict=True)

    def _note(self, results: _Results) -> None:
        for call, result in results:
            if isinstance(call, ef.Ack):
                continue
            if _has_failed(call, result):
                unknown = result.outcome is CallOutcome.UNKNOWN
                self.failed.append(ev.CallFailed(call, result.reason, sent=unknown))
            else:
                self.patience.reset()
                if isinstance(call, ef.Teardown):
                    self.failed.append(ev.FrameworkRemoved())


def _has_failed(call: Outgoing, result: CallResult) -> bool:
    """A lost acknowledgement is harmless: the agent sends the status again."""
    return result.outcome is not CallOutcome.SENT and not isinstance(call, ef.Ack)


def _went_well(done: "Future[_Results]") -> bool:
    if done.cancelled() or done.exception() is not None:
        return False
    return not any(_has_failed(*each) for each in done.result())
