"""The stored history of automatic replacements and of disasters.

A service's replacement policy may replace an instance whose agent is lost: the instance then starts
elsewhere with empty volumes. The policy limits how often this happens. It also pauses during a
disaster, when so many instances are lost at once that a network fault is the likely cause.
`core/recovery/` reads this record, which is stored so that the limits survive a restart.

Times are in seconds since the epoch.
"""

from dataclasses import dataclass, replace

from holdfast.codec import Codec

HISTORY_PATH = "recovery"
"""The path of the record among the service's records in ZooKeeper."""

HOUR = 3600.0
"""The period, in seconds, for which replacements are remembered."""


@dataclass(frozen=True, slots=True)
class ReplacementHistory:
    """The recent automatic replacements of a service, and its last disaster."""

    replacements: tuple[float, ...] = ()
    """The time of the last automatic replacement, and of the others in the hour before it."""
    disaster: float | None = None
    """When the present disaster began; None if there is none."""
    ended: float | None = None
    """When the last disaster ended; None if none has ended."""

    def with_replacement(self, now: float) -> ReplacementHistory:
        """Return the history with a replacement at `now`, and without those older than an hour."""
        recent = tuple(time for time in self.replacements if now - time < HOUR)
        return replace(self, replacements=(*recent, now))


REPLACEMENT_HISTORY_CODEC = Codec(ReplacementHistory)
"""Converts a `ReplacementHistory` to JSON and back."""
