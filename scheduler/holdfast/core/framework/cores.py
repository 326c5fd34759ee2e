"""Runs the cores of all services: passes commands to them, steps them, and collects their effects.

Each service has a *core*, which makes the decisions for that service. In one *step* a core takes
the events in its inbox and returns *effects*: writes to ZooKeeper, calls to Mesos, replies and log
lines. `FrameworkScheduler` and `ServiceHosting` run the cores only through this module, so that the
framework's summaries of each service, such as its roles, are refreshed after every step.

An update of a service creates a new core, which has missed all earlier events. So this module also
keeps the latest events that are still in force, such as the subscription, and replays them.
"""

from collections.abc import Iterable, Sequence

from holdfast.core import effects as ef
from holdfast.core import events as ev
from holdfast.core import operator_commands as cmd
from holdfast.core.drills.runner import DrillRunner
from holdfast.core.errors import CommandOutcome
from holdfast.core.framework.guard import why_command_harms_others
from holdfast.core.framework.implicit_reconciliation import ImplicitReconciliation
from holdfast.core.framework.inboxes import Inboxes
from holdfast.core.framework.outbox import FrameworkOutbox
from holdfast.core.framework.record_checks import RecordChecks
from holdfast.core.framework.service import HostedService
from holdfast.core.framework.services import HostedServices
from holdfast.core.tasks.echo import Echo
from holdfast.mesos.parse import parse_version
from holdfast.mesos.versions import Version


class CoreRunner:
    """The driver of all cores. It also keeps the latest events that a new core must receive."""

    def __init__(
        self,
        services: HostedServices,
        inboxes: Inboxes,
        outbox: FrameworkOutbox,
        drills: DrillRunner,
        echo: Echo,
        implicit_reconciliation: ImplicitReconciliation,
    ) -> None:
        self._services = services
        self._inboxes = inboxes
        self._outbox = outbox
        self._drills = drills
        """Runs drills: failures that an operator causes on purpose, to test a service."""
        self._echo = echo
        """Tracks up to what time each service has processed all status updates of the master."""
        self._implicit_reconciliation = implicit_reconciliation
        """Drops a service's RECONCILE for all tasks if another service has already sent one."""
        self.subscription: ev.Subscribed | None = None
        """The event that began the current subscription. None while there is no subscription."""
        self.last_shortage: ev.ShortageChanged | None = None
        """The last event about the secrets and certificates that the scheduler can deliver."""
        self.last_deactivation: ev.AgentsDeactivated | None = None
        """The last event about the agents that are deactivated in Mesos."""
        self.last_backlog: ev.Backlog | None = None
        """The last period in which events of the master waited unread."""
        self.record_checks = RecordChecks()
        """Which services have yet to search Mesos for tasks and volumes that their records lack."""
        self.has_pending_failed_calls = False
        """Whether a core that ran in this step has a failed ACCEPT that may still reach the master.
        The framework resets this before each step."""

    @property
    def master_version(self) -> Version:
        """The version of the leading master. It is empty while there is no subscription."""
        return parse_version(self.subscription.master.version) if self.subscription else ()

    def events_for_new_core(self) -> list[ev.Event]:
        """Return the earlier events that are still in force, and that a new core has missed."""
        events = (self.last_backlog, self.last_shortage, self.last_deactivation, self.subscription)
        return [event for event in events if event is not None]

    def add(self, service: HostedService) -> None:
        """Register a service, and schedule its next step."""
        self._services.add(service)
        self.record_checks.mark_unconfirmed([service.name])
        self._inboxes.schedule_next_step(service)

    def remove(self, name: str) -> None:
        """Forget a service that has been uninstalled."""
        self._services.remove(name)
        self._inboxes.forget(name)
        self._echo.on_caught_up(name)  # nothing must wait for its unprocessed events
        self._implicit_reconciliation.on_service_removed(name)
        self.record_checks.forget(name)
        self._drills.forget(name)

    def on_command(self, command: cmd.Command, now: float) -> None:
        """Refuse an operator's command, or pass it to the component that carries it out."""
        service = self._services.get(command.service)
        reason = self._why_refused(command)
        if reason is not None:
            self._outbox.refuse(command, reason)
        elif service is None:
            text = f"there is no service {command.service!r}; nothing was changed"
            self._outbox.refuse(command, text, CommandOutcome.NOT_FOUND)
        elif isinstance(command, cmd.SetLeader):
            # The operator names the instance that gets an endpoint's clients. No core is involved.
            self.collect_effects(service, service.set_leader(command, now))
            # Force a step of the service, so that the change is stored before the reply is sent.
            self._inboxes.put(service.name, ev.Tick(), urgent=True)
        elif isinstance(command, cmd.DrillCommand):
            self._drills.enqueue(command)
        else:
            self._inboxes.put(service.name, command, urgent=True)

    def _why_refused(self, command: cmd.Command) -> str | None:
        """Return a reason against the command that the service's core cannot know, or None."""
        # The *signer* is the certificate authority, which all services share.
        signer = self.last_shortage.shortage.signer if self.last_shortage else None
        reason = why_command_harms_others(self._services.ledgers, command, signer)
        if reason is not None:
            return reason
        service = self._services.get(command.service)
        if service is None:
            return None
        return service.why_move_refused(command) or self._drills.why_uninstall_refused(command)

    def step(self, service: HostedService, events: Sequence[ev.Event], now: float) -> None:
        """Let the service take one step with `events`, which must be all events in its inbox."""
        backlog = self.last_backlog
        # If events have waited unread since the core's last step, the core must learn that first.
        if backlog is not None and backlog.until > service.last_step_at:
            events = [backlog, *events]
        self._echo.on_caught_up(service.name)
        # A command can wait in the core for several steps. Other services may have changed
        # meanwhile, so check again that it harms none of them.
        service.core.refuse_deferred_commands(self._why_refused)
        effects = list(service.step(events, now))
        self.record_checks.update(service.name, service.ledger.observed.unrecorded)
        effects = self._implicit_reconciliation.drop_redundant_first_call(service.name, effects)
        self.collect_effects(service, effects)

    def process_inbox(self, service: HostedService, now: float) -> None:
        """Step the service immediately if events wait in its inbox."""
        if self._inboxes.has_events(service.name):
            self.step(service, self._inboxes.take(service.name), now)

    def collect_effects(self, service: HostedService, effects: Iterable[ef.Effect]) -> None:
        """Put the service's effects into the outbox, and refresh the summaries of the service."""
        self._outbox.add(service, effects)
        self.has_pending_failed_calls |= service.core.has_pending_failed_calls
        self._services.refresh(service)
        self._inboxes.schedule_next_step(service)

    def run_drills(self, now: float) -> None:
        """Advance the drills, and step each service whose core a drill has changed."""
        for name, effects, needs_step in list(self._drills.step(now)):
            service = self._services[name]
            if self.subscription is None:  # messages to executors need a subscription
                effects = [effect for effect in effects if not isinstance(effect, ef.TellExecutor)]
            self.collect_effects(service, effects)
            if needs_step:
                self.step(service, self._inboxes.take(name), now)
