"""An event loop in one thread: file descriptors, timers, ended children and stop signals."""

from __future__ import annotations

import contextlib
import heapq
import os
import select
import signal
import time
from collections.abc import Callable

READ, WRITE = 1, 4
"""EPOLLIN and EPOLLOUT. `pymesos` imports this module, also where Python has no such names."""
LONGEST_WAIT = 86_400.0
"""Seconds. epoll refuses to wait for more than 24 days."""


class Timer:
    """A pending callback; `cancel` does no harm after it ran."""

    __slots__ = ("callback", "when")

    def __init__(self, when: float, callback: Callable[[], None] | None) -> None:
        self.when = when
        self.callback = callback

    def cancel(self) -> None:
        self.callback = None


class Reactor:
    """Runs callbacks for ready files, timers and ended children, until `stop`.

    It reaps every ended child, also adopted orphans.
    """

    def __init__(self) -> None:
        self._epoll = select.epoll()
        self._watches: dict[int, tuple[int, Callable[[], object]]] = {}
        self._timers: list[tuple[float, int, Timer]] = []
        self._count = 0
        self._children: dict[int, Callable[[int], None]] = {}
        self._stop_signal: Callable[[], None] | None = None
        self._running = True
        self._wake, self._wake_write = os.pipe()
        os.set_blocking(self._wake, False)
        os.set_blocking(self._wake_write, False)
        self.watch(self._wake, READ, self._on_signal)

    def handle_signals(self, on_stop: Callable[[], None]) -> None:
        """Reap children on SIGCHLD; call `on_stop` for SIGTERM and SIGINT. Main thread only."""
        self._stop_signal = on_stop
        signal.set_wakeup_fd(self._wake_write, warn_on_full_buffer=False)
        for number in (signal.SIGCHLD, signal.SIGTERM, signal.SIGINT):
            signal.signal(number, lambda *_: None)

    def now(self) -> float:
        """Return the seconds of the monotonic clock."""
        return time.monotonic()

    def watch(self, fd: int, events: int, callback: Callable[[], object]) -> None:
        """Call back whenever `fd` is ready; replaces an earlier watch."""
        if fd not in self._watches:
            self._epoll.register(fd, events)
        elif events != self._watches[fd][0]:
            self._epoll.modify(fd, events)
        self._watches[fd] = events, callback

    def unwatch(self, fd: int) -> None:
        """End a watch, if there is one. Call this before closing `fd`."""
        if self._watches.pop(fd, None) is not None:
            with contextlib.suppress(OSError):  # it is closed already
                self._epoll.unregister(fd)

    def call_later(self, seconds: float, callback: Callable[[], None]) -> Timer:
        """Call back once after `seconds`."""
        timer = Timer(self.now() + max(0.0, seconds), callback)
        self._count += 1
        heapq.heappush(self._timers, (timer.when, self._count, timer))
        return timer

    def on_exit(self, pid: int, callback: Callable[[int], None]) -> None:
        """Call back with the wait status of a child that was started in this turn of the loop."""
        self._children[pid] = callback

    def stop(self) -> None:
        """Leave `run` after the current callback."""
        self._running = False

    def run(self) -> None:
        while self._running:
            found = self._epoll.poll(self._time_left(), len(self._watches))
            # A callback can close a file and watch another with its number, which is not ready.
            ready = [(fd, self._watches[fd][1]) for fd, _ in found if fd in self._watches]
            for fd, callback in ready:
                # The former callback must not run either: it would read from the other file.
                if fd in self._watches and self._watches[fd][1] == callback:
                    callback()
            self._run_timers()

    def _time_left(self) -> float | None:
        while self._timers and self._timers[0][2].callback is None:
            heapq.heappop(self._timers)
        if not self._timers:
            return None
        return min(max(0.0, self._timers[0][0] - self.now()), LONGEST_WAIT)

    def _run_timers(self) -> None:
        now = self.now()
        while self._timers and self._timers[0][0] <= now:
            callback = heapq.heappop(self._timers)[2].callback
            if callback is not None:
                callback()

    def _on_signal(self) -> None:
        numbers = os.read(self._wake, 4096)
        self.reap()
        if self._stop_signal and any(n in (signal.SIGTERM, signal.SIGINT) for n in numbers):
            self._stop_signal()

    def reap(self) -> None:
        """Reap every ended child, and run the callbacks for them."""
        while True:
            try:
                pid, status = os.waitpid(-1, os.WNOHANG)
            except ChildProcessError:
                return
            if pid == 0:
                return
            callback = self._children.pop(pid, None)
            if callback is not None:
                callback(status)
