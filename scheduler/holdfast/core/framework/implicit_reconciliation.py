"""Keeps the services of a framework from each sending the same implicit reconciliation.

An implicit reconciliation is a RECONCILE call without tasks. The master answers with the status of
every task of the framework, so one call serves all services. But each service decides on its own
when to reconcile: after each subscription, and then periodically. This module drops the redundant
calls. `cores.py` asks it about each service's first call, and `outbox.py` about every call.
"""

from holdfast.core import effects as ef
from holdfast.core.framework.inboxes import FEW_SERVICES
from holdfast.core.framework.service import HostedService
from holdfast.core.framework.services import HostedServices
from holdfast.core.framework.strays import StrayTasks

IMPLICIT_RECONCILE = ef.Reconcile(())
"""The RECONCILE call without tasks, which asks for all tasks of the framework."""


class ImplicitReconciliation:
    """The filter for the implicit reconciliations that the services want to send."""

    def __init__(self, services: HostedServices, strays: StrayTasks, period_seconds: float) -> None:
        self._services = services
        self._strays = strays
        """The reported tasks that belong to no service."""
        self._period_seconds = period_seconds
        """The time between two periodic reconciliations."""
        self._last_sent_at: float | None = None
        """When the last call was sent. None if this subscription has none yet, or it has failed."""
        self._services_yet_to_ask: set[str] = set()
        """The services that have not made their first call in this subscription."""

    def on_subscribed(self) -> None:
        self._last_sent_at = None
        self._services_yet_to_ask = set(self._services)

    def on_service_removed(self, name: str) -> None:
        self._services_yet_to_ask.discard(name)

    def drop_redundant_first_call(self, name: str, effects: list[ef.Effect]) -> list[ef.Effect]:
        """Return the effects of the service `name`, perhaps without the implicit reconciliation.

        The service's first call of a subscription is dropped if another service has sent one.
        """
        if name not in self._services_yet_to_ask or IMPLICIT_RECONCILE not in effects:
            return effects
        self._services_yet_to_ask.remove(name)
        if self._last_sent_at is None:
            return effects
        return [effect for effect in effects if effect != IMPLICIT_RECONCILE]

    def try_register_call(self, service: HostedService) -> bool:
        """Return whether the service's call may be sent. If so, record it as sent.

        With few services every call is sent. With many, one call in each period is enough. The
        exception is a service whose prefix is in the id of a *stray* task, which no service has
        claimed. That status may have arrived before the service was added, so it is needed again.
        """
        now = service.last_step_at
        is_due = self._last_sent_at is None or now - self._last_sent_at >= self._period_seconds
        has_few_services = len(self._services) <= FEW_SERVICES
        if is_due or has_few_services or self._strays.may_belong_to(service.ledger):
            self._last_sent_at = now
            return True
        return False

    def on_call_failed(self) -> list[str]:
        """Return the services that wait for the answer to the failed call, and allow a new call.

        These services start nothing until they know of all tasks that their records may lack.
        """
        waiting_services = [
            name
            for name, ledger in self._services.ledgers.items()
            if ledger.observed.unrecorded.awaits_reconciliation
        ]
        if waiting_services:
            self._last_sent_at = None
        return waiting_services
