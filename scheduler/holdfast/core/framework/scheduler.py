"""Decides for all services of a framework, one or many, with a core for each.

Each service has a role of its own, which tells whose an offer is; task ids and the records tell
whose a status is; a failed call goes back to the core that made it. All writes of a step are one
commit. The cores know nothing of each other.
"""

from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from dataclasses import replace

from holdfast.core import effects as ef
from holdfast.core import events as ev
from holdfast.core.backups.restore import begin_from
from holdfast.core.core import Core
from holdfast.core.drills.runner import DrillRunner
from holdfast.core.errors import Outcome
from holdfast.core.framework.closed_hosts import close_as_others
from holdfast.core.framework.config import Framework, framework_of
from holdfast.core.framework.external_volumes import sharing_warning
from holdfast.core.framework.guard import cannot_be_hosted, kept_for_others, source_is_going
from holdfast.core.framework.guardrails import FrameworkPolicy, classes_in, not_admitted
from holdfast.core.framework.inverse_offer_votes import InverseOfferVotes
from holdfast.core.framework.journal import FrameworkJournal
from holdfast.core.framework.load import last_records, open_services
from holdfast.core.framework.offer_discipline import SELECTED_PATH, OfferDiscipline
from holdfast.core.framework.service import HostedService
from holdfast.core.framework.shared_names import StoredClashes
from holdfast.core.framework.uninstall import FrameworkUninstall
from holdfast.core.framework.view import FrameworkView, with_removed
from holdfast.core.launch.task_info import LaunchSettings
from holdfast.core.records.backups_in_use import tell_of_copies
from holdfast.core.records.framework_ids import FRAMEWORK_IDS, FRAMEWORK_PATH, NONE_YET
from holdfast.core.records.ledger import GIVEN_UP_PATH, Ledger
from holdfast.core.records.load import Record, Stored, open_ledger, read_record
from holdfast.core.records.pods import NO_SOURCES, BackupSource
from holdfast.core.records.policy import WITHOUT_POLICY, PolicyInForce
from holdfast.core.records.starts import SchedulerStart
from holdfast.core.records.uninstall import Uninstalling
from holdfast.core.records.unrecorded import Unrecorded, newest, runs
from holdfast.core.settings import USUAL, CoreSettings
from holdfast.core.tasks.failed_calls import FailedCalls
from holdfast.core.tasks.kills import TaskKiller
from holdfast.core.tasks.status import operation_acknowledged
from holdfast.mesos.messages import Offer, TaskStatus
from holdfast.service.admission.policy import Policy
from holdfast.service.hosted import Hosted
from holdfast.service.image_pins import with_pins

MULTI_PATH = "multi"
"""The record that says that these are the records of many services."""

LEADERS_PATH = "leaders"
"""The schedulers that have led the framework, the last ones."""

MOST_LEADERS = 100

STEP_SECONDS = 1.0
"""How long a service to which nothing happens is left alone."""

REFUSE_SECONDS = 3600.0
UPDATE_AGAIN_SECONDS = 1.0
LATE_SECONDS = 120.0
"""After which no call arrives any more that was given up: an UPDATE_FRAMEWORK that came late would
take back the roles that were told meanwhile, so it is told once more then."""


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
    ) -> None:
        """Go on from these records. `scheduler` leads the framework from now on.

        `start` is how it was started for the only service of the framework, which ends with it.
        Without that, services are added and removed: no more than `limit` grow at once, 0 for all,
        and what a removed one still holds after `removal_timeout` seconds is forgotten. With
        `uninstall` all services go, then the framework. `sources` are the backups that instances of
        a single new service begin with. Raises BadRecord, and ServiceError when a svc.yml that was
        taken cannot be read any more.
        """
        self._config, self._start = framework, start
        self._settings, self._new_id, self._conduct = settings, new_id, conduct
        self._removal_timeout = removal_timeout
        self._subscription: ev.Subscribed | None = None
        self._shortage: ev.ShortageChanged | None = None
        self._deactivated: ev.AgentsDeactivated | None = None
        self._failed_calls = FailedCalls()
        self._votes = InverseOfferVotes()
        self._clashes = StoredClashes(settings.domains)
        self._made: list[tuple[ef.Call, str]] = []
        self._orders: list[ev.DefineService | ev.SchedulerStarted] = []
        self._kills = TaskKiller()
        self._unrecorded = Unrecorded(begun=False)
        self._removed_services: dict[str, Uninstalling] = {}
        self._given_up = newest(stored.get(GIVEN_UP_PATH, {}).get("ids", ()))
        self._told: tuple[Framework, tuple[str, ...]] | None = None
        self._tell_at = 0.0
        self._surely_at: float | None = None
        self._writes: dict[str, Record | None] = {}
        self._out: list[ef.Effect] = []
        self._ids = read_record(stored, FRAMEWORK_PATH, FRAMEWORK_IDS.from_json) or NONE_YET
        self._discipline = OfferDiscipline(limit, stored.get(SELECTED_PATH, {}).get("services", ()))
        self._journal = FrameworkJournal(stored)
        self._uninstall = FrameworkUninstall(stored, many=start is None)
        if uninstall:
            self._uninstall.begin(now, nothing_stored=not stored)
        if self._uninstall.record is None:
            self._begin(stored, scheduler)
        if start is None and not self._uninstall.deregisters:
            self._writes |= last_records(stored)
        self._policy = FrameworkPolicy(stored)
        self._take_policy(policy)
        told, self._out = self._out, []
        self._services: dict[str, HostedService] = {}
        self._drills = DrillRunner(self._services, new_id)
        only = with_pins(start.definition, start.images.pins) if start else None
        for ledger, hosted, records in open_services(
            stored, framework, only, self._ids, self._uninstall.record
        ):
            begin_from(ledger, sources)
            self._services[ledger.service.name] = self._service(ledger, hosted, records)
            self._drills.load(ledger.service.name, records)
        self._drills.hold(now)
        self._note_roles()
        self._warnings = [*told, *self._note_clashes()]

    def _begin(self, stored: Stored, scheduler: str) -> None:
        """Have it stored who leads, and of what kind the framework is."""
        known = leaders(stored)
        if scheduler not in known:
            self._writes[LEADERS_PATH] = {"schedulers": [*known, scheduler][-MOST_LEADERS:]}
        if self._start is None and MULTI_PATH not in stored:
            self._writes[MULTI_PATH] = {}

    def _take_policy(self, policy: PolicyInForce) -> None:
        self._out += self._policy.take(policy)
        if self.launches:
            self._writes |= self._policy.writes()

    @property
    def _admission(self) -> Policy:
        """What the definition of a new service may do."""
        return replace(self._config.policy, site=self._policy.in_force.site)

    def _service(self, ledger: Ledger, hosted: Hosted | None, stored: Stored) -> HostedService:
        ledger.policy = self._policy.in_force

        def new_core(ledger: Ledger, refused: Sequence[str]) -> Core:
            return Core(ledger, self._settings, self._new_id, refused, self._conduct)

        def known() -> list[ev.Event]:
            last = (self._shortage, self._deactivated, self._subscription)
            return [event for event in last if event is not None]

        start = self._start if ledger.uninstalling is None else None
        return HostedService(
            ledger,
            new_core,
            known,
            hosted=hosted,
            start=start,
            stored=stored,
            policy=self._config.policy,
        )

    # -- the way in ---------------------------------------------------------------------------

    def step(self, events: Iterable[ev.Event], now: float) -> list[ef.Effect]:
        """As `Core.step`: each core concerned decides once, and so does each after a second."""
        self._out, self._warnings = [*self._warnings], []
        inboxes: dict[str, list[ev.Event]] = {name: [] for name in self._services}
        for event in events:
            self._take(event, inboxes, now)
        self._made = []
        tell_of_copies(self._ledgers())
        if (site := self._policy.in_force.site).classes:
            classes = classes_in(self._ledgers(), site)
            for ledger in self._ledgers().values():
                ledger.classes = classes
        for name, service in self._services.items():
            inbox = inboxes[name]
            if inbox or service.core.unfinished or now - service.stepped >= STEP_SECONDS:
                self._carry_out(service, service.step(inbox, now))
        self._define(now)
        self._run_drills(now)
        self._take_turns()
        self._take_down(now)
        if self._subscription is not None:
            self._out.extend(self._failed_calls.step(now)[0])
        self._note_roles()
        self._out += self._note_clashes()
        calls = [*self._update_framework(now), *_once(self._out)]
        if self._start is not None:  # what is told of the framework is told of its only service
            name = self._start.definition.name
            calls = [replace(e, service=name) if isinstance(e, ef.Log) else e for e in calls]
        stored, self._writes = self._uninstall.writes() | self._writes, {}
        if self._uninstall.done:  # nothing is stored any more, not even an order that is refused
            return calls
        return [*(ef.Write(path, data) for path, data in stored.items()), *calls]

    def view(self, now: float) -> FrameworkView:
        """A picture of all services; of each as it was after its last step."""
        views = {n: self._drills.shown(n, each.view(now)) for n, each in self._services.items()}
        for name, clashes in self._clashes.by_service.items():
            views[name] = replace(views[name], clashes=clashes)
        return FrameworkView(
            framework_id=self.framework_id,
            connected=self._subscription is not None,
            services=views,
            hosted={name: each.hosted for name, each in self._services.items() if each.hosted},
            held=frozenset(name for name in self._services if self._holds(name)),
            uninstall=self._uninstall.plan(views),
            removed=self._removed_services,
            policy=self._admission,
        )

    @property
    def config(self) -> Framework:
        """What the master is told of the framework now; safe from any thread, as what follows."""
        if self._start is None:
            return self._config
        (service,) = self._services.values()
        return framework_of(service.ledger.service)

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
        """Whether a service has offers left to use, so that the next step is wanted at once."""
        return any(service.core.unfinished for service in self._services.values())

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

    def _take(self, event: ev.Event, inboxes: dict[str, list[ev.Event]], now: float) -> None:
        match event:
            case ev.OffersReceived(offers):
                self._offers(offers, inboxes)
                return
            case ev.StatusReceived(status):
                owner = self._owner_of(status.task_id)
                if owner is None:
                    self._stray(status, now)
                else:
                    inboxes[owner].append(event)
                return
            case ev.OperationStatusReceived(status):
                self._out.extend(operation_acknowledged(status))
                return
            case ev.CallFailed():
                self._call_failed(event, inboxes, now)
                return
            case ev.Command():
                signer = self._shortage.shortage.signer if self._shortage else None
                refused = kept_for_others(self._ledgers(), event, signer)
                if refused is None and event.service in inboxes:
                    refused = self._services[event.service].refusal(event)
                    refused = refused or self._drills.refusal(event)
                if refused is not None:
                    self._out.append(ef.Reply(event.id, Outcome.CONFLICT, {"message": refused}))
                elif event.service in inboxes and isinstance(event, ev.SetLeader):
                    service = self._services[event.service]
                    self._carry_out(service, service.set_leader(event, now))
                    inboxes[event.service].append(ev.Tick())  # stored before it is answered
                elif event.service in inboxes and isinstance(event, ev.DrillCommand):
                    self._drills.take(event)
                elif event.service in inboxes:
                    inboxes[event.service].append(event)
                else:
                    text = f"there is no service {event.service!r}; nothing was changed"
                    self._out.append(ef.Reply(event.id, Outcome.NOT_FOUND, {"message": text}))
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
                if event.service in inboxes:
                    inboxes[event.service].append(event)
                return
            case ev.DefineService() | ev.SchedulerStarted():
                self._orders.append(event)
                return
            case ev.InverseOffersReceived(questions):
                self._votes.ask((question.id for question in questions), self._voters())
            case ev.InverseOfferRescinded(offer_id):
                self._votes.void(offer_id)
            case ev.Subscribed():
                self._subscription = event
                self._uninstall.subscribed()
                self._failed_calls.clear()
                self._votes.clear()
                self._told = self._surely_at = None
                if event.framework_id != self.framework_id:
                    self._ids = self._ids.renewed(event.framework_id)
                    self._writes[FRAMEWORK_PATH] = FRAMEWORK_IDS.to_json(self._ids)
            case ev.Disconnected():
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
            case ev.ChecksReported():
                pass
            case ev.OfferRescinded() | ev.AgentFailed() | ev.ProgressReported() | ev.Tick():
                pass
            case ev.AgentInspected() | ev.QuotasTold() | ev.FetchErrorRead() | ev.VolumesMeasured():
                pass
        for inbox in inboxes.values():
            inbox.append(event)

    def _offers(self, offers: Iterable[Offer], inboxes: dict[str, list[ev.Event]]) -> None:
        by_role = {role: name for name, its in self._services.items() for role in its.roles}
        sorted_: dict[str, list[Offer]] = {}
        unwanted = []
        for offer in offers:
            name = by_role.get(offer.role)
            if name is None or self._holds(name):
                unwanted.append(offer.id)
            else:
                sorted_.setdefault(name, []).append(offer)
        for name, of_it in sorted_.items():
            inboxes[name].append(ev.OffersReceived(tuple(of_it)))
        if unwanted:
            self._out.append(ef.Decline(tuple(unwanted), REFUSE_SECONDS))

    def _voters(self) -> list[str]:
        """Return the services that say whether an agent may be serviced: not those that go
        anyway."""
        return [
            name for name, service in self._services.items() if service.ledger.uninstalling is None
        ]

    def _owner_of(self, task_id: str) -> str | None:
        """Return the service whose records know the task; if none does, the one that its id
        names."""
        prefix = task_id.partition("__")[0]
        named = [n for n in self._services if n.strip("/").replace("/", ".") == prefix]
        for name in (*named, *self._services):
            if self._services[name].ledger.owner_of(task_id) is not None:
                return name
        return named[0] if named else None

    def _stray(self, status: TaskStatus, now: float) -> None:
        """A task of no service that is known here, as `Core` takes one that no record knows."""
        id_ = status.task_id
        if status.uuid and status.agent_id:
            self._out.append(ef.Acknowledge(id_, status.agent_id, status.uuid))
        if id_ not in self._given_up or not runs(status):
            self._out.extend(self._unrecorded.heard(status))
            return
        if self._subscription is None or not self._kills.begin(id_, now):
            return
        self._writes.setdefault(FRAMEWORK_PATH, FRAMEWORK_IDS.to_json(self._ids))
        self._out.append(ef.Kill(id_, status.agent_id))
        self._out.append(ef.Log(f"killing {id_}: its service was removed"))

    def _call_failed(
        self, event: ev.CallFailed, inboxes: dict[str, list[ev.Event]], now: float
    ) -> None:
        if isinstance(event.call, ef.TellExecutor):
            return  # it is repeated until a report shows it
        if isinstance(event.call, ef.AcceptInverse | ef.DeclineInverse):
            self._votes.ask(event.call.offer_ids, self._voters())  # each answers anew
            for inbox in inboxes.values():
                inbox.append(event)
            return
        maker = next((name for call, name in self._made if call == event.call), "")
        if maker in inboxes:
            inboxes[maker].append(event)
            return
        kind = type(event.call).__name__.upper()
        self._out.append(ef.Log(f"{kind} failed: {event.reason}"))
        match event.call:
            case ef.Accept() | ef.Decline():
                self._failed_calls.failed(event.call, (), now)
            case ef.UpdateFramework():
                self._told = None
                self._tell_at = now + UPDATE_AGAIN_SECONDS
                if event.sent:
                    self._surely_at = now + LATE_SECONDS

    # -- the cores ----------------------------------------------------------------------------

    def _carry_out(self, service: HostedService, effects: Iterable[ef.Effect]) -> None:
        """Take on what a service wants done, as one of all."""
        name = service.ledger.service.name
        for effect in effects:
            match effect:
                case ef.Write():
                    self._writes[service.store(effect)] = effect.data
                case ef.Journalled() if self._start is None:
                    command = replace(effect, service=name)
                    self._writes |= self._journal.answered(command)
                    self._out.append(command)
                case ef.Log() | ef.Journalled():
                    self._out.append(replace(effect, service=name))
                case ef.Suppress() | ef.Revive():
                    self._call(type(effect)(service.roles), name)
                case ef.AcceptInverse() | ef.DeclineInverse():
                    self._out += self._votes.answer(name, effect, self._voters())
                case _ if isinstance(effect, ef.CALL_TYPES):
                    self._call(effect, name)
                case _:
                    self._out.append(effect)

    def _run_drills(self, now: float) -> None:
        for name, effects, is_touched in list(self._drills.step(now)):
            service = self._services[name]
            if self._subscription is None:
                effects = [each for each in effects if not isinstance(each, ef.TellExecutor)]
            self._carry_out(service, effects)
            if is_touched:
                self._carry_out(service, service.step((), now))

    def _call(self, call: ef.Call, name: str) -> None:
        self._out.append(call)
        self._made.append((call, name))

    # -- services come, change and go ---------------------------------------------------------

    def _define(self, now: float) -> None:
        """Add services, and give others another definition, as the orders say."""
        orders, self._orders = self._orders, []
        for order in orders:
            definition = (
                order.start.definition if isinstance(order, ev.SchedulerStarted) else order.spec
            )
            service = self._services.get(definition.name)
            if service is not None and service.core.withdrawing:
                # What was sent for the former definition, and may still arrive, is settled first.
                self._orders.append(order)
            elif isinstance(order, ev.SchedulerStarted):
                if service is not None:
                    self._carry_out(service, service.started(order.start, now))
            elif (refused := self._cannot_be_hosted(order, now)) is not None:
                self._out.append(ef.Reply(order.id, Outcome.CONFLICT, {"message": refused}))
            elif service is not None and order.sources:
                text = f"{definition.name} exists already. Only a new service begins with a backup"
                self._out.append(
                    ef.Reply(
                        order.id, Outcome.CONFLICT, {"message": f"{text}. Nothing was changed"}
                    )
                )
            elif service is not None:
                warning = sharing_warning(definition, self._ledgers())
                self._carry_out(service, service.define(order, now, warning))
            else:
                ledger = open_ledger({}, order.spec, self._ids)
                begin_from(ledger, order.sources)
                closed = close_as_others(ledger, self._ledgers().values())
                service = self._service(ledger, order.hosted, {})
                self._services[definition.name] = service
                shared = sharing_warning(definition, self._ledgers())
                warning = "; ".join(filter(None, (shared, closed))) or None
                self._carry_out(service, service.added(order, now, warning))

    def _ledgers(self) -> dict[str, Ledger]:
        return {name: service.ledger for name, service in self._services.items()}

    def _cannot_be_hosted(self, order: ev.DefineService, now: float) -> str | None:
        ending = self._uninstall.record is not None
        ledgers = self._ledgers()
        refused = cannot_be_hosted(order.hosted.name, order.spec, ledgers, ending)
        refused = refused or not_admitted(order.spec, ledgers, self._admission)
        return refused or source_is_going(ledgers, order, now)

    def _take_down(self, now: float) -> None:
        """Bring removed services to their end after a time, and the framework to its own."""
        going = [each for each in self._services.values() if each.ledger.uninstalling is not None]
        if going and self._start is not None:
            self._uninstall.begin(now)
        if self._uninstall.record is None:
            for service in going:
                self._remove(service, now)
            return
        how_far = [service.ledger.uninstalling for service in self._services.values()]
        subscribed = self._subscription is not None
        self._out.extend(self._uninstall.step(how_far, subscribed, now))
        if not self._uninstall.done and self._uninstall.deregisters and self.framework_id is None:
            self._removed()

    def _remove(self, service: HostedService, now: float) -> None:
        """Forget a service that holds nothing any more, or that has had time enough for that."""
        record, name = service.ledger.uninstalling, service.ledger.service.name
        assert record is not None
        if self._removal_timeout is not None and now - record.at > self._removal_timeout:
            self._out += [ef.Log(f"abandoned: {t}", name) for t in service.core.give_up(now)]
        if record.deregistering:
            self._removed_services = with_removed(self._removed_services, name, record)
            self._writes |= self._journal.removed(name, service.ledger.journal.entries)
            self._carry_out(service, service.core.end())
            text = "uninstalled: no reservations are left, and the records are deleted"
            self._out.append(ef.Log(text, name))
            self._given_up = newest((*self._given_up, *service.ledger.given_up))
            self._writes[GIVEN_UP_PATH] = {"ids": list(self._given_up)}
            gone = service.deletions()  # in this order
            self._writes = {p: data for p, data in self._writes.items() if p not in gone} | gone
            del self._services[name]
            self._drills.forget(name)

    def _removed(self) -> None:
        """The master has nothing of the framework any more."""
        self._subscription = None
        for service in self._services.values():
            self._carry_out(service, service.core.end())
        self._out.extend(self._uninstall.removed())

    def _take_turns(self) -> None:
        before = self._discipline.selected
        growing = [name for name, service in self._services.items() if service.grows]
        for name in self._discipline.choose(growing):
            self._out.append(ef.Log("its deployment starts", name))
            if self._subscription is not None:
                # What was offered to it until now was declined.
                self._call(ef.Revive(self._services[name].roles), name)
        if self._discipline.selected != before:
            self._writes[SELECTED_PATH] = {"services": list(self._discipline.selected)}

    def _holds(self, name: str) -> bool:
        return self._discipline.holds(name, self._services[name].grows)

    def _note_clashes(self) -> list[ef.Log]:
        return self._clashes.take([each.ledger.service for each in self._services.values()])

    def _note_roles(self) -> None:
        services = self._services.values()
        self.roles = tuple(sorted(role for each in services for role in each.roles))
        self.suppressed_roles = tuple(
            sorted(role for each in services if each.core.suppressed for role in each.roles)
        )

    def _update_framework(self, now: float) -> Iterator[ef.Effect]:
        """Goes before all other calls: those for a role that the master does not know are lost."""
        if self._uninstall.deregisters:
            return
        if self._surely_at is not None and now >= self._surely_at:
            self._told = self._surely_at = None
        now_so = self.config, self.roles
        if self._subscription is not None and now_so != self._told and now >= self._tell_at:
            self._told = now_so
            yield ef.UpdateFramework()


def _once(effects: Iterable[ef.Effect]) -> Iterator[ef.Effect]:
    """Yield the effects, with the question for every task asked no more than once."""
    asked = False
    for effect in effects:
        if effect == ef.Reconcile(()):
            if asked:
                continue
            asked = True
        yield effect
