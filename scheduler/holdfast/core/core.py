"""The transition function of a service: events in, effects out.

Holds the records and what was learnt since start-up; does no I/O and reads no clock. The engine
stores all records of a step before it sends any of its calls.
"""

from collections.abc import Callable, Collection, Iterable, Iterator, Mapping, Sequence
from dataclasses import replace
from itertools import chain

from holdfast.core import events as ev
from holdfast.core import orders as od
from holdfast.core.backups.give_way import give_way_to_restores
from holdfast.core.disruption.first_look import DownOnRecord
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
    launched_tasks,
)
from holdfast.core.instances.activity import operations_need_steps
from holdfast.core.instances.requirement import Requirement
from holdfast.core.launch.task_info import LaunchSettings
from holdfast.core.make_view import make_view, with_findings_of
from holdfast.core.offers.batch import OfferBatch
from holdfast.core.offers.versioned_keys import keys_too_new
from holdfast.core.pacing import SLICE
from holdfast.core.parts import Memory, Parts, Session
from holdfast.core.plans.derive import stopped_words
from holdfast.core.records.ledger import Ledger
from holdfast.core.records.policy import PolicyInForce
from holdfast.core.roles.role import Role
from holdfast.core.settings import USUAL, CoreSettings
from holdfast.core.tasks.echo import Echo
from holdfast.core.tasks.reports import note_checks, note_stamps, note_status, note_volumes
from holdfast.core.tasks.status import operation_acknowledged
from holdfast.core.tasks.unsettled import live_tasks_on, unsettled_on
from holdfast.core.view import View
from holdfast.mesos.messages import TaskState, TaskStatus
from holdfast.mesos.parse import parse_version


class Core:
    """One service's decisions. `step` is the only way in."""

    def __init__(
        self,
        ledger: Ledger,
        settings: LaunchSettings,
        new_id: Callable[[], str],
        errors: Sequence[str] = (),
        conduct: CoreSettings = USUAL,
        echo: Echo | None = None,
        memory: Memory | None = None,
    ) -> None:
        """`errors` say why a changed svc.yml was refused. `memory` is that of the former core."""
        self.ledger = ledger
        self.memory = memory or Memory(ledger, conduct, echo or Echo())
        self._inherited = self.memory.hand_over()
        """The last picture of the former core, until this one has looked at all instances."""
        self._parts = Parts(ledger, settings, new_id, errors, conduct, self.memory)
        self._session = Session()
        self.drills = self._parts.drills
        self._deferred: list[od.Command] = []
        """The commands to be tried again: somebody is asked first."""
        self._update_fails = False
        self._matching_work = 0
        self.unfinished = False
        """Whether work is left for the next step, so that it is wanted at once."""
        self._behind = sum(spec.count for spec in ledger.service.pods) > SLICE
        """Whether changes are left to be taken in. Until they are, nothing is decided."""
        self._was_whole = False

    # -- the way in ---------------------------------------------------------------------------

    def know_roles(self, roles: Mapping[str, Role]) -> None:
        """Take in who leads the endpoints with a `role`, for the next step."""
        self._parts.gate.leaders.known.take(roles)

    def step(self, events: Iterable[ev.Event], now: float) -> list[Effect]:
        """Take in the events, decide once, and return what is to be done, writes first.

        `now` is seconds since the epoch and never goes back.
        """
        parts, session = self._parts, self._session
        self.unfinished, self._matching_work = False, 0
        session.begun = session.begun or now
        self._learn(events, now)
        settled = session.reconciling and parts.reconciler.is_settled(now)
        if parts.uninstall.begun:
            self._take_down(now)
        else:
            self._keep_up(now)
        if not self._behind:
            self._inherited, self._was_whole = None, True
            session.reconciling = session.reconciling and not settled
        if not parts.uninstall.done:
            parts.storage.step(now)
        effects = [*self.ledger.key_orders, *parts.out.take()]
        self.ledger.key_orders = []
        changes = self.ledger.take_writes()
        if parts.uninstall.done:
            return effects  # nothing is stored any more, not even an order that is refused
        return [*(Write(path, data) for path, data in changes), *effects]

    def view(self, now: float) -> View:
        """Return an immutable picture of the state, for the API."""
        view = make_view(self._parts, self._session, now)
        if self._behind and self._inherited is not None:
            view = with_findings_of(view, self._inherited)
        elif self._behind and not self._was_whole:
            view = replace(view, upkeep=replace(view.upkeep, down=DownOnRecord(self.ledger)))
        self.memory.view = view
        return view

    def impossible_backups(self) -> Iterable[str]:
        """Return why backups of the present definition cannot be made."""
        return self._parts.schedule.impossible().values()

    @property
    def suppressed(self) -> bool:
        """Whether a new subscription is to begin without offers; safe from any thread."""
        return self._parts.demand.suppressed

    @property
    def work(self) -> int:
        """How many events, instances and offers the last step has looked at, and its launches."""
        return self._parts.coordinator.queue.work + self._matching_work

    @property
    def is_quiet(self) -> bool:
        """Whether all is deployed and runs, and nothing is under way that needs a step soon."""
        parts = self._parts
        return not (
            operations_need_steps(self.ledger)
            or self.unfinished
            or self._session.reconciling
            or self._deferred
            or parts.gate.down.names
            or parts.demand.instances_wait
            or parts.failed_calls.open
            or parts.uninstall.begun
        )

    @property
    def has_offers(self) -> bool:
        """Whether any is not answered yet."""
        return bool(self._parts.offers)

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
        commands, self._deferred = self._deferred, []
        return [*self._parts.offers.take_all(), *commands]

    def refuse_deferred(self, why: Callable[[od.Command], str | None]) -> None:
        """Refuse each waiting command against which there is a reason by now."""
        for command in tuple(self._deferred):
            if (text := why(command)) is not None:
                self._deferred.remove(command)
                self._parts.out.send(self._parts.commands.refuse(command, text))

    @property
    def withdrawing(self) -> bool:
        """Whether a launch may still arrive that was given up."""
        return self._parts.failed_calls.open

    def give_up(self, now: float) -> list[str]:
        """While it is uninstalled: forget what is still held, and say of each host what that is.

        It is stored with the next step.
        """
        return self._parts.uninstall.give_up(now)

    def end(self) -> list[Effect]:
        """Once it is uninstalled: nothing is left in Mesos, and the records go. Return what is to
        be told of that."""
        parts = self._parts
        self._session.connected = False
        parts.tasks.disconnected()
        parts.offers.clear()
        parts.out.send(*parts.uninstall.end())
        return parts.out.take()

    # -- learn: events change records ----------------------------------------------------------

    def _learn(self, events: Iterable[ev.Event], now: float) -> None:
        parts = self._parts
        parts.readiness.step(now)
        parts.news.begin_step()
        if parts.uninstall.begun or not (self._behind or parts.coordinator.queue.undecided):
            parts.offers.advance(parts.coordinator.wanted.values())
        # Orders come last: they are judged by all that is known by then.
        taken, self._deferred = [*self._deferred, *events], []
        parts.coordinator.queue.begin_step(sum(map(_work_of, taken)))
        for event in taken:
            if not isinstance(event, od.Command):
                self._take(event, now)
        parts.news.events_taken(now)
        if not parts.uninstall.begun:
            parts.schedule.observe(now, whole=not self._behind)
            parts.backup_checks.step(now)
            parts.triggers.observe(now)
        for event in taken:
            if isinstance(event, od.Command):
                self._take(event, now)
        parts.tasks.step(now)
        if parts.duplicates.follow_records(now):
            parts.demand.sweep(now)
        for message in parts.duplicates.take_messages():
            parts.out.log(message, warning=True)
        parts.unreachable.look(parts.offers.values(), now)
        parts.unmounts.look(parts.offers.values(), self._session.subscribed_at, now)

    def _take(self, event: ev.Event, now: float) -> None:
        parts, session = self._parts, self._session
        match event:
            case ev.Subscribed():
                self._subscribed(event, now)
            case ev.Disconnected(reason):
                session.link_changed = now if session.connected else session.link_changed
                session.connected = False
                parts.tasks.disconnected()
                session.subscribed_at = None
                parts.news.disconnected()
                if self.ledger.observed.unrecorded.asks:
                    self.ledger.observed.unrecorded.ask_anew()
                self.ledger.observed.evidence = self.ledger.observed.evidence.disconnected()
                parts.offers.clear()
                parts.inverse_offers.disconnected()
                parts.failed_calls.clear()
                parts.uninstall.disconnected()
                if not parts.uninstall.done:  # then the master has closed the stream on request
                    parts.out.log(f"disconnected from Mesos: {reason}; tasks keep running")
            case ev.OffersReceived(offers, held_since):
                parts.out.count("offers.received", len(offers))
                times = (now, parts.news.backlog_since, held_since)
                batch = parts.duplicates.screen(OfferBatch.of(offers), now)
                parts.offers.add(batch, min(each for each in times if each is not None))
                parts.unreachable.offered(batch, now)
                parts.inverse_offers.seen(offers, now)
            case ev.OfferRescinded(offer_id):
                parts.offers.drop([offer_id])
            case ev.InverseOffersReceived(offers):
                parts.inverse_offers.asked(offers, now)
            case ev.InverseOfferRescinded(offer_id):
                parts.inverse_offers.rescinded(offer_id)
            case ev.StatusReceived(status):
                self._heard(status, now)
            case ev.OperationStatusReceived(status):
                parts.out.send(*operation_acknowledged(status))
            case ev.AgentFailed(agent_id, executor_id):
                concerned = live_tasks_on
                if executor_id is None:
                    parts.unreachable.failed(agent_id, now)
                    parts.inspections.forget(agent_id)
                    parts.duplicates.agent_lost(agent_id)
                    concerned = unsettled_on
                parts.unmounts.executor_exited(event)
                parts.evaluator.unexpected.executor_exited(executor_id)
                parts.uninstall.agent_failed(agent_id)
                parts.tasks.ask(concerned(self.ledger, agent_id), now)
            case ev.CallFailed():
                self._call_failed(event, now)
            case ev.AgentInspected():
                parts.inspections.answered(event, now)
            case od.Command() if self._behind:
                self._deferred.append(event)
                self.unfinished = True
                parts.coordinator.queue.hurry()
            case od.Command():
                answer = parts.commands.carry_out(event, now)
                parts.out.send(*answer)
                if not answer:
                    self._deferred.append(event)
            case ev.ProgressReported(task_id, progress):
                parts.reports.note(task_id, progress, now)
            case ev.RelabelAnswered():
                parts.relabelling.answered(event)
            case ev.Surveyed():
                parts.adopter.answered(event)
            case ev.QuotasTold():
                parts.quotas.told(event)
            case ev.FetchErrorRead():
                parts.tasks.fetch_failed(event)
            case ev.DisruptionAnswered():
                parts.gate.checks.answered(event, now)
            case ev.SwitchoverEnded():
                parts.gate.leaders.switchovers.ended(event, now)
            case ev.StorageAnswered():
                parts.storage.answered(event, now)
            case ev.ShortageChanged(shortage):
                self.ledger.keys = shortage.keys
                runtimes = parts.gate.shortage.runtimes  # fixed at the start
                own = shortage.of_service(self.ledger.service.name)
                parts.coordinator.set_shortage(replace(own, runtimes=runtimes))
                session.short_since = now
                parts.evaluator.launcher.signer = shortage.signer
            case ev.AgentsDeactivated(since):
                parts.coordinator.set_deactivated(since)
            case ev.AgentsJoined(reserved):
                if parts.duplicates.is_any_among(reserved):
                    parts.demand.sweep(now)
            case ev.VolumesMeasured():
                note_volumes(self.ledger, event, now)
                parts.out.send(*note_stamps(self.ledger, event, now))
            case ev.ChecksReported(tasks):
                note_checks(self.ledger, tasks, now)
            case ev.RepositoriesChecked():
                parts.out.send(*parts.repositories.take(event, now))
                parts.schedule.take(event.seen)
            case ev.PolicyRead(policy):
                self._policy_read(policy, now)
            case ev.Backlog(since, until):
                parts.news.was_behind(since, until, now)
                parts.readiness.was_behind(since, until)
            case ev.Tick():
                pass
            case od.DefineService() | ev.SchedulerStarted() | ev.FrameworkRemoved():
                raise AssertionError("a core decides for one definition, not for the framework")

    def _policy_read(self, policy: PolicyInForce, now: float) -> None:
        """What has waited for a place may get one now."""
        ledger = self.ledger
        before, ledger.policy = ledger.policy, policy
        if before.site != policy.site:
            ledger.observed.policy_changed = now
            for name in ledger.instance_names():
                ledger.changes.look_again(name)
            self._parts.demand.sweep(now)

    def _subscribed(self, event: ev.Subscribed, now: float) -> None:
        parts, session = self._parts, self._session
        session.connected = session.reconciling = True
        parts.news.subscribed()
        session.subscribed_at = session.link_changed = now
        parts.readiness.subscribed(now)
        self.ledger.observed.evidence = self.ledger.observed.evidence.subscribed(now)
        parts.offers.clear()
        parts.inverse_offers.disconnected()
        parts.failed_calls.clear()
        parts.evaluator.unexpected.releases.clear()
        parts.duplicates.clear()
        session.home_region = event.master.region
        self.ledger.observed.master_version = master = parse_version(event.master.version)
        parts.demand.subscribed(parts.demand.suppressed)
        self.ledger.framework = self.ledger.framework.renewed(event.framework_id)
        parts.tasks.subscribed(now)
        parts.demand.sweep(now)
        parts.uninstall.subscribed(now)
        parts.out.log(f"subscribed to {event.master.url} as {event.framework_id}; reconciling")
        for problem in keys_too_new(self.ledger.service, master):
            parts.out.log(f"svc.yml: {problem}", warning=True)

    def _heard(self, status: TaskStatus, now: float) -> None:
        parts = self._parts
        if parts.tasks.heard(status, now):
            note_status(self.ledger, status, now)
            parts.unreachable.heard(status, now)
            parts.uninstall.heard(status, now)

    def _call_failed(self, event: ev.CallFailed, now: float) -> None:
        """A launch that never left is undone; one that may have arrived, or still may, is asked
        about once its offers are taken back."""
        parts = self._parts
        parts.out.count("calls.failed")
        parts.out.log(f"{type(event.call).__name__.upper()} failed: {event.reason}")
        tasks = launched_tasks(event.call)
        if not event.sent:
            for task_id in tasks:
                reason = f"the launch was not sent: {event.reason}"
                self._heard(TaskStatus(task_id, TaskState.DROPPED, message=reason), now)
            tasks = []
        if isinstance(event.call, Accept):
            parts.evaluator.unexpected.releases.clear()
        if isinstance(event.call, Accept | Decline):
            parts.failed_calls.failed(event.call, tuple(tasks), now)
        parts.inverse_offers.failed(event.call)
        if isinstance(event.call, Reconcile):
            parts.reconciler.unsent()
            if not event.call.tasks and self.ledger.observed.unrecorded.asks:
                self.ledger.observed.unrecorded.ask_anew()
                parts.reconciler.repeat_round(now)
        if isinstance(event.call, Suppress | Revive):
            parts.demand.subscribed(suppressed=False)  # perhaps it has arrived, perhaps not

    # -- what follows from that, for a service that is to run, and for one that goes -------------

    def _keep_up(self, now: float) -> None:
        parts = self._parts
        if not self._decide(now):
            self.unfinished = True
            parts.schedule.observe(now, whole=not self._behind)
            if self._session.connected:
                parts.tasks.follow_up(now)
            return
        self.unfinished |= parts.recovery.unfinished or parts.coordinator.queue.has_more
        soon = parts.countdown.look(parts.offers.values(), now)
        if parts.countdown.keeps_offers:
            parts.news.is_confirmed(now)  # asks now for the echo that the failover will need
        wanted = parts.coordinator.wanted.values()
        may_start = self.ledger.observed.unrecorded.may_start((each.join for each in wanted), now)
        if may_start and not (parts.countdown.keeps_offers or parts.relabelling.holds_offers(now)):
            # Those of moves are read after the offers were used: a target may be new by then.
            closing = chain(parts.restores.agents(), parts.move_offers.agents(), soon)
            self._match(wanted, closing, now)
        self._follow_up(parts.countdown.needs, now)

    def _take_down(self, now: float) -> None:
        parts = self._parts
        self._behind = False  # nothing is decided of instances any more
        parts.news.silence_counted(now)
        parts.waits.nobody_waits()
        parts.moves.step(self._session.subscribed_at, now)
        parts.uninstall.offered(parts.offers.values(), now)
        self._match((), parts.uninstall.closing_agents(), now)
        self._follow_up(parts.uninstall.needs(), now)
        kept = parts.duplicates.as_quarantined() | parts.evaluator.unexpected.quarantined
        parts.out.send(*parts.uninstall.step(kept, now))

    # -- decide: what is to start, stop or wait, and why ----------------------------------------

    def _decide(self, now: float) -> bool:
        """Make the moves that need no offer. Return False if some are left for the next step."""
        parts, session = self._parts, self._session
        if self._behind and not self._catch_up(now):
            return False
        parts.gate.leaders.step(parts.gate.reconciled, now)
        if session.connected:
            parts.renewal.step(now)
            parts.growth.step(now)
            parts.adopter.step(parts.offers.values(), now)
        give_way_to_restores(self.ledger, now)
        if parts.storage.prepare(now):
            parts.demand.sweep(now)
        parts.moves.step(session.subscribed_at, now)
        parts.out.send(*parts.schedule.step(session.connected, now))
        if not self._catch_up(now):
            return False
        # In a backlog nothing is replaced: that it is back may be among the unread events.
        heard_since = session.subscribed_at if parts.news.backlog_since is None else None
        parts.recovery.assessment.gives_way = parts.coordinator.queue.undecided
        if parts.recovery.act(heard_since, parts.reconciler.awaits, now):
            parts.demand.sweep(now)
            if not self._catch_up(now):
                return False
        self._tell_of_update()
        if parts.coordinator.note_progress(parts.errors):
            parts.out.log("the service is deployed")
            parts.schedule.sum_up(now)  # from now on backups are due, also for the next scheduler
        if parts.triggers.step(session.connected, now) and not self._catch_up(now):
            return False
        for name, outcome in parts.coordinator.moves(now).items():
            parts.waits.note(name, outcome, now)
        parts.schedule.observe(now)  # the deadline of a server that stops is stored with its stop
        if not parts.news.is_missing(now):
            parts.inverse_offers.answer(parts.unreachable.silent, now)
        return not parts.coordinator.queue.undecided

    def _catch_up(self, now: float) -> bool:
        """Take a slice of the changes into the picture. Return whether that is whole."""
        parts = self._parts
        going = parts.inverse_offers.going(now) | parts.unreachable.silent
        parts.news.silence_counted(now)
        if parts.coordinator.update(going, now):
            parts.demand.sweep(now)
        self._behind = parts.coordinator.behind
        if self._behind:
            parts.recovery.assessment.prepare()
        return not self._behind

    def _tell_of_update(self) -> None:
        """Say when an update stops by itself, and when it goes on."""
        parts = self._parts
        failing = min(parts.gate.failing.values(), default=None)
        if failing and not self._update_fails:
            parts.out.log(stopped_words(failing), warning=True)
        elif self._update_fails and not failing:
            parts.out.log(
                "the instances that failed after the update are ready again; the update continues"
            )
        self._update_fails = failing is not None

    # -- match: offers with what waits for one ---------------------------------------------------

    def _match(self, wanted: Collection[Requirement], closing: Iterable[str], now: float) -> None:
        """Use the offers for what is wanted. Those of `closing` agents are soon wanted again."""
        parts = self._parts
        if not (offers := tuple(parts.offers.values())):
            self.unfinished |= parts.offers.more
            return
        parts.demand.offered(now)
        self._matching_work = len(offers)
        may_move = bool(self.ledger.moves) and self.ledger.observed.unrecorded.settled(now)
        parts.evaluator.other_work = parts.coordinator.queue.work
        moves = parts.move_offers.use if may_move else None
        region, beside = self._session.home_region, parts.offers.beside
        result = parts.evaluator.use(offers, wanted, region, now, closing, moves, beside=beside)
        self._matching_work += result.work
        parts.offers.drop(result.answered)
        self.unfinished |= bool(parts.offers)
        parts.out.count("offers.processed", len(result.answered))
        parts.unreachable.seen(offers)
        parts.waits.refused(result.refusals)
        for name in result.started:
            parts.coordinator.started(name)
            parts.waits.goes_on(name)
        if result.ask:
            parts.tasks.ask(result.ask, now)
        parts.out.send(*result.calls, *map(Log, result.decisions))

    # -- follow up: what is repeated until it is answered, and what offers are wanted for ---------

    def _follow_up(self, needs: Collection[str], now: float) -> None:
        if self._session.connected:
            self.unfinished |= self._parts.tasks.follow_up(now)
            self._want_offers(needs, now)

    def _want_offers(self, others: Collection[str], now: float) -> None:
        """Ask for offers while something waits for one. Each new need is worth a REVIVE."""
        parts = self._parts
        ledger, waits = self.ledger, parts.demand.instances_wait
        needs = {*others, *parts.unmounts.needs(parts.coordinator.waits_for_writers)}
        needs |= {f"room for {name} as of {ledger.target_id}" for name in parts.headroom.waiting}
        needs |= {f"who has what was on {agent_id}" for agent_id in parts.unreachable.silent}
        if waits and parts.inspections.answers:
            needs.add(f"{parts.inspections.answers} agents have answered what they support")
        needs.update(parts.duplicates.needs(now))
        if parts.evaluator.unexpected.looks_again(now):
            needs.add("a second look at what is left behind")
        moving = filter(None, map(ledger.pods.get, ledger.moves))
        urgent = dict.fromkeys(needs, False) | dict.fromkeys(parts.countdown.needs, True)
        urgent |= dict.fromkeys(
            parts.move_offers.needs(now), any(pod.data_outlives_agent for pod in moving)
        )
        is_left = bool(ledger.retired or ledger.intents or parts.duplicates.known)
        parts.demand.update(urgent, is_left, now, expects_more=bool(parts.gate.down.names))
        parts.quotas.ask(waits or bool(parts.headroom.waiting), now)


def _work_of(event: ev.Event) -> int:
    """Return to about how many statuses the event comes."""
    match event:
        case ev.OffersReceived(offers):
            return 1 + len(offers) // 100
        case ev.VolumesMeasured(_, states):
            return 1 + len(states)
        case ev.ChecksReported(tasks):
            return 1 + len(tasks) // 2
    return 1
