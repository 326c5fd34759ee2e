"""Steps the cores of all services, gives them commands, and collects their effects."""

from collections.abc import Iterable, Sequence

from holdfast.core import effects as ef
from holdfast.core import events as ev
from holdfast.core import orders as od
from holdfast.core.drills.runner import DrillRunner
from holdfast.core.errors import Outcome
from holdfast.core.framework.asking_for_all import AskingForAll
from holdfast.core.framework.guard import (
    kept_for_others,
)
from holdfast.core.framework.inboxes import Inboxes
from holdfast.core.framework.outbox import FrameworkOutbox
from holdfast.core.framework.record_checks import RecordChecks
from holdfast.core.framework.service import HostedService
from holdfast.core.framework.services import Services
from holdfast.core.tasks.echo import Echo
from holdfast.mesos.parse import parse_version
from holdfast.mesos.versions import Version


class Cores:
    def __init__(
        self,
        services: Services,
        inboxes: Inboxes,
        out: FrameworkOutbox,
        drills: DrillRunner,
        echo: Echo,
        for_all: AskingForAll,
    ) -> None:
        self._services, self._inboxes, self._out = services, inboxes, out
        self._drills, self._echo, self._for_all = drills, echo, for_all
        self.subscription: ev.Subscribed | None = None
        self.shortage: ev.ShortageChanged | None = None
        self.deactivated: ev.AgentsDeactivated | None = None
        self.backlog: ev.Backlog | None = None
        self.checks = RecordChecks()
        self.withdrawing = False
        """Whether a core of this step has given up a launch that may still arrive."""

    @property
    def master_version(self) -> Version:
        """The version of the leading master. It is unknown without a subscription."""
        return parse_version(self.subscription.master.version) if self.subscription else ()

    def known(self) -> list[ev.Event]:
        """Return the events that a new core has missed."""
        last = (self.backlog, self.shortage, self.deactivated, self.subscription)
        return [event for event in last if event is not None]

    def add(self, service: HostedService) -> None:
        self._services.add(service)
        self.checks.begin([service.name])
        self._inboxes.note(service)

    def remove(self, name: str) -> None:
        self._services.remove(name)
        self._inboxes.forget(name)
        self._echo.caught_up(name)
        self._for_all.yet_to_ask.discard(name)
        self.checks.forget(name)
        self._drills.forget(name)

    def command(self, command: od.Command, now: float) -> None:
        service = self._services.get(command.service)
        if (refused := self._refusal(command)) is not None:
            self._out.refuse(command, refused)
        elif service is None:
            text = f"there is no service {command.service!r}; nothing was changed"
            self._out.refuse(command, text, Outcome.NOT_FOUND)
        elif isinstance(command, od.SetLeader):
            self.carry_out(service, service.set_leader(command, now))
            self._inboxes.put(service.name, ev.Tick(), at_once=True)  # stored before its answer
        elif isinstance(command, od.DrillCommand):
            self._drills.take(command)
        else:
            self._inboxes.put(service.name, command, at_once=True)

    def _refusal(self, command: od.Command) -> str | None:
        """Return a reason against the command that its core cannot know."""
        signer = self.shortage.shortage.signer if self.shortage else None
        refused = kept_for_others(self._services.ledgers, command, signer)
        if refused is None and (service := self._services.get(command.service)) is not None:
            return service.refusal(command) or self._drills.refusal(command)
        return refused

    def step(self, service: HostedService, inbox: Sequence[ev.Event], now: float) -> None:
        if self.backlog is not None and self.backlog.until > service.stepped:
            inbox = [self.backlog, *inbox]
        self._echo.caught_up(service.name)
        service.core.refuse_deferred(self._refusal)
        effects = list(service.step(inbox, now))
        self.checks.note(service.name, service.ledger.observed.unrecorded)
        self.carry_out(service, self._for_all.without_repetition(service.name, effects))

    def catch_up(self, service: HostedService, now: float) -> None:
        """Give the service the events that wait for it, before anything else is done with it."""
        if self._inboxes.has_events(service.name):
            self.step(service, self._inboxes.take(service.name), now)

    def carry_out(self, service: HostedService, effects: Iterable[ef.Effect]) -> None:
        """Take on what a service wants done, and note what has become of it."""
        self._out.add(service, effects)
        self.withdrawing |= service.core.withdrawing
        self._services.note(service)
        self._inboxes.note(service)

    def run_drills(self, now: float) -> None:
        for name, effects, is_touched in list(self._drills.step(now)):
            service = self._services[name]
            if self.subscription is None:
                effects = [each for each in effects if not isinstance(each, ef.TellExecutor)]
            self.carry_out(service, effects)
            if is_touched:
                self.step(service, self._inboxes.take(name), now)
