"""Queues the events of each service, and decides which services take a step.

Each service has a *core*, which processes the service's events and makes its decisions in *steps*.
One step of the framework runs the steps of several cores. A service is *woken*, which means that
its step is due, when it gets an event, when it has work left, or at the latest after a few seconds.

A step of the framework must stay short, also with hundreds of services. So it does a limited amount
of work. The services that it does not reach go first in the next step. Each service gets its events
in the order of their arrival.
"""

from collections.abc import Iterable, Iterator
from math import inf

from holdfast.core import events as ev
from holdfast.core.framework.recipients import EventRecipients
from holdfast.core.framework.service import HostedService
from holdfast.core.framework.services import HostedServices
from holdfast.core.pacing import SLICE, Alarms

STEP_SECONDS = 1.0
"""How long after its last step a service without events takes the next step."""

FEW_SERVICES = 20
"""Up to this many services, no work is saved: an event that names no service wakes all of them, and
each service steps every `STEP_SECONDS`."""

QUIET_SECONDS = 4.0
"""Replaces `STEP_SECONDS` for a *quiet* service: one of many, whose instances all run and which has
nothing to do. It must stay below `PAUSE_SECONDS` in `tasks/readiness.py`, because a core that has
not stepped for that long assumes that it has missed events."""

ROUNDING_SECONDS = 1e-6
"""A step is scheduled this much earlier, so that a rounding error cannot delay it by a tick."""

MAX_WORK = 2 * SLICE
"""After this much work, a step of the framework starts no further core. The unit is about the cost
of processing one status update."""

WORK_PER_CORE_STEP = 8
"""The fixed cost of stepping one core, in the same unit."""


class Inboxes:
    """The event queues of all services, and the schedule of their steps. Keys are service names."""

    def __init__(self, services: HostedServices, hosts_many: bool) -> None:
        self._hosts_many = hosts_many
        """Whether services can be added. If not, the single service gets every event."""
        self._services = services
        self._recipients = EventRecipients(services)
        """Finds the services that an event about an agent, offer, volume or task concerns."""
        self._events: dict[str, list[ev.Event]] = {}
        """The events that wait for each service's next step."""
        self._woken: set[str] = set()
        """The services that have become due since the last call of `take_due_steps`."""
        self._run_queue: dict[str, None] = {}
        """The due services in the order in which they will step. The dict is an ordered set."""
        self._urgent: set[str] = set()
        """The services that step regardless of `MAX_WORK`, because they have a command. The command
        was just checked to harm no other service, and that check would be outdated after a wait."""
        self._with_queued_offers: set[str] = set()
        """The services whose waiting events include offers."""
        self._quiet: set[str] = set()
        """The services that step only every `QUIET_SECONDS`."""
        self._alarms = Alarms()
        """When each service takes its next step if no event wakes it."""

    @property
    def has_due_services(self) -> bool:
        """Whether any service needs a step immediately."""
        return bool(self._run_queue or self._woken)

    @property
    def due_services(self) -> Iterable[str]:
        """The services that need a step immediately."""
        return (*self._run_queue, *self._woken)

    def put(self, name: str, event: ev.Event, urgent: bool = False) -> None:
        """Queue the event for one service, and wake the service.

        If `urgent`, the service steps in the current step of the framework, however long that gets.
        """
        self._events.setdefault(name, []).append(event)
        self._woken.add(name)
        if self._hosts_many and isinstance(event, ev.OffersReceived):
            self._with_queued_offers.add(name)
            self._recipients.on_offers(name, event.offers)
        if urgent:
            self._urgent.add(name)

    def distribute(self, event: ev.Event) -> None:
        """Queue an event that names no service.

        With few services, the event wakes all of them. With many, it goes only to the services that
        it can concern, and it wakes only the services that must react immediately.
        """
        services = self._services
        recipients = self._recipients
        if len(services) <= FEW_SERVICES:
            self._put_and_wake(services, event)
            return
        match event:
            case ev.Tick():
                pass  # the alarms wake the services
            case ev.ChecksReported():
                for name, part in recipients.split_check_reports(event):
                    self.put(name, part)
            case ev.VolumesMeasured():
                for name, part in recipients.split_volume_reports(event):
                    self.put(name, part)
            case ev.ProgressReported() | ev.FetchErrorRead():
                self._put_and_wake([services.owner_of(event.task_id)], event)
            case ev.OfferRescinded(offer_id):
                self._put_and_wake([recipients.holder_of_offer(offer_id)], event)
            case ev.AgentFailed():
                self._distribute_failure(event)
            # An agent has said what it supports. A quiet service has nothing to launch, so it can
            # wait.
            case ev.AgentInspected():
                self._put_without_waking(services, event)
                self._woken.update(services.keys() - self._quiet)
            case ev.QuotasReceived():
                self._put_without_waking(services, event)
            case _:
                self._put_and_wake(services, event)

    def _distribute_failure(self, event: ev.AgentFailed) -> None:
        """Queue Mesos' FAILURE event, which reports an exited executor or a lost agent."""
        if event.executor_id is not None:
            executor_owners = self._services.with_id_prefix_of(event.executor_id)
            if executor_owners:
                self._put_and_wake(executor_owners, event)
                return
        names = self._recipients.concerned_by_agent(event.agent_id)
        self._put_without_waking(names, event)
        # Only a service with a reservation on the agent must react immediately.
        ledgers = self._services.ledgers
        self._woken.update(
            name for name in names if ledgers[name].index.has_reservation_on(event.agent_id)
        )

    def _put_and_wake(self, names: Iterable[str | None], event: ev.Event) -> None:
        for name in names:
            if name:
                self.put(name, event)

    def _put_without_waking(self, names: Iterable[str], event: ev.Event) -> None:
        for name in names:
            self._events.setdefault(name, []).append(event)

    def take_due_steps(self, now: float) -> Iterator[tuple[HostedService, list[ev.Event]]]:
        """Yield each service that steps in this step of the framework, with its events.

        The caller must step a service before it asks for the next one, so that the work is counted.
        """
        self._woken.update(self._alarms.take_due(now))
        self._run_queue.update(dict.fromkeys(self._services.oldest_first(self._woken)))
        self._woken = set()
        urgent = self._urgent
        self._urgent = set()
        work = 0
        for name in list(self._run_queue):
            if name in urgent or self._fits_into_step(name, work):
                service = self._services[name]
                yield service, self.take(name)
                work += WORK_PER_CORE_STEP + service.core.last_step_work

    def _fits_into_step(self, name: str, work_so_far: int) -> bool:
        """Return whether the framework's current step has room for a step of this service."""
        if work_so_far >= MAX_WORK:
            return False
        if work_so_far <= MAX_WORK // 2 or len(self._services) <= FEW_SERVICES:
            return True
        # The step is more than half full. A new service with offers may launch enough to fill a
        # step by itself, so it waits for the next one.
        service = self._services[name]
        return not (self._has_offers(service) and service.is_in_first_deployment)

    def _has_offers(self, service: HostedService) -> bool:
        """Return whether the service has unanswered offers, in its inbox or in its core."""
        return service.name in self._with_queued_offers or service.core.has_unanswered_offers

    def take(self, name: str) -> list[ev.Event]:
        """Remove and return the service's events. The service is then no longer due."""
        self._run_queue.pop(name, None)
        self._woken.discard(name)
        self._with_queued_offers.discard(name)
        return self._events.pop(name, [])

    def has_events(self, name: str) -> bool:
        return name in self._events

    def schedule_next_step(self, service: HostedService) -> None:
        """Set the time of the service's next step. Call this after each change of the service."""
        name = service.name
        is_quiet = len(self._services) > FEW_SERVICES and service.core.is_quiet
        if is_quiet:
            self._quiet.add(name)
        else:
            self._quiet.discard(name)
        self._recipients.refresh(service, self._has_offers(service))
        interval = QUIET_SECONDS if is_quiet else STEP_SECONDS
        self._alarms.set(name, service.last_step_at + interval - ROUNDING_SECONDS)
        if service.core.has_unfinished_work:
            self._woken.add(name)

    def forget(self, name: str) -> None:
        """Drop the events and the schedule of a removed service."""
        self.take(name)
        self._recipients.forget(name)
        self._quiet.discard(name)
        self._alarms.set(name, inf)
