"""Tells whether the master of a subscription is there. One that hangs keeps its connections open,
and so it looks like a cluster in which nothing fails."""

import logging
import threading
import time
from collections.abc import Callable
from math import inf

_log = logging.getLogger(__name__)

HEARTBEAT_SLACK_SECONDS = 5.0
STALL_SECONDS = 3.0
"""A master that answers later has stalled."""
AFTERMATH_SECONDS = 2.0
"""For so long after a stall, it may not have heard its agents yet."""
AGAIN_SECONDS = 0.5


class Liveness:
    """Thread-safe."""

    def __init__(
        self,
        ping: Callable[[], bool],
        heartbeat_seconds: float,
        clock: Callable[[], float] = time.monotonic,
    ) -> None:
        """`ping` sends a call without effect, and returns False if that is to be repeated."""
        self._ping, self._clock = ping, clock
        self._patience = heartbeat_seconds + HEARTBEAT_SLACK_SECONDS
        self._lock = threading.Lock()
        self._event_due = self._asked = inf
        self._answered = threading.Event()
        self._stall = -inf, -inf
        """When the last one began and ended."""
        self.hangs = False
        """Whether a call has timed out, and no ping was answered since. So would further calls."""

    def silence(self) -> float:
        """Return for how many seconds the master may have kept news back; 0 if nothing says so."""
        now, since = self._clock(), min(self._event_due, self._asked)
        began, ended = self._stall
        return max(0.0, now - min(since, began if now < ended + AFTERMATH_SECONDS else inf))

    def listening(self) -> None:
        """The reader waits for the next event."""
        self._event_due = self._clock() + self._patience

    def heard(self) -> None:
        """That event has come."""
        if (now := self._clock()) > self._event_due:
            self._stall = self._event_due - HEARTBEAT_SLACK_SECONDS, now
        self._event_due = inf

    def called(self, seconds: float, is_answered: bool) -> None:
        """A call has ended after so long."""
        if seconds >= STALL_SECONDS:
            now = self._clock()
            self._stall = now - seconds, now
            if not is_answered:
                _log.warning("the master does not answer: until it does, no calls are sent")
                self._begin_to_ask(now - seconds, hangs=True)

    def ask(self, seconds: float) -> None:
        """Ping the master, and wait until it answers or has been silent for so long."""
        self._begin_to_ask(self._clock(), hangs=False)
        self._answered.wait(max(0.0, seconds - self.silence()))

    def _begin_to_ask(self, since: float, hangs: bool) -> None:
        with self._lock:
            is_first, self._asked = self._asked == inf, min(self._asked, since)
            self.hangs |= hangs
            if is_first:
                self._answered.clear()
                threading.Thread(target=self._keep_asking, name="mesos-ping", daemon=True).start()

    def _keep_asking(self) -> None:
        try:
            while not self._ping():
                time.sleep(AGAIN_SECONDS)
        finally:
            with self._lock:
                self.called(self._clock() - self._asked, is_answered=True)
                self._asked, self.hangs = inf, False
                self._answered.set()
