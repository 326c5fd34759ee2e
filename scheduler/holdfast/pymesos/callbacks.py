"""Runs a framework's callbacks in one thread."""

import logging
import queue
import threading
from abc import ABC, abstractmethod
from collections.abc import Callable

_log = logging.getLogger("pymesos")


class Callbacks:
    """Runs callbacks in order, not in the thread that reads events: a slow callback delays neither
    heartbeats nor later events.

    Ends after `end`, or when a callback raises; then it calls `finish` in the same thread.
    """

    def __init__(self, finish: Callable[[], None]) -> None:
        self._finish = finish
        self._waiting: queue.SimpleQueue[Callable[[], object]] = queue.SimpleQueue()
        self._over = threading.Event()
        self._error: BaseException | None = None
        self._thread = threading.Thread(target=self._run, name="pymesos-callbacks", daemon=True)
        self._thread.start()

    @property
    def over(self) -> bool:
        return self._over.is_set()

    def put(self, callback: Callable[[], object]) -> None:
        """Run a callback after all earlier ones."""
        self._waiting.put(callback)

    def end(self) -> None:
        """Drop waiting callbacks; the running one completes."""
        self._over.set()
        self._waiting.put(lambda: None)

    def wait(self, seconds: float) -> None:
        """Wait until all has ended, at most `timeout` seconds."""
        self._over.wait(seconds)

    def join(self) -> None:
        """Wait until all has ended. Raises the exception of a callback, once."""
        self._thread.join()
        error, self._error = self._error, None
        if error is not None:
            raise error

    def _run(self) -> None:
        self._guard(self._until_over)
        self._over.set()
        self._guard(self._finish)

    def _until_over(self) -> None:
        while True:
            callback = self._waiting.get()
            if self._over.is_set():
                return
            callback()

    def _guard(self, action: Callable[[], None]) -> None:
        try:
            action()
        except BaseException as error:  # noqa: BLE001 - it is raised by join
            _log.exception("the driver stops")
            self._error = self._error or error


class Driver(ABC):
    """What the drivers of schedulers and executors share. It runs as long as its callbacks do."""

    _callbacks: Callbacks | None = None

    @property
    def aborted(self) -> bool:
        """Return True if the driver was not started or has stopped."""
        return self._callbacks is None or self._callbacks.over

    @abstractmethod
    def start(self) -> None: ...

    def join(self) -> None:
        """Wait until the driver has stopped. Raises the exception of a callback."""
        if self._callbacks is not None:
            self._callbacks.join()

    def run(self) -> None:
        """Start, and wait until the driver has stopped."""
        self.start()
        self.join()

    def _end(self) -> None:
        if self._callbacks is not None:
            self._callbacks.end()
