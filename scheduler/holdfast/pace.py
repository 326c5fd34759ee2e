"""Limits repeated background work to a share of one core, however large the services are."""

import threading
import time
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from dataclasses import dataclass
from math import inf


@dataclass(frozen=True, slots=True)
class Pace:
    """Work takes at most this `share` of the time, but rests no longer than `longest` seconds."""

    share: float
    longest: float = inf

    def run(self, work: Callable[[], object]) -> float:
        """Do the work, and return the seconds to rest. Only its CPU time counts."""
        began = time.thread_time()
        work()
        return min((time.thread_time() - began) / self.share, self.longest)


class Breaks:
    """Lets long work of one thread rest most of the time. Python runs one thread at a time, so
    steps of the engine would take twice as long meanwhile."""

    WORK_SECONDS, REST_SECONDS = 0.004, 0.02

    def __init__(self) -> None:
        self._began = time.thread_time()

    def take(self) -> None:
        """Rest, if enough was done since the last time."""
        if time.thread_time() - self._began >= self.WORK_SECONDS:
            time.sleep(self.REST_SECONDS)
            self._began = time.thread_time()


class Precedence:
    """Lets work of one thread end before long work of others goes on. Unlike `Breaks`, it leaves
    no time unused."""

    SHARED_SECONDS, MOST_WAIT_SECONDS = 0.01, 0.1

    def __init__(self) -> None:
        self._work: tuple[float, threading.Event] | None = None

    @contextmanager
    def taken(self) -> Iterator[None]:
        """Have others wait for the end of the block, unless it is very short or very long."""
        self._work = time.monotonic(), (ended := threading.Event())
        try:
            yield
        finally:
            self._work = None
            ended.set()

    def give_way(self) -> None:
        """Wait for that block, if it is under way. Thread-safe."""
        if (work := self._work) is not None:
            began, ended = work
            if (lasted := time.monotonic() - began) >= self.SHARED_SECONDS:
                ended.wait(max(0.0, self.MOST_WAIT_SECONDS - lasted))


class PacedWorker:
    """Does work in a thread of its own, in order. One other thread gives it the work."""

    def __init__(self, pace: Pace, name: str) -> None:
        self._pace = pace
        self._thread = ThreadPoolExecutor(1, thread_name_prefix=name)
        self._rested = self._thread.submit(time.monotonic)

    @property
    def is_rested(self) -> bool:
        """Whether all work is done, and its pause is over. Raises what the last work raised."""
        return self._rested.done() and time.monotonic() >= self._rested.result()

    def submit(self, work: Callable[[], object]) -> None:
        """Queue the work, also during a pause."""
        self._rested = self._thread.submit(lambda: self._pace.run(work) + time.monotonic())
