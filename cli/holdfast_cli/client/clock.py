"""The time by the scheduler's clock, which dates all in its answers. This machine's may differ."""

import time

LEAST_SECONDS = 10.0
"""A smaller difference may be the way of the answer, and its whole seconds."""

_ahead = 0.0


def note(date: str | None) -> None:
    """Take the header `Date` of an answer. Without a valid one, this machine's clock counts."""
    from email.utils import mktime_tz, parsedate_tz

    global _ahead
    parts = parsedate_tz(date) if date else None
    ahead = mktime_tz(parts) - time.time() if parts and parts[0] < 10_000 else 0.0
    _ahead = ahead if abs(ahead) >= LEAST_SECONDS else 0.0


def now() -> float:
    """Return the seconds since the epoch."""
    return time.time() + _ahead
