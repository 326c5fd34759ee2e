"""Tells whether the master of a subscription is there. One that hangs keeps its connections open,
and so it looks like a cluster in which nothing fails."""

import threading
import time
from collections.abc import Callable
from math import inf

import structlog

from holdfast.mesos.backoff import Backoff

log = structlog.get_logger("holdfast.mesos")

HEARTBEAT_SLACK_SECONDS = 5.0
STALL_SECONDS = 3.0
"""A master that answers later has stalled."""
AFTERMATH_SECONDS = 2.0
"""For so long after a stall, it may not have heard its agents yet."""
AGAIN_SECONDS, MOST_AGAIN_SECONDS = 0.5, 4.0
QUIET_SECONDS = 10.0
"""After so long without a ping, a heartbeat leads to one."""


class Liveness:
    """A ping proves that the master takes calls. Thread-safe."""

    def __init__(
        self,
        ping: Callable[[], bool],
        heartbeat_seconds: float,
        clock: Callable[[], float] = time.monotonic,
    ) -> None:
        """`ping` sends one, and returns whether the master has taken it."""
        self._ping, self._clock = ping, clock
        self._patience = heartbeat_seconds + HEARTBEAT_SLACK_SECONDS
        self._event_due, self._last_ping = inf, clock()
        self._lock = threading.RLock()
        self._pings_since = inf
        self._stall = -inf, -inf
        """When the last one began and ended."""
        self._is_over = False
        self.hangs = False
        """Whether a call has timed out, and no ping was answered since. So would further calls."""

    def owed(self) -> float:
        """Return for how many seconds the master has owed the answer to a ping, or a heartbeat."""
        return max(0.0, self._clock() - min(self._event_due, self._pings_since))

    def silence(self) -> float:
        """Return for how many seconds news may have been kept back; 0 if nothing says so."""
        owed, now, (began, ended) = self.owed(), self._clock(), self._stall
        return max(owed, now - began if now < ended + AFTERMATH_SECONDS else 0.0)

    def called(self, seconds: float, is_answered: bool) -> None:
        """A call has ended after so long."""
        self._answered(since := self._clock() - seconds)
        if seconds >= STALL_SECONDS and not is_answered:
            log.warning("the master does not answer: until it does, no calls are sent")
            with self._lock:
                self.hangs = True
                self._begin_pings(since)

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
        if (now := self._clock()) - self._last_ping >= QUIET_SECONDS:
            self._last_ping = now
            self._begin_pings(now)

    def end(self) -> None:
        """The subscription is over."""
        self._is_over = True

    # -- pings --------------------------------------------------------------------------------

    def _begin_pings(self, since: float) -> None:
        with self._lock:
            if self._pings_since == inf:
                threading.Thread(target=self._keep_pinging, name="mesos-ping", daemon=True).start()
            self._pings_since = min(self._pings_since, since)

    def _keep_pinging(self) -> None:
        backoff = Backoff(AGAIN_SECONDS, MOST_AGAIN_SECONDS)
        try:
            while not (self._is_over or self._ping()):
                time.sleep(backoff.next())
        finally:  # an error here must not hold calls back for good
            with self._lock:
                self._answered(self._pings_since)
                self._pings_since, self.hangs = inf, False

    def _answered(self, since: float) -> None:
        now = self._clock()
        if now - since >= STALL_SECONDS:
            self._stall = since, now
