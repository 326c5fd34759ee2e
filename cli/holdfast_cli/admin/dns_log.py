"""Logs the requests that `holdfast dns` cannot answer. Anybody can send any number of them."""

import threading
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager

QUIET_SECONDS = 60.0
MOST_CHARACTERS = 200


class BadRequests:
    """Logs the first bad request at once, and the others as one line a minute. Thread-safe."""

    def __init__(
        self, log: Callable[[str], None], clock: Callable[[], float] = time.monotonic
    ) -> None:
        self._log = log
        self._clock = clock
        self._lock = threading.Lock()
        self._quiet_until = clock()
        self._count = 0
        self._last = ""

    @contextmanager
    def noting(self, client: str) -> Iterator[None]:
        """Add the error of the code within, and go on."""
        try:
            yield
        except Exception as error:  # noqa: BLE001 - no packet may end the server
            self.add(client, f"{type(error).__name__}: {error}")

    def add(self, client: str, reason: object) -> None:
        with self._lock:
            self._count += 1
            self._last = f"from {client}: {str(reason)[:MOST_CHARACTERS]!a}"
        self.flush()

    def flush(self) -> None:
        """Log what was added since the last line, if that is a minute old."""
        with self._lock:
            if not self._count or self._clock() < self._quiet_until:
                return
            what = "a request" if self._count == 1 else f"{self._count} requests, the last"
            line = f"Could not answer {what} {self._last}"
            self._count, self._quiet_until = 0, self._clock() + QUIET_SECONDS
        self._log(line)
