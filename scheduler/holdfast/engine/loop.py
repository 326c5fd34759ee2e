"""The main loop: take events, decide, store, then send.

One thread decides, and steps are stored and sent in their order. A crash between any two of these
is harmless: the next start finds what was stored but not sent, and asks Mesos about it.
"""

import time
from collections.abc import Callable, Iterable, Sequence
from concurrent import futures
from concurrent.futures import Executor, Future
from dataclasses import dataclass, replace
from functools import partial
from math import inf
from typing import Any, Protocol

import structlog

from holdfast.core import effects as ef
from holdfast.core import events as ev
from holdfast.core import orders as od
from holdfast.core.framework.overlap import MOST_LAGGING, may_pass
from holdfast.core.framework.view import FrameworkView
from holdfast.core.launch.secrets import AUTHORITY_PATH, Needs, needs
from holdfast.core.shortage import Shortage
from holdfast.core.tasks.echo import asks_for_echo
from holdfast.core.tasks.news import BACKLOG_SECONDS
from holdfast.engine.backlog import Backlog
from holdfast.engine.event_log import EventLog, Kind
from holdfast.engine.inbox import Inbox
from holdfast.engine.masked import DefinitionSecrets, without_secrets
from holdfast.engine.sender import RETRY_SECONDS, SLOW_SECONDS, Master, Outgoing, Sender
from holdfast.engine.step_log import StepTimes, log_step, told_of
from holdfast.engine.timer import Timer
from holdfast.secrets.delivery import Delivery
from holdfast.state.store import Store, StoreUnavailable, Writes
from holdfast_executor.contract.report import Report

TICK_SECONDS = 1.0
BEHIND_TICK_SECONDS = 0.05
"""So soon after a backlog the core is to know that it is over."""
AHEAD = 3
"""While the master owes the answers to so many steps, only an operator's order begins another."""
DEFERRED_SECONDS = 0.5
"""So often it does, until it is answered."""
LAST_CALLS_SECONDS = 1.0
"""At the end, calls that have not begun by then are left to the next leader."""

_Action = ef.Reply | ef.Question | ef.RotateAuthority
"""What a stored step does besides its calls."""

log = structlog.get_logger("holdfast.engine.loop")


class Scheduler(Protocol):
    """The core, as the engine uses it: the `FrameworkScheduler`."""

    def step(self, events: Iterable[ev.Event], now: float) -> list[ef.Effect]: ...

    def view(self, now: float) -> FrameworkView: ...

    def journalled(self) -> Iterable[ef.Journalled | ef.Log]: ...

    @property
    def unfinished(self) -> bool:
        """Return True if the core has more to decide and needs another step at once."""
        ...

    def wakes_at(self, now: float) -> float:
        """Return when the core wants a step, after that at `now`; `inf` if a tick will do."""
        ...

    @property
    def may_lag(self) -> bool:
        """Return True if the next step need not wait until the last one is stored and sent."""
        ...


class Follower(Protocol):
    """Who tells people what happens. It is asked in each cycle, and must not keep it waiting."""

    def step(self, effects: Sequence[ef.Effect], view: Any, now: float) -> Writes:
        """Return what is to be stored with the effects; `view` is how all was before them."""
        ...

    def stored(self) -> None:
        """What `step` returned is stored."""
        ...


@dataclass(frozen=True, slots=True)
class Threads:
    """Two executors with one thread each: one waits for ZooKeeper, and one for the master."""

    storing: Executor
    sending: Executor


@dataclass(slots=True)
class _Step:
    """What the core has decided."""

    at: float
    events: Sequence[ev.Event]
    effects: Sequence[ef.Effect]
    writes: Writes
    commits: bool
    view: FrameworkView
    times: StepTimes


@dataclass(frozen=True, slots=True)
class _Unstored:
    """A step that another thread is storing.

    Without that thread, the engine waits for ZooKeeper during 23 % of the time in which it places
    3,000 instances. The thread can win that time back only if ZooKeeper has a core of its own.
    """

    step: _Step
    commit: "Future[None]"


class Engine:
    """Runs the core of a framework with a store and a master."""

    def __init__(
        self,
        core: Scheduler,
        store: Store,
        master: Master,
        new_id: Callable[[], str],
        ask: Callable[[ef.Question], None],
        clock: Callable[[], float] = time.time,
        pause: Callable[[float], None] = time.sleep,
        steady: Callable[[], float] = time.monotonic,
        delivery: Delivery | None = None,
        follower: Follower | None = None,
        seal: Callable[[], bool] = bool,
    ) -> None:
        """`ask` sends a question without waiting; its answer is posted as an event. `seal` is
        called between a step and its commit, and tells whether the store needs a commit even
        without records.

        `clock` can be adjusted, `steady` only increases; both are in seconds. The core's time
        starts at `clock` and continues with `steady`. Otherwise a clock set back would delay
        everything until it has caught up, and a clock set forward would end time-outs early.
        """
        self._core = core
        self._store = store
        self._master = master
        self._seal = seal
        self._threads: Threads | None = None
        self._unstored: _Unstored | None = None
        self._new_id = new_id
        self._ask = ask
        self._delivery = delivery or Delivery(None, None)
        self._follower = follower
        self._shortage = Shortage()
        self._needs: tuple[object, Needs] = None, Needs()
        self._steady = steady
        self._began = clock() - steady()
        self._pause = pause
        self._inbox = Inbox()
        self._sender = Sender(master, self._delivery, self.now, self._answered)
        self._answers: dict[str, Future[ef.Reply]] = {}
        self._stepping: set[str] = set()
        self._deferred: set[str] = set()
        self._now = clock()
        self._backlog = Backlog()
        self._unshown_since: float | None = None
        self.offers_timer = Timer()
        self.events = EventLog()
        self._events_of: dict[str, EventLog] = {}
        for entry in core.journalled():
            self._publish(entry, self._now)
        self._definition_secrets = DefinitionSecrets()
        self.view = self._viewed()

    # -- from other threads -------------------------------------------------------------------

    def post(self, event: ev.Event) -> None:
        """Queue an event. Thread-safe."""
        self._inbox.post(event)

    def from_master(self, event: ev.Event) -> None:
        """Queue an event of the master's stream. Waits while the next step has enough of them."""
        if isinstance(event, ev.Disconnected):
            self._sender.subscription_ended()
        self._inbox.from_master(event)

    def reported(self, report: Report) -> None:
        """The same for an executor's report, which begins no step by itself."""
        self._inbox.reported(report)

    def command(self, command: od.Command) -> "Future[ef.Reply]":
        """Queue an operator's command. The future gets its answer after its records are stored."""
        return self.order(lambda id_: replace(command, id=id_))

    def order(self, make: Callable[[str], od.Order]) -> "Future[ef.Reply]":
        """Queue the command that `make` builds from an id. The future gets its answer after its
        records are stored.
        """
        id_ = self._new_id()
        future: Future[ef.Reply] = Future()
        self._answers[id_] = future
        self.post(make(id_))
        return future

    def events_of(self, service: str) -> EventLog:
        """Return recent events of one service. Thread-safe."""
        return self._events_of.get(service) or self._events_of.setdefault(service, EventLog())

    def behind_since(self) -> float | None:
        """Return since when `view` may lack what the master has told: in a backlog, while a step is
        not stored yet, or while its calls have no answer. Thread-safe."""
        times = (self._backlog.since, self._unshown_since, *self._sender.unanswered())
        return min((at for at in times if at is not None and at < inf), default=None)

    def stop(self) -> None:
        """Let `run` return after the current cycle; tasks keep running."""
        self._inbox.close()

    def _answered(self, went_well: bool) -> None:
        if went_well:
            self._inbox.wake()
        else:
            self.post(ev.Tick())

    # -- the loop -----------------------------------------------------------------------------

    def run(self, threads: Threads | None = None) -> None:
        """Run cycles until stopped. An error of the store ends the loop: the scheduler must not act
        any more. With `threads`, a step is stored and sent while later ones are decided, where the
        core allows that.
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
            self._sender.abandon()
            if self._unstored is not None:  # after an error: nobody else may use the store now
                futures.wait([self._unstored.commit])
            for id_, future in list(self._answers.items()):
                if id_ not in self._stepping:  # the command was not taken up, and never will be
                    future.cancel()

    def _batch(self) -> list[ev.Event] | None:
        """Return all queued events; after a second without any, a tick.

        Does not wait while the core needs another step. Failed calls are repeated after a delay,
        which grows while no other call succeeds: a master that accepts no calls must not be
        flooded.
        """
        sender = self._sender
        if len(sender.unanswered()) >= AHEAD:
            self._await_store()
            seconds = DEFERRED_SECONDS if self._deferred else None
            self._inbox.await_order(seconds, unless=lambda: len(sender.unanswered()) < AHEAD)
        wait = TICK_SECONDS if self._backlog.since is None else BEHIND_TICK_SECONDS
        wait = 0.0 if self._core.unfinished or self._unstored else wait
        wait = min(wait, max(0.0, self._core.wakes_at(self._now) - self.now()))
        if sender.failed:
            self.finish()
            wait = sender.patience.next()
        batch = self._inbox.take(min(wait, TICK_SECONDS) if self._deferred else wait)
        return None if self._inbox.closed else batch or [ev.Tick()]

    def _delayed_since(self) -> float | None:
        """Return since when events of the master, or calls to it, seem to be waiting."""
        now, silence = self._now, self._master.silence()
        times = (
            self._sender.take_slow(now),
            now - silence if silence >= SLOW_SECONDS else None,
            now - 2 * BACKLOG_SECONDS if self._sender.has_untold_end else None,
            now if self._inbox.was_full or self._master.has_unread() else None,
        )
        return min((at for at in times if at is not None), default=None)

    def _viewed(self) -> FrameworkView:
        view = self._core.view(self._now)
        self._definition_secrets.note(view)
        return view

    def cycle(self, events: Iterable[ev.Event]) -> None:
        """Run one step of the core, store its records, then send its calls and acknowledgements.

        Within `run` it may return before that is done: see `finish`.
        """
        times = StepTimes()
        taken = list(self._look_for_secrets())
        told = (*self._take_reports(), *events)
        taken += (without_secrets(event, self._delivery.masked) for event in told)
        with times.waiting():
            if not may_pass(taken, self._sender.asks_for_all):
                self.finish()
            self._sender.collect(leave=MOST_LAGGING - 1)
        failed = self._sender.take_failed()
        taken[:0] = failed
        self._sender.told(taken)
        self._stepping = {event.id for event in taken if isinstance(event, od.Order)}
        self._stepping |= self._deferred  # each step can complete orders
        self._now = self.now()
        self._unshown_since = self._unshown_since or self._now
        taken[:0] = self._backlog.step(self._delayed_since(), self._now)
        effects = self._core.step(taken, self._now)
        with times.waiting():
            self._await_store()
        writes = [*self._delivery.keyring.take(effects)]  # first, should there be many
        repeats = failed and not any(isinstance(event, ev.Subscribed) for event in taken)
        is_plain = not writes and not repeats
        writes += [(e.path, e.data) for e in effects if isinstance(e, ef.Write)]
        if self._follower:
            writes += self._follower.step(effects, self.view, self._now)
        commits = self._seal() or bool(writes)
        step = _Step(self._now, taken, effects, writes, commits, self._viewed(), times)
        with times.waiting():
            if self._threads is not None and is_plain and self._core.may_lag:
                self._hand_over(step, self._threads)
            else:
                self._store_and_send(step)
        times.stop()
        self._deferred = {id_ for id_ in self._stepping if id_ in self._answers}
        self._stepping = set()
        if self._unstored is None:
            self._log(step)

    def finish(self) -> None:
        """Wait until all steps are stored and sent, except for a lone question for an echo. Raises
        what the store has raised."""
        self._await_store()
        self._sender.collect(leave=0)

    def _store_and_send(self, step: _Step) -> None:
        self.finish()
        if step.commits:
            self._commit(step.writes)
        if any(isinstance(effect, ef.Wipe) for effect in step.effects):
            self._patiently(self._store.wipe)
        self._show(step)
        self._send(step.effects)

    def _hand_over(self, step: _Step, threads: Threads) -> None:
        """The same without waiting for the master; if the next step comes at once, and nobody waits
        for an answer, also without waiting for ZooKeeper."""
        calls: list[Outgoing] = [each for each in step.effects if isinstance(each, ef.CALL_TYPES)]
        calls += [each for each in step.effects if isinstance(each, ef.Ack)]
        others = [each for each in step.effects if isinstance(each, _Action)]
        if step.commits and step.effects and not others and self._has_more():
            commit = threads.storing.submit(self._commit, step.writes)
            self._unstored = _Unstored(step, commit)
            self._sender.queue(threads.sending, calls, commit)
            return
        if step.commits:
            self._commit(step.writes)
        self._show(step)
        self._sender.queue(threads.sending, calls)
        for effect in others:
            self._carry_out(effect)

    def _has_more(self) -> bool:
        return self._core.unfinished or self._inbox.has_events or self._master.has_unread()

    def _await_store(self) -> None:
        if (unstored := self._unstored) is not None:
            self._unstored = None
            unstored.commit.result()
            self._show(unstored.step)
            self._log(unstored.step)

    def _show(self, step: _Step) -> None:
        """Its records are stored."""
        self._delivery.keyring.stored()
        if self._follower:
            self._follower.stored()
        self.view = step.view
        self._unshown_since = self._now if self._now > step.at else None
        for effect in step.effects:
            self._publish(effect, step.at)

    def _log(self, step: _Step) -> None:
        if any(isinstance(event, ev.OffersReceived) for event in step.events):
            self.offers_timer.note(step.times.seconds, step.at)
        log_step(
            step.effects,
            events=len(step.events),
            writes=len(step.writes),
            times=step.times,
            named=len(self.view.services) != 1,
        )

    def now(self) -> float:
        """Return the core's time. Thread-safe."""
        return self._began + self._steady()

    def _look_for_secrets(self) -> Iterable[ev.Event]:
        """Tell the core if a secret, or the list of missing ones, has changed."""
        known, needed = self._needs
        if known is not self.view.definitions:
            specs = [spec for view in self.view.services.values() for spec in view.configs.values()]
            self._needs = self.view.definitions, (needed := needs(specs))
        shortage = self._delivery.shortage(needed, self.now())
        if shortage != self._shortage:
            self._shortage = shortage
            yield ev.ShortageChanged(shortage)

    def _take_reports(self) -> Iterable[ev.Event]:
        """Yield all that executors have reported since the last cycle."""
        reports = self._inbox.take_reports()
        use = {id_: each for report in reports for id_, each in report.use.items()}
        states = {id_: each for report in reports for id_, each in report.volumes.items()}
        if use or states:
            yield ev.VolumesMeasured(use, states)
        if checks := {id_: each for report in reports for id_, each in report.checks.items()}:
            yield ev.ChecksReported(checks)

    def _commit(self, writes: Writes) -> None:
        """Store records before anything is sent."""
        self._patiently(lambda: self._store.commit(writes))

    def _patiently(self, change: Callable[[], None]) -> None:
        """Write to the store. While it is unavailable, scheduling is paused."""
        told = False
        while True:
            try:
                change()
            except StoreUnavailable as error:
                if self._inbox.closed:
                    raise  # nothing of this cycle was stored or sent
                if not told:
                    log.warning(
                        "ZooKeeper is unavailable: scheduling is paused, tasks keep running",
                        reason=str(error),
                    )
                    told = True
                self._pause(RETRY_SECONDS)
            else:
                if told:
                    log.info("ZooKeeper is available again: scheduling continues")
                return

    def _publish(self, effect: ef.Effect, now: float) -> None:
        match effect:
            case ef.Log(text, service, at=at):
                self.events.append(Kind.DECISION, at or now, told_of(service, text))
                if service:
                    self.events_of(service).append(Kind.DECISION, at or now, text)
            case ef.Journalled(at, by, what, status, text, service):
                told = partial(
                    EventLog.append, kind=Kind.COMMAND, at=at, by=by, what=what, status=status
                )
                told(self.events, text=told_of(service, text))
                if service:
                    told(self.events_of(service), text=text)
            case _:
                pass

    def _send(self, effects: Sequence[ef.Effect]) -> None:
        """Carry the effects out in their order, acknowledgements last."""
        waiting: list[Outgoing] = []
        for effect in effects:
            if isinstance(effect, ef.CALL_TYPES):
                waiting.append(effect)
            elif isinstance(effect, _Action):
                self._sender.send(waiting)
                waiting = []
                self._carry_out(effect)
        waiting += (each for each in effects if isinstance(each, ef.Ack))
        if self._threads is not None and all(map(asks_for_echo, waiting)):
            self._sender.queue(self._threads.sending, waiting)  # or it would wait for a hung master
        else:
            self._sender.send(waiting)

    def _carry_out(self, effect: _Action) -> None:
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
                self._ask(effect)
