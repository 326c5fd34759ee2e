"""Sends the calls of the core's steps to the Mesos master, in order, and collects the failures.

A *step* is one round of decisions by the scheduler's core. The engine stores the step's records,
and then passes its calls to `Sender`. A master responds to nothing while it makes thousands of
offers. So there are two ways to send: `send` blocks, and `queue` leaves the calls to a sending
thread. With `queue`, the core may decide further steps before it learns that a call has failed.

An *echo* is the master's answer to the reconciliation of a made-up task. The core requests one to
learn that it has all earlier status updates. No step depends on whether that request was delivered.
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
from holdfast.core.framework.implicit_reconciliation import IMPLICIT_RECONCILE
from holdfast.core.framework.overlap import doubted_task_ids_of, without_doubted_tasks
from holdfast.core.tasks.echo import asks_for_echo
from holdfast.engine.messages import message_of
from holdfast.mesos.backoff import Backoff
from holdfast.mesos.channel import CallOutcome, CallResult, rejected
from holdfast.secrets.delivery import Delivery
from holdfast.secrets.store import Unavailable

RETRY_SECONDS = 0.2
"""The first delay before a failed call is repeated."""

MAX_RETRY_SECONDS = 5.0
"""The longest such delay."""

SLOW_SECONDS = 0.25
"""The master counts as slow when the calls of a step have no response for this long."""

log = structlog.get_logger("holdfast.engine.loop")

Outgoing = ef.Call | ef.Ack
"""A call or an acknowledgement, as the core has decided it."""

Prepared = Callable[[], CallResult]
"""A function that sends one call whose message only the connection can build."""

_Payload = ef.SelfContainedCall | ef.Ack | Prepared
"""The form in which a call is sent. It may contain secrets: never store or show it."""

_CallsWithPayloads = list[tuple[Outgoing, _Payload]]
_CallsWithResults = list[tuple[Outgoing, CallResult]]


class Master(Protocol):
    """The Mesos master, as the engine uses it. `SchedulerConnection` implements this protocol."""

    def call_all(self, messages: Sequence[Mapping[str, Any]]) -> Iterable[CallResult]:
        """Send the calls in their order, and return a result for each."""
        ...

    def teardown(self) -> CallResult:
        """End the framework. After the outcome SENT, the master sends nothing more."""
        ...

    def framework_update(self) -> Prepared:
        """Return a function that sends UPDATE_FRAMEWORK with the framework's present roles."""
        ...

    def has_unread(self) -> bool:
        """Return whether events wait on the connection."""
        ...

    def silence(self) -> float:
        """Return for how many seconds the master may have held back events."""
        ...


@dataclass(slots=True)
class _QueuedStep:
    """The calls of one step that the sending thread has been given."""

    since: float
    """Since when the calls wait for the master. It is `inf` until the step is stored."""
    has_implicit_reconciliation: bool
    """Whether one of the calls reconciles all tasks."""
    is_awaited: bool
    """False if the calls only request an echo. The engine does not wait for such a step."""
    results: Future[_CallsWithResults] = field(init=False)


class Sender:
    """Sends calls for the engine. Only the engine's thread uses it, unless a method says so."""

    def __init__(
        self,
        master: Master,
        delivery: Delivery,
        now: Callable[[], float],
        on_step_sent: Callable[[bool], None],
    ) -> None:
        self._master = master
        self._delivery = delivery
        """Puts the values of secrets into launches."""
        self._now = now
        self._on_step_sent = on_step_sent
        """The sending thread calls this after each step, with whether all calls have succeeded."""
        self._disconnections = 0
        """How many subscriptions have ended."""
        self._reported_disconnections = 0
        """How many of those ends the core has received as events."""
        self._slow_steps_since: deque[float] = deque()
        """The `since` of queued steps whose responses were slow. The sending thread appends."""
        self._queue: deque[_QueuedStep] = deque()
        """The queued steps whose results are not collected yet, the oldest first."""
        self._doubted_task_ids: set[str] = set()
        """The tasks of failed launches that queued steps did not know to have failed. The set
        belongs to the thread that is sending."""
        self.failed: list[ev.Event] = []
        """The events for the core's next step: failed calls, and the success of a TEARDOWN."""
        self.retry_backoff = Backoff(RETRY_SECONDS, MAX_RETRY_SECONDS)
        """The delay before the step after a failure. A successful call resets it."""

    @property
    def has_implicit_reconciliation(self) -> bool:
        """Return whether a queued call reconciles all tasks."""
        return any(step.has_implicit_reconciliation for step in self._queue)

    def waiting_since(self) -> list[float]:
        """Return the `since` of each queued step that has no result yet. Thread-safe."""
        return [step.since for step in self._queue.copy() if not step.results.done()]

    def take_slow_since(self, now: float) -> float | None:
        """Return since when the master has been slow, or None if it has not been slow.

        A slow step that has finished meanwhile is counted once.
        """
        times = [since for since in self.waiting_since() if now - since >= SLOW_SECONDS]
        while self._slow_steps_since:
            times.append(self._slow_steps_since.popleft())
        return min(times, default=None)

    def on_subscription_ended(self) -> None:
        """Make all calls fail that were decided for the ended subscription.

        The thread that reads the master's events calls this method.
        """
        self._disconnections += 1

    @property
    def has_unreported_disconnection(self) -> bool:
        """Return whether a subscription has ended, and the core does not know that yet."""
        return self._disconnections > self._reported_disconnections

    def on_events_for_core(self, events: Iterable[ev.Event]) -> None:
        """Count the disconnections among the events that the core is about to get."""
        self._reported_disconnections += sum(isinstance(event, ev.Disconnected) for event in events)

    def send(self, calls: Sequence[Outgoing]) -> None:
        """Send the calls of a stored step after all queued calls, and wait for the responses."""
        while calls and self._queue:
            self._collect_oldest()
        results = self._send(self._with_payloads(calls), self._reported_disconnections)
        self._record_results(results)

    def queue(
        self, thread: Executor, calls: Sequence[Outgoing], commit: Future[None] | None = None
    ) -> None:
        """Let `thread`, an executor with one thread, send the calls of a step.

        `commit` is the step's running transaction, or None if the step is stored already. The
        calls are sent only after that transaction has succeeded.
        """
        sendable = self._with_payloads(calls)
        if not sendable:
            return
        known_disconnections = self._reported_disconnections
        step = _QueuedStep(
            since=inf if commit else self._now(),
            has_implicit_reconciliation=IMPLICIT_RECONCILE in calls,
            is_awaited=not all(map(asks_for_echo, calls)),
        )

        def send() -> _CallsWithResults:
            if commit is not None:
                commit.result()
                step.since = self._now()
            results = self._send(sendable, known_disconnections)
            if self._now() - step.since >= SLOW_SECONDS:
                self._slow_steps_since.append(step.since)
            return results

        step.results = thread.submit(send)
        self._queue.append(step)
        step.results.add_done_callback(lambda done: self._on_step_sent(_has_succeeded(done)))

    def collect(self, max_pending: int) -> None:
        """Record the results of finished steps, and wait until at most `max_pending` steps remain.

        Only awaited steps count. After a failure, wait for all steps. Raises the sending thread's
        error, such as that of a failed commit.
        """
        queue = self._queue
        while queue:
            must_collect = (
                self.failed
                or queue[0].results.done()
                or sum(step.is_awaited for step in queue) > max_pending
            )
            if not must_collect:
                break
            self._collect_oldest()

    def _collect_oldest(self) -> None:
        self._record_results(self._queue[0].results.result())
        self._queue.popleft()

    def take_failed(self) -> list[ev.Event]:
        """Return and clear the events in `failed`. Call `collect` first."""
        events = self.failed
        self.failed = []
        if not self._queue:
            self._doubted_task_ids.clear()
        return events

    def wait(self, seconds: float) -> None:
        """Wait at most this long for the queued calls."""
        futures.wait([step.results for step in self._queue], seconds)

    def cancel_queued(self) -> None:
        """Cancel the steps that the sending thread has not begun."""
        # Begin with the newest. Otherwise the thread could skip a step, and send a later step.
        for step in reversed(self._queue):
            step.results.cancel()

    def _with_payloads(self, calls: Sequence[Outgoing]) -> _CallsWithPayloads:
        """Return the calls with their payloads. An ACCEPT whose secret is missing fails here."""
        sendable: _CallsWithPayloads = []
        for call in calls:
            try:
                sendable.append((call, self._payload_of(call)))
            except Unavailable as error:
                assert isinstance(call, ef.Accept)
                self.failed.append(ev.CallFailed(call, str(error), sent=False))
        return sendable

    def _payload_of(self, call: Outgoing) -> _Payload:
        match call:
            case ef.Accept():
                return replace(call, operations=self._delivery.filled(call.operations))
            case ef.Teardown():
                return self._master.teardown
            case ef.UpdateFramework():
                # Fix the roles now. At the time of sending, later roles may not be stored yet.
                return self._master.framework_update()
        return call

    def _send(self, calls: _CallsWithPayloads, known_disconnections: int) -> _CallsWithResults:
        """Send the calls of one step, in either thread, and return their results.

        `known_disconnections` is how many disconnections the core knew when it decided the calls.
        """
        began = time.perf_counter()
        results = list(self._send_in_batches(calls, known_disconnections))
        failed_calls = (call for call, result in results if _has_failed(call, result))
        self._doubted_task_ids |= doubted_task_ids_of(failed_calls)
        seconds = time.perf_counter() - began
        if seconds >= SLOW_SECONDS:
            log.info("the master is slow", calls=len(results), answer_ms=round(seconds * 1000))
        return results

    def _send_in_batches(
        self, calls: _CallsWithPayloads, known_disconnections: int
    ) -> Iterator[tuple[Outgoing, CallResult]]:
        """Send consecutive ordinary calls together, and each `Prepared` call by itself."""
        for _, batch in groupby(calls, lambda call_and_payload: callable(call_and_payload[1])):
            batch_calls = []
            messages = []
            for call, payload in batch:
                if self._disconnections > known_disconnections:
                    yield call, rejected("its subscription has ended")
                elif callable(payload):
                    yield call, payload()
                else:
                    # Drop kills and reconciliations of doubted tasks. The master would call such a
                    # task unknown, although its launch may still arrive. The core repeats both.
                    remainder = without_doubted_tasks(payload, self._doubted_task_ids)
                    if remainder is not None:
                        batch_calls.append(call)
                        messages.append(message_of(remainder))
            if messages:
                yield from zip(batch_calls, self._master.call_all(messages), strict=True)

    def _record_results(self, results: _CallsWithResults) -> None:
        """Turn the results of one step into events for the core."""
        for call, result in results:
            if isinstance(call, ef.Ack):
                continue
            if _has_failed(call, result):
                may_have_arrived = result.outcome is CallOutcome.UNKNOWN
                self.failed.append(ev.CallFailed(call, result.reason, sent=may_have_arrived))
            else:
                self.retry_backoff.reset()
                if isinstance(call, ef.Teardown):
                    self.failed.append(ev.FrameworkRemoved())


def _has_failed(call: Outgoing, result: CallResult) -> bool:
    """Return whether a call has failed. A lost acknowledgement does not count: the agent resends
    the status."""
    return result.outcome is not CallOutcome.SENT and not isinstance(call, ef.Ack)


def _has_succeeded(step_results: Future[_CallsWithResults]) -> bool:
    """Return whether all calls of a finished step were sent."""
    if step_results.cancelled() or step_results.exception() is not None:
        return False
    return not any(_has_failed(call, result) for call, result in step_results.result())
