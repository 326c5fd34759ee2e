"""Tells the core when what it hears from the master may be old, or the master has not heard it."""

from holdfast.core import events as ev

GAP_SECONDS = 0.5
"""A long backlog is over only after so long without one: the master sends it with gaps."""


class Backlog:
    """Joins the delays of one step after another."""

    def __init__(self) -> None:
        self.since: float | None = None
        """When the present one began."""
        self._last_seen = 0.0

    def step(self, delayed_since: float | None, now: float) -> list[ev.Event]:
        """Return what to tell the core in a step that has this sign of a delay, or none."""
        if delayed_since is not None:
            self.since = min(delayed_since, now if self.since is None else self.since)
            self._last_seen = now
        elif self.since is not None:
            gap = min(GAP_SECONDS, (self._last_seen - self.since) / 2)
            self.since = self.since if now - self._last_seen < gap else None
        return [] if self.since is None else [ev.Backlog(self.since, now)]
