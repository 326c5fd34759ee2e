"""The core of one service: each step takes events, makes decisions, and returns effects.

The core does no input or output and reads no clock. The engine, its caller, stores all records of a
step in ZooKeeper before it sends any call of that step to Mesos. The *ledger* holds these records
in memory. The decisions are made by the components in `parts.py`, which this module calls in order.
They put their calls and log lines into the *outbox*, which the core empties after each step.

A step has four stages:

1. Learn: events change the records. Then operators' commands are carried out.
2. Decide: which pod instances (such as `db-0`) start, stop or wait, and why.
3. Match: offers are used for the instances that wait for an offer.
4. Follow up: unanswered kills and reconciliations are repeated, and offers are revived or
   suppressed.

While the service is being uninstalled, the uninstall replaces stage 2, and stage 3 starts nothing.

A step must stay short, also with thousands of instances. So it processes only a *slice* of a large
piece of work (see `pacing.py`), and `Core.has_unfinished_work` asks for the next step immediately.
Two rules keep the core from acting on half-processed state:

- While changed records wait to be processed, the core is *catching up*: it does not know exactly
  which instances are down. It records status updates and repeats kills, but commands and decisions
  wait. While a command waits, the slices are much larger.
- While instances wait for their decision, no offer is used.
"""

from collections.abc import Callable, Collection, Iterable, Iterator, Mapping, Sequence
from dataclasses import replace
from itertools import chain

from holdfast.core import events as ev
from holdfast.core.backups.give_way import give_way_to_restores
from holdfast.core.disruption.down_on_record import DownOnRecord
from holdfast.core.effects import Effect, Journalled, Log, Write
from holdfast.core.event_handlers import EventHandlers
from holdfast.core.instances.activity import operations_need_steps
from holdfast.core.instances.requirement import Requirement
from holdfast.core.launch.inputs import LaunchSettings
from holdfast.core.make_view import make_view, with_problems_of
from holdfast.core.operator_commands import Command
from holdfast.core.pacing import SLICE
from holdfast.core.parts import CoreMemory, CoreParts, MesosSession
from holdfast.core.plans.derive import describe_stopped_update
from holdfast.core.records.ledger import Ledger
from holdfast.core.roles.role import EndpointRole
from holdfast.core.settings import DEFAULT_CORE_SETTINGS, CoreSettings
from holdfast.core.tasks.echo import Echo
from holdfast.core.view import View

_OFFERS_PER_WORK_UNIT = 100
"""Receiving this many offers costs about as much as processing one status update."""

_CHECK_REPORTS_PER_WORK_UNIT = 2
"""Recording the checks of this many tasks costs about as much as processing one status update."""


class Core:
    """The decision maker for one definition (one version of svc.yml) of one service.

    An update of the definition creates a new core, which continues with the same ledger.
    """

    def __init__(
        self,
        ledger: Ledger,
        launch_settings: LaunchSettings,
        new_id: Callable[[], str],
        definition_errors: Sequence[str] = (),
        core_settings: CoreSettings = DEFAULT_CORE_SETTINGS,
        echo: Echo | None = None,
        memory: CoreMemory | None = None,
    ) -> None:
        """Create the core.

        `new_id` returns a unique id. `definition_errors` say why a changed svc.yml was refused.
        `echo` asks the master to confirm that all its status updates have arrived; the services of
        a framework share it. `memory` comes from the previous core, if this core follows an update.
        """
        self.ledger = ledger
        """The service's records."""
        self.memory = memory or CoreMemory(ledger, core_settings, echo or Echo())
        """The state outside the ledger that the next core inherits after an update."""
        self._previous_core_view = self.memory.hand_over()
        """The last view of the previous core. None once this core has caught up."""
        self._parts = CoreParts(
            ledger, launch_settings, new_id, definition_errors, core_settings, self.memory
        )
        self._session = MesosSession()
        self._event_handlers = EventHandlers(self._parts, self._session)
        self.drill_access = self._parts.drill_access
        """The interface for drills, which cause a failure on purpose to test the service."""
        self._deferred_commands: list[Command] = []
        """The commands without a reply. Each step tries them again."""
        self._update_is_failing = False
        """Whether the update made an instance fail at the last check. Each change is logged."""
        self._matching_work = 0
        """How much work the current step has spent on offers and launches."""
        self.has_unfinished_work = False
        """Whether the last step left work undone. The caller should step again immediately."""
        self._is_catching_up = sum(spec.count for spec in ledger.service.pods) > SLICE
        """Whether changed records wait to be processed. For a new core all instances count as
        changed, so the core of a large service begins in this state."""
        self._has_caught_up_once = False
        """Whether any step of this core has ended with all changed records processed."""

    # -- the interface for the framework --------------------------------------------------------

    def set_endpoint_roles(self, roles: Mapping[str, EndpointRole]) -> None:
        """Record for the next step which instance leads each endpoint, such as a primary."""
        self._parts.gate.leaders.current_roles.set_roles(roles)

    def step(self, events: Iterable[ev.Event], now: float) -> list[Effect]:
        """Process the events, decide once, and return the effects, with the writes first.

        `now` is in seconds since the epoch, and never decreases from one step to the next.
        """
        parts = self._parts
        session = self._session
        self.has_unfinished_work = False
        self._matching_work = 0
        if not session.first_step_at:
            session.first_step_at = now

        self._learn(events, now)
        reconciliation_has_ended = session.reconciling and parts.reconciler.is_settled(now)
        if parts.uninstall.begun:
            self._advance_uninstall(now)
        else:
            self._run_service(now)

        # Only a core that has processed all changes shows its own state, and ends reconciling.
        if not self._is_catching_up:
            self._previous_core_view = None
            self._has_caught_up_once = True
            if reconciliation_has_ended:
                session.reconciling = False
        if not parts.uninstall.done:
            parts.storage.step(now)  # sends the due requests to Ceph
        return self._take_effects()

    def _take_effects(self) -> list[Effect]:
        """Remove the effects of this step from the ledger and the outbox, and return them."""
        # The ledger collects the effects that create and destroy the keys of encrypted volumes.
        effects = [*self.ledger.key_effects, *self._parts.outbox.take()]
        self.ledger.key_effects = []
        writes = self.ledger.take_writes()
        if self._parts.uninstall.done:
            return effects  # nothing is stored any more, not even a refused command
        return [*(Write(path, data) for path, data in writes), *effects]

    def view(self, now: float) -> View:
        """Return an immutable snapshot of the service, for the API.

        A new core that is still catching up would show unprocessed instances as healthy. So its
        view shows the problems that the previous core knew, or else those that the records show.
        """
        view = make_view(self._parts, self._session, now)
        if self._is_catching_up:
            if self._previous_core_view is not None:
                view = with_problems_of(view, self._previous_core_view)
            elif not self._has_caught_up_once:
                # There is no previous core. Derive the down instances directly from the records.
                view = replace(
                    view, maintenance=replace(view.maintenance, down=DownOnRecord(self.ledger))
                )
        self.memory.last_view = view
        return view

    def impossible_backups(self) -> Iterable[str]:
        """Return a message for each backup of the definition that has no repository."""
        return self._parts.backup_schedule.impossible_backups().values()

    @property
    def suppressed(self) -> bool:
        """Whether a new subscription should suppress offers. Any thread may read this."""
        return self._parts.offer_demand.suppressed

    @property
    def last_step_work(self) -> int:
        """How many events, instances, offers and launches the last step has processed."""
        return self._parts.coordinator.queue.work + self._matching_work

    @property
    def is_quiet(self) -> bool:
        """Whether all instances are deployed and running, and nothing needs a step soon."""
        parts = self._parts
        return not (
            operations_need_steps(self.ledger)
            or self.has_unfinished_work
            or self._session.reconciling
            or self._deferred_commands
            or parts.gate.down.names
            or parts.offer_demand.has_waiting_instances
            or parts.failed_calls.has_pending_declines
            or parts.uninstall.begun
        )

    @property
    def has_unanswered_offers(self) -> bool:
        """Whether the core holds an offer that it has neither accepted nor declined."""
        return bool(self._parts.offers)

    @property
    def has_pending_failed_calls(self) -> bool:
        """Whether an ACCEPT that has failed may still reach the master and launch tasks."""
        return self._parts.failed_calls.has_pending_declines

    def stored_history(self) -> Iterator[Journalled | Log]:
        """Yield the stored commands and the last failure of each task, the oldest first.

        A restarted scheduler shows these as the history of the service.
        """
        history: list[Journalled | Log] = [
            entry.as_effect() for entry in self.ledger.journal.entries
        ]
        for name, pod in self.ledger.pods.items():
            for task in pod.tasks:
                if task.last_failure is not None:
                    text = f"{name}: {task.name} failed: {task.last_failure}"
                    history.append(Log(text, at=task.last_failure.at))
        yield from sorted(history, key=lambda entry: entry.at)

    def take_unanswered_events(self) -> Sequence[ev.Event]:
        """Remove the unanswered offers and commands, and return them for the next core."""
        commands = self._deferred_commands
        self._deferred_commands = []
        return [*self._parts.offers.take_all(), *commands]

    def refuse_deferred_commands(self, why_refused: Callable[[Command], str | None]) -> None:
        """Refuse each deferred command for which `why_refused` returns a reason."""
        for command in tuple(self._deferred_commands):
            reason = why_refused(command)
            if reason is not None:
                self._deferred_commands.remove(command)
                self._parts.outbox.send(self._parts.commands.refuse(command, reason))

    def forget_remaining_hosts(self, now: float) -> list[str]:
        """Give up the reservations that an uninstall still waits for. The next step stores that.

        Return a message for each forgotten host, which says what stays on the host.
        """
        return self._parts.uninstall.forget_all_hosts(now)

    def finish_uninstall(self) -> list[Effect]:
        """Mark the uninstall as done, once Mesos has nothing of the service any more.

        Return the last effects, such as a warning about data that stays on machines.
        """
        parts = self._parts
        self._session.connected = False
        parts.tasks.on_disconnected()
        parts.offers.clear()
        parts.outbox.send(*parts.uninstall.finish())
        return parts.outbox.take()

    # -- stage 1, learn -------------------------------------------------------------------------

    def _learn(self, new_events: Iterable[ev.Event], now: float) -> None:
        """Apply the events to the records, and then carry out the commands among them.

        Commands come last, so that they are checked against the newest state. Then the held offers
        are read for what they prove about tasks and volumes.
        """
        parts = self._parts
        work_queue = parts.coordinator.queue
        # First mark the step for the components that judge whether the task states are current.
        parts.readiness.step(now)
        parts.freshness.begin_step()
        if parts.uninstall.begun or not (self._is_catching_up or work_queue.has_undecided):
            # The offers of a large cluster are too many for one step, so they are used in groups.
            # If the current group is used up, take the next one for the instances that wait.
            parts.offers.advance_to_next_group(parts.coordinator.requirements.values())

        events = [*self._deferred_commands, *new_events]
        self._deferred_commands = []
        # The events use up a part of this step's slice.
        work_queue.begin_step(sum(map(_estimated_work, events)))
        for event in events:
            if not isinstance(event, Command):
                self._event_handlers.on_event(event, now)
        parts.freshness.on_events_processed(now)

        if not parts.uninstall.begun:
            # Commands must see how far backups, and plans that start by themselves, are by now.
            self._update_backup_runs(now)
            parts.backup_checks.step(now)
            parts.trigger_runner.observe(now)
        for event in events:
            if isinstance(event, Command):
                self._on_command(event, now)

        parts.tasks.step(now)  # declines the offers of failed calls again
        self._update_duplicates(now)
        # An offer can prove that a task has ended, that its external volume is unmounted, or that a
        # retired volume still exists.
        parts.unreachable_agents.check_silent_agents(parts.offers.current_group(), now)
        parts.unmounts.update_from_offers(
            parts.offers.current_group(), self._session.subscribed_at, now
        )
        parts.retired_local_volumes.step(self._deferred_commands, now)

    def _on_command(self, command: Command, now: float) -> None:
        """Carry out the command and reply, or defer the command to the next step."""
        parts = self._parts
        if self._is_catching_up:
            self._deferred_commands.append(command)
            self.has_unfinished_work = True
            parts.coordinator.queue.enlarge_slice()  # catch up in larger slices
            return
        effects = parts.commands.carry_out(command, now)
        parts.outbox.send(*effects)
        # No effect means no reply yet: the command waits for something.
        if not effects:
            self._deferred_commands.append(command)

    def _update_backup_runs(self, now: float) -> None:
        """Record the progress of running backups; while catching up, only a slice of it."""
        # A *try* is one attempt of one instance to make its backup.
        self._parts.backup_schedule.update_tries(now, all_changes=not self._is_catching_up)

    def _update_duplicates(self, now: float) -> None:
        """Forget the duplicates that are resolved, and log the new ones.

        A *duplicate* is a reservation that a second host offers, such as a cloned machine.
        """
        parts = self._parts
        has_forgotten_some = parts.duplicates.forget_resolved(now)
        if has_forgotten_some:
            parts.offer_demand.request_all_offers(now)
        for message in parts.duplicates.take_messages():
            parts.outbox.log(message, warning=True)

    # -- stages 2 to 4, for a running service and for an uninstall ------------------------------

    def _run_service(self, now: float) -> None:
        """Decide, match offers and follow up, for a service that is not being uninstalled."""
        parts = self._parts
        all_decided = self._decide(now)
        # Keep the offers for a later step. Only record backups, and repeat kills.
        if not all_decided:
            self.has_unfinished_work = True
            self._update_backup_runs(now)
            if self._session.connected:
                parts.tasks.follow_up(now)
            return
        self.has_unfinished_work |= (
            parts.recovery.unfinished or parts.coordinator.queue.needs_another_step
        )

        # A *failover* starts a failed instance on another agent, with its volumes in Ceph. Shortly
        # before one is due, offers are collected and kept, so that its launch is immediate.
        countdown = parts.failover_countdown
        failover_agent_ids = countdown.update(parts.offers.current_group(), now)
        if countdown.keeps_offers:
            # Called for its side effect: it asks the master early to confirm that all status
            # updates have arrived.
            parts.freshness.is_confirmed_by_echo(now)

        # A *requirement* has the tasks of one instance that start as soon as an offer fits.
        requirements = parts.coordinator.requirements.values()
        if self._may_use_offers(requirements, now):
            # These agents' offers are needed again soon: to give an instance its former volumes
            # back, to move an instance's data, or for a failover. `chain` is lazy on purpose: a
            # move may choose its agent from these very offers.
            awaited_agent_ids = chain(
                parts.retired_local_volumes.awaited_agents(),
                parts.move_offers.awaited_agents(),
                failover_agent_ids,
            )
            self._match_offers(requirements, awaited_agent_ids, now)
        self._follow_up(countdown.needs, now)

    def _advance_uninstall(self, now: float) -> None:
        """Use offers only to release resources, follow up, and advance the uninstall."""
        parts = self._parts
        self._is_catching_up = False  # no decisions on instances are made any more
        parts.freshness.end_wait_if_reconciled(now)
        parts.instance_waits.end_all_waits()
        parts.move_runner.step(self._session.subscribed_at, now)
        parts.uninstall.on_offers(parts.offers.current_group(), now)
        self._match_offers((), parts.uninstall.awaited_agent_ids(), now)
        self._follow_up(parts.uninstall.offer_needs(), now)
        # Reservations that no record explains are *quarantined*: kept, and only reported.
        unexplained = parts.duplicates.as_quarantined() | parts.evaluator.unexpected.quarantined
        parts.outbox.send(*parts.uninstall.step(unexplained, now))

    # -- stage 2, decide ------------------------------------------------------------------------

    def _decide(self, now: float) -> bool:
        """Take all actions that need no offer. Return False if the next step must continue.

        Each action may change records, and the following decisions must know these changes. So the
        core catches up between the actions, and stops when the slice of this step is used up.

        1. Advance the long operations, such as backups.
        2. Recover the failed instances.
        3. Start the plans whose `triggers` in svc.yml are due.
        4. Take the next action of each plan.
        5. Answer the inverse offers, unless the recorded task states may be outdated.
        """
        parts = self._parts
        if self._is_catching_up and not self._catch_up(now):
            return False
        self._advance_operations(now)
        if not self._catch_up(now):
            return False

        if self._recover_failed_instances(now):
            parts.offer_demand.request_all_offers(now)
            if not self._catch_up(now):
                return False
        self._log_update_failure()
        self._record_plan_progress(now)

        triggers_made_changes = parts.trigger_runner.step(self._session.connected, now)
        if triggers_made_changes and not self._catch_up(now):
            return False

        # Each plan takes its next action: it stops an instance, or requires an offer, or waits.
        for name, result in parts.coordinator.next_actions(now).items():
            parts.instance_waits.record_decision(name, result, now)
        # A plan may just have stopped a server for a backup. Store that backup's deadline now, in
        # the same transaction as the stop.
        parts.backup_schedule.update_tries(now)

        status_is_outdated = parts.freshness.is_stale(now)
        if not status_is_outdated:
            parts.inverse_offers.answer_queued(parts.unreachable_agents.silent_ids, now)
        return not parts.coordinator.queue.has_undecided

    def _catch_up(self, now: float) -> bool:
        """Process a slice of the changed records. Return whether all changes are processed.

        This updates the status of the plans' steps, and the set of instances that count as down.
        """
        parts = self._parts
        # Instances count as down on *serviced* agents, which are in maintenance, and on *silent*
        # agents, for whose tasks the master does not answer a reconciliation.
        unavailable_agent_ids = (
            parts.inverse_offers.update_serviced_agents(now) | parts.unreachable_agents.silent_ids
        )
        parts.freshness.end_wait_if_reconciled(now)
        has_given_up_reservation = parts.coordinator.process_changes(unavailable_agent_ids, now)
        if has_given_up_reservation:
            parts.offer_demand.request_all_offers(now)
        self._is_catching_up = parts.coordinator.is_catching_up
        if self._is_catching_up:
            parts.recovery.assessment.catch_up()
        return not self._is_catching_up

    def _advance_operations(self, now: float) -> None:
        """Advance the operations that take many steps.

        In order: changes of a leader, certificate renewals, the growth of volumes, the takeover
        from dcos-commons or Marathon (*adoption*), moves of data to other agents, and backups.
        """
        parts = self._parts
        session = self._session
        parts.gate.leaders.step(parts.gate.is_reconciled, now)
        if session.connected:
            parts.certificate_renewal.step(now)
            parts.volume_growth.step(now)
            parts.adoption_runner.step(parts.offers.current_group(), now)
        # A backup run prunes old backups. End the runs that could prune one that is being restored.
        give_way_to_restores(self.ledger, now)
        # If an agent could not attach a volume in Ceph, the instance needs a new offer.
        an_attach_has_failed = parts.storage.handle_attach_failures(now)
        if an_attach_has_failed:
            parts.offer_demand.request_all_offers(now)
        parts.move_runner.step(session.subscribed_at, now)
        parts.outbox.send(*parts.backup_schedule.step(session.connected, now))

    def _recover_failed_instances(self, now: float) -> bool:
        """Replace or fail over the failed instances that are due. Return whether there were any."""
        parts = self._parts
        # While events of Mesos wait unread, one of them may say that the instance is back. So
        # recovery then gets None as the time of the subscription, and replaces nothing.
        has_unread_events = parts.freshness.backlog_since is not None
        listening_since = None if has_unread_events else self._session.subscribed_at
        # Recovery takes smaller slices while other instances wait for their decision.
        parts.recovery.assessment.yields_to_starts = parts.coordinator.queue.has_undecided
        return bool(
            parts.recovery.carry_out_due(listening_since, parts.reconciler.awaits_answer, now)
        )

    def _log_update_failure(self) -> None:
        """Log when an update stops because it makes an instance fail, and when it continues."""
        parts = self._parts
        # The *gate* decides whether an instance may stop, so it knows which instances are failing.
        failure = min(parts.gate.update_failures.values(), default=None)
        if failure and not self._update_is_failing:
            parts.outbox.log(describe_stopped_update(failure), warning=True)
        elif self._update_is_failing and not failure:
            parts.outbox.log(
                "the instances that failed after the update are ready again; the update continues"
            )
        self._update_is_failing = failure is not None

    def _record_plan_progress(self, now: float) -> None:
        """Store the completed plan steps, and log when the deployment becomes complete."""
        parts = self._parts
        has_become_deployed = parts.coordinator.store_progress(parts.definition_errors)
        if has_become_deployed:
            parts.outbox.log("the service is deployed")
            # Store that backups are due from now on, so that the next scheduler knows it, too.
            parts.backup_schedule.summarize(now)

    # -- stage 3, match -------------------------------------------------------------------------

    def _may_use_offers(self, requirements: Iterable[Requirement], now: float) -> bool:
        """Return whether this step may use the offers. If not, the core keeps them."""
        parts = self._parts
        # The records may be outdated, as after a restore of ZooKeeper. So a new scheduler first
        # searches Mesos for *unrecorded* tasks and volumes. A task that joins a running executor
        # waits only for the search for tasks.
        joins_executor = (requirement.joins_executor for requirement in requirements)
        if not self.ledger.observed.unrecorded.may_start(joins_executor, now):
            return False
        if parts.failover_countdown.keeps_offers:
            return False
        # Reservations of old releases may need a new label, or dcos-commons could destroy them. The
        # offers are kept until the master has changed the labels.
        return not parts.relabelling.relabel_and_hold_offers(now)

    def _match_offers(
        self, requirements: Collection[Requirement], awaited_agent_ids: Iterable[str], now: float
    ) -> None:
        """Launch the requirements that fit into the offers, clean up, and decline the rest.

        Offers of the agents in `awaited_agent_ids` are needed again soon, so they are declined only
        for a short time.
        """
        parts = self._parts
        offers = tuple(parts.offers.current_group())
        if not offers:
            self.has_unfinished_work |= parts.offers.has_waiting
            return
        parts.offer_demand.on_offers(now)
        self._matching_work = len(offers)
        # Moves of data to other agents also wait for the search for unrecorded volumes.
        may_serve_moves = bool(
            self.ledger.moves
        ) and self.ledger.observed.unrecorded.is_search_complete(now)
        use_for_moves = parts.move_offers.use_offers if may_serve_moves else None
        # The work that this step has done so far counts against the slice for launches.
        parts.evaluator.other_work = parts.coordinator.queue.work
        evaluation = parts.evaluator.use_offers(
            offers,
            requirements,
            self._session.home_region,
            now,
            awaited_agent_ids,
            use_for_moves,
            context=parts.offers.context,
        )

        self._matching_work += evaluation.work
        parts.offers.drop(evaluation.answered_ids)
        self.has_unfinished_work |= bool(parts.offers)
        parts.outbox.count("offers.processed", len(evaluation.answered_ids))
        parts.unreachable_agents.detect_new_agent_ids(offers)
        parts.instance_waits.record_refusals(evaluation.refusals)
        for name in evaluation.started:
            parts.coordinator.on_launched(name)
            parts.instance_waits.end_wait(name)
        if evaluation.tasks_to_reconcile:
            # The offers show that these tasks cannot be running. Reconcile them.
            parts.tasks.reconcile(evaluation.tasks_to_reconcile, now)
        parts.outbox.send(*evaluation.calls, *map(Log, evaluation.log_lines))

    # -- stage 4, follow up ---------------------------------------------------------------------

    def _follow_up(self, extra_needs: Collection[str], now: float) -> None:
        """Repeat unanswered kills and reconciliations, and revive or suppress offers."""
        if self._session.connected:
            self.has_unfinished_work |= self._parts.tasks.follow_up(now)
            self._update_offer_demand(extra_needs, now)

    def _update_offer_demand(self, extra_needs: Collection[str], now: float) -> None:
        """Ask for offers while anything needs one, and suppress them otherwise.

        A *need* is a text that identifies one reason to want offers. Each new text causes a REVIVE,
        because an offer that was declined earlier may fit the new need. The needs of instances that
        wait to start were registered in stage 2.
        """
        parts = self._parts
        ledger = self.ledger
        instances_wait = parts.offer_demand.has_waiting_instances
        needs = self._collect_needs(extra_needs, instances_wait, now)

        # Revives are rate-limited, but an urgent need may revive more often. Failovers are urgent,
        # and so are moves of volumes in Ceph, because both should take only seconds.
        is_urgent_by_need = dict.fromkeys(needs, False)
        is_urgent_by_need |= dict.fromkeys(parts.failover_countdown.needs, True)
        is_urgent_by_need |= dict.fromkeys(
            parts.move_offers.offer_needs(now), self._is_moving_replicated_volumes()
        )
        # Reservations that instances have left, volumes to destroy, and duplicates need cleanup.
        has_leftovers = bool(ledger.retired or ledger.destroy_intents or parts.duplicates.by_id)
        any_instance_is_down = bool(parts.gate.down.names)
        parts.offer_demand.revive_or_suppress(
            is_urgent_by_need, has_leftovers, now, expects_more=any_instance_is_down
        )
        # A quota may be the reason why no offer fits.
        parts.quotas.request_if_due(instances_wait or bool(parts.headroom.waiting), now)

    def _collect_needs(
        self, extra_needs: Collection[str], instances_wait: bool, now: float
    ) -> set[str]:
        """Return `extra_needs` and the needs of the checks that learn something from offers."""
        parts = self._parts
        target_id = self.ledger.target_id
        # An offer shows that an ended task's external volume is unmounted.
        needs = {*extra_needs, *parts.unmounts.offer_needs(parts.coordinator.waits_for_writers)}
        # An offer shows whether an agent has the additional resources for an instance's update.
        needs |= {f"room for {name} as of {target_id}" for name in parts.headroom.waiting}
        # An offer shows whether a silent agent's reservations are back, under another agent id.
        needs |= {
            f"who has what was on {agent_id}" for agent_id in parts.unreachable_agents.silent_ids
        }
        # An offer that was declined may fit once its agent has said which features it supports.
        answer_count = parts.agent_inspections.answer_count
        if instances_wait and answer_count:
            needs.add(f"{answer_count} agents have answered what they support")
        needs.update(parts.duplicates.offer_needs(now))
        # An offer shows whether a released reservation is really gone.
        if parts.evaluator.unexpected.needs_offers(now):
            needs.add("a second look at what is left behind")
        return needs

    def _is_moving_replicated_volumes(self) -> bool:
        """Return whether an instance with a move record has its data in Ceph, not on its agent."""
        for name in self.ledger.moves:
            pod = self.ledger.pods.get(name)
            if pod is not None and pod.data_outlives_agent:
                return True
        return False


def _estimated_work(event: ev.Event) -> int:
    """Return the approximate cost of processing the event, where a status update costs 1."""
    match event:
        case ev.OffersReceived(offers):
            return 1 + len(offers) // _OFFERS_PER_WORK_UNIT
        case ev.VolumesMeasured(_, volume_states):
            return 1 + len(volume_states)
        case ev.ChecksReported(checks_by_task):
            return 1 + len(checks_by_task) // _CHECK_REPORTS_PER_WORK_UNIT
    return 1
