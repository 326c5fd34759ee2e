"""Limits how many services are in their first deployment at the same time.

Suppose two new services deploy into a cluster that has room for only one. Each could reserve half
of what it needs, and neither would finish. With a limit, only the *selected* services get offers
for their first deployment. The other new services wait, and are selected in the order in which they
were added. A service stays selected until it is deployed or uninstalled, also across a restart of
the scheduler. Services that are already deployed are never held back.
"""

from holdfast.core.effects import Log, Revive
from holdfast.core.framework.outbox import FrameworkOutbox
from holdfast.core.framework.services import HostedServices
from holdfast.core.records.load import Stored

SELECTED_PATH = "selected"
"""The path of the record with the names of the selected services."""


class OfferDiscipline:
    """The selection of the new services that may use offers."""

    def __init__(self, services: HostedServices, limit: int, stored: Stored) -> None:
        self._services = services
        self._limit = limit
        """How many services may be selected at once. 0 means no limit: no service waits."""
        self._selected: list[str] = list(stored.get(SELECTED_PATH, {}).get("services", ()))
        """The names of the selected services. Empty if there is no limit."""
        self._last_deploying: set[str] | None = None
        """The services that were in their first deployment at the last step. None before that."""
        self.waiting_services = frozenset(filter(self.must_wait, services.in_first_deployment))
        """The names of the new services that wait to be selected."""

    def step(self, outbox: FrameworkOutbox, subscribed: bool) -> None:
        """Drop the services that have finished from the selection, and fill the free slots."""
        services = self._services
        if services.in_first_deployment == self._last_deploying:
            return
        deploying = set(services.in_first_deployment)
        self._last_deploying = deploying

        previously_selected = self._selected
        still_selected = []
        if self._limit:
            still_selected = [name for name in previously_selected if name in deploying]
        free_slots = max(0, self._limit - len(still_selected))
        newly_selected = services.oldest_first(deploying.difference(still_selected))[:free_slots]
        self._selected = still_selected + newly_selected

        for name in newly_selected:
            outbox.effects.append(Log("its deployment starts", name))
            if subscribed:  # the offers for its roles have been declined so far
                outbox.add_call(Revive(services[name].roles), name)
        if self._selected != previously_selected:
            outbox.writes[SELECTED_PATH] = {"services": self._selected}
        self.waiting_services = frozenset(filter(self.must_wait, deploying))

    def must_wait(self, name: str) -> bool:
        """Return whether the service gets no offers, because it is new and not selected."""
        if not self._limit:
            return False
        return self._services[name].is_in_first_deployment and name not in self._selected
