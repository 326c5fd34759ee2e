"""Tracks backlogs: periods in which the scheduler's knowledge of the cluster may be outdated.

A backlog exists while events of the Mesos master wait unread, or while the master responds slowly.
The scheduler's core must know that, because it then postpones risky decisions, such as replacing an
instance. Before each step of the core, the engine passes its present sign of a delay to `Backlog`.
"""

from holdfast.core import events as ev

MAX_GAP_SECONDS = 0.5
"""The longest time without a sign of delay that still belongs to a backlog."""


class Backlog:
    """Joins the delays of consecutive steps into one period."""

    def __init__(self) -> None:
        self.since: float | None = None
        """When the present backlog began, or None without a backlog."""
        self._last_delay_at = 0.0
        """The time of the last step that had a sign of delay."""

    def update(self, delayed_since: float | None, now: float) -> list[ev.Event]:
        """Return a `Backlog` event for this step of the core, or no event without a backlog.

        `delayed_since` is when the present delay began, or None if this step shows no delay.

        The master sends a long backlog with gaps. So a backlog ends only after a gap of half its
        duration, or of MAX_GAP_SECONDS. For example, a backlog of 0.2 s ends after 0.1 s.
        """
        if delayed_since is not None:
            began = now if self.since is None else self.since
            self.since = min(delayed_since, began)
            self._last_delay_at = now
        elif self.since is not None:
            allowed_gap = min(MAX_GAP_SECONDS, (self._last_delay_at - self.since) / 2)
            if now - self._last_delay_at >= allowed_gap:
                self.since = None
        return [] if self.since is None else [ev.Backlog(self.since, now)]
