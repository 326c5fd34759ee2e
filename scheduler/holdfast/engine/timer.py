"""Collects durations, and summarizes them for the metrics API.

The summary has the fields of a Codahale (Dropwizard) timer, which dashboards for dcos-commons read.
"""

import threading
from collections import deque
from collections.abc import Sequence

MAX_SAMPLES = 1024
"""How many of the latest durations are kept."""

RATE_SECONDS = 60.0
"""The period over which `m1_rate` is computed."""


class Timer:
    """The latest durations of one kind of work. Thread-safe."""

    def __init__(self) -> None:
        self._lock = threading.Lock()
        self._count = 0
        """The number of all durations, including those that are no longer kept."""
        self._samples: deque[tuple[float, float]] = deque(maxlen=MAX_SAMPLES)
        """The latest samples, each as the time of its end and its duration in seconds."""

    def record(self, seconds: float, now: float) -> None:
        """Add a duration that ended at `now`."""
        with self._lock:
            self._count += 1
            self._samples.append((now, seconds))

    def snapshot(self, now: float) -> dict[str, float | int | str]:
        """Return the statistics. All of them except `count` cover only the kept samples."""
        with self._lock:
            count = self._count
            samples = list(self._samples)
        durations = sorted(seconds for _, seconds in samples)
        recent_count = sum(1 for ended_at, _ in samples if now - ended_at < RATE_SECONDS)
        return {
            "count": count,
            "max": durations[-1] if durations else 0.0,
            "mean": sum(durations) / len(durations) if durations else 0.0,
            "min": durations[0] if durations else 0.0,
            "p50": quantile(durations, 0.5),
            "p75": quantile(durations, 0.75),
            "p95": quantile(durations, 0.95),
            "p98": quantile(durations, 0.98),
            "p99": quantile(durations, 0.99),
            "p999": quantile(durations, 0.999),
            "m1_rate": recent_count / RATE_SECONDS,
            "duration_units": "seconds",
            "rate_units": "calls/second",
        }


def quantile(sorted_values: Sequence[float], share: float) -> float:
    """Return the value below which that share of the values lies, or 0 without values."""
    if not sorted_values:
        return 0.0
    index = min(len(sorted_values) - 1, int(len(sorted_values) * share))
    return sorted_values[index]
