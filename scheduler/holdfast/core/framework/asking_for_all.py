"""Lets one service ask for all tasks in place of all: the master's answer covers each service."""

from holdfast.core import effects as ef
from holdfast.core.framework.inboxes import FEW
from holdfast.core.framework.service import HostedService
from holdfast.core.framework.services import Services
from holdfast.core.framework.strays import StrayTasks

FOR_ALL = ef.Reconcile(())
"""The question for all tasks of the framework."""


class AskingForAll:
    def __init__(self, services: Services, strays: StrayTasks, period: float) -> None:
        self._services, self._strays, self._period = services, strays, period
        self._asked: float | None = None
        """When the master was last asked in this subscription."""
        self.yet_to_ask: set[str] = set()
        """The services whose first question in this subscription is still to come."""

    def subscribed(self) -> None:
        self._asked, self.yet_to_ask = None, set(self._services)

    def without_repetition(self, name: str, effects: list[ef.Effect]) -> list[ef.Effect]:
        """Leave out the first question of the service, if another service has asked already."""
        if name not in self.yet_to_ask or FOR_ALL not in effects:
            return effects
        self.yet_to_ask.remove(name)
        return [each for each in effects if self._asked is None or each != FOR_ALL]

    def sends(self, service: HostedService) -> bool:
        """Of many services only one asks in a period, unless a stray task may be a new one's."""
        is_due = self._asked is None or service.stepped - self._asked >= self._period
        if is_due or len(self._services) <= FEW or self._strays.may_belong_to(service.ledger):
            self._asked = service.stepped
            return True
        return False

    def failed(self) -> list[str]:
        """The question has failed. Return the services that wait for its answer."""
        waiting = [n for n, its in self._services.ledgers.items() if its.observed.unrecorded.asks]
        if waiting:
            self._asked = None
        return waiting
