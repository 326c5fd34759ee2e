"""The log of the scheduler: one line an event, on standard error."""

import contextlib
import logging
import sys
import time
from collections.abc import MutableMapping
from typing import Any, TextIO, cast

import structlog

from holdfast.printable import printable


class PatientStream:
    """A stream that loses what cannot be written, as when its disk is full or its reader gone."""

    def __init__(self, stream: TextIO) -> None:
        self._stream = stream

    def write(self, text: str) -> int:
        with contextlib.suppress(OSError):  # there is nowhere left to tell of it
            self._stream.write(text)
        return len(text)

    def flush(self) -> None:
        with contextlib.suppress(OSError):
            self._stream.flush()

    def __getattr__(self, name: str) -> Any:
        return getattr(self._stream, name)


def log_to_stderr() -> None:
    """Log to where Marathon and systemd collect it; whatever becomes of that ends nothing."""
    sys.stderr = cast(TextIO, PatientStream(sys.stderr))
    structlog.configure(
        processors=[
            _one_line,
            structlog.processors.add_log_level,
            structlog.processors.TimeStamper(fmt="iso", utc=True),
            structlog.dev.ConsoleRenderer(
                colors=sys.stderr.isatty(),
                pad_event_to=0,
                # The default shows variables too where `rich` is installed; secrets are in some.
                exception_formatter=structlog.dev.plain_traceback,
            ),
        ],
        logger_factory=structlog.PrintLoggerFactory(sys.stderr),
    )
    lines = logging.Formatter(f"%(asctime)s {logging.BASIC_FORMAT}", "%Y-%m-%dT%H:%M:%SZ")
    lines.converter = time.gmtime
    handler = logging.StreamHandler(sys.stderr)
    handler.setFormatter(lines)
    logging.basicConfig(level=logging.WARNING, handlers=[handler])


def _one_line(_logger: Any, _level: str, event: MutableMapping[str, Any]) -> Any:
    """Escape and shorten texts: agents, tasks and callers of the API have a say in them."""
    for name, value in event.items():
        if isinstance(value, str):
            event[name] = printable(value)
    return event


class SparingLog:
    """Warnings that others can cause: at most so many lines in so many seconds."""

    def __init__(self, log: Any, lines: int, seconds: float) -> None:
        self._log = log
        self._lines = lines
        self._seconds = seconds
        self._until = 0.0
        self._count = 0

    def warning(self, text: str, **values: Any) -> None:
        """Log it, or count it as left out; the next line that is logged tells how many were."""
        now = time.monotonic()
        if now >= self._until:
            left_out = self._count - self._lines
            if left_out > 0:
                values["left_out_before"] = left_out
            self._until, self._count = now + self._seconds, 0
        self._count += 1
        if self._count <= self._lines:
            self._log.warning(text, **values)
