"""Runs a function in a thread. `concurrent.futures` is slow to import, and a failover waits."""

from __future__ import annotations

import threading
from typing import Callable, Generic, TypeVar

T = TypeVar("T")


class Meanwhile(threading.Thread, Generic[T]):
    """It starts at once."""

    def __init__(self, work: Callable[[], T]) -> None:
        super().__init__(daemon=True)
        self._work = work
        self._outcome: tuple[T] | Exception = RuntimeError("it has not ended")
        self.start()

    def run(self) -> None:
        try:
            self._outcome = (self._work(),)
        except Exception as error:  # noqa: BLE001  # `result` raises it
            self._outcome = error

    def result(self) -> T:
        """Wait for the end. Return what the function has returned, or raise what it has raised."""
        self.join()
        if isinstance(self._outcome, Exception):
            raise self._outcome
        return self._outcome[0]
