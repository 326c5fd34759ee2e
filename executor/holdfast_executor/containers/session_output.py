"""Reads the output of a debug container, without the notices that Mesos writes before it."""

from __future__ import annotations

import base64
from collections.abc import Callable

from holdfast_executor.stream import RecordParser, message_in

STDOUT, STDERR = 1, 2
NOTICE = b"Overwriting environment variable '"
"""Mesos writes such a line, in pieces, for each variable of the image that the task replaces."""
LONGEST_NOTICE = 4096


class SessionOutput:
    """`write` takes the number of a stream, and its data. A terminal has only stdout."""

    def __init__(self, write: Callable[[int, bytes], None], has_terminal: bool = False) -> None:
        self._write = write
        self._records = RecordParser()
        self._filtered: int | None = STDOUT if has_terminal else STDERR
        self._held = b""

    def feed(self, body: bytes) -> None:
        """Raises StreamError or ValueError."""
        for record in self._records.feed(body):
            told = message_in(record).get("data", {})
            stream = STDERR if told.get("type") == "STDERR" else STDOUT
            data = base64.b64decode(told.get("data", ""))
            if stream != self._filtered:
                self._write(stream, data)
                continue
            self._held += data
            while self._held.startswith(NOTICE) and b"\n" in self._held:
                self._held = self._held.partition(b"\n")[2]
            if not NOTICE.startswith(self._held[: len(NOTICE)]) or len(self._held) > LONGEST_NOTICE:
                self.flush()

    def flush(self) -> None:
        """Write what is held back, and filter nothing from now on."""
        stream, self._filtered = self._filtered, None
        if stream and self._held:
            self._write(stream, self._held)
