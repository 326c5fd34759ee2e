"""Record of former replacements, which limits and disasters depend on."""

from dataclasses import dataclass, replace

from holdfast.codec import Codec

HOUR = 3600.0


@dataclass(frozen=True, slots=True)
class ReplacementHistory:
    """`replacements` are the times (seconds since the epoch) of those by policy in the last hour
    and of the last one; `disaster` since when there is one, `ended` when the last was over."""

    replacements: tuple[float, ...] = ()
    disaster: float | None = None
    ended: float | None = None

    def with_replacement(self, now: float) -> "ReplacementHistory":
        recent = tuple(time for time in self.replacements if now - time < HOUR)
        return replace(self, replacements=(*recent, now))


HISTORY = Codec(ReplacementHistory)
