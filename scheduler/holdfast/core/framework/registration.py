"""Decides when the master is told the roles and the settings of the framework."""

from holdfast.core.framework.config import Framework

UPDATE_AGAIN_SECONDS = 1.0
LATE_SECONDS = 120.0
"""After which no call arrives any more that was given up: an UPDATE_FRAMEWORK that came late would
take back the roles that were told meanwhile, so it is told once more then."""


class Registration:
    """Remembers what the master was told."""

    def __init__(self) -> None:
        self._told: tuple[Framework, tuple[str, ...]] | None = None
        self._tell_at = 0.0
        self._surely_at: float | None = None

    def subscribed(self) -> None:
        self._told = self._surely_at = None

    def failed(self, may_arrive: bool, now: float) -> None:
        """The last UPDATE_FRAMEWORK has failed."""
        self._told = None
        self._tell_at = now + UPDATE_AGAIN_SECONDS
        if may_arrive:
            self._surely_at = now + LATE_SECONDS

    def tells(self, config: Framework, roles: tuple[str, ...], now: float) -> bool:
        """Return whether UPDATE_FRAMEWORK is sent now, and note that."""
        if self._surely_at is not None and now >= self._surely_at:
            self._told = self._surely_at = None
        if (config, roles) == self._told or now < self._tell_at:
            return False
        self._told = config, roles
        return True
