"""Holds the events of each service until its step, and tells whose step is due.

A step of the framework does a limited amount of work. The services that are left go first in the
next one. Each gets its events in their order.
"""

from collections.abc import Iterable, Iterator
from math import inf

from holdfast.core import events as ev
from holdfast.core.framework.recipients import Recipients
from holdfast.core.framework.service import HostedService
from holdfast.core.framework.services import Services
from holdfast.core.pacing import SLICE, Alarms

STEP_SECONDS = 1.0
"""How long a service to which nothing happens is left alone."""

FEW = 20
QUIET_SECONDS = 4.0
"""Of more services than a few, a quiet one is left alone for so long. That is less than
`PAUSE_SECONDS`, after which a core assumes that it has missed something."""

ROUNDING_SECONDS = 1e-6

MOST_WORK = 2 * SLICE
WORK_OF_A_STEP = 8
"""In the units of `Core.work`: what a step of the framework does, and what each core adds."""


class Inboxes:
    """Those of all services."""

    def __init__(self, services: Services, many: bool) -> None:
        """Only to a framework of `many` can services be added."""
        self._many = many
        self._services = services
        self._recipients = Recipients(services)
        self._events: dict[str, list[ev.Event]] = {}
        self._woken: set[str] = set()
        self._ordered: set[str] = set()
        """Those with a command. It was checked against other services, so it must not wait."""
        self._offered: set[str] = set()
        """Those whose events have offers."""
        self._left: dict[str, None] = {}
        self._quiet: set[str] = set()
        self._alarms = Alarms()

    @property
    def unfinished(self) -> bool:
        """Whether a service wants a step at once."""
        return bool(self._left or self._woken)

    @property
    def due(self) -> Iterable[str]:
        """The services that want a step at once."""
        return (*self._left, *self._woken)

    def put(self, name: str, event: ev.Event, at_once: bool = False) -> None:
        """Give the event to that service; `at_once` in this step, however long that gets."""
        self._events.setdefault(name, []).append(event)
        self._woken.add(name)
        if self._many and isinstance(event, ev.OffersReceived):
            self._offered.add(name)
            self._recipients.offered(name, event.offers)
        if at_once:
            self._ordered.add(name)

    def put_all(self, event: ev.Event) -> None:
        """Give the event to all. Of many services, it wakes only those that it can concern."""
        services, recipients = self._services, self._recipients
        match event:
            case _ if len(services) <= FEW:
                self._wake(services, event)
            case ev.Tick():
                pass
            case ev.ChecksReported():
                for name, part in recipients.of_checks(event):
                    self.put(name, part)
            case ev.VolumesMeasured():
                for name, part in recipients.of_volumes(event):
                    self.put(name, part)
            case ev.ProgressReported() | ev.FetchErrorRead():
                self._wake([services.owner_of(event.task_id)], event)
            case ev.OfferRescinded(offer_id):
                self._wake([recipients.of_offer(offer_id)], event)
            case ev.AgentFailed(_, str(executor_id)) if named := services.named_by(executor_id):
                self._wake(named, event)
            case ev.AgentFailed(agent_id):
                names = recipients.of_agent(agent_id)
                self._leave(names, event)
                self._woken.update(
                    n for n in names if services.ledgers[n].index.has_any_on(agent_id)
                )
            case ev.AgentInspected():
                self._leave(services, event)
                self._woken.update(services.keys() - self._quiet)
            case ev.QuotasTold():
                self._leave(services, event)
            case _:
                self._wake(services, event)

    def _wake(self, names: Iterable[str | None], event: ev.Event) -> None:
        for name in filter(None, names):
            self.put(name, event)

    def _leave(self, names: Iterable[str], event: ev.Event) -> None:
        """Have the event wait for the next step of each."""
        for name in names:
            self._events.setdefault(name, []).append(event)

    def turns(self, now: float) -> Iterator[tuple[HostedService, list[ev.Event]]]:
        """Yield the services that make a step now, each with its events."""
        self._woken.update(self._alarms.due(now))
        self._left.update(dict.fromkeys(self._services.in_order(self._woken)))
        self._woken, ordered, self._ordered = set(), self._ordered, set()
        work = 0
        for name in list(self._left):
            if name in ordered or (work < MOST_WORK and not self._is_too_much(name, work)):
                service = self._services[name]
                yield service, self.take(name)
                work += WORK_OF_A_STEP + service.core.work

    def _is_too_much(self, name: str, work: int) -> bool:
        """The launches of a deployment can fill a step by themselves."""
        service = self._services[name]
        has_offers = name in self._offered or service.core.has_offers
        return work > MOST_WORK // 2 and len(self._services) > FEW and has_offers and service.grows

    def take(self, name: str) -> list[ev.Event]:
        """Return the events for a step of that service, and forget them."""
        self._left.pop(name, None)
        self._woken.discard(name)
        self._offered.discard(name)
        return self._events.pop(name, [])

    def has_events(self, name: str) -> bool:
        return name in self._events

    def note(self, service: HostedService) -> None:
        """Take in when the service wants its next step."""
        name, is_quiet = service.name, len(self._services) > FEW and service.core.is_quiet
        (self._quiet.add if is_quiet else self._quiet.discard)(name)
        self._recipients.note(service, name in self._offered or service.core.has_offers)
        pause = QUIET_SECONDS if is_quiet else STEP_SECONDS
        self._alarms.set(name, service.stepped + pause - ROUNDING_SECONDS)
        if service.core.unfinished:
            self._woken.add(name)

    def forget(self, name: str) -> None:
        """The service is gone."""
        self.take(name)
        self._recipients.forget(name)
        self._quiet.discard(name)
        self._alarms.set(name, inf)
