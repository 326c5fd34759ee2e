"""Sends notifications: a thread for each route, until each has arrived."""

import threading
import time
from collections.abc import Callable, Mapping, Sequence

import structlog

from holdfast.core.conditions.vitals import BackgroundFailure
from holdfast.mesos.backoff import Backoff
from holdfast.notify.failures import Busy, Gone, NotSent, Refused, Send, SendError, attempt
from holdfast.notify.message import Notification, brief, late
from holdfast.notify.routes import Routes
from holdfast.notify.turns import PASSED_AFTER, Tries, Turns

FIRST_RETRY_SECONDS = 1.0
LONGEST_RETRY_SECONDS = 300.0
SLOW_SECONDS = 10.0
DROPPED_SECONDS = 3600.0
"""A route that has refused a notification counts as failing for so long, or until it takes one."""

log = structlog.get_logger("holdfast.notify")

Done = Callable[[str], None]


class Sender:
    """Hands what waits to the routes."""

    def __init__(self, routes: Routes, targets: Mapping[str, Send]) -> None:
        """`targets` has what sends to each route, by its name."""
        self.routes = routes
        self._lines = {name: _Line(name, send) for name, send in targets.items()}

    def start(self, arrived: Done, dropped: Done | None = None) -> None:
        """Begin. `arrived` is told the id of each notification that need not wait any more; if
        there is `dropped`, that is told instead of those that no receiver has accepted."""
        for line in self._lines.values():
            line.start(arrived, dropped or arrived)

    def send(self, waiting: Sequence[Notification]) -> None:
        """From now on these wait, and no others. Returns at once; safe from any thread."""
        for name, line in self._lines.items():
            line.take([message for message in waiting if message.route == name])

    def waiting(self) -> dict[str, int]:
        """Return how many notifications wait, by route; safe from any thread."""
        return {name: line.waiting() for name, line in self._lines.items()}

    def failing(self, now: float) -> dict[str, BackgroundFailure]:
        """Return the routes with a notification that has not arrived; safe from any thread."""
        found = ((name, line.failing(now)) for name, line in self._lines.items())
        return {name: failing for name, failing in found if failing is not None}

    def stop(self) -> None:
        """Send no more. What is under way may arrive, and once more by the next scheduler."""
        for line in self._lines.values():
            line.stop()


class _Line:
    """The notifications of one route, one after the other."""

    def __init__(self, name: str, send: Send) -> None:
        self._name = name
        self._send = send
        self._changed = threading.Condition()
        self._turns = Turns()
        self._news = False
        self._stopped = threading.Event()
        self._backoff = Backoff(FIRST_RETRY_SECONDS, LONGEST_RETRY_SECONDS)
        self._failing = False
        self._fault: tuple[float, float, str] | None = None
        """The steady times of the first and the last failure in a row, and the last reason."""

    def failing(self, now: float) -> BackgroundFailure | None:
        fault, steady = self._fault, time.monotonic()
        if fault is None or (not self._failing and steady - fault[1] > DROPPED_SECONDS):
            return None
        return BackgroundFailure(now - (steady - fault[0]), fault[2])

    def _failed(self, why: str) -> None:
        steady = time.monotonic()
        self._fault = self._fault[0] if self._fault else steady, steady, why

    def start(self, arrived: Done, dropped: Done) -> None:
        name = f"notify-{self._name}"
        threading.Thread(target=self._run, args=(arrived, dropped), name=name, daemon=True).start()

    def take(self, waiting: Sequence[Notification]) -> None:
        with self._changed:
            self._news |= self._turns.take(waiting)
            self._changed.notify()

    def waiting(self) -> int:
        with self._changed:
            return len(self._turns.waiting)

    def stop(self) -> None:
        self._stopped.set()
        with self._changed:
            self._changed.notify()

    def _run(self, arrived: Done, dropped: Done) -> None:
        while not self._stopped.is_set():
            with self._changed:
                message = self._turns.next()
                if message is None:
                    pause = self._backoff.next() if self._turns.waiting else None
                    self._changed.wait_for(lambda: self._news or self._stopped.is_set(), pause)
                    self._news = False
                    continue
                self._news = False
                tries = self._turns.tries[message.id]
            begun = time.monotonic()
            try:
                self._deliver(message, tries)
            except Gone as error:
                self._failed(f"nothing more is sent: {error}")
                self._failing = True
                log.error("a route is gone; its messages wait", route=self._name, reason=str(error))
                return
            except NotSent as error:
                self._postpone(message, tries, error, time.monotonic() - begun >= SLOW_SECONDS)
            except Refused as error:
                if error.doubtful and not tries.passed:  # no later message shows that it works
                    self._postpone(message, tries, NotSent(str(error), by_text=True), slowly=False)
                else:
                    self._finish(message, dropped, error)
            else:
                self._finish(message, dropped)
                arrived(message.id)

    def _deliver(self, message: Notification, tries: Tries) -> None:
        """Send it; without its details if the receiver does not take them."""
        dated = late if tries.passed else lambda message: message
        try:
            attempt(self._send, dated(message))
        except SendError as error:
            lasts = isinstance(error, Refused) or tries.by_text >= PASSED_AFTER
            short = brief(message)
            if not (short and lasts and error.by_text) or self._stopped.wait(error.pause):
                raise
            attempt(self._send, dated(short))
            log.warning("a notification was sent without its details", **self._of(message, error))

    def _postpone(self, message: Notification, tries: Tries, error: NotSent, slowly: bool) -> None:
        self._failed(str(error))
        self._failing = True
        if not tries.failures:
            log.warning("cannot send notifications; trying again", **self._of(message, error))
            self._backoff.reset()
        with self._changed:
            self._turns.failed(message, error, slowly)
        if isinstance(error, Busy):  # no new message ends this pause, and no other pause follows
            self._stopped.wait(max(error.pause or self._backoff.next(), FIRST_RETRY_SECONDS))
            self._news = True
        else:
            self._stopped.wait(error.pause)

    def _finish(self, message: Notification, dropped: Done, refused: Refused | None = None) -> None:
        with self._changed:
            replaced = self._turns.done(message)
            others_fail = any(each.failures for each in self._turns.tries.values())
        if refused is not None:
            self._failed(f"one was refused and dropped: {refused}")
            log.error("a notification was refused and is dropped", **self._of(message, refused))
        elif not others_fail:
            if self._failing:
                log.info("notifications are being sent again", route=self._name)
            self._fault = None
        self._failing = others_fail
        self._backoff.reset()
        for each in replaced:  # first, so that no later scheduler sends them after their successor
            why = "it failed again and again, and a newer one of its incident has replaced it"
            log.error("a notification is dropped", **self._of(each, why))
            dropped(each.id)
        if refused is not None:
            dropped(message.id)

    def _of(self, message: Notification, reason: object) -> dict[str, str]:
        return {"route": self._name, "notification": message.title, "reason": str(reason)}
