"""Decides when the framework sends UPDATE_FRAMEWORK, with its current roles and settings.

The roles change when services are added, updated or removed. `FrameworkScheduler` asks at the end
of each step whether the call is due. The call is sent after each subscription, after each change,
and again after a failure.
"""

from holdfast.core.framework.config import Framework

RETRY_SECONDS = 1.0
"""How long after a failure the call is repeated."""

LATE_SECONDS = 120.0
"""For how long a call without a response may still reach the master. Such a late call would undo
the roles that were sent in the meantime. So the call is sent once more after this time."""


class FrameworkRegistration:
    """The roles and settings that the master has last received."""

    def __init__(self) -> None:
        self._last_sent: tuple[Framework, tuple[str, ...]] | None = None
        """The settings and roles of the last call. None if the master may have other values."""
        self._not_before = 0.0
        """The earliest time for the next call."""
        self._resend_at: float | None = None
        """When the call is sent once more because of `LATE_SECONDS`. None if that is not needed."""

    def on_subscribed(self) -> None:
        self._last_sent = None
        self._resend_at = None

    def on_call_failed(self, may_still_arrive: bool, now: float) -> None:
        """Schedule the repetition of an UPDATE_FRAMEWORK that has failed."""
        self._last_sent = None
        self._not_before = now + RETRY_SECONDS
        if may_still_arrive:
            self._resend_at = now + LATE_SECONDS

    def try_register_update(self, config: Framework, roles: tuple[str, ...], now: float) -> bool:
        """Return whether UPDATE_FRAMEWORK is due with these values. If so, record it as sent."""
        if self._resend_at is not None and now >= self._resend_at:
            self._last_sent = None
            self._resend_at = None
        if (config, roles) == self._last_sent or now < self._not_before:
            return False
        self._last_sent = config, roles
        return True
