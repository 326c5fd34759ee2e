"""Limits repeated background work to a share of one core, however large the services are."""

import time
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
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
