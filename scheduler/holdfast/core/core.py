"""The transition function of a service: events in, effects out.

Holds the records and what was learnt since start-up; does no I/O and reads no clock. The engine
stores all records of a step before it sends any of its calls.
"""

from collections.abc import Callable, Collection, Iterable, Iterator, Mapping, Sequence
from dataclasses import replace
from functools import partial
from itertools import chain

from holdfast.core import events as ev
from holdfast.core.backups.checks import BackupChecks
from holdfast.core.backups.give_way import give_way_to_restores
from holdfast.core.backups.repositories import RepositoryTroubles
from holdfast.core.backups.restore_order import RestoreOrders
from holdfast.core.backups.schedule import BackupSchedule
from holdfast.core.certificate_renewal import CertificateRenewal
from holdfast.core.commands.handler import CommandHandler
from holdfast.core.commands.restore import VolumeRestores
from holdfast.core.disruption.disruption_check import DisruptionChecks
from holdfast.core.disruption.gate import Gate
from holdfast.core.disruption.inverse_offers import InverseOffers
from holdfast.core.effects import (
    Accept,
    Decline,
    Effect,
    Journalled,
    Log,
    Reconcile,
    Revive,
    Suppress,
    Write,
)
from holdfast.core.instances.requirement import Requirement
from holdfast.core.launch.task_info import LaunchSettings
from holdfast.core.moves.offers import MoveOffers
from holdfast.core.moves.runner import MoveRunner
from holdfast.core.offers.agent_features import Inspections
from holdfast.core.offers.evaluator import OfferEvaluator, launched_tasks
from holdfast.core.offers.headroom import Headroom
from holdfast.core.offers.quotas import QuotaLimits, Quotas
from holdfast.core.offers.revive import Demand
from holdfast.core.offers.unmounts import Unmounts
from holdfast.core.offers.unreachable_agents import UnreachableAgents
from holdfast.core.outbox import Outbox
from holdfast.core.plans.claims import recovery_pause
from holdfast.core.plans.coordinator import PlanCoordinator
from holdfast.core.plans.derive import deploy_spec, stopped_words, takes_turns
from holdfast.core.plans.explain import (
    AbsentAgents,
    Explanation,
    InTurn,
    LazyPlans,
    Reasons,
    Waits,
    first_down,
)
from holdfast.core.plans.stopping import TaskStopper
from holdfast.core.records.ledger import Ledger
from holdfast.core.records.plan import Plan
from holdfast.core.recovery.countdown import Countdown
from holdfast.core.recovery.policy import RecoveryPolicy
from holdfast.core.replicated.runner import StorageRunner
from holdfast.core.settings import USUAL, CoreSettings
from holdfast.core.tasks.failed_calls import FailedCalls
from holdfast.core.tasks.progress import Reports
from holdfast.core.tasks.readiness import Readiness
from holdfast.core.tasks.reconciler import Reconciler
from holdfast.core.tasks.reports import note_checks, note_status, note_volumes
from holdfast.core.tasks.status import operation_acknowledged
from holdfast.core.tasks.tracker import TaskTracker
from holdfast.core.uninstall import Uninstall
from holdfast.core.view import Link, Upkeep, View
from holdfast.core.volumes.rule import GrowthRules
from holdfast.mesos.messages import Offer, TaskState, TaskStatus


class Core:
    """One service's decisions. `step` is the only way in."""

    def __init__(
        self,
        ledger: Ledger,
        settings: LaunchSettings,
        new_id: Callable[[], str],
        errors: Sequence[str] = (),
        conduct: CoreSettings = USUAL,
    ) -> None:
        """`errors` say why a changed svc.yml was refused; the plan shows them."""
        self.ledger = ledger
        self._out = Outbox()
        self._settings = settings
        self._new_id = new_id
        self._errors = tuple(errors)
        self._connected = False
        self._home_region: str | None = None
        self._offers: dict[str, Offer] = {}
        self._deferred: list[ev.Command] = []
        """The commands to be tried again: somebody is asked first."""
        self._reconciler = Reconciler(conduct.reconciliation)
        self._failed_calls = FailedCalls()
        self._reports = Reports(ledger)
        self._demand = Demand(self._out, conduct.suppress)
        self._subscribed_at: float | None = None
        self._begun = self._link_changed = self._short_since = 0.0
        self._reconciling = False
        self._has_repositories = bool(conduct.repositories)
        self._waits = Waits(ledger, self._demand)
        self._readiness = Readiness(ledger, self._reconciler)
        checks = DisruptionChecks(ledger, self._out, settings.domains, new_id)
        self._backup_checks = BackupChecks(ledger, self._out, new_id)
        self._inspections = Inspections(self._out)
        self._headroom = Headroom(ledger, settings.executor, self._inspections)
        paused = partial(recovery_pause, ledger)
        self._gate = Gate(
            ledger, checks, self._headroom.refusal, paused, self._backup_checks.refusal
        )
        self._stopper = TaskStopper(ledger, self._out, new_id, self._gate)
        self._tasks = TaskTracker(
            *(ledger, self._out, self._reconciler, self._readiness, self._failed_calls),
            conduct.backoff,
        )
        self._unreachable = UnreachableAgents(ledger, self._reconciler, self._out)
        self._unmounts = Unmounts(ledger)
        self._storage = StorageRunner(ledger, self._out, new_id, conduct.storages or {})
        self._coordinator = PlanCoordinator(
            ledger,
            self._headroom,
            self._gate,
            self._stopper,
            self._unreachable,
            self._readiness,
            self._storage,
        )
        self._recovery = RecoveryPolicy(ledger, self._out, self._gate, self._unreachable, new_id)
        self._inverse_offers = InverseOffers(ledger, self._out, self._gate)
        self._quotas = Quotas(self._out)
        self._evaluator = OfferEvaluator(
            ledger, settings, new_id, self._inspections, self._headroom
        )
        self._countdown = Countdown(ledger, self._recovery, self._inspections)
        self._move_offers = MoveOffers(ledger, self._out, settings, new_id, self._inspections)
        self._moves = MoveRunner(
            ledger,
            self._out,
            new_id,
            gate=self._gate,
            stopper=self._stopper,
            tasks=self._tasks,
            reports=self._reports,
            unreachable=self._unreachable,
            offers=self._move_offers,
            sweep=self._demand.sweep,
        )
        self._uninstall = Uninstall(ledger)
        self._restores = VolumeRestores(ledger, settings.executor, new_id, self._offers.values)
        self._renewal = CertificateRenewal(ledger, self._out, self._gate, conduct.renew_before)
        self._growth = GrowthRules(ledger, self._out, self._gate.down.fails)
        self._commands = CommandHandler(
            ledger,
            self._coordinator,
            self._recovery,
            self._gate,
            self._evaluator.unexpected,
            self._uninstall,
            self._restores,
            RestoreOrders(ledger, settings.executor, self._backup_checks),
            self._unreachable,
            new_id,
            self._tasks.kill,
            self._demand.sweep,
            self._growth,
            self._errors,
        )
        self._schedule = BackupSchedule(
            ledger, self._backup_checks, self._commands.carry_out, conduct.repositories
        )
        self._repositories = RepositoryTroubles()
        self._update_fails = False
        self.unfinished = False
        """Whether offers are left to be used, so that the next step is wanted at once."""

    # -- the way in ---------------------------------------------------------------------------

    def succeed(self, former: "Core") -> None:
        """Take the place of a core with another definition. An update is no news of any task."""
        if former._subscribed_at is not None:
            self._reconciler.take_over(former._reconciler)

    def step(self, events: Iterable[ev.Event], now: float) -> list[Effect]:
        """Take in the events, decide once, and return what is to be done, writes first.

        `now` is seconds since the epoch and never goes back.
        """
        self.unfinished = False
        self._begun = self._begun or now
        self._learn(events, now)
        self._reconciling = self._reconciling and not self._reconciler.is_settled(now)
        if self._uninstall.begun:
            self._take_down(now)
        else:
            self._keep_up(now)
        if not self._uninstall.done:
            self._storage.step(now)
        effects = self._out.take()
        changes = self.ledger.take_writes()
        if self._uninstall.done:
            return effects  # nothing is stored any more, not even an order that is refused
        return [*(Write(path, data) for path, data in changes), *effects]

    def view(self, now: float) -> View:
        """An immutable picture of the state, for the API.

        What takes a look at every pod instance is left to whoever reads it.
        """
        ledger = self.ledger
        view = View(
            service=ledger.service,
            target_id=ledger.target_id,
            configs=dict(ledger.configs),
            framework_id=ledger.framework_id,
            connected=self._connected,
            suppressed=self._demand.suppressed,
            pods=ledger.snapshot(),
            retired=dict(ledger.retired),
            intents=dict(ledger.intents),
            quarantined=dict(self._evaluator.unexpected.quarantined),
            orders=dict(ledger.orders),
            counters=dict(self._out.counters),
            files=dict(ledger.files),
            deployed=ledger.deployed,
            updating=ledger.updating,
            uninstalling=ledger.uninstalling,
            away=self._unreachable.away,
            refused=self._errors,
            failing=dict(self._gate.failing),
            at=now,
            paused=dict(ledger.paused),
            settings=self._settings,
            signer=self._gate.shortage.signer,
            former_ids=ledger.framework.former,
            notes=tuple(ledger.unrecorded.notes),
            backups=dict(ledger.backups),
            runs=ledger.runs,
            results=ledger.results,
            progress=self._reports.latest,
            used=ledger.used,
            evidence=ledger.evidence,
            sizes=ledger.sizes,
            upkeep=Upkeep(
                dict(ledger.cordons),
                dict(self._inverse_offers.answers),
                self._gate.down.names,
                tuple(self._gate.down.going()),
                self._gate.down.since,
                self._gate.unready(now),
                self._gate.overdue.instances(now),
                self._gate.checks.refused(now),
                self._gate.deactivated,
            ),
            link=self._link(now),
            shortage=self._gate.shortage,
            short_since=self._short_since,
            begun=self._begun or now,
            moves=dict(ledger.moves),
            move_waits=self._moves.waits,
            evacuations=dict(ledger.evacuations),
            home_region=self._home_region,
            replicas=ledger.replicas,
        )
        if self._uninstall.begun:
            plan, blocked = self._uninstall.plan(now), self._uninstall.blocked(now)
            return replace(view, plans=(plan,), notes=(), uninstall_blocked=blocked)
        plans, explanations = self._explained(view, now)
        findings = (*self._schedule.findings, *self._repositories.findings(ledger.service))
        return replace(
            view,
            plans=plans,
            explanations=explanations,
            verdicts=self._recovery.verdicts,
            disaster=self._recovery.disaster,
            starting=self._waits.starting(),
            growth=self._growth.proposed,
            findings=findings,
            repositories_checked=self._repositories.checked if self._has_repositories else None,
            notes=(*view.notes, *(each.text for each in findings)),
        )

    def _link(self, now: float) -> Link:
        ledger = self.ledger
        return Link(
            changed=self._link_changed or self._begun or now,
            reconciling=self._reconciling,
            never_told=ledger.unrecorded.asks,
            silent={n for agent in self._unreachable.silent for n in ledger.index.on_agent(agent)},
            unrecorded=tuple(ledger.unrecorded.tasks),
        )

    def impossible_backups(self) -> Iterable[str]:
        """Return why backups of the present definition cannot be made."""
        return self._schedule.impossible().values()

    def _explained(
        self, view: View, now: float
    ) -> tuple[Sequence[Plan], Mapping[str, Explanation]]:
        """Return the plans, and why pod instances wait."""
        ledger, pods = self.ledger, view.pods
        quotas = QuotaLimits(self._quotas.known, ledger.service, pods, self._settings.executor)
        absent = AbsentAgents(ledger.service, pods, self._unreachable.away, self._unreachable.left)
        noted = self._gate.down
        down = first_down(noted.by_type, noted.names, pods, self._unreachable.silent)
        explanations = self._waits.explanations(
            down, now, quotas, absent, view.retired.values(), view.intents
        )
        plans = LazyPlans(
            self._coordinator.situation(
                now, Reasons(explanations), self._errors, self._waits.sought()
            )
        )
        deploys = ledger.deployed != ledger.target_id
        if deploys and takes_turns(deploy_spec(ledger.service, ledger.updating)):
            return plans, InTurn(explanations, plans)
        return plans, explanations

    @property
    def suppressed(self) -> bool:
        """Whether a new subscription is to begin without offers; safe from any thread."""
        return self._demand.suppressed

    def journalled(self) -> Iterator[Journalled | Log]:
        """Yield the commands of former times and each task's last failure, the oldest first."""
        told: list[Journalled | Log] = [entry.journalled() for entry in self.ledger.journal.entries]
        told += [
            Log(f"{name}: {task.name} failed: {task.failed}", at=task.failed.at)
            for name, pod in self.ledger.pods.items()
            for task in pod.tasks
            if task.failed is not None
        ]
        yield from sorted(told, key=lambda each: each.at)

    def take_deferred(self) -> Sequence[ev.Event]:
        """Return the offers and commands that nobody answered yet, for the core that replaces this
        one."""
        offers = tuple(self._offers.values())
        self._offers.clear()
        commands, self._deferred = self._deferred, []
        return [ev.OffersReceived(offers), *commands] if offers else commands

    @property
    def withdrawing(self) -> bool:
        """Whether a launch may still arrive that was given up."""
        return self._failed_calls.open

    def give_up(self, now: float) -> list[str]:
        """While it is uninstalled: forget what is still held, and say of each host what that is.

        It is stored with the next step.
        """
        return self._uninstall.give_up(now)

    def end(self) -> list[Effect]:
        """Once it is uninstalled: nothing is left in Mesos, and the records go. Return what is to
        be told of that."""
        self._connected = False
        self._tasks.disconnected()
        self._offers.clear()
        self._out.send(*self._uninstall.end())
        return self._out.take()

    # -- learn: events change records ----------------------------------------------------------

    def _learn(self, events: Iterable[ev.Event], now: float) -> None:
        self._readiness.step(now)
        # Orders come last: they are judged by all that is known by then.
        taken, self._deferred = [*self._deferred, *events], []
        for event in taken:
            if not isinstance(event, ev.Command):
                self._take(event, now)
        if not self._uninstall.begun:
            self._schedule.observe(now)
            self._backup_checks.step(now)
        for event in taken:
            if isinstance(event, ev.Command):
                self._take(event, now)
        self._tasks.step(now)
        self._unreachable.look(self._offers.values(), now)
        self._unmounts.look(self._offers.values(), self._subscribed_at, now)

    def _take(self, event: ev.Event, now: float) -> None:
        match event:
            case ev.Subscribed():
                self._subscribed(event, now)
            case ev.Disconnected(reason):
                self._link_changed = now if self._connected else self._link_changed
                self._connected = False
                self._tasks.disconnected()
                self._subscribed_at = None
                self._readiness.disconnected()
                self.ledger.evidence = self.ledger.evidence.disconnected()
                self._offers.clear()
                self._inverse_offers.disconnected()
                self._failed_calls.clear()
                self._uninstall.disconnected()
                if not self._uninstall.done:  # then the master has closed the stream on request
                    self._out.log(f"disconnected from Mesos: {reason}; tasks keep running")
            case ev.OffersReceived(offers):
                self._out.count("offers.received", len(offers))
                self._offers.update((offer.id, offer) for offer in offers)
                self._unreachable.offered(offers, now)
                self._inverse_offers.seen(offers, now)
            case ev.OfferRescinded(offer_id):
                self._offers.pop(offer_id, None)
            case ev.InverseOffersReceived(offers):
                self._inverse_offers.asked(offers, now)
            case ev.InverseOfferRescinded(offer_id):
                self._inverse_offers.rescinded(offer_id)
            case ev.StatusReceived(status):
                self._heard(status, now)
            case ev.OperationStatusReceived(status):
                self._out.send(*operation_acknowledged(status))
            case ev.AgentFailed(agent_id, executor_id):
                concerned = self.ledger.live_tasks_on
                if executor_id is None:
                    self._unreachable.failed(agent_id, now)
                    self._inspections.forget(agent_id)
                    concerned = self.ledger.unsettled_on
                self._unmounts.executor_exited(event)
                self._evaluator.unexpected.executor_exited(executor_id)
                self._uninstall.agent_failed(agent_id)
                self._tasks.ask(concerned(agent_id), now)
            case ev.CallFailed():
                self._call_failed(event, now)
            case ev.AgentInspected():
                self._inspections.answered(event, now)
            case ev.Command():
                answer = self._commands.carry_out(event, now)
                self._out.send(*answer)
                if not answer:
                    self._deferred.append(event)
            case ev.ProgressReported(task_id, progress):
                self._reports.note(task_id, progress, now)
            case ev.QuotasTold():
                self._quotas.told(event)
            case ev.FetchErrorRead():
                self._tasks.fetch_failed(event)
            case ev.DisruptionAnswered():
                self._gate.checks.answered(event, now)
            case ev.StorageAnswered():
                self._storage.answered(event, now)
            case ev.ShortageChanged(shortage):
                self._coordinator.set_shortage(shortage)
                self._short_since = now
                self._evaluator.launcher.signer = shortage.signer
            case ev.AgentsDeactivated(since):
                self._coordinator.set_deactivated(since)
            case ev.VolumesMeasured():
                note_volumes(self.ledger, event, now)
            case ev.ChecksReported(tasks):
                note_checks(self.ledger, tasks, now)
            case ev.RepositoriesChecked():
                self._out.send(*self._repositories.take(event, now))
                self._schedule.take(event.seen)
            case ev.Tick():
                pass
            case ev.DefineService() | ev.SchedulerStarted() | ev.FrameworkRemoved():
                raise AssertionError("a core decides for one definition, not for the framework")

    def _subscribed(self, event: ev.Subscribed, now: float) -> None:
        self._connected = self._reconciling = True
        self._subscribed_at = self._link_changed = now
        self._readiness.subscribed(now)
        self.ledger.evidence = self.ledger.evidence.subscribed(now)
        self._offers.clear()
        self._inverse_offers.disconnected()
        self._failed_calls.clear()
        self._evaluator.unexpected.releases.clear()
        self._home_region = event.master.region
        self._demand.subscribed(self._demand.suppressed)
        self.ledger.framework = self.ledger.framework.renewed(event.framework_id)
        self._tasks.subscribed(now)
        self._demand.sweep(now)
        self._uninstall.subscribed(now)
        self._out.log(f"subscribed to {event.master.url} as {event.framework_id}; reconciling")

    def _heard(self, status: TaskStatus, now: float) -> None:
        if self._tasks.heard(status, now):
            note_status(self.ledger, status, now)
            self._unreachable.heard(status, now)
            self._uninstall.heard(status, now)

    def _call_failed(self, event: ev.CallFailed, now: float) -> None:
        """A launch that never left is undone; one that may have arrived, or still may, is asked
        about once its offers are taken back."""
        self._out.count("calls.failed")
        self._out.log(f"{type(event.call).__name__.upper()} failed: {event.reason}")
        tasks = launched_tasks(event.call)
        if not event.sent:
            for task_id in tasks:
                reason = f"the launch was not sent: {event.reason}"
                self._heard(TaskStatus(task_id, TaskState.DROPPED, message=reason), now)
            tasks = []
        if isinstance(event.call, Accept):
            self._evaluator.unexpected.releases.clear()
        if isinstance(event.call, Accept | Decline):
            self._failed_calls.failed(event.call, tuple(tasks), now)
        self._inverse_offers.failed(event.call)
        if isinstance(event.call, Reconcile):
            self._reconciler.unsent()
        if isinstance(event.call, Suppress | Revive):
            self._demand.subscribed(suppressed=False)  # perhaps it has arrived, perhaps not

    # -- what follows from that, for a service that is to run, and for one that goes -------------

    def _keep_up(self, now: float) -> None:
        self._decide(now)
        soon = self._countdown.look(self._offers.values(), now)
        may_start = self.ledger.unrecorded.settled(now) or not self._coordinator.starts_instances
        if may_start and not self._countdown.keeps_offers:
            # Those of moves are read after the offers were used: a target may be new by then.
            closing = chain(self._restores.agents(), self._move_offers.agents(), soon)
            self._match(self._coordinator.wanted.values(), closing, now)
        self._follow_up(self._countdown.needs, now)

    def _take_down(self, now: float) -> None:
        self._waits.nobody_waits()
        self._moves.step(self._subscribed_at, now)
        self._uninstall.offered(self._offers.values(), now)
        self._match((), self._uninstall.closing_agents(), now)
        self._follow_up(self._uninstall.needs(), now)
        self._out.send(*self._uninstall.step(self._evaluator.unexpected.quarantined, now))

    # -- decide: what is to start, stop or wait, and why ----------------------------------------

    def _decide(self, now: float) -> None:
        """Make every move that needs no offer."""
        if self._connected:
            self._renewal.step(now)
            self._growth.step(now)
        give_way_to_restores(self.ledger, now)
        if self._storage.prepare(now):
            self._demand.sweep(now)
        self._moves.step(self._subscribed_at, now)
        self._out.send(*self._schedule.step(self._connected, now))
        going = self._inverse_offers.going(now) | self._unreachable.silent
        if self._coordinator.update(going, now):
            self._demand.sweep(now)
        if self._recovery.act(self._subscribed_at, self._reconciler.awaits, now):
            self._coordinator.update(going, now)
            self._demand.sweep(now)
        self._tell_of_update()
        if self._coordinator.note_progress(self._errors):
            self._out.log("the service is deployed")
            self._schedule.sum_up(now)  # from now on backups are due, also for the next scheduler
        for name, outcome in self._coordinator.moves(now).items():
            self._waits.note(name, outcome, now)
        self._schedule.observe(now)  # the deadline of a server that stops is stored with its stop
        self._inverse_offers.answer(now)

    def _tell_of_update(self) -> None:
        """Say when an update stops by itself, and when it goes on."""
        failing = next(iter(self._gate.failing.values()), None)
        if failing and not self._update_fails:
            self._out.log(stopped_words(failing), warning=True)
        elif self._update_fails and not failing:
            self._out.log(
                "the instances that failed after the update are ready again; the update continues"
            )
        self._update_fails = failing is not None

    # -- match: offers with what waits for one ---------------------------------------------------

    def _match(self, wanted: Collection[Requirement], closing: Iterable[str], now: float) -> None:
        """Use the offers for what is wanted. Those of `closing` agents are soon wanted again."""
        if not self._offers:
            return
        self._demand.offered(now)
        offers = tuple(self._offers.values())
        may_move = bool(self.ledger.moves) and self.ledger.unrecorded.settled(now)
        moves = self._move_offers.use if may_move else None
        result = self._evaluator.use(offers, wanted, self._home_region, now, closing, moves)
        for id_ in result.answered:
            del self._offers[id_]
        self.unfinished = bool(self._offers)
        self._out.count("offers.processed", len(result.answered))
        self._unreachable.seen(offers)
        self._waits.refused(result.refusals)
        for name in result.started:
            self._coordinator.started(name)
            self._waits.goes_on(name)
        if result.ask:
            self._tasks.ask(result.ask, now)
        self._out.send(*result.calls, *map(Log, result.decisions))

    # -- follow up: what is repeated until it is answered, and what offers are wanted for ---------

    def _follow_up(self, needs: Collection[str], now: float) -> None:
        if self._connected:
            self._tasks.follow_up(now)
            self._want_offers(needs, now)

    def _want_offers(self, others: Collection[str], now: float) -> None:
        """Ask for offers while something waits for one. Each new need is worth a REVIVE."""
        ledger, waits = self.ledger, self._demand.instances_wait
        needs = {*others, *self._unmounts.needs(self._coordinator.waits_for_writers)}
        needs |= {f"room for {name} as of {ledger.target_id}" for name in self._headroom.waiting}
        needs |= {f"who has what was on {agent_id}" for agent_id in self._unreachable.silent}
        if waits and self._inspections.answers:
            needs.add(f"{self._inspections.answers} agents have answered what they support")
        if self._evaluator.unexpected.looks_again(now):
            needs.add("a second look at what is left behind")
        moving = filter(None, map(ledger.pods.get, ledger.moves))
        urgent = dict.fromkeys(needs, False) | dict.fromkeys(self._countdown.needs, True)
        urgent |= dict.fromkeys(self._move_offers.needs(now), any(pod.replicated for pod in moving))
        self._demand.update(urgent, bool(ledger.retired or ledger.intents), now)
        self._quotas.ask(waits or bool(self._headroom.waiting), now)
