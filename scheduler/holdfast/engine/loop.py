"""The scheduler's main loop: take events, let the core decide, store the records, send the calls.

The core is pure. In one *step* it takes events, and returns *effects*: writes to ZooKeeper, calls
to the Mesos master, replies to operators' commands, requests to other programs, and log lines. It
also makes a *view*, the immutable snapshot that the API reads.

The main rule is that a step's records are stored before any of its other effects is sent or shown.
So a crash at any point is harmless: the next scheduler finds the records, and asks Mesos about
them.

One thread runs all steps. If the core allows it, two more threads store and send a step while the
next step is already being decided. Steps are always stored and sent in their order.
"""

import time
from collections.abc import Callable, Iterable, Sequence
from concurrent import futures
from concurrent.futures import Executor, Future
from dataclasses import dataclass, replace
from math import inf
from typing import Any, Protocol

import structlog

from holdfast.core import effects as ef
from holdfast.core import events as ev
from holdfast.core import operator_commands as cmd
from holdfast.core.framework.overlap import MAX_BACKGROUND_STEPS, may_run_ahead
from holdfast.core.framework.view import FrameworkView
from holdfast.core.launch.secrets import AUTHORITY_PATH, SecretNeeds, needs
from holdfast.core.shortage import Shortage
from holdfast.core.tasks.echo import asks_for_echo
from holdfast.core.tasks.freshness import BACKLOG_SECONDS
from holdfast.engine.backlog import Backlog
from holdfast.engine.event_log import EventLog, EventLogKind
from holdfast.engine.inbox import Inbox
from holdfast.engine.masked import DefinitionSecrets, without_secrets
from holdfast.engine.sender import RETRY_SECONDS, SLOW_SECONDS, Master, Outgoing, Sender
from holdfast.engine.step_log import StepTimes, log_step, with_service_name
from holdfast.engine.timer import Timer
from holdfast.secrets.delivery import Delivery
from holdfast.state.store import Store, StoreUnavailable, Writes
from holdfast_executor.contract.report import Report

TICK_SECONDS = 1.0
"""Without events, the core gets a step after this time."""

BACKLOG_TICK_SECONDS = 0.05
"""The same during a backlog, so that the core soon learns when the backlog has ended."""

MAX_STEPS_AHEAD = 3
"""While this many steps wait for the master's responses, only a command begins another step."""

DEFERRED_SECONDS = 0.5
"""In that state, a command that has no reply yet still gets a step at this interval."""

LAST_CALLS_SECONDS = 1.0
"""When the engine stops, it waits this long for queued calls. The next scheduler repeats them."""

_OtherEffect = ef.Reply | ef.ExternalRequest | ef.RotateAuthority
"""The effects that the engine carries out after storing a step, apart from calls to the master."""

log = structlog.get_logger("holdfast.engine.loop")


class Scheduler(Protocol):
    """The core, as the engine uses it. `FrameworkScheduler` implements this protocol."""

    def step(self, events: Iterable[ev.Event], now: float) -> list[ef.Effect]: ...

    def view(self, now: float) -> FrameworkView: ...

    def journalled(self) -> Iterable[ef.Journalled | ef.Log]:
        """Return the stored commands and decisions, with which the event logs begin."""
        ...

    @property
    def unfinished(self) -> bool:
        """Return whether the core has more to decide, and needs another step immediately."""
        ...

    def wakes_at(self, now: float) -> float:
        """Return when the core needs a step after the step at `now`. `inf` means the usual tick."""
        ...

    @property
    def may_lag(self) -> bool:
        """Return whether the next step may begin before the last step is stored and sent."""
        ...


class Follower(Protocol):
    """An observer of all steps, such as the sender of notifications. It must not block."""

    def step(self, effects: Sequence[ef.Effect], view: Any, now: float) -> Writes:
        """Return writes to store with the step. `view` is the snapshot from before the step."""
        ...

    def stored(self) -> None:
        """Learn that the writes that `step` has returned are stored."""
        ...


@dataclass(frozen=True, slots=True)
class Threads:
    """The engine's helper threads. Each executor must have one thread, to keep the order."""

    storing: Executor
    """Commits to ZooKeeper."""
    sending: Executor
    """Sends calls to the master."""


@dataclass(slots=True)
class _Step:
    """The input and the output of one step of the core."""

    at: float
    """The core's time in this step."""
    events: Sequence[ev.Event]
    effects: Sequence[ef.Effect]
    writes: Writes
    """The records of the core, of the follower and of encryption keys, for one transaction."""
    needs_commit: bool
    """Whether the step needs a transaction. It can need one even without writes."""
    view: FrameworkView
    """The snapshot after the step. The API gets it once the step is stored."""
    times: StepTimes


@dataclass(frozen=True, slots=True)
class _UnstoredStep:
    """A step that the storing thread is committing.

    Without that thread, the engine waits for ZooKeeper during 23 % of the time in which it places
    3,000 instances. The thread can win that time back only if ZooKeeper has a CPU of its own.
    """

    step: _Step
    commit: Future[None]


class Engine:
    """Runs the core of a framework, with a store for its records and a Mesos master."""

    def __init__(
        self,
        core: Scheduler,
        store: Store,
        master: Master,
        new_id: Callable[[], str],
        ask: Callable[[ef.ExternalRequest], None],
        clock: Callable[[], float] = time.time,
        pause: Callable[[float], None] = time.sleep,
        steady: Callable[[], float] = time.monotonic,
        delivery: Delivery | None = None,
        follower: Follower | None = None,
        seal: Callable[[], bool] = bool,
    ) -> None:
        """The core's time starts at the wall `clock`, and continues with the monotonic `steady`.

        Otherwise a clock that is set back would delay all timers, and a clock that is set forward
        would end timeouts early.
        """
        self._core = core
        self._store = store
        self._master = master
        self._seal = seal
        """Is called between a step and its commit. It lets the store mark the records as current
        for a standby, and returns whether that needs a commit even without writes."""
        self._threads: Threads | None = None
        """None means that the engine's thread stores and sends everything itself."""
        self._unstored: _UnstoredStep | None = None
        self._new_id = new_id
        self._start_request = ask
        """Starts a request to another program. The response is posted as an event."""
        self._delivery = delivery or Delivery(None, None)
        """Has the values of secrets, certificates and keys, which the core never sees."""
        self._follower = follower
        self._shortage = Shortage()
        """The state of the secrets, such as the missing ones, that the core got last."""
        self._secret_needs: tuple[object, SecretNeeds] = None, SecretNeeds()
        """A cache: the view's `definitions`, and the secrets that those definitions need."""
        self._monotonic = steady
        self._clock_offset = clock() - steady()
        self._sleep = pause
        self._inbox = Inbox()
        self._sender = Sender(master, self._delivery, self.now, self._on_step_sent)
        self._answers: dict[str, Future[ef.Reply]] = {}
        """The futures of the commands that have no reply yet, by command id."""
        self._commands_in_step: set[str] = set()
        """The ids of the commands that the running step may carry out."""
        self._deferred_commands: set[str] = set()
        """The ids of the commands that the core has received, but not replied to."""
        self._now = clock()
        """The core's time in the latest step."""
        self._backlog = Backlog()
        self._unpublished_since: float | None = None
        """The time of the oldest step that `view` does not show yet, or None."""
        self.offers_timer = Timer()
        """The durations of the steps that had offers, for the metrics."""
        self.events = EventLog()
        """The recent commands and decisions of all services, for the API."""
        self._event_logs_by_service: dict[str, EventLog] = {}
        for entry in core.journalled():
            self._add_to_event_logs(entry, self._now)
        self._definition_secrets = DefinitionSecrets()
        self.view = self._make_view()
        """The snapshot after the last stored step. Other threads read it."""

    # -- for other threads --------------------------------------------------------------------

    def post(self, event: ev.Event) -> None:
        """Queue an event without blocking."""
        self._inbox.post(event)

    def from_master(self, event: ev.Event) -> None:
        """Queue an event of the master's stream. Block while the next step has enough events."""
        if isinstance(event, ev.Disconnected):
            self._sender.on_subscription_ended()
        self._inbox.from_master(event)

    def reported(self, report: Report) -> None:
        """Queue an executor's periodic report, which begins no step by itself. This may block."""
        self._inbox.reported(report)

    def command(self, command: cmd.Command) -> Future[ef.Reply]:
        """Queue an operator's command. The future gets the reply once the records are stored."""
        return self.order(lambda command_id: replace(command, id=command_id))

    def order(self, make: Callable[[str], cmd.AnyCommand]) -> Future[ef.Reply]:
        """Queue the command that `make` builds from a new id, and return the future of its reply.

        The API calls this method directly for commands that are no `Command`, such as updates.
        """
        command_id = self._new_id()
        future: Future[ef.Reply] = Future()
        self._answers[command_id] = future
        self.post(make(command_id))
        return future

    def events_of(self, service: str) -> EventLog:
        """Return the log of one service's recent commands and decisions."""
        logs = self._event_logs_by_service
        return logs.get(service) or logs.setdefault(service, EventLog())

    def lagging_since(self) -> float | None:
        """Return since when `view` may be outdated, or None if it is current.

        It may be outdated during a backlog, while a step is not stored, and while the calls of a
        step have no response.
        """
        times = (self._backlog.since, self._unpublished_since, *self._sender.waiting_since())
        return min((at for at in times if at is not None and at < inf), default=None)

    def now(self) -> float:
        """Return the core's time, in seconds since the epoch."""
        return self._clock_offset + self._monotonic()

    def stop(self) -> None:
        """Let `run` return after the current cycle. Tasks keep running."""
        self._inbox.close()

    def _on_step_sent(self, succeeded: bool) -> None:
        """Wake the loop, which may be waiting for the master. A failure needs a step."""
        if succeeded:
            self._inbox.wake()
        else:
            self.post(ev.Tick())

    # -- the loop -----------------------------------------------------------------------------

    def run(self, threads: Threads | None = None) -> None:
        """Run cycles until `stop` is called.

        An error of the store is raised and ends the loop, because the scheduler must not act any
        more. With `threads`, storing and sending overlap with later steps if the core allows that.
        """
        self._threads = threads
        try:
            while True:
                batch = self._batch()
                if batch is None:
                    self._await_store()
                    self._sender.wait(LAST_CALLS_SECONDS)
                    return
                self.cycle(batch)
        finally:
            self._inbox.close()
            self._sender.cancel_queued()
            if self._unstored is not None:  # after an error, the storing thread may still be busy
                futures.wait([self._unstored.commit])
            for command_id, future in list(self._answers.items()):
                # A command of an interrupted step may have been stored. The others never will be.
                if command_id not in self._commands_in_step:
                    future.cancel()

    def _batch(self) -> list[ev.Event] | None:
        """Wait for the events of the next step. Return a tick if none come, and None after `stop`.

        After a failed call, the wait grows for as long as no call succeeds. The next step repeats
        the call, and a master that accepts no calls must not be flooded.
        """
        self._wait_for_busy_master()
        timeout = self._seconds_until_next_step()
        if self._sender.failed:
            self.finish()
            timeout = self._sender.retry_backoff.next()
        if self._deferred_commands:
            timeout = min(timeout, TICK_SECONDS)
        events = self._inbox.take(timeout)
        if self._inbox.closed:
            return None
        return events or [ev.Tick()]

    def _wait_for_busy_master(self) -> None:
        """Wait while too many steps have no response from the master, unless a command arrives."""

        def may_continue() -> bool:
            return len(self._sender.waiting_since()) < MAX_STEPS_AHEAD

        if not may_continue():
            self._await_store()
            timeout = DEFERRED_SECONDS if self._deferred_commands else None
            self._inbox.wait_for_command(timeout, unless=may_continue)

    def _seconds_until_next_step(self) -> float:
        """Return how long the loop may wait for events."""
        if self._core.unfinished or self._unstored:
            seconds = 0.0
        elif self._backlog.since is None:
            seconds = TICK_SECONDS
        else:
            seconds = BACKLOG_TICK_SECONDS
        until_core_timer = max(0.0, self._core.wakes_at(self._now) - self.now())
        return min(seconds, until_core_timer)

    def cycle(self, events: Iterable[ev.Event]) -> None:
        """Run one step of the core, store its records, then send its calls and acknowledgements.

        With helper threads, this may return before the storing and sending end: see `finish`.
        """
        times = StepTimes()
        step_events = self._gather_events(events)
        with times.waiting():
            # The meaning of some events depends on whether earlier calls have reached the master.
            if not may_run_ahead(step_events, self._sender.has_implicit_reconciliation):
                self.finish()
            self._sender.collect(max_pending=MAX_BACKGROUND_STEPS - 1)
        call_results = self._sender.take_failed()
        step_events[:0] = call_results
        self._sender.on_events_for_core(step_events)
        self._commands_in_step = {
            event.id for event in step_events if isinstance(event, cmd.AnyCommand)
        }
        self._commands_in_step |= self._deferred_commands  # any step may complete them
        self._now = self.now()
        self._unpublished_since = self._unpublished_since or self._now
        step_events[:0] = self._backlog.update(self._delayed_since(), self._now)

        effects = self._core.step(step_events, self._now)

        with times.waiting():
            self._await_store()
        writes = [*self._delivery.keyring.take(effects)]  # first, in case of very many writes
        # A step that stores keys, or may repeat failed calls, must not overlap with other steps.
        may_repeat_calls = call_results and not any(
            isinstance(event, ev.Subscribed) for event in step_events
        )
        may_overlap = not writes and not may_repeat_calls
        writes += [(effect.path, effect.data) for effect in effects if isinstance(effect, ef.Write)]
        if self._follower:
            writes += self._follower.step(effects, self.view, self._now)
        needs_commit = self._seal() or bool(writes)
        view = self._make_view()
        step = _Step(self._now, step_events, effects, writes, needs_commit, view, times)
        with times.waiting():
            if self._threads is not None and may_overlap and self._core.may_lag:
                self._hand_over(step, self._threads)
            else:
                self._store_and_send(step)
        times.stop()
        self._deferred_commands = {id_ for id_ in self._commands_in_step if id_ in self._answers}
        self._commands_in_step = set()
        if self._unstored is None:
            self._log(step)

    def finish(self) -> None:
        """Wait until all steps are stored and sent. Raises the error of a failed commit.

        A step that only requests an echo (see `sender.py`) is not waited for.
        """
        self._await_store()
        self._sender.collect(max_pending=0)

    # -- the input of a step ------------------------------------------------------------------

    def _gather_events(self, events: Iterable[ev.Event]) -> list[ev.Event]:
        """Return changes of secrets, the executors' reports, and `events`, with secrets masked."""
        gathered = list(self._check_secrets())
        unmasked = (*self._take_reports(), *events)
        gathered += (without_secrets(event, self._delivery.masked) for event in unmasked)
        return gathered

    def _check_secrets(self) -> Iterable[ev.Event]:
        """Yield an event if a secret, or the list of missing secrets, has changed."""
        definitions, needed = self._secret_needs
        if definitions is not self.view.definitions_token:
            specs = [spec for view in self.view.services.values() for spec in view.configs.values()]
            needed = needs(specs)
            self._secret_needs = self.view.definitions_token, needed
        shortage = self._delivery.shortage(needed, self.now())
        if shortage != self._shortage:
            self._shortage = shortage
            yield ev.ShortageChanged(shortage)

    def _take_reports(self) -> Iterable[ev.Event]:
        """Merge the executors' reports since the last cycle into at most two events."""
        reports = self._inbox.take_reports()
        volume_use = {id_: use for report in reports for id_, use in report.use.items()}
        volume_states = {id_: state for report in reports for id_, state in report.volumes.items()}
        if volume_use or volume_states:
            yield ev.VolumesMeasured(volume_use, volume_states)
        task_checks = {id_: checks for report in reports for id_, checks in report.checks.items()}
        if task_checks:
            yield ev.ChecksReported(task_checks)

    def _delayed_since(self) -> float | None:
        """Return since when events of the master, or calls to it, seem to be delayed, or None."""
        now = self._now
        silent_seconds = self._master.silence()
        times = (
            self._sender.take_slow_since(now),
            now - silent_seconds if silent_seconds >= SLOW_SECONDS else None,
            # A disconnection that the core has not received yet counts as a long backlog.
            now - 2 * BACKLOG_SECONDS if self._sender.has_unreported_disconnection else None,
            now if self._inbox.was_full or self._master.has_unread() else None,
        )
        return min((at for at in times if at is not None), default=None)

    # -- storing ------------------------------------------------------------------------------

    def _store_and_send(self, step: _Step) -> None:
        """Finish all earlier steps, and then store and send this step in the engine's thread."""
        self.finish()
        if step.needs_commit:
            self._commit(step.writes)
        if any(isinstance(effect, ef.Wipe) for effect in step.effects):
            self._retry_while_unavailable(self._store.wipe)
        self._publish(step)
        self._send(step.effects)

    def _hand_over(self, step: _Step, threads: Threads) -> None:
        """Store the step, and queue its calls for the sending thread.

        The storing thread commits the step if more work waits, and if the step has no reply or
        request that must follow the commit.
        """
        effects = step.effects
        calls: list[Outgoing] = [effect for effect in effects if isinstance(effect, ef.CALL_TYPES)]
        calls += [effect for effect in effects if isinstance(effect, ef.Ack)]
        other_effects = [effect for effect in effects if isinstance(effect, _OtherEffect)]
        if step.needs_commit and effects and not other_effects and self._has_more_work():
            commit = threads.storing.submit(self._commit, step.writes)
            self._unstored = _UnstoredStep(step, commit)
            self._sender.queue(threads.sending, calls, commit)
            return
        if step.needs_commit:
            self._commit(step.writes)
        self._publish(step)
        self._sender.queue(threads.sending, calls)
        for effect in other_effects:
            self._carry_out(effect)

    def _has_more_work(self) -> bool:
        return self._core.unfinished or self._inbox.has_events or self._master.has_unread()

    def _await_store(self) -> None:
        """Wait for the storing thread, if it has a step. Then publish and log that step."""
        unstored = self._unstored
        if unstored is not None:
            self._unstored = None
            unstored.commit.result()
            self._publish(unstored.step)
            self._log(unstored.step)

    def _commit(self, writes: Writes) -> None:
        """Store the writes in one transaction. The storing thread calls this method too."""
        self._retry_while_unavailable(lambda: self._store.commit(writes))

    def _retry_while_unavailable(self, change_store: Callable[[], None]) -> None:
        """Repeat a change of the store until it succeeds. Scheduling is paused meanwhile."""
        has_warned = False
        while True:
            try:
                change_store()
            except StoreUnavailable as error:
                if self._inbox.closed:
                    raise  # the engine is stopping, and nothing of this step was stored or sent
                if not has_warned:
                    log.warning(
                        "ZooKeeper is unavailable: scheduling is paused, tasks keep running",
                        reason=str(error),
                    )
                    has_warned = True
                self._sleep(RETRY_SECONDS)
            else:
                if has_warned:
                    log.info("ZooKeeper is available again: scheduling continues")
                return

    # -- the output of a stored step ----------------------------------------------------------

    def _make_view(self) -> FrameworkView:
        view = self._core.view(self._now)
        self._definition_secrets.update(view)
        return view

    def _publish(self, step: _Step) -> None:
        """Make a stored step visible to the keyring, the follower and the API."""
        self._delivery.keyring.stored()
        if self._follower:
            self._follower.stored()
        self.view = step.view
        has_later_step = self._now > step.at
        self._unpublished_since = self._now if has_later_step else None
        for effect in step.effects:
            self._add_to_event_logs(effect, step.at)

    def _add_to_event_logs(self, effect: ef.Effect, now: float) -> None:
        """Add a decision or a command to the framework's log, and to the log of its service."""
        match effect:
            case ef.Log(text, service, at=at):
                self.events.append(
                    EventLogKind.DECISION, at or now, with_service_name(service, text)
                )
                if service:
                    self.events_of(service).append(EventLogKind.DECISION, at or now, text)
            case ef.Journalled(at, by, what, status, text, service):
                named_text = with_service_name(service, text)
                self.events.append(
                    EventLogKind.COMMAND, at, named_text, by=by, what=what, status=status
                )
                if service:
                    service_log = self.events_of(service)
                    service_log.append(
                        EventLogKind.COMMAND, at, text, by=by, what=what, status=status
                    )
            case _:
                pass

    def _log(self, step: _Step) -> None:
        if any(isinstance(event, ev.OffersReceived) for event in step.events):
            self.offers_timer.record(step.times.seconds, step.at)
        log_step(
            step.effects,
            event_count=len(step.events),
            write_count=len(step.writes),
            times=step.times,
            name_services=len(self.view.services) != 1,
        )

    def _send(self, effects: Sequence[ef.Effect]) -> None:
        """Carry out the effects in their order, and send the acknowledgements last."""
        calls: list[Outgoing] = []
        for effect in effects:
            if isinstance(effect, ef.CALL_TYPES):
                calls.append(effect)
            elif isinstance(effect, _OtherEffect):
                self._sender.send(calls)
                calls = []
                self._carry_out(effect)
        calls += (effect for effect in effects if isinstance(effect, ef.Ack))
        if self._threads is not None and all(map(asks_for_echo, calls)):
            # An echo tests whether the master responds, so the engine must not wait for the call.
            self._sender.queue(self._threads.sending, calls)
        else:
            self._sender.send(calls)

    def _carry_out(self, effect: _OtherEffect) -> None:
        match effect:
            case ef.RotateAuthority(signer):
                self._delivery.rotate(
                    signer, lambda record: self._commit([(AUTHORITY_PATH, record)])
                )
            case ef.Reply():
                future = self._answers.pop(effect.id, None)
                if future is not None:
                    future.set_result(effect)
            case _:
                self._start_request(effect)
