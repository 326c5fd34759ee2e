"""Passes each event to the components of the core that it concerns.

`Core.step` calls `EventHandlers.on_event` for every event except operators' commands, before it
decides anything. The handlers update the components in `parts.py`, and the *ledger*: the service's
records in memory. Calls and log lines go into the *outbox*, which the core returns after the step.

Several handlers request offers from all agents. An idle service suppresses offers, so it would
otherwise never see the reservations or the free resources that the event has made relevant.

`ledger.observed` is what only this process knows; it is never stored. Its `evidence` is what the
executors have reported about their volumes and their health and readiness checks.
"""

from dataclasses import replace

from holdfast.core import events as ev
from holdfast.core.effects import Accept, Decline, Reconcile, Revive, Suppress, launched_task_ids
from holdfast.core.offers.batch import OfferBatch
from holdfast.core.offers.versioned_keys import keys_too_new
from holdfast.core.operator_commands import DefineService
from holdfast.core.parts import CoreParts, MesosSession
from holdfast.core.records.policy import PolicyInForce
from holdfast.core.shortage import Shortage
from holdfast.core.tasks.reports import (
    process_reported_stamps,
    update_check_evidence,
    update_evidence_from_status,
    update_volume_evidence,
)
from holdfast.core.tasks.status import acknowledge_operation
from holdfast.core.tasks.to_reconcile import live_tasks_on, tasks_to_reconcile_on
from holdfast.mesos.messages import Offer, TaskState, TaskStatus
from holdfast.mesos.parse import parse_version


class EventHandlers:
    """The event handlers of one core. They have no state of their own."""

    def __init__(self, parts: CoreParts, session: MesosSession) -> None:
        self._parts = parts
        self._session = session
        self._ledger = parts.ledger

    def on_event(self, event: ev.Event, now: float) -> None:
        """Apply one event. `events.py` explains each event."""
        parts = self._parts
        match event:
            # Messages of the Mesos master, and failed calls to it.
            case ev.Subscribed():
                self._on_subscribed(event, now)
            case ev.Disconnected(reason):
                self._on_disconnected(reason, now)
            case ev.OffersReceived(offers, held_since):
                self._on_offers(offers, held_since, now)
            case ev.OfferRescinded(offer_id):
                parts.offers.drop([offer_id])
            case ev.InverseOffersReceived(offers):
                parts.inverse_offers.on_inverse_offers(offers, now)
            case ev.InverseOfferRescinded(offer_id):
                parts.inverse_offers.on_rescinded(offer_id)
            case ev.StatusReceived(status):
                self._on_status_update(status, now)
            case ev.OperationStatusReceived(status):
                parts.outbox.send(*acknowledge_operation(status))
            case ev.AgentFailed():
                self._on_agent_or_executor_failed(event, now)
            case ev.CallFailed():
                self._on_call_failed(event, now)

            # Responses to the core's requests.
            case ev.AgentInspected():
                parts.agent_inspections.on_agent_inspected(event, now)
            # The master has changed the labels of an old reservation, or has refused to.
            case ev.RelabelAnswered():
                parts.relabelling.on_relabel_response(event)
            # The state of dcos-commons or Marathon, whose instances this service takes over.
            case ev.OldSchedulerSurveyed():
                parts.adoption_runner.on_survey(event)
            case ev.QuotasReceived():
                parts.quotas.on_quotas_received(event)
            case ev.FetchErrorRead():
                parts.tasks.on_fetch_error_read(event)
            # The service's own check has said whether tasks may stop. The *gate* decides on stops.
            case ev.DisruptionAnswered():
                parts.gate.disruption_checks.on_answer(event, now)
            # The shell command that changes the leader, such as a database's primary, has ended.
            case ev.SwitchoverEnded():
                parts.gate.leaders.switchovers.on_command_ended(event, now)
            # Ceph has responded.
            case ev.StorageAnswered():
                parts.storage.on_response(event, now)

            # Reports of executors.
            case ev.ProgressReported(task_id, progress):
                parts.progress_reports.on_progress(task_id, progress, now)
            case ev.VolumesMeasured():
                update_volume_evidence(self._ledger, event, now)
                # A stamp is an id and a counter in a volume. It reveals a wrong or older directory.
                parts.outbox.send(*process_reported_stamps(self._ledger, event, now))
            case ev.ChecksReported(checks_by_task):
                update_check_evidence(self._ledger, checks_by_task, now)

            # Changes that the scheduler's process has noticed by itself.
            case ev.ShortageChanged(shortage):
                self._on_shortage_changed(shortage, now)
            case ev.AgentsDeactivated(deactivated_since):
                parts.coordinator.set_deactivated_agents(deactivated_since)
            case ev.AgentsJoined(agents_by_resource_id):
                # A duplicate is a reservation of the service on another host than the recorded one.
                if parts.duplicates.has_duplicate_among(agents_by_resource_id):
                    parts.offer_demand.request_all_offers(now)
            # The periodic check of the backup repositories has ended.
            case ev.RepositoriesChecked():
                parts.outbox.send(*parts.repository_problems.on_repositories_checked(event, now))
                parts.backup_schedule.on_backups_searched(event.newest_backups)
            case ev.PolicyRead(policy):
                self._on_policy_read(policy, now)
            # Events of Mesos waited unread in this period, so task states may have been outdated.
            case ev.Backlog(since, until):
                parts.freshness.on_backlog(since, until, now)
                parts.readiness.on_backlog(since, until)
            case ev.Tick():
                pass

            # The framework, which owns this core, handles these events itself.
            case DefineService() | ev.SchedulerStarted() | ev.FrameworkRemoved():
                raise AssertionError("a core decides for one definition, not for the framework")

    def _on_subscribed(self, event: ev.Subscribed, now: float) -> None:
        """Drop all state of the previous subscription, and begin to reconcile."""
        parts = self._parts
        ledger = self._ledger
        session = self._session
        session.connected = True
        session.reconciling = True
        session.subscribed_at = now
        session.connection_changed_at = now
        session.home_region = event.master.region
        parts.freshness.on_subscribed()
        parts.readiness.on_subscribed(now)
        ledger.observed.evidence = ledger.observed.evidence.after_subscription(now)

        # Offers end with their subscription, and so does all that was learned or sent with them.
        # The release guard keeps an UNRESERVE or DESTROY from being sent twice.
        parts.offers.clear()
        parts.inverse_offers.on_disconnected()
        parts.failed_calls.clear()
        parts.evaluator.unexpected.release_guard.clear()
        parts.duplicates.clear()

        master_version = parse_version(event.master.version)
        ledger.observed.master_version = master_version
        parts.offer_demand.on_subscribed(parts.offer_demand.suppressed)
        ledger.framework = ledger.framework.with_current(event.framework_id)
        parts.tasks.on_subscribed(now)
        parts.offer_demand.request_all_offers(now)
        parts.uninstall.on_subscribed(now)
        parts.outbox.log(f"subscribed to {event.master.url} as {event.framework_id}; reconciling")
        # Warn of the keys in svc.yml that need a newer Mesos.
        for problem in keys_too_new(ledger.service, master_version):
            parts.outbox.log(f"svc.yml: {problem}", warning=True)

    def _on_disconnected(self, reason: str, now: float) -> None:
        """Drop the offers and everything else that is valid only during a subscription."""
        parts = self._parts
        observed = self._ledger.observed
        session = self._session
        if session.connected:
            session.connection_changed_at = now
        session.connected = False
        session.subscribed_at = None
        parts.tasks.on_disconnected()
        parts.freshness.on_disconnected()
        if observed.unrecorded.awaits_reconciliation:
            # The search for tasks that the records lack ends with the master's answer about a
            # made-up task, the *sentinel*. Answers may be lost now, so a new sentinel is needed.
            observed.unrecorded.renew_sentinel()
        observed.evidence = observed.evidence.after_disconnection()
        parts.offers.clear()
        parts.inverse_offers.on_disconnected()
        parts.failed_calls.clear()
        parts.uninstall.on_disconnected()
        if not parts.uninstall.done:  # after an uninstall the master closes the stream on request
            parts.outbox.log(f"disconnected from Mesos: {reason}; tasks keep running")

    def _on_offers(self, offers: tuple[Offer, ...], held_since: float | None, now: float) -> None:
        """Hold the offers, until the core matches them later in this step or in another one."""
        parts = self._parts
        parts.outbox.count("offers.received", len(offers))
        # Offers that have waited in the scheduler may lack resources that became free meanwhile.
        # So they are held together with the earliest time at which they can have arrived.
        arrival_times = (now, parts.freshness.backlog_since, held_since)
        earliest_arrival = min(time for time in arrival_times if time is not None)
        # Hide reservations that the records place on another host, so that nothing starts on them.
        batch = parts.duplicates.remove_from_offers(OfferBatch.of(offers), now)
        parts.offers.add(batch, earliest_arrival)
        parts.unreachable_agents.on_offers(batch, now)
        parts.inverse_offers.on_offers(offers, now)

    def _on_status_update(self, status: TaskStatus, now: float) -> None:
        """Record the task's state, and what the update implies about its checks and its agent."""
        parts = self._parts
        # An ACCEPT that has failed may still reach the master. Until that is ruled out, the
        # master's "I do not know this task" is not trusted.
        is_trusted = parts.tasks.on_status_update(status, now)
        if is_trusted:
            update_evidence_from_status(self._ledger, status, now)
            parts.unreachable_agents.on_status_update(status, now)
            parts.uninstall.on_status_update(status, now)

    def _on_agent_or_executor_failed(self, event: ev.AgentFailed, now: float) -> None:
        """Handle Mesos' FAILURE event. It is only a hint, so the affected tasks are reconciled."""
        parts = self._parts
        agent_id = event.agent_id
        is_agent_lost = event.executor_id is None
        if is_agent_lost:
            parts.unreachable_agents.on_agent_failed(agent_id, now)
            parts.agent_inspections.forget(agent_id)
            parts.duplicates.on_agent_lost(agent_id)
        parts.unmounts.on_executor_exited(event)
        parts.evaluator.unexpected.on_executor_exited(event.executor_id)
        parts.uninstall.on_agent_failed(agent_id)
        if is_agent_lost:
            # This includes stopped instances: only an answer shows that their agent is marked gone.
            task_ids = tasks_to_reconcile_on(self._ledger, agent_id)
        else:
            task_ids = live_tasks_on(self._ledger, agent_id)
        parts.tasks.reconcile(task_ids, now)

    def _on_call_failed(self, event: ev.CallFailed, now: float) -> None:
        """Undo or repeat a call to the master that has failed.

        The tasks of a launch that was never sent count as DROPPED. A launch that was sent may have
        arrived, or may still arrive. Its offers are declined first, so that it cannot take effect
        later, and then its tasks are reconciled.
        """
        parts = self._parts
        call = event.call
        parts.outbox.count("calls.failed")
        parts.outbox.log(f"{type(call).__name__.upper()} failed: {event.reason}")

        possibly_launched_ids: tuple[str, ...] = ()
        if event.sent:
            possibly_launched_ids = tuple(launched_task_ids(call))
        else:
            for task_id in launched_task_ids(call):
                message = f"the launch was not sent: {event.reason}"
                self._on_status_update(TaskStatus(task_id, TaskState.DROPPED, message=message), now)

        if isinstance(call, Accept):
            # The UNRESERVE and DESTROY operations of the call may be sent again.
            parts.evaluator.unexpected.release_guard.clear()
        if isinstance(call, Accept | Decline):
            parts.failed_calls.on_call_failed(call, possibly_launched_ids, now)
        parts.inverse_offers.on_call_failed(call)
        if isinstance(call, Reconcile):
            self._on_reconcile_failed(call, now)
        if isinstance(call, Suppress | Revive):
            # The call may or may not have arrived. Send the current demand again.
            parts.offer_demand.on_subscribed(suppressed=False)

    def _on_reconcile_failed(self, call: Reconcile, now: float) -> None:
        """Reconcile again. Restart the search for unrecorded tasks if it depends on the call."""
        reconciler = self._parts.reconciler
        unrecorded = self._ledger.observed.unrecorded
        reconciler.on_call_failed(now)
        is_implicit = not call.tasks
        if is_implicit and unrecorded.awaits_reconciliation:
            unrecorded.renew_sentinel()
            reconciler.repeat_round_soon(now)

    def _on_shortage_changed(self, shortage: Shortage, now: float) -> None:
        """Record the *shortage*: the secrets, keys and certificates that tasks cannot get now."""
        parts = self._parts
        self._ledger.keys = shortage.keys
        # A shortage also lists the runtimes that the scheduler serves to tasks for download. The
        # event lacks that list, which never changes, so it is copied from the previous shortage.
        runtimes = parts.gate.shortage.runtimes
        service_shortage = shortage.of_service(self._ledger.service.name)
        parts.coordinator.set_shortage(replace(service_shortage, runtimes=runtimes))
        self._session.shortage_changed_at = now
        parts.evaluator.launcher.signer = shortage.signer

    def _on_policy_read(self, policy: PolicyInForce, now: float) -> None:
        """Use the operator's new policy. If its rules differ, a waiting instance may fit now."""
        ledger = self._ledger
        previous_policy = ledger.policy
        ledger.policy = policy
        # `site` has the parsed rules of the file, which limit where data may be placed.
        if previous_policy.site != policy.site:
            ledger.observed.policy_changed = now
            for name in ledger.instance_names():
                ledger.changes.mark_changed(name)
            self._parts.offer_demand.request_all_offers(now)
