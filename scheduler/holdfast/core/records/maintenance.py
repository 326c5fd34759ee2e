"""The records of machines under maintenance: accepted Mesos windows, and cordoned hosts.

Maintenance begins in one of two ways. Mesos announces a window with an inverse offer, and the
scheduler stores a `MaintenanceWindow` if it accepts. Or an operator closes a host with a command,
and the scheduler stores a `Cordon`. All times are in seconds since the epoch.
"""

from dataclasses import dataclass, replace

from holdfast.codec import Codec

LEAD_SECONDS = 300.0
"""An agent already counts as going down for this long before its window begins."""


@dataclass(frozen=True, slots=True)
class MaintenanceWindow:
    """A period in which an agent may be taken down."""

    agent_id: str
    start: float
    end: float | None
    """None if the operator has given the window no duration."""

    def is_active_or_imminent(self, now: float) -> bool:
        """Return whether the agent may be down now, or within the next `LEAD_SECONDS`."""
        return self.start - LEAD_SECONDS <= now and not self.is_over(now)

    def is_over(self, now: float) -> bool:
        """Return whether the window has ended."""
        return self.end is not None and self.end <= now

    def extended_if_over(self, now: float) -> MaintenanceWindow:
        """Return the window without an end if its end has passed, and otherwise unchanged.

        Use this while Mesos still lists the maintenance. The machine may then still be taken down,
        or stay away for longer than planned.
        """
        return replace(self, end=None) if self.is_over(now) else self

    def overlaps(self, other: MaintenanceWindow) -> bool:
        ends_before_other = self.end is not None and self.end <= other.start
        begins_after_other = other.end is not None and other.end <= self.start
        return not ends_before_other and not begins_after_other


@dataclass(frozen=True, slots=True)
class InverseOfferAnswer:
    """The scheduler's last answer to an agent's inverse offer. It is not stored."""

    window: MaintenanceWindow
    """The window that the inverse offer has asked for."""
    hostname: str
    """The hostname of the agent."""
    refusal: str
    """Why the scheduler has declined; "" if it has accepted."""


@dataclass(frozen=True, slots=True)
class Cordon:
    """A host that an operator has closed. Its instances are stopped, and nothing starts there."""

    hostname: str
    at: float
    """When the operator closed the host."""


WINDOW_CODEC = Codec(MaintenanceWindow)
"""Converts a `MaintenanceWindow` to JSON and back."""

CORDON_CODEC = Codec(Cordon)
"""Converts a `Cordon` to JSON and back."""
