"""Limits how many services deploy for the first time at once.

Two services that grow into a cluster which has room for one could each hold half of what they need.
"""

from holdfast.core.effects import Log, Revive
from holdfast.core.framework.outbox import FrameworkOutbox
from holdfast.core.framework.services import Services
from holdfast.core.records.load import Stored

SELECTED_PATH = "selected"


class OfferDiscipline:
    """Remembers whose turn it is. A service keeps its turn until it is deployed."""

    def __init__(self, services: Services, limit: int, stored: Stored) -> None:
        """`limit` 0 is none."""
        self._services, self._limit = services, limit
        self._selected: list[str] = list(stored.get(SELECTED_PATH, {}).get("services", ()))
        self._growing: set[str] | None = None
        self.held = frozenset(filter(self.holds, services.growing))

    def step(self, out: FrameworkOutbox, subscribed: bool) -> None:
        """Give the free turns to the services that have waited longest."""
        services, before = self._services, self._selected
        if services.growing == self._growing:
            return
        growing = self._growing = set(services.growing)
        going_on = [name for name in before if name in growing] if self._limit else []
        free = max(0, self._limit - len(going_on))
        chosen = services.in_order(growing.difference(going_on))[:free]
        self._selected = going_on + chosen
        for name in chosen:
            out.effects.append(Log("its deployment starts", name))
            if subscribed:  # what was offered to it until now was declined
                out.call(Revive(services[name].roles), name)
        if self._selected != before:
            out.writes[SELECTED_PATH] = {"services": self._selected}
        self.held = frozenset(filter(self.holds, growing))

    def holds(self, name: str) -> bool:
        """Return whether the service is to wait for its turn."""
        return bool(self._limit) and self._services[name].grows and name not in self._selected
