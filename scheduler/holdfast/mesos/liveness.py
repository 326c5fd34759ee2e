"""Tells whether the master of a subscription is there. One that hangs keeps its connections open,
and so it looks like a cluster in which nothing fails."""

import threading
import time
from collections.abc import Callable
from math import inf

import structlog

from holdfast.mesos import calls
from holdfast.mesos.messages import Json

log = structlog.get_logger("holdfast.mesos")

ECHO = "holdfast-ping-"
"""How the ids begin of the made-up tasks that the master is asked for."""
ECHO_SECONDS = 2.0

HEARTBEAT_SLACK_SECONDS = 5.0
STALL_SECONDS = 3.0
"""A master that answers later has stalled."""
AFTERMATH_SECONDS = 2.0
"""For so long after a stall, it may not have heard its agents yet."""
AGAIN_SECONDS, MOST_AGAIN_SECONDS = 0.5, 4.0
QUIET_SECONDS = 10.0
"""After so long without a ping, a heartbeat leads to one."""


class _Asking:
    """Repeats a question in another thread until it has an answer."""

    def __init__(self, ask: Callable[[int], bool], done: Callable[[float], None]) -> None:
        """`ask` gets the `number` of the question, and `done` since when it was open."""
        self._ask, self._done = ask, done
        self.lock = threading.RLock()
        self.since, self.number = inf, 0
        self.answered = threading.Event()

    def begin(self, since: float) -> None:
        """From now on, the answer to an earlier question does not count."""
        with self.lock:
            self.number += 1
            is_new, self.since = self.since == inf, min(self.since, since)
            if is_new:
                self.answered.clear()
                threading.Thread(target=self._run, name="mesos-ping", daemon=True).start()

    def _run(self) -> None:
        pause = AGAIN_SECONDS
        while True:
            if not self._ask(number := self.number):
                time.sleep(pause)
                pause = min(MOST_AGAIN_SECONDS, 2 * pause)
                continue
            with self.lock:
                if number == self.number:
                    self._done(self.since)
                    self.since = inf
                    self.answered.set()
                    return


class Liveness:
    """A ping proves that the master takes calls. An echo comes on the stream of events, and so
    proves that all earlier ones are read. Thread-safe."""

    def __init__(
        self,
        call: Callable[[Json], bool],
        heartbeat_seconds: float,
        clock: Callable[[], float] = time.monotonic,
    ) -> None:
        """`call` sends a message, and returns whether the master has taken it."""
        self._call, self._clock = call, clock
        self._patience = heartbeat_seconds + HEARTBEAT_SLACK_SECONDS
        self._event_due, self._last_ping = inf, clock()
        self._ping = _Asking(self._pinged, self._ping_answered)
        self._echo = _Asking(self._echoed, self._answered)
        self._last_echo, self._has_echo = "", threading.Condition()
        self._stall = -inf, -inf
        """When the last one began and ended."""
        self._is_over = False
        self.hangs = False
        """Whether a call has timed out, and no ping was answered since. So would further calls."""

    def owed(self) -> float:
        """Return for how many seconds the master has owed the answer to a ping, or a heartbeat.
        An echo does not count: it may wait behind many other events."""
        return max(0.0, self._clock() - min(self._event_due, self._ping.since))

    def silence(self) -> float:
        """Return for how many seconds news may have been kept back; 0 if nothing says so."""
        owed, since, now, (began, ended) = self.owed(), self._echo.since, self._clock(), self._stall
        return max(owed, now - since, now - began if now < ended + AFTERMATH_SECONDS else 0.0)

    def ask(self, seconds: float) -> None:
        """Wait for an echo, until one has been missing for so long."""
        self._ping.begin(self._clock())
        self._echo.begin(self._clock())
        self._echo.answered.wait(max(0.0, min(seconds, self._echo.since + seconds - self._clock())))

    def called(self, seconds: float, is_answered: bool) -> None:
        """A call has ended after so long."""
        self._answered(since := self._clock() - seconds)
        if seconds >= STALL_SECONDS and not is_answered:
            log.warning("the master does not answer: until it does, no calls are sent")
            with self._ping.lock:
                self.hangs = True
                self._ping.begin(since)

    # -- from the thread that reads the events ------------------------------------------------

    def listening(self) -> None:
        """It waits for the next one."""
        self._event_due = self._clock() + self._patience

    def heard(self) -> None:
        """That has come."""
        if (now := self._clock()) > self._event_due:
            self._stall = self._event_due - HEARTBEAT_SLACK_SECONDS, now
        self._event_due = inf

    def heartbeat(self) -> None:
        """It proves little: another actor of the master sends it (heartbeater.hpp)."""
        if (now := self._clock()) - self._last_ping >= QUIET_SECONDS and self._ping.since == inf:
            self._last_ping = now
            self._ping.begin(now)

    def echo(self, task_id: str) -> None:
        with self._has_echo:
            self._last_echo = task_id
            self._has_echo.notify()

    def end(self) -> None:
        """The subscription is over."""
        self._is_over = True

    # -- the questions ------------------------------------------------------------------------

    def _pinged(self, number: int) -> bool:
        return self._is_over or self._call(calls.decline((), 0.0))

    def _echoed(self, number: int) -> bool:
        task_id = f"{ECHO}{number}"
        if self._is_over or self._last_echo == task_id:
            return True
        # For an agent that it does not know, even a new master answers at once.
        self._call(calls.reconcile([(task_id, "nowhere")]))
        with self._has_echo:
            return self._has_echo.wait_for(lambda: self._last_echo == task_id, ECHO_SECONDS)

    def _ping_answered(self, since: float) -> None:
        self._answered(since)
        self.hangs = False

    def _answered(self, since: float) -> None:
        now = self._clock()
        if now - since >= STALL_SECONDS:
            self._stall = since, now


def echo_in(event: Json) -> str | None:
    """Return the id of the made-up task, if the event is an echo. Ids of real ones have `__`."""
    id_ = str(event["update"]["status"]["task_id"]["value"]) if event["type"] == "UPDATE" else ""
    return id_ if id_.startswith(ECHO) and id_.removeprefix(ECHO).isdigit() else None
