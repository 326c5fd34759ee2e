"""Makes the decisions of a Mesos framework that has one service or many.

The engine, which does all input and output, calls `FrameworkScheduler.step` with new events. The
step returns *effects*: writes to ZooKeeper, calls to the master, replies and log lines. The engine
commits the writes of all services together, before it sends any call.

Each service has a *ledger* (its records in memory) and a *core*, which makes the service's
decisions. The cores know nothing of each other. This module routes the events to them:

- An offer goes to a service that has the offer's role.
- A status update goes to the service whose records, or whose task id prefix, match the task.
- A failed call goes back to the service that has made the call.
- An operator's command goes to the service that the command names.

The framework itself handles the subscription, UPDATE_FRAMEWORK, the tasks and offers that belong to
no service, the removal of uninstalled services, and its own uninstall.

Routed events wait in the service's *inbox* until its core steps. The *outbox* merges the effects of
all cores. A service *gives up* a task or reservation by dropping its record on purpose.
"""

from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from dataclasses import replace

from holdfast.core import effects as ef
from holdfast.core import events as ev
from holdfast.core import operator_commands as cmd
from holdfast.core.backups.restore import begin_from_backups
from holdfast.core.core import Core
from holdfast.core.drills.runner import DrillRunner
from holdfast.core.framework.config import Framework, framework_of
from holdfast.core.framework.cores import CoreRunner
from holdfast.core.framework.hosting import ServiceHosting
from holdfast.core.framework.implicit_reconciliation import (
    IMPLICIT_RECONCILE,
    ImplicitReconciliation,
)
from holdfast.core.framework.inboxes import Inboxes
from holdfast.core.framework.inverse_offer_votes import InverseOfferVotes
from holdfast.core.framework.journal import FrameworkJournal
from holdfast.core.framework.load import leftover_deletions, open_services, writes_of_new_leader
from holdfast.core.framework.offer_discipline import OfferDiscipline
from holdfast.core.framework.offer_router import OfferRouter
from holdfast.core.framework.outbox import FrameworkOutbox
from holdfast.core.framework.overlap import may_finish_in_background
from holdfast.core.framework.registration import FrameworkRegistration
from holdfast.core.framework.service import HostedService
from holdfast.core.framework.service_views import ServiceViews
from holdfast.core.framework.services import HostedServices
from holdfast.core.framework.shared_names import NameClashes
from holdfast.core.framework.strays import StrayTasks
from holdfast.core.framework.uninstall import FrameworkUninstall
from holdfast.core.framework.view import FrameworkView, with_removed_service
from holdfast.core.launch.inputs import LaunchSettings
from holdfast.core.parts import CoreMemory
from holdfast.core.records.adoption import Adoption
from holdfast.core.records.framework_ids import (
    FRAMEWORK_IDS_CODEC,
    FRAMEWORK_PATH,
    NO_FRAMEWORK_IDS,
)
from holdfast.core.records.handover import why_records_unproven
from holdfast.core.records.ledger import Ledger
from holdfast.core.records.load import Stored, read_record
from holdfast.core.records.pods import NO_SOURCES, BackupSource
from holdfast.core.records.policy import WITHOUT_POLICY, PolicyInForce
from holdfast.core.records.scheduler_starts import SchedulerStart
from holdfast.core.records.uninstall import Uninstalling
from holdfast.core.settings import DEFAULT_CORE_SETTINGS, CoreSettings
from holdfast.core.tasks.echo import Echo, asks_for_echo, is_echo
from holdfast.core.tasks.failed_calls import FailedCalls
from holdfast.core.tasks.status import acknowledge_operation
from holdfast.mesos.messages import Offer, TaskStatus
from holdfast.mesos.versions import why_unsupported
from holdfast.service.image_pins import with_pins
from holdfast.service.model import ServiceSpec
from holdfast.state.seal import Handover

REFUSE_SECONDS = 3600.0
"""The `refuse_seconds` for offers that no service gets."""


class FrameworkScheduler:
    """The decision maker for all services of a framework. Only `step` changes its state.

    Any thread may read `config`, `roles`, `suppressed_roles`, `framework_id` and the three
    properties about the uninstall.
    """

    def __init__(
        self,
        stored: Stored,
        framework: Framework,
        settings: LaunchSettings,
        new_id: Callable[[], str],
        now: float,
        *,
        scheduler: str,
        start: SchedulerStart | None = None,
        limit: int = 0,
        core_settings: CoreSettings = DEFAULT_CORE_SETTINGS,
        removal_timeout: float | None = None,
        uninstall: bool = False,
        sources: Mapping[str, BackupSource] = NO_SOURCES,
        adopts: bool = False,
        policy: PolicyInForce = WITHOUT_POLICY,
        handover: Handover | None = None,
    ) -> None:
        """Continue from `stored`, all records in ZooKeeper, as the new leading scheduler.

        - `new_id` returns a unique id. `scheduler` is the name of this scheduler.
        - `start` has the svc.yml that this scheduler was started with. The framework then has only
          that service, and ends with it. With None, operators add and remove services.
        - `limit` is how many services may be in their first deployment at once; 0 for no limit.
        - `uninstall` begins the uninstall of all services, and then of the framework.
        - `sources` has, by instance, the backups that a new single service begins with. With
          `adopts`, that service takes over the instances of dcos-commons or Marathon instead.
        - `policy` is the operator's file of `--policy`, which limits where data may go.
        - `handover` is the previous leader's evidence that the records are current, if any. Without
          it they might be an old copy, so each service first checks them against Mesos' offers.

        Raises BadRecord, and ServiceError if an accepted svc.yml can no longer be parsed.
        """
        hosts_many = start is None
        self._config = framework
        self._start = start
        """This scheduler's start for the single service. None if the framework hosts many."""
        self._derived_config: tuple[ServiceSpec | None, Framework] = None, framework
        """A cache for `config`: the single service's definition, and the settings from it."""
        self._removal_timeout = removal_timeout
        """After how many seconds the uninstall of a service gives up the reservations that it could
        not release. None waits forever."""
        self._removed_services: dict[str, Uninstalling] = {}
        """By name, the final uninstall record of the latest removed services."""
        self._failed_calls = FailedCalls()
        """Declines the offers of failed calls that no service is responsible for."""
        self._strays = StrayTasks(stored)
        """Handles the tasks that belong to no service."""
        self._registration = FrameworkRegistration()
        """Decides when UPDATE_FRAMEWORK is sent."""
        self._echo = Echo()
        """Reconciles a made-up task on request. The master's answer, the *echo*, proves that all
        earlier status updates have arrived. Services need that proof before they stop a task."""
        self.may_lag = False
        """Whether the next step may run before the last step is stored and sent."""

        services = HostedServices()
        self._services = services
        self._votes = InverseOfferVotes()
        """Combines the answers of all services to an inverse offer into one."""
        self._journal = FrameworkJournal(stored)
        """The operators' commands that outlast their service."""
        self._reconciliation = ImplicitReconciliation(
            services, self._strays, core_settings.reconciliation_seconds
        )
        """Keeps the services from each sending the same RECONCILE for all tasks."""
        self._outbox = FrameworkOutbox(
            services,
            self._votes,
            self._journal if hosts_many else None,
            self._reconciliation.try_register_call,
        )
        self._inboxes = Inboxes(services, hosts_many)
        self._drills = DrillRunner(services, new_id)
        """Runs drills: failures that an operator causes on purpose, to test a service."""
        self._cores = CoreRunner(
            services, self._inboxes, self._outbox, self._drills, self._echo, self._reconciliation
        )
        self._ids = (
            read_record(stored, FRAMEWORK_PATH, FRAMEWORK_IDS_CODEC.from_json) or NO_FRAMEWORK_IDS
        )
        """The current framework id, and the earlier ones."""

        self._uninstall = FrameworkUninstall(stored, hosts_many)
        if uninstall:
            self._uninstall.begin(now, nothing_stored=not stored)
        if self._uninstall.record is None:  # no uninstall has begun
            self._outbox.writes.update(writes_of_new_leader(stored, scheduler, hosts_many))
        if hosts_many and not self._uninstall.is_deregistering:
            # A crash may have left some records of a removed service.
            self._outbox.writes |= leftover_deletions(stored)

        def make_core(ledger: Ledger, errors: Sequence[str], memory: CoreMemory | None) -> Core:
            return Core(ledger, settings, new_id, errors, core_settings, self._echo, memory)

        clashes = NameClashes(settings.domains)  # finds the DNS names that two services share
        self._views = ServiceViews(services, self._drills, clashes)
        self._hosting = ServiceHosting(
            stored, services, self._cores, self._outbox, clashes, make_core, framework.policy
        )
        """Adds services, and updates their definitions (their svc.yml)."""
        self._hosting.set_site_policy(policy, may_store=self.may_launch)
        self._open_services(stored, sources, adopts, handover, now)
        self._discipline = OfferDiscipline(services, limit, stored)
        """Applies `limit`: the new services beyond it get no offers yet."""
        self._offer_router = OfferRouter(services, self._discipline)
        self._hosting.check_changed_definitions()

    def _open_services(
        self,
        stored: Stored,
        sources: Mapping[str, BackupSource],
        adopts: bool,
        handover: Handover | None,
        now: float,
    ) -> None:
        """Create each service from its records. The parameters are those of `__init__`."""
        start = self._start
        # A *pin* is the digest to which the name of a container image was resolved.
        single_spec = with_pins(start.definition, start.images.pins) if start else None
        for ledger, hosted, records in open_services(
            stored, self._config, single_spec, self._ids, self._uninstall.record
        ):
            begin_from_backups(ledger, sources)
            if adopts:
                ledger.put_adoption(Adoption(since=now))
            if why_records_unproven(handover) is None:
                # The service need not wait for offers that could show volumes its records lack.
                ledger.observed.unrecorded.on_records_proven_current(now)
            self._hosting.add_service(ledger, hosted, records, start)
            self._drills.load(ledger.service.name, records)
        self._drills.update_blocks(now)  # marks the instances that a running drill has taken down

    # -- the interface for the engine -----------------------------------------------------------

    def step(self, events: Iterable[ev.Event], now: float) -> list[ef.Effect]:
        """Route the events, step the services that are due, and return the effects, writes first.

        `now` is in seconds since the epoch. A service without events also steps regularly.

        1. Put each event into the inboxes of the services that it concerns.
        2. Step the cores that are due.
        3. Do the framework's own work: add and update services, run drills, choose the new services
           that may deploy, and advance uninstalls.
        4. Decline the offers of failed calls again, and ask for an echo if a service wants one.
        """
        outbox = self._outbox
        self._cores.has_pending_failed_calls = False
        for event in events:
            self._on_event(event, now)
        outbox.begin_step()

        self._hosting.share_facts_between_services()
        for service, service_events in self._inboxes.take_due_steps(now):
            self._cores.step(service, service_events, now)
        self._hosting.process_requests(self._ids, not self.may_launch, now)
        self._cores.run_drills(now)
        self._discipline.step(outbox, self._is_subscribed)
        self._advance_uninstalls(now)
        if self._is_subscribed:
            declines, _ = self._failed_calls.step(now)
            outbox.effects.extend(declines)
            outbox.effects += self._echo.end_step(now)
        self._hosting.check_changed_definitions()
        return self._take_step_effects(now)

    def _take_step_effects(self, now: float) -> list[ef.Effect]:
        """Empty the outbox, and return the step's effects in the order for the engine."""
        single_service = self._start.definition.name if self._start else None
        writes, effects = self._outbox.take(single_service)
        writes = self._uninstall.take_writes() | writes  # the uninstall is stored first
        # UPDATE_FRAMEWORK goes first, because a call for a role that the master lacks is lost.
        if self._try_register_framework_update(now):
            effects = [ef.UpdateFramework(), *effects]
        has_pending_failed_calls = (
            self._cores.has_pending_failed_calls or self._failed_calls.has_pending_declines
        )
        self.may_lag = may_finish_in_background(effects, has_pending_failed_calls)
        if self._uninstall.is_done:
            return effects  # nothing is stored any more, not even a refused command
        return [*(ef.Write(path, data) for path, data in writes.items()), *effects]

    def _try_register_framework_update(self, now: float) -> bool:
        """Return whether UPDATE_FRAMEWORK is due. If so, record it as sent."""
        if self._uninstall.is_deregistering or not self._is_subscribed:
            return False
        return self._registration.try_register_update(self.config, self.roles, now)

    def view(self, now: float) -> FrameworkView:
        """Return a snapshot for the API. It shows each service as it was after its last step."""
        views = self._views.current_views(now)
        return FrameworkView(
            framework_id=self.framework_id,
            connected=self._is_subscribed,
            services=views,
            hosted=self._services.hosted,
            waiting_to_deploy=self._discipline.waiting_services,
            uninstall=self._uninstall.plan(views),
            removed=self._removed_services,
            admission_policy=self._hosting.admission_policy,
            definitions_token=self._views.definitions_token,
            confirmed_until=self._echo.confirmed_until,
            master_version=self._cores.master_version,
        )

    @property
    def _is_subscribed(self) -> bool:
        return self._cores.subscription is not None

    @property
    def config(self) -> Framework:
        """The framework's settings for the master. With a single service, they follow svc.yml."""
        if self._start is None:
            return self._config
        (ledger,) = self._services.ledgers.values()
        # Both values are in one tuple, so that another thread never sees a mismatched pair.
        spec, config = self._derived_config
        if spec is not ledger.service:
            spec = ledger.service
            config = framework_of(spec)
            self._derived_config = spec, config
        return config

    @property
    def roles(self) -> tuple[str, ...]:
        """The roles of all services."""
        return self._services.roles

    @property
    def suppressed_roles(self) -> tuple[str, ...]:
        """The roles for which no service wants offers."""
        return self._services.suppressed_roles

    @property
    def framework_id(self) -> str | None:
        """The framework's id. None while Mesos does not know the framework."""
        return self._ids.current

    @property
    def is_deregistering(self) -> bool:
        """Whether the uninstall has released all reservations, and tears the framework down."""
        return self._uninstall.is_deregistering

    @property
    def may_launch(self) -> bool:
        """Whether tasks may still be launched. False once the framework's uninstall has begun."""
        return self._uninstall.record is None

    @property
    def has_ended(self) -> bool:
        """Whether the framework is being uninstalled and has no id, so it must not subscribe."""
        return not self.may_launch and self.framework_id is None

    @property
    def unfinished(self) -> bool:
        """Whether a service has work left. The engine should then step again immediately."""
        return self._inboxes.has_due_services

    def wakes_at(self, now: float) -> float:
        """Return when a step is needed even without an event; `inf` if the regular tick will do.

        That is when a service stops waiting for the offers against which it checks its records.
        """
        return self._cores.record_checks.wakes_at(now)

    @property
    def confirms_records(self) -> bool:
        """Whether the records are known to lack no task or reservation, as of the last step.

        The next leading scheduler can then skip its own wait for the first offers.
        """
        if not self._is_subscribed or not self.may_launch:
            return False
        if self._discipline.waiting_services:  # they get no offers, so they cannot check them
            return False
        all_confirmed = self._cores.record_checks.are_all_confirmed
        return all_confirmed and not self._strays.has_seen_unexplained_task

    def journalled(self) -> Iterator[ef.Journalled | ef.Log]:
        """Yield the stored commands and task failures of all services, the oldest first.

        This includes the commands that were kept of removed services.
        """
        entries: list[ef.Journalled | ef.Log] = []
        for name, service in self._services.items():
            entries += [replace(entry, service=name) for entry in service.core.stored_history()]
        entries += [command for command in self._journal.commands if command not in entries]
        yield from sorted(entries, key=lambda entry: entry.at)

    # -- routing of events ----------------------------------------------------------------------

    def _on_event(self, event: ev.Event, now: float) -> None:
        """Handle the event, or queue it for the services that it concerns."""
        match event:
            case ev.OffersReceived(offers):
                self._on_offers(offers, now)
            case ev.StatusReceived(status) if is_echo(status.task_id):
                self._on_echo(status.task_id, now)
            case ev.EchoWanted():
                self._echo.request_echo(now)
            case ev.StatusReceived(status):
                owner = self._services.owner_of(status.task_id)
                if owner is None:
                    self._on_stray_status(status, now)
                else:
                    self._inboxes.put(owner, event)
            case ev.OperationStatusReceived(status):
                self._outbox.effects.extend(acknowledge_operation(status))
            case ev.CallFailed():
                self._on_call_failed(event, now)
            case cmd.Command():
                self._cores.on_command(event, now)
            case (
                ev.DrillReported()
                | ev.FaultCommandEnded()
                | ev.DrillNotificationAccepted()
                | ev.DrillSiteChanged()
            ):
                self._drills.enqueue(event)
            case ev.RoleAnswered():  # whether an instance is the primary; this is no Mesos role
                service = self._services.get(event.service)
                if service is not None:
                    self._cores.collect_effects(service, service.on_role_answered(event, now))
            case (
                ev.DisruptionAnswered()
                | ev.StorageAnswered()
                | ev.RepositoriesChecked()
                | ev.SwitchoverEnded()
                | ev.OldSchedulerSurveyed()
            ):
                # This is the response to a request of one service, which may be removed by now.
                if event.service in self._services:
                    self._inboxes.put(event.service, event)
            case cmd.DefineService() | ev.SchedulerStarted():
                self._hosting.pending_requests.append(event)
            case ev.FrameworkRemoved():
                self._on_framework_removed()
            case ev.Backlog():
                # Events of Mesos have waited unread. Each service learns that with its next step.
                self._cores.last_backlog = event
            case _:
                self._on_general_event(event)

    def _on_general_event(self, event: ev.Event) -> None:
        """Update the framework for an event that names no service, and pass the event on."""
        match event:
            case ev.InverseOffersReceived(inverse_offers):
                offer_ids = (offer.id for offer in inverse_offers)
                self._votes.open(offer_ids, self._services.not_uninstalling())
            case ev.InverseOfferRescinded(offer_id):
                self._votes.on_rescinded(offer_id)
            case ev.Subscribed():
                self._on_subscribed(event)
            case ev.Disconnected():
                self._echo.on_disconnected()
                self._cores.subscription = None
                self._failed_calls.clear()
                self._votes.clear()
            # The secrets or certificates that tasks can get have changed. New cores need this, too.
            case ev.ShortageChanged():
                self._cores.last_shortage = event
            case ev.PolicyRead(policy):
                self._hosting.set_site_policy(policy, may_store=self.may_launch)
            case ev.AgentsDeactivated():
                self._cores.last_deactivation = event
        self._inboxes.distribute(event)

    def _on_subscribed(self, event: ev.Subscribed) -> None:
        self._cores.subscription = event
        if reason := why_unsupported(self._cores.master_version):
            self._outbox.effects.append(ef.Log(reason, warning=True))
        self._uninstall.on_subscribed()
        self._failed_calls.clear()
        self._votes.clear()
        self._registration.on_subscribed()
        self._cores.record_checks.mark_unconfirmed(self._services)
        self._reconciliation.on_subscribed()
        if event.framework_id != self.framework_id:
            self._ids = self._ids.with_current(event.framework_id)
            self._outbox.writes[FRAMEWORK_PATH] = FRAMEWORK_IDS_CODEC.to_json(self._ids)

    def _on_offers(self, offers: Sequence[Offer], now: float) -> None:
        routed = self._offer_router.route(offers)
        for name, batch in routed.by_service.items():
            self._inboxes.put(name, ev.OffersReceived(batch, now))
        if routed.unwanted_ids:
            self._outbox.effects.append(ef.Decline(tuple(routed.unwanted_ids), REFUSE_SECONDS))

    def _on_echo(self, task_id: str, now: float) -> None:
        """Wake the services that have waited for the echo."""
        for name in self._echo.on_echo(task_id, self._inboxes.due_services, now):
            if name in self._services:
                self._inboxes.put(name, ev.Tick())

    def _on_stray_status(self, status: TaskStatus, now: float) -> None:
        """Handle the status update of a task that belongs to no service."""
        effects = list(self._strays.on_status_update(status, self._is_subscribed, now))
        if any(isinstance(effect, ef.Kill | ef.KillInExecutor) for effect in effects):
            # Force a write. It fails if another scheduler leads by now, and that stops the KILL.
            self._outbox.writes.setdefault(FRAMEWORK_PATH, FRAMEWORK_IDS_CODEC.to_json(self._ids))
        self._outbox.effects += effects

    def _on_call_failed(self, event: ev.CallFailed, now: float) -> None:
        """Pass the failure to the services that it concerns, or handle it for the framework.

        1. Messages to executors, echoes and answers to inverse offers each have their own retry.
        2. Any other call of a service goes back to that service.
        3. The framework handles the remaining calls itself.
        """
        call = event.call
        if isinstance(call, ef.TellExecutor):
            return  # the message is repeated anyway, until the executor's report confirms it
        if isinstance(call, ef.KillInExecutor):
            if self._is_subscribed:  # otherwise the acknowledgement has failed, too
                self._outbox.effects.append(call)
            return
        if asks_for_echo(call):
            self._echo.on_call_failed(now)
            return
        if isinstance(call, ef.AcceptInverse | ef.DeclineInverse):
            # The call has combined the answers of all services. Each service must answer again.
            self._votes.open(call.offer_ids, self._services.not_uninstalling())
            self._inboxes.distribute(event)
            return

        caller = self._outbox.service_that_made(call)
        if call == IMPLICIT_RECONCILE:  # other services rely on this call, too
            for name in self._reconciliation.on_call_failed():
                if name != caller:
                    self._inboxes.put(name, event)
        if caller in self._services:
            self._inboxes.put(caller, event)
            return

        # The framework has made the call, or a service that is removed by now.
        call_name = type(call).__name__.upper()
        self._outbox.effects.append(ef.Log(f"{call_name} failed: {event.reason}"))
        match call:
            case ef.Accept() | ef.Decline():
                self._failed_calls.on_call_failed(call, (), now)
            case ef.UpdateFramework():
                self._registration.on_call_failed(event.sent, now)

    # -- the uninstall of services and of the framework -----------------------------------------

    def _advance_uninstalls(self, now: float) -> None:
        """Remove the services whose uninstall is finished, or advance the framework's uninstall."""
        services = self._services
        uninstalling = [services[name] for name in services.oldest_first(services.uninstalling)]
        if uninstalling and self._start is not None:
            self._uninstall.begin(now)  # the framework ends with its single service
        if self._uninstall.record is None:  # the framework itself stays
            for service in uninstalling:
                self._remove_if_finished(service, now)
            return

        # The framework is being uninstalled. It sends TEARDOWN once all services are finished.
        service_states = [service.ledger.uninstalling for service in services.values()]
        self._outbox.effects.extend(self._uninstall.step(service_states, self._is_subscribed, now))
        awaits_teardown = self._uninstall.is_deregistering and not self._uninstall.is_done
        if awaits_teardown and self.framework_id is None:  # Mesos has nothing to tear down
            self._on_framework_removed()

    def _remove_if_finished(self, service: HostedService, now: float) -> None:
        """Remove a service that has no reservations left. After the timeout, give them up first."""
        record = service.ledger.uninstalling
        name = service.ledger.service.name
        assert record is not None
        if self._removal_timeout is not None and now - record.at > self._removal_timeout:
            for message in service.core.forget_remaining_hosts(now):
                self._outbox.effects.append(ef.Log(f"abandoned: {message}", name))
        if not record.deregistering:  # for a service, this flag means that no reservation is left
            return

        outbox = self._outbox
        self._removed_services = with_removed_service(self._removed_services, name, record)
        outbox.writes |= self._journal.on_service_removed(name, service.ledger.journal.entries)
        self._cores.collect_effects(service, service.core.finish_uninstall())
        text = "uninstalled: no reservations are left, and the records are deleted"
        outbox.effects.append(ef.Log(text, name))
        # A task that the service has given up may still turn up, and must then be killed.
        outbox.writes |= self._strays.add_given_up_ids(service.ledger.given_up)
        # The deletions are in an order that survives a crash between two transactions. Updating an
        # existing key would keep its old position in the dict, so earlier writes to these paths
        # are dropped first.
        deletions = service.record_deletions()
        other_writes = {path: data for path, data in outbox.writes.items() if path not in deletions}
        outbox.writes = other_writes | deletions
        self._cores.remove(name)

    def _on_framework_removed(self) -> None:
        """Finish the uninstall, because the master no longer has the framework."""
        self._cores.subscription = None
        for service in self._services.values():
            self._cores.collect_effects(service, service.core.finish_uninstall())
        self._outbox.effects.extend(self._uninstall.on_framework_removed())
