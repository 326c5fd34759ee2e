"""Decides for all services of a framework, one or many, with a core for each.

The role of an offer tells which services may get it; task ids and the records tell whose a status
is; a failed call goes back to the core that made it. All writes of a step are one commit. The cores
know nothing of each other.
"""

from collections import Counter
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from dataclasses import replace

from holdfast.core import effects as ef
from holdfast.core import events as ev
from holdfast.core import orders as od
from holdfast.core.backups.restore import begin_from
from holdfast.core.core import Core
from holdfast.core.drills.runner import DrillRunner
from holdfast.core.framework.asking_for_all import FOR_ALL, AskingForAll
from holdfast.core.framework.config import Framework, framework_of
from holdfast.core.framework.cores import Cores
from holdfast.core.framework.hosting import Hosting
from holdfast.core.framework.inboxes import Inboxes
from holdfast.core.framework.inverse_offer_votes import InverseOfferVotes
from holdfast.core.framework.journal import FrameworkJournal
from holdfast.core.framework.load import first_writes, last_records, open_services
from holdfast.core.framework.offer_discipline import OfferDiscipline
from holdfast.core.framework.outbox import FrameworkOutbox
from holdfast.core.framework.overlap import may_lag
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
from holdfast.core.parts import Memory
from holdfast.core.records.adoption import Adoption
from holdfast.core.records.framework_ids import FRAMEWORK_IDS, FRAMEWORK_PATH, NONE_YET
from holdfast.core.records.handover import why_in_doubt
from holdfast.core.records.ledger import Ledger
from holdfast.core.records.load import Stored, read_record
from holdfast.core.records.pods import NO_SOURCES, BackupSource
from holdfast.core.records.policy import WITHOUT_POLICY, PolicyInForce
from holdfast.core.records.starts import SchedulerStart
from holdfast.core.records.uninstall import Uninstalling
from holdfast.core.settings import USUAL, CoreSettings
from holdfast.core.tasks.echo import Echo, asks_for_echo, is_echo
from holdfast.core.tasks.failed_calls import FailedCalls
from holdfast.core.tasks.status import operation_acknowledged
from holdfast.mesos.messages import Offer, TaskStatus
from holdfast.mesos.versions import why_unsupported
from holdfast.service.image_pins import with_pins
from holdfast.service.model import ServiceSpec
from holdfast.state.seal import Handover

REFUSE_SECONDS = 3600.0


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
        adopts: bool = False,
        policy: PolicyInForce = WITHOUT_POLICY,
        handover: Handover | None = None,
    ) -> None:
        """Go on from these records. `scheduler` leads the framework from now on.

        `start` is how it was started for the only service of the framework, which ends with it.
        Without that, services are added and removed: no more than `limit` grow at once, 0 for all,
        and what a removed one still holds after `removal_timeout` seconds is forgotten. With
        `uninstall` all services go, then the framework. `sources` are the backups that instances of
        a single new service begin with, unless it `adopts` them. `handover` is the evidence that
        the records are current. Raises BadRecord, and ServiceError when a svc.yml that was taken
        cannot be read any more.
        """
        self._config, self._start = framework, start
        self._turns: Counter[tuple[str, str]] = Counter()
        self._config_of: tuple[ServiceSpec | None, Framework] = None, framework
        self._removal_timeout, many = removal_timeout, start is None
        self._removed_services: dict[str, Uninstalling] = {}
        self._failed_calls = FailedCalls()
        self._strays = StrayTasks(stored)
        self._registration = Registration()
        self._echo = Echo()
        self.may_lag = False
        """Whether the next step need not wait until the last one is stored and sent."""
        services = self._services = Services()
        self._votes, self._journal = InverseOfferVotes(), FrameworkJournal(stored)
        self._for_all = AskingForAll(services, self._strays, conduct.reconciliation)
        journal = self._journal if many else None
        out = self._out = FrameworkOutbox(services, self._votes, journal, self._for_all.sends)
        self._inboxes, self._drills = Inboxes(services, many), DrillRunner(services, new_id)
        self._cores = Cores(services, self._inboxes, out, self._drills, self._echo, self._for_all)
        self._ids = read_record(stored, FRAMEWORK_PATH, FRAMEWORK_IDS.from_json) or NONE_YET
        self._uninstall = FrameworkUninstall(stored, many)
        if uninstall:
            self._uninstall.begin(now, nothing_stored=not stored)
        if self._uninstall.record is None:
            out.writes.update(first_writes(stored, scheduler, many))
        if many and not self._uninstall.deregisters:
            out.writes |= last_records(stored)
        clashes = StoredClashes(settings.domains)
        self._views = ServiceViews(services, self._drills, clashes)

        def new_core(ledger: Ledger, refused: Sequence[str], memory: Memory | None) -> Core:
            return Core(ledger, settings, new_id, refused, conduct, self._echo, memory)

        self._hosting = Hosting(
            stored, services, self._cores, out, clashes, new_core, framework.policy
        )
        self._hosting.take_policy(policy, self.launches)
        only = with_pins(start.definition, start.images.pins) if start else None
        for ledger, hosted, records in open_services(
            stored, framework, only, self._ids, self._uninstall.record
        ):
            begin_from(ledger, sources)
            if adopts:
                ledger.put_adoption(Adoption(since=now))
            if why_in_doubt(handover) is None:
                ledger.observed.unrecorded.proven_current(now)
            self._hosting.add(ledger, hosted, records, start)
            self._drills.load(ledger.service.name, records)
        self._drills.hold(now)
        self._discipline = OfferDiscipline(services, limit, stored)
        self._hosting.note_definitions()

    # -- the way in ---------------------------------------------------------------------------

    def step(self, events: Iterable[ev.Event], now: float) -> list[ef.Effect]:
        """As `Core.step`: each core concerned decides once, and so does each after a second."""
        self._cores.withdrawing = False
        for event in events:
            self._take(event, now)
        self._out.forget_calls()
        self._hosting.tell_of_each_other()
        for service, inbox in self._inboxes.turns(now):
            self._cores.step(service, inbox, now)
        self._hosting.define(self._ids, not self.launches, now)
        self._cores.run_drills(now)
        self._discipline.step(self._out, self._cores.subscription is not None)
        self._take_down(now)
        if self._cores.subscription is not None:
            self._out.effects.extend(self._failed_calls.step(now)[0])
            self._out.effects += self._echo.end_step(now)
        self._hosting.note_definitions()
        only = self._start.definition.name if self._start else None
        stored, calls = self._out.take(only)
        stored, calls = self._uninstall.writes() | stored, [*self._update_framework(now), *calls]
        self.may_lag = may_lag(calls, self._cores.withdrawing or self._failed_calls.open)
        if self._uninstall.done:  # nothing is stored any more, not even an order that is refused
            return calls
        return [*(ef.Write(path, data) for path, data in stored.items()), *calls]

    def view(self, now: float) -> FrameworkView:
        """A picture of all services; of each as it was after its last step."""
        views = self._views.all(now)
        return FrameworkView(
            framework_id=self.framework_id,
            connected=self._cores.subscription is not None,
            services=views,
            hosted=self._services.hosted,
            held=self._discipline.held,
            uninstall=self._uninstall.plan(views),
            removed=self._removed_services,
            policy=self._hosting.admission,
            definitions=self._views.definitions,
            heard_until=self._echo.heard_until,
            master_version=self._cores.master_version,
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
        return self._cores.checks.wakes_at(now)

    @property
    def confirms_records(self) -> bool:
        """Whether the next leader may take the records of the last step for current."""
        sees_all = (
            self._cores.subscription is not None and self.launches and not self._discipline.held
        )
        return sees_all and self._cores.checks.all_confirm and not self._strays.has_found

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
            case ev.StatusReceived(status) if is_echo(status.task_id):
                waited = self._echo.came(status.task_id, self._inboxes.due, now)
                for name in filter(self._services.__contains__, waited):
                    self._inboxes.put(name, ev.Tick())
            case ev.EchoWanted():
                self._echo.want(now)
            case ev.StatusReceived(status):
                owner = self._services.owner_of(status.task_id)
                if owner is None:
                    self._stray(status, now)
                else:
                    self._inboxes.put(owner, event)
            case ev.OperationStatusReceived(status):
                self._out.effects.extend(operation_acknowledged(status))
            case ev.CallFailed():
                self._call_failed(event, now)
            case od.Command():
                self._cores.command(event, now)
            case (
                ev.DrillReported() | ev.FaultCommandEnded() | ev.DrillTold() | ev.DrillSiteChanged()
            ):
                self._drills.take(event)
            case ev.RoleAnswered():
                if (asked := self._services.get(event.service)) is not None:
                    self._cores.carry_out(asked, asked.role_answered(event, now))
            case (
                ev.DisruptionAnswered()
                | ev.StorageAnswered()
                | ev.RepositoriesChecked()
                | ev.SwitchoverEnded()
                | ev.Surveyed()
            ):
                if event.service in self._services:
                    self._inboxes.put(event.service, event)
            case od.DefineService() | ev.SchedulerStarted():
                self._hosting.orders.append(event)
            case ev.FrameworkRemoved():
                self._removed()
            case ev.Backlog():
                self._cores.backlog = event  # it wakes nobody
            case _:
                self._take_for_all(event)

    def _take_for_all(self, event: ev.Event) -> None:
        match event:
            case ev.InverseOffersReceived(questions):
                self._votes.ask((question.id for question in questions), self._services.staying())
            case ev.InverseOfferRescinded(offer_id):
                self._votes.void(offer_id)
            case ev.Subscribed():
                self._cores.subscription = event
                if why := why_unsupported(self._cores.master_version):
                    self._out.effects.append(ef.Log(why, warning=True))
                self._uninstall.subscribed()
                self._failed_calls.clear()
                self._votes.clear()
                self._registration.subscribed()
                self._cores.checks.begin(self._services)
                self._for_all.subscribed()
                if event.framework_id != self.framework_id:
                    self._ids = self._ids.renewed(event.framework_id)
                    self._out.writes[FRAMEWORK_PATH] = FRAMEWORK_IDS.to_json(self._ids)
            case ev.Disconnected():
                self._echo.disconnected()
                self._cores.subscription = None
                self._failed_calls.clear()
                self._votes.clear()
            case ev.ShortageChanged():
                self._cores.shortage = event
            case ev.PolicyRead(policy):
                self._hosting.take_policy(policy, self.launches)
            case ev.AgentsDeactivated():
                self._cores.deactivated = event
        self._inboxes.put_all(event)

    def _offers(self, offers: Sequence[Offer], now: float) -> None:
        by_service: dict[str, OfferBatch] = {}
        unwanted: list[str] = []
        for name, batch in self._shares(offers):
            if name is None:
                unwanted += batch.by_id
            elif name in by_service:  # all offers of a host must come in one event
                by_service[name] = OfferBatch(by_service[name] + batch)
            else:
                by_service[name] = batch
        for name, batch in by_service.items():
            self._inboxes.put(name, ev.OffersReceived(batch, now))
        if unwanted:
            self._out.effects.append(ef.Decline(tuple(unwanted), REFUSE_SECONDS))

    def _shares(self, offers: Sequence[Offer]) -> Iterator[tuple[str | None, OfferBatch]]:
        """Yield the offers with their service. Those of a shared role go to each in turn."""
        for role, batch in OffersByRole.of(offers).batches.items():
            every = self._services.wanting(role) or self._services.by_role.get(role, ())
            names = [name for name in every if not self._discipline.holds(name)]
            if len(names) < 2:
                yield next(iter(names), None), batch
                continue
            shares: dict[str, list[Offer]] = {}
            for hostname in dict.fromkeys(batch.hostnames.values()):
                self._turns[role, hostname] += 1
            for offer in batch:
                name = names[self._turns[role, offer.hostname] % len(names)]
                shares.setdefault(name, []).append(offer)
            yield from ((name, OfferBatch(share)) for name, share in shares.items())

    def _stray(self, status: TaskStatus, now: float) -> None:
        effects = list(self._strays.heard(status, self._cores.subscription is not None, now))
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
            for name in self._for_all.failed():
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

    # -- services and the framework go --------------------------------------------------------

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
        subscribed = self._cores.subscription is not None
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
            self._cores.carry_out(service, service.core.end())
            text = "uninstalled: no reservations are left, and the records are deleted"
            self._out.effects.append(ef.Log(text, name))
            self._out.writes |= self._strays.give_up(service.ledger.given_up)
            gone = service.deletions()  # in this order
            self._out.writes = {
                p: data for p, data in self._out.writes.items() if p not in gone
            } | gone
            self._cores.remove(name)

    def _removed(self) -> None:
        """The master has nothing of the framework any more."""
        self._cores.subscription = None
        for service in self._services.values():
            self._cores.carry_out(service, service.core.end())
        self._out.effects.extend(self._uninstall.removed())

    def _update_framework(self, now: float) -> Iterator[ef.Effect]:
        """Goes before all other calls: those for a role that the master does not know are lost."""
        if self._uninstall.deregisters or self._cores.subscription is None:
            return
        if self._registration.tells(self.config, self.roles, now):
            yield ef.UpdateFramework()
