"""Decides for all services of a framework, one or many, with a core for each.

Each service has a role of its own, which tells whose an offer is; task ids and the records tell
whose a status is; a failed call goes back to the core that made it. All writes of a step are one
commit. The cores know nothing of each other.
"""

from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from dataclasses import replace

from holdfast.core import effects as ef
from holdfast.core import events as ev
from holdfast.core import orders as od
from holdfast.core.backups.restore import begin_from
from holdfast.core.core import Core
from holdfast.core.drills.runner import DrillRunner
from holdfast.core.errors import Outcome
from holdfast.core.framework.closed_hosts import close_as_others
from holdfast.core.framework.config import Framework, framework_of
from holdfast.core.framework.external_volumes import sharing_warning
from holdfast.core.framework.guard import (
    cannot_be_hosted,
    claims_of,
    kept_for_others,
    source_is_going,
)
from holdfast.core.framework.guardrails import FrameworkPolicy, classes_in, not_admitted
from holdfast.core.framework.inboxes import FEW, Inboxes
from holdfast.core.framework.inverse_offer_votes import InverseOfferVotes
from holdfast.core.framework.journal import FrameworkJournal
from holdfast.core.framework.load import last_records, open_services
from holdfast.core.framework.offer_discipline import SELECTED_PATH, OfferDiscipline
from holdfast.core.framework.outbox import FOR_ALL, FrameworkOutbox
from holdfast.core.framework.overlap import may_lag
from holdfast.core.framework.record_checks import RecordChecks
from holdfast.core.framework.registration import Registration
from holdfast.core.framework.service import HostedService
from holdfast.core.framework.service_views import ServiceViews
from holdfast.core.framework.services import Services
from holdfast.core.framework.shared_names import StoredClashes
from holdfast.core.framework.strays import StrayTasks
from holdfast.core.framework.uninstall import FrameworkUninstall
from holdfast.core.framework.view import FrameworkView, with_removed
from holdfast.core.launch.task_info import LaunchSettings
from holdfast.core.offers.batch import OfferBatch, OffersByRole
from holdfast.core.placement.owner import roles
from holdfast.core.records.backups_in_use import tell_of_copies
from holdfast.core.records.framework_ids import FRAMEWORK_IDS, FRAMEWORK_PATH, NONE_YET
from holdfast.core.records.handover import why_in_doubt
from holdfast.core.records.ledger import Ledger
from holdfast.core.records.load import Stored, open_ledger, read_record
from holdfast.core.records.pods import NO_SOURCES, BackupSource
from holdfast.core.records.policy import WITHOUT_POLICY, PolicyInForce
from holdfast.core.records.starts import SchedulerStart
from holdfast.core.records.uninstall import Uninstalling
from holdfast.core.settings import USUAL, CoreSettings
from holdfast.core.tasks.echo import Echo, asks_for_echo, is_echo
from holdfast.core.tasks.failed_calls import FailedCalls
from holdfast.core.tasks.status import operation_acknowledged
from holdfast.mesos.messages import Offer, TaskStatus
from holdfast.service.admission.policy import Policy
from holdfast.service.hosted import Hosted
from holdfast.service.image_pins import with_pins
from holdfast.service.model import ServiceSpec
from holdfast.state.seal import Handover

MULTI_PATH = "multi"
"""The record that says that these are the records of many services."""

LEADERS_PATH = "leaders"
"""The schedulers that have led the framework, the last ones."""

MOST_LEADERS = 100

REFUSE_SECONDS = 3600.0


def leaders(stored: Stored) -> Sequence[str]:
    """Return the schedulers that have led the framework."""
    known: Sequence[str] = stored.get(LEADERS_PATH, {}).get("schedulers", ())
    return known


class FrameworkScheduler:
    """The decisions of all services. `step` is the only way in, as in `Core`."""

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
        conduct: CoreSettings = USUAL,
        removal_timeout: float | None = None,
        uninstall: bool = False,
        sources: Mapping[str, BackupSource] = NO_SOURCES,
        policy: PolicyInForce = WITHOUT_POLICY,
        handover: Handover | None = None,
    ) -> None:
        """Go on from these records. `scheduler` leads the framework from now on.

        `start` is how it was started for the only service of the framework, which ends with it.
        Without that, services are added and removed: no more than `limit` grow at once, 0 for all,
        and what a removed one still holds after `removal_timeout` seconds is forgotten. With
        `uninstall` all services go, then the framework. `sources` are the backups that instances of
        a single new service begin with. `handover` is the evidence that the records are current.
        Raises BadRecord, and ServiceError when a svc.yml that was taken cannot be read any more.
        """
        self._config, self._start = framework, start
        self._config_of: tuple[ServiceSpec | None, Framework] = None, framework
        self._settings, self._new_id, self._conduct = settings, new_id, conduct
        self._removal_timeout = removal_timeout
        self._subscription: ev.Subscribed | None = None
        self._shortage: ev.ShortageChanged | None = None
        self._deactivated: ev.AgentsDeactivated | None = None
        self._failed_calls = FailedCalls()
        self._clashes = StoredClashes(settings.domains)
        self._orders: list[od.DefineService | ev.SchedulerStarted] = []
        self._strays = StrayTasks(stored)
        self._checks = RecordChecks()
        self._removed_services: dict[str, Uninstalling] = {}
        self._registration = Registration()
        self._asked_for_all: float | None = None
        """When the master was last asked for all tasks in this subscription."""
        self._yet_to_ask: set[str] = set()
        """The services whose first question for all tasks is still to come. One asks for all."""
        self._backlog: ev.Backlog | None = None
        self._echo = Echo(conduct.echoes)
        self._withdrawing = False
        self.may_lag = False
        """Whether the next step need not wait until the last one is stored and sent."""
        self._services = Services()
        self._votes, self._journal = InverseOfferVotes(), FrameworkJournal(stored)
        journal = self._journal if start is None else None
        self._out = FrameworkOutbox(self._services, self._votes, journal, self._asks_for_all)
        self._ids = read_record(stored, FRAMEWORK_PATH, FRAMEWORK_IDS.from_json) or NONE_YET
        self._discipline = OfferDiscipline(limit, stored.get(SELECTED_PATH, {}).get("services", ()))
        self._uninstall = FrameworkUninstall(stored, many=start is None)
        if uninstall:
            self._uninstall.begin(now, nothing_stored=not stored)
        if self._uninstall.record is None:
            self._begin(stored, scheduler)
        if start is None and not self._uninstall.deregisters:
            self._out.writes |= last_records(stored)
        self._policy = FrameworkPolicy(stored)
        self._take_policy(policy)
        self._inboxes = Inboxes(self._services, many=start is None)
        self._growing: set[str] | None = None
        self._held: frozenset[str] = frozenset()
        self._copies = False
        self._drills = DrillRunner(self._services, new_id)
        self._views = ServiceViews(self._services, self._drills, self._clashes)
        only = with_pins(start.definition, start.images.pins) if start else None
        for ledger, hosted, records in open_services(
            stored, framework, only, self._ids, self._uninstall.record
        ):
            begin_from(ledger, sources)
            if why_in_doubt(handover) is None:
                ledger.observed.unrecorded.proven_current(now)
            self._add(ledger, hosted, records)
            self._drills.load(ledger.service.name, records)
        self._drills.hold(now)
        self._note_held()
        self._out.effects += self._note_definitions()

    def _begin(self, stored: Stored, scheduler: str) -> None:
        """Have it stored who leads, and of what kind the framework is."""
        known = leaders(stored)
        if scheduler not in known:
            self._out.writes[LEADERS_PATH] = {"schedulers": [*known, scheduler][-MOST_LEADERS:]}
        if self._start is None and MULTI_PATH not in stored:
            self._out.writes[MULTI_PATH] = {}

    def _take_policy(self, policy: PolicyInForce) -> None:
        self._out.effects += self._policy.take(policy)
        self._out.effects += self._policy.warnings(self._services, self._services)
        self._admission: Policy = replace(self._config.policy, site=policy.site)
        """What the definition of a new service may do."""
        self._knows_classes = False
        if self.launches:
            self._out.writes |= self._policy.writes()

    def _add(self, ledger: Ledger, hosted: Hosted | None, stored: Stored) -> HostedService:
        ledger.policy = self._policy.in_force

        def new_core(ledger: Ledger, refused: Sequence[str]) -> Core:
            return Core(ledger, self._settings, self._new_id, refused, self._conduct, self._echo)

        def known() -> list[ev.Event]:
            last = (self._backlog, self._shortage, self._deactivated, self._subscription)
            return [event for event in last if event is not None]

        start = self._start if ledger.uninstalling is None else None
        service = HostedService(
            ledger,
            new_core,
            known,
            hosted=hosted,
            start=start,
            stored=stored,
            policy=self._config.policy,
        )
        self._services.add(service)
        self._checks.begin([service.name])
        self._inboxes.note(service)
        return service

    # -- the way in ---------------------------------------------------------------------------

    def step(self, events: Iterable[ev.Event], now: float) -> list[ef.Effect]:
        """As `Core.step`: each core concerned decides once, and so does each after a second."""
        self._withdrawing = False
        for event in events:
            self._take(event, now)
        self._out.forget_calls()
        self._tell_of_each_other()
        for service, inbox in self._inboxes.turns(now):
            self._step(service, inbox, now)
        self._define(now)
        self._run_drills(now)
        self._take_turns()
        self._take_down(now)
        if self._subscription is not None:
            self._out.effects.extend(self._failed_calls.step(now)[0])
            self._out.effects += self._echo.end_step(now)
        self._out.effects += self._note_definitions()
        only = self._start.definition.name if self._start else None
        stored, calls = self._out.take(only)
        stored, calls = self._uninstall.writes() | stored, [*self._update_framework(now), *calls]
        self.may_lag = may_lag(calls, self._withdrawing or self._failed_calls.open)
        if self._uninstall.done:  # nothing is stored any more, not even an order that is refused
            return calls
        return [*(ef.Write(path, data) for path, data in stored.items()), *calls]

    def view(self, now: float) -> FrameworkView:
        """A picture of all services; of each as it was after its last step."""
        views = self._views.all(now)
        return FrameworkView(
            framework_id=self.framework_id,
            connected=self._subscription is not None,
            services=views,
            hosted=self._services.hosted,
            held=self._held,
            uninstall=self._uninstall.plan(views),
            removed=self._removed_services,
            policy=self._admission,
            definitions=self._views.definitions,
            heard_until=self._echo.heard_until,
        )

    @property
    def config(self) -> Framework:
        """What the master is told of the framework now; safe from any thread, as what follows."""
        if self._start is None:
            return self._config
        (ledger,) = self._services.ledgers.values()
        spec, known = self._config_of
        if spec is not ledger.service:
            spec = ledger.service
            self._config_of = spec, (known := framework_of(spec))
        return known

    @property
    def roles(self) -> tuple[str, ...]:
        """The roles of all services."""
        return self._services.roles

    @property
    def suppressed_roles(self) -> tuple[str, ...]:
        """Those of them that want no offers."""
        return self._services.suppressed_roles

    @property
    def framework_id(self) -> str | None:
        """The id of the framework; None while Mesos does not know it."""
        return self._ids.current

    @property
    def deregisters(self) -> bool:
        """Whether the framework is being torn down."""
        return self._uninstall.deregisters

    @property
    def launches(self) -> bool:
        """Whether anything may still be launched."""
        return self._uninstall.record is None

    @property
    def ended(self) -> bool:
        """Whether there is no framework any more, and none is to be made."""
        return not self.launches and self.framework_id is None

    @property
    def unfinished(self) -> bool:
        """Whether a service has work left, so that the next step is wanted at once."""
        return self._inboxes.unfinished

    def wakes_at(self, now: float) -> float:
        """Return when a step is wanted although no event may come; `inf` if a tick will do."""
        return self._checks.wakes_at(now)

    @property
    def confirms_records(self) -> bool:
        """Whether the next leader may take the records of the last step for current."""
        sees_all = self._subscription is not None and self.launches and not self._held
        return sees_all and self._checks.all_confirm and not self._strays.has_found

    def journalled(self) -> Iterator[ef.Journalled | ef.Log]:
        """As `Core.journalled`, of all services, also of those that were removed."""
        entries = [
            replace(entry, service=name)
            for name, service in self._services.items()
            for entry in service.core.journalled()
        ]
        entries += [each for each in self._journal.commands if each not in entries]
        yield from sorted(entries, key=lambda entry: entry.at)

    # -- events -------------------------------------------------------------------------------

    def _take(self, event: ev.Event, now: float) -> None:
        match event:
            case ev.OffersReceived(offers):
                self._offers(offers, now)
                return
            case ev.StatusReceived(status) if is_echo(status.task_id):
                waited = self._echo.came(status.task_id, self._inboxes.due, now)
                for name in filter(self._services.__contains__, waited):
                    self._inboxes.put(name, ev.Tick())
                return
            case ev.EchoWanted():
                self._echo.want(now)
                return
            case ev.StatusReceived(status):
                owner = self._services.owner_of(status.task_id)
                if owner is None:
                    self._stray(status, now)
                else:
                    self._inboxes.put(owner, event)
                return
            case ev.OperationStatusReceived(status):
                self._out.effects.extend(operation_acknowledged(status))
                return
            case ev.CallFailed():
                self._call_failed(event, now)
                return
            case od.Command():
                self._command(event, now)
                return
            case (
                ev.DrillReported() | ev.FaultCommandEnded() | ev.DrillTold() | ev.DrillSiteChanged()
            ):
                self._drills.take(event)
                return
            case ev.RoleAnswered():
                if (asked := self._services.get(event.service)) is not None:
                    self._carry_out(asked, asked.role_answered(event, now))
                return
            case (
                ev.DisruptionAnswered()
                | ev.StorageAnswered()
                | ev.RepositoriesChecked()
                | ev.SwitchoverEnded()
            ):
                if event.service in self._services:
                    self._inboxes.put(event.service, event)
                return
            case od.DefineService() | ev.SchedulerStarted():
                self._orders.append(event)
                return
            case ev.InverseOffersReceived(questions):
                self._votes.ask((question.id for question in questions), self._services.staying())
            case ev.InverseOfferRescinded(offer_id):
                self._votes.void(offer_id)
            case ev.Subscribed():
                self._subscription = event
                self._uninstall.subscribed()
                self._failed_calls.clear()
                self._votes.clear()
                self._registration.subscribed()
                self._checks.begin(self._services)
                self._asked_for_all, self._yet_to_ask = None, set(self._services)
                if event.framework_id != self.framework_id:
                    self._ids = self._ids.renewed(event.framework_id)
                    self._out.writes[FRAMEWORK_PATH] = FRAMEWORK_IDS.to_json(self._ids)
            case ev.Disconnected():
                self._echo.disconnected()
                self._subscription = None
                self._failed_calls.clear()
                self._votes.clear()
            case ev.ShortageChanged():
                self._shortage = event
            case ev.PolicyRead(policy):
                self._take_policy(policy)
            case ev.AgentsDeactivated():
                self._deactivated = event
            case ev.FrameworkRemoved():
                self._removed()
                return
            case ev.Backlog():
                self._backlog = event  # it wakes nobody
                return
            case ev.ChecksReported() | ev.RelabelAnswered():
                pass
            case ev.OfferRescinded() | ev.AgentFailed() | ev.ProgressReported() | ev.Tick():
                pass
            case ev.AgentInspected() | ev.QuotasTold() | ev.FetchErrorRead() | ev.VolumesMeasured():
                pass
        self._inboxes.put_all(event)

    def _refusal(self, command: od.Command) -> str | None:
        """Return a reason against the command that its core cannot know."""
        signer = self._shortage.shortage.signer if self._shortage else None
        refused = kept_for_others(self._services.ledgers, command, signer)
        if refused is None and (service := self._services.get(command.service)) is not None:
            return service.refusal(command) or self._drills.refusal(command)
        return refused

    def _command(self, command: od.Command, now: float) -> None:
        service = self._services.get(command.service)
        if (refused := self._refusal(command)) is not None:
            self._out.effects.append(ef.Reply(command.id, Outcome.CONFLICT, {"message": refused}))
        elif service is None:
            text = f"there is no service {command.service!r}; nothing was changed"
            self._out.effects.append(ef.Reply(command.id, Outcome.NOT_FOUND, {"message": text}))
        elif isinstance(command, od.SetLeader):
            self._carry_out(service, service.set_leader(command, now))
            self._inboxes.put(service.name, ev.Tick(), at_once=True)  # stored before its answer
        elif isinstance(command, od.DrillCommand):
            self._drills.take(command)
        else:
            self._inboxes.put(service.name, command, at_once=True)

    def _offers(self, offers: Sequence[Offer], now: float) -> None:
        by_service: dict[str, OfferBatch] = {}
        unwanted: list[str] = []
        for role, batch in OffersByRole.of(offers).batches.items():
            if (name := self._services.by_role.get(role)) is None or self._holds(name):
                unwanted += batch.by_id
            elif name in by_service:  # all offers of a host must come in one event
                by_service[name] = OfferBatch(by_service[name] + batch)
            else:
                by_service[name] = batch
        for name, batch in by_service.items():
            self._inboxes.put(name, ev.OffersReceived(batch, now))
        if unwanted:
            self._out.effects.append(ef.Decline(tuple(unwanted), REFUSE_SECONDS))

    def _stray(self, status: TaskStatus, now: float) -> None:
        effects = list(self._strays.heard(status, self._subscription is not None, now))
        if any(isinstance(effect, ef.Kill) for effect in effects):  # a fenced scheduler finds out
            self._out.writes.setdefault(FRAMEWORK_PATH, FRAMEWORK_IDS.to_json(self._ids))
        self._out.effects += effects

    def _call_failed(self, event: ev.CallFailed, now: float) -> None:
        if isinstance(event.call, ef.TellExecutor):
            return  # it is repeated until a report shows it
        if asks_for_echo(event.call):
            self._echo.failed(now)
            return
        if isinstance(event.call, ef.AcceptInverse | ef.DeclineInverse):
            self._votes.ask(event.call.offer_ids, self._services.staying())  # each answers anew
            self._inboxes.put_all(event)
            return
        maker = self._out.maker_of(event.call)
        if event.call == FOR_ALL:  # one has asked for all that wait for the answer
            waiting = [
                n for n, ledger in self._services.ledgers.items() if ledger.observed.unrecorded.asks
            ]
            self._asked_for_all = None if waiting else self._asked_for_all
            for name in waiting:
                if name != maker:
                    self._inboxes.put(name, event)
        if maker in self._services:
            self._inboxes.put(maker, event)
            return
        kind = type(event.call).__name__.upper()
        self._out.effects.append(ef.Log(f"{kind} failed: {event.reason}"))
        match event.call:
            case ef.Accept() | ef.Decline():
                self._failed_calls.failed(event.call, (), now)
            case ef.UpdateFramework():
                self._registration.failed(event.sent, now)

    # -- the cores ----------------------------------------------------------------------------

    def _tell_of_each_other(self) -> None:
        """Let each service know which of its backups others restore, and the classes of all."""
        services, site = self._services, self._policy.in_force.site
        if services.copying or self._copies:
            self._copies = bool(services.copying)
            tell_of_copies(services.ledgers)
        if site.classes and not self._knows_classes:
            self._knows_classes, classes = True, classes_in(services.ledgers, site)
            for ledger in services.ledgers.values():
                ledger.classes = classes

    def _step(self, service: HostedService, inbox: Sequence[ev.Event], now: float) -> None:
        if self._backlog is not None and self._backlog.until > service.stepped:
            inbox = [self._backlog, *inbox]
        self._echo.caught_up(service.name)
        service.core.refuse_deferred(self._refusal)
        effects = list(service.step(inbox, now))
        self._checks.note(service.name, service.ledger.observed.unrecorded)
        if service.name in self._yet_to_ask and FOR_ALL in effects:
            self._yet_to_ask.remove(service.name)
            if self._asked_for_all is not None:
                effects = [each for each in effects if each != FOR_ALL]
        self._carry_out(service, effects)

    def _asks_for_all(self, service: HostedService) -> bool:
        """The master tells of the tasks of all services, whichever one asks. So of many services
        only one does in a period, unless a task runs that may belong to a new one."""
        last, now = self._asked_for_all, service.stepped
        is_due = last is None or now - last >= self._conduct.reconciliation
        if is_due or len(self._services) <= FEW or self._strays.may_belong_to(service.ledger):
            self._asked_for_all = now
            return True
        return False

    def _catch_up(self, service: HostedService, now: float) -> None:
        """Give the service the events that wait for it, before anything else is done with it."""
        if self._inboxes.has_events(service.name):
            self._step(service, self._inboxes.take(service.name), now)

    def _carry_out(self, service: HostedService, effects: Iterable[ef.Effect]) -> None:
        """Take on what a service wants done, and note what has become of it."""
        self._out.add(service, effects)
        self._withdrawing |= service.core.withdrawing
        self._services.note(service)
        self._inboxes.note(service)

    def _run_drills(self, now: float) -> None:
        for name, effects, is_touched in list(self._drills.step(now)):
            service = self._services[name]
            if self._subscription is None:
                effects = [each for each in effects if not isinstance(each, ef.TellExecutor)]
            self._carry_out(service, effects)
            if is_touched:
                self._step(service, self._inboxes.take(name), now)

    # -- services come, change and go ---------------------------------------------------------

    def _define(self, now: float) -> None:
        """Add services, and give others another definition, as the orders say."""
        orders, self._orders = self._orders, []
        for order in orders:
            definition = (
                order.start.definition if isinstance(order, ev.SchedulerStarted) else order.spec
            )
            if (service := self._services.get(definition.name)) is not None:
                self._catch_up(service, now)
            if service is not None and service.core.withdrawing:
                # What was sent for the former definition, and may still arrive, is settled first.
                self._orders.append(order)
            elif isinstance(order, ev.SchedulerStarted):
                if service is not None:
                    self._carry_out(service, service.started(order.start, now))
            elif (refused := self._cannot_be_hosted(order, now)) is not None:
                self._out.effects.append(ef.Reply(order.id, Outcome.CONFLICT, {"message": refused}))
            elif service is not None and order.sources:
                text = f"{definition.name} exists already. Only a new service begins with a backup"
                self._out.effects.append(
                    ef.Reply(
                        order.id, Outcome.CONFLICT, {"message": f"{text}. Nothing was changed"}
                    )
                )
            elif service is not None:
                warning = sharing_warning(definition, self._services.ledgers)
                self._carry_out(service, service.define(order, now, warning))
            else:
                ledger = open_ledger({}, order.spec, self._ids)
                begin_from(ledger, order.sources)
                closed = close_as_others(ledger, self._services.ledgers.values())
                service = self._add(ledger, order.hosted, {})
                shared = sharing_warning(definition, self._services.ledgers)
                warning = "; ".join(filter(None, (shared, closed))) or None
                self._carry_out(service, service.added(order, now, warning))

    def _cannot_be_hosted(self, order: od.DefineService, now: float) -> str | None:
        ending = self._uninstall.record is not None
        ledgers = self._services.ledgers
        rivals = self._services.rivals_of(claims_of(order.spec, roles(order.spec)))
        refused = cannot_be_hosted(order.hosted.name, order.spec, ledgers, ending, rivals)
        refused = refused or not_admitted(order.spec, ledgers, self._admission)
        return refused or source_is_going(ledgers, order, now)

    def _take_down(self, now: float) -> None:
        """Bring removed services to their end after a time, and the framework to its own."""
        going = [self._services[name] for name in self._services.in_order(self._services.going)]
        if going and self._start is not None:
            self._uninstall.begin(now)
        if self._uninstall.record is None:
            for service in going:
                self._remove(service, now)
            return
        how_far = [service.ledger.uninstalling for service in self._services.values()]
        subscribed = self._subscription is not None
        self._out.effects.extend(self._uninstall.step(how_far, subscribed, now))
        if not self._uninstall.done and self._uninstall.deregisters and self.framework_id is None:
            self._removed()

    def _remove(self, service: HostedService, now: float) -> None:
        """Forget a service that holds nothing any more, or that has had time enough for that."""
        record, name = service.ledger.uninstalling, service.ledger.service.name
        assert record is not None
        if self._removal_timeout is not None and now - record.at > self._removal_timeout:
            self._out.effects += [
                ef.Log(f"abandoned: {t}", name) for t in service.core.give_up(now)
            ]
        if record.deregistering:
            self._removed_services = with_removed(self._removed_services, name, record)
            self._out.writes |= self._journal.removed(name, service.ledger.journal.entries)
            self._carry_out(service, service.core.end())
            text = "uninstalled: no reservations are left, and the records are deleted"
            self._out.effects.append(ef.Log(text, name))
            self._out.writes |= self._strays.give_up(service.ledger.given_up)
            gone = service.deletions()  # in this order
            self._out.writes = {
                p: data for p, data in self._out.writes.items() if p not in gone
            } | gone
            self._services.remove(name)
            self._inboxes.forget(name)
            self._echo.caught_up(name)
            self._yet_to_ask.discard(name)
            self._checks.forget(name)
            self._drills.forget(name)

    def _removed(self) -> None:
        """The master has nothing of the framework any more."""
        self._subscription = None
        for service in self._services.values():
            self._carry_out(service, service.core.end())
        self._out.effects.extend(self._uninstall.removed())

    def _take_turns(self) -> None:
        if self._services.growing == self._growing:
            return
        self._growing, before = set(self._services.growing), self._discipline.selected
        for name in self._discipline.choose(self._services.in_order(self._growing)):
            self._out.effects.append(ef.Log("its deployment starts", name))
            if self._subscription is not None:
                # What was offered to it until now was declined.
                self._out.call(ef.Revive(self._services[name].roles), name)
        if self._discipline.selected != before:
            self._out.writes[SELECTED_PATH] = {"services": list(self._discipline.selected)}
        self._note_held()

    def _note_held(self) -> None:
        self._held = frozenset(filter(self._holds, self._services.growing))

    def _holds(self, name: str) -> bool:
        return self._discipline.holds(name, self._services[name].grows)

    def _note_definitions(self) -> list[ef.Log]:
        """Take in the services that came, went or changed. Return warnings about their names."""
        services = self._services
        if not services.redefined:
            return []
        specs = {
            n: services[n].ledger.service if n in services else None for n in services.redefined
        }
        services.redefined.clear()
        self._knows_classes = False
        return self._clashes.take(specs) + self._policy.warnings(filter(specs.get, specs), services)

    def _update_framework(self, now: float) -> Iterator[ef.Effect]:
        """Goes before all other calls: those for a role that the master does not know are lost."""
        if self._uninstall.deregisters or self._subscription is None:
            return
        if self._registration.tells(self.config, self.roles, now):
            yield ef.UpdateFramework()
