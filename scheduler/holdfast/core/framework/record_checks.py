"""Tracks whether all services have checked their records against Mesos.

The records in ZooKeeper can be outdated, as after a restore of ZooKeeper from a snapshot. So after
a subscription, each service searches for tasks and reservations that its records lack. It
reconciles its tasks, and waits briefly for the first offers. A service whose search is complete and
has found nothing *confirms* its records.

If all services confirm their records, a standby scheduler that takes over can skip the wait for
offers. `FrameworkScheduler` reads the result from here, without asking each service.
"""

from collections.abc import Iterable
from math import inf

from holdfast.core.records.unrecorded import UnrecordedSearch


class RecordChecks:
    """The set of services that cannot confirm their records. It is usually empty."""

    def __init__(self) -> None:
        self._unconfirmed: dict[str, float] = {}
        """By the name of such a service, when its wait for offers ends; `inf` for no such time."""

    def mark_unconfirmed(self, names: Iterable[str]) -> None:
        """Count these services as unconfirmed until their next `update`."""
        self._unconfirmed |= dict.fromkeys(names, inf)

    def update(self, name: str, search: UnrecordedSearch) -> None:
        """Record the state of a service's search, after the service has processed its events."""
        if search.can_confirm_records:
            self.forget(name)
        else:
            self._unconfirmed[name] = search.wakes_at  # when its wait for offers ends

    def forget(self, name: str) -> None:
        self._unconfirmed.pop(name, None)

    @property
    def are_all_confirmed(self) -> bool:
        return not self._unconfirmed

    def wakes_at(self, now: float) -> float:
        """Return the first time after `now` at which a wait for offers ends; `inf` for none."""
        return min(
            (ends_at for ends_at in self._unconfirmed.values() if ends_at > now), default=inf
        )
