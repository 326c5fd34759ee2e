"""The records of machines under maintenance: accepted windows, and hosts an operator closed."""

from dataclasses import dataclass, replace

from holdfast.codec import Codec

LEAD_SECONDS = 300.0
"""For so long before its window begins an agent counts as going down."""


@dataclass(frozen=True, slots=True)
class Window:
    """The master was told that the agent may be taken down from `start` to `end`.

    Seconds since the epoch; no `end` when the operator named no duration.
    """

    agent_id: str
    start: float
    end: float | None

    def going(self, now: float) -> bool:
        """Return whether the agent is down with our consent, or about to be."""
        return self.start - LEAD_SECONDS <= now and not self.over(now)

    def over(self, now: float) -> bool:
        return self.end is not None and self.end <= now

    def while_listed(self, now: float) -> "Window":
        """Return the same without an end once that has passed: the machine may still be taken down,
        or be away for longer than planned."""
        return replace(self, end=None) if self.over(now) else self

    def overlaps(self, other: "Window") -> bool:
        before = self.end is not None and self.end <= other.start
        after = other.end is not None and other.end <= self.start
        return not before and not after


@dataclass(frozen=True, slots=True)
class Answered:
    """What the master was told last about an agent; `refusal` is empty when it was yes."""

    window: Window
    hostname: str
    refusal: str


@dataclass(frozen=True, slots=True)
class Cordon:
    """An operator services the host since `at`: what is there is stopped, nothing starts there."""

    hostname: str
    at: float


WINDOW = Codec(Window)
CORDON = Codec(Cordon)
