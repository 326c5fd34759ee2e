"""Applies task status updates to the records, and sends kills and reconciliations.

The core passes each status update to `TaskTracker.on_status_update`, and calls `follow_up` at the
end of each step. The tracker changes the *ledger*, which holds the service's records in memory, and
puts its calls into the *outbox*. The engine stores the changed records before it sends any call. So
an update is acknowledged only after it is stored.

What an update does depends on the owner of the task:

- A pod instance: the instance's record is updated.
- A *transfer*, which copies volumes when an instance moves to another agent: the move's record is
  updated.
- A *retired* reservation, which an instance has left, for example in a replacement: the record is
  updated, and the task is killed if it runs.
- No record: the task is killed only if the scheduler has given it up on purpose. Any other unknown
  task shows that the records are outdated, for example after a restore of ZooKeeper. It may have
  the newest data, and keeps running.

`reconciler.py` decides when a reconciliation is due, and `kills.py` when a kill is due. A *round*
is the reconciliation of all tasks, after each subscription and then periodically. The first round
of a scheduler process also corrects stored times that lie in the future (`without_future_times`).

Status updates also carry *stamps*. A stamp is an id and a counter on a volume, by which an executor
notices a wrong directory or an older copy of the data. That finding is a *mismatch*.
"""

from collections.abc import Iterable
from dataclasses import replace
from functools import partial

from holdfast.core.effects import Acknowledge, Kill, Reconcile
from holdfast.core.events import FetchErrorRead
from holdfast.core.outbox import Outbox
from holdfast.core.pacing import SLICE, take_first
from holdfast.core.records.external_writers import after_live_status
from holdfast.core.records.first_time_work import protect_outdated_instance
from holdfast.core.records.ledger import Ledger
from holdfast.core.records.moves import TRANSFER_PREFIX
from holdfast.core.records.pods import Pod, Retired
from holdfast.core.records.retired_contents import forget_move_copies, forget_peer_copies
from holdfast.core.records.unrecorded import MADE_UP_AGENT_ID, is_live_status
from holdfast.core.stamps.mismatches import record_mismatches, without_resolved_mismatches
from holdfast.core.stamps.reports import pod_with_reported_stamps, remember_status_stamps
from holdfast.core.tasks.cause import ended_unnoticed
from holdfast.core.tasks.consequences import store_changed_instance
from holdfast.core.tasks.failed_calls import FailedCalls
from holdfast.core.tasks.kills import PendingKills, TaskKiller
from holdfast.core.tasks.late_launches import kills_after_loss, kills_after_update, lost_launches
from holdfast.core.tasks.launch_errors import record_launch_error
from holdfast.core.tasks.readiness import Readiness
from holdfast.core.tasks.reconciler import FIRST_DELAY, Reconciler
from holdfast.core.tasks.status import CrashBackoff, pod_after_status
from holdfast.core.tasks.timed_reconciliation import TimedReconciliation
from holdfast.core.tasks.to_reconcile import (
    agent_of_probe,
    tasks_of_instances,
    tasks_outside_instances,
)
from holdfast.core.tasks.transfers import (
    apply_transfer_status,
    confirm_target_if_receiver,
    end_doubt_if_not_switched,
    live_transfer_ids,
    protect_target_if_switched,
)
from holdfast.mesos.messages import TaskState, TaskStatus

CLOCK_TOLERANCE_SECONDS = 60.0
"""By how much the clocks of two schedulers may differ before a stored time is corrected."""

STAGING_SECONDS = 30.0
"""A task that stays in TASK_STAGING for this long is reconciled, and again after the same time."""

MAX_LISTED_PER_STEP = 1_000
"""One step lists the tasks of at most this many instances for a round of reconciliation."""


class TaskTracker:
    """The handler of the status updates, kills and reconciliations of one service."""

    def __init__(
        self,
        ledger: Ledger,
        outbox: Outbox,
        reconciler: Reconciler,
        readiness: Readiness,
        failed_calls: FailedCalls,
        backoff: CrashBackoff,
    ) -> None:
        self._ledger = ledger
        """The records of the service."""
        self._outbox = outbox
        """Takes the calls, the log lines and the counters."""
        self._reconciler = reconciler
        """Knows which tasks lack an answer, and when to ask for them again."""
        self._readiness = readiness
        """Decides when a restarted task counts as available."""
        self._failed_calls = failed_calls
        """Knows the launches whose ACCEPT has failed, but may still reach the master."""
        self._backoff = backoff
        """The pauses before the relaunch of a failed task."""
        self._killer = TaskKiller()
        """Limits how often a task gets a KILL."""
        self._pending_kills = PendingKills(ledger, self._killer)
        """Finds the tasks that wait for a KILL."""
        self._timed_reconciliation = TimedReconciliation(ledger, readiness, STAGING_SECONDS)
        """Finds the tasks that must be reconciled because a timer has expired."""
        self._instances_to_list: dict[str, None] = {}
        """While a round of reconciliation is prepared: the instances that are not listed yet."""
        self._listed_task_ids: list[str] = []
        """While a round of reconciliation is prepared: the tasks that are listed so far."""
        self._is_subscribed = False
        """Whether calls can be sent to the master."""

    def on_subscribed(self, now: float) -> None:
        """Begin the reconciliation of all tasks."""
        self._is_subscribed = True
        self._reconciler.on_subscribed()
        self._begin_round(now)
        # `observed.unrecorded` searches for running tasks and for volumes that the records lack.
        self._ledger.observed.unrecorded.on_subscribed(now)

    def on_disconnected(self) -> None:
        """Send no kills and no declines until the next subscription."""
        self._is_subscribed = False

    # -- status updates ---------------------------------------------------------------------------

    def on_status_update(self, status: TaskStatus, now: float) -> bool:
        """Apply and acknowledge a status update. Return False if the update must be ignored."""
        ledger = self._ledger
        task_id = status.task_id
        self._outbox.count(f"task_status.{status.state.lower()}")
        # The master answers a reconciliation with TASK_GONE if it does not know the task. That
        # proves nothing while the task's ACCEPT may still be on its way.
        is_unknown_to_master = status.state is TaskState.GONE and status.uuid is None
        if is_unknown_to_master and self._failed_calls.may_still_launch(task_id):
            return False

        self._reconciler.on_answer(task_id)
        if status.uuid and status.agent_id:
            self._outbox.send(Acknowledge(task_id, status.agent_id, status.uuid))
        # A new scheduler keeps both copies of a move's data until it knows that the record of the
        # move is current. This update may prove that.
        if ledger.observed.doubted_moves:
            end_doubt_if_not_switched(ledger, status)

        owner = ledger.owner_of(task_id)  # an instance's name, a retired reservation's id, or None
        if task_id in ledger.index.move_by_transfer_task:
            self._on_transfer_status(status, now)
        elif owner is None:
            self._on_unrecorded_status(status, now)
        elif owner in ledger.pods:
            self._on_instance_status(ledger.pods[owner], status, now)
            self._outbox.send(*record_mismatches(ledger, owner, status, now))
        else:
            self._on_retired_status(ledger.retired[owner], status, now)
        return True

    def _on_instance_status(self, old_pod: Pod, status: TaskStatus, now: float) -> None:
        """Compute the instance's new record, and store it if it differs from `old_pod`."""
        ledger = self._ledger
        available_at = partial(self._readiness.available_at, status)
        pod = pod_after_status(old_pod, status, ledger.spec_of, now, self._backoff, available_at)
        is_running = is_live_status(status)
        if is_running:
            # A live task may write to its external volumes (of a Docker or CSI driver). So this
            # withdraws an operator's earlier confirmation that the task has stopped.
            pod = after_live_status(ledger, pod, status.task_id)
        task = next(task for task in pod.tasks if task.id == status.task_id)
        # The record says that the task is dead, so a successor may be launched. Both must not run.
        if task.dead and is_running and self._kill_reported_task(status, now):
            self._outbox.log(f"killing {task.id}: it runs, but was considered dead")
        pod = without_resolved_mismatches(pod, task, status)
        pod = self._with_newest_stamps(old_pod, pod, status)
        if pod is old_pod or pod == old_pod:
            return
        self._give_up_lost_launches(old_pod, pod)
        if ended_unnoticed(status):
            # The agent no longer knows the task, so the records may be an old copy. They mark some
            # retired volumes as spare, because a move has copied their data, or because other
            # instances have it. Drop these marks, because they may no longer be true.
            forget_move_copies(ledger, old_pod.name)
            forget_peer_copies(ledger, old_pod.type)
        store_changed_instance(ledger, self._outbox, old_pod, pod, task, status, now)

    def _on_retired_status(self, retired: Retired, status: TaskStatus, now: float) -> None:
        """Update the record of a retired reservation, and kill the task if it still runs."""
        ledger = self._ledger
        old_pod = retired.former_record  # the record of the instance when it left the reservation
        pod = pod_after_status(old_pod, status, ledger.spec_of, now, self._backoff)
        if is_live_status(status):
            pod = after_live_status(ledger, pod, status.task_id)
        elif status.state is TaskState.KILLED:
            # The scheduler itself kills each task on a retired reservation. That is no failure.
            pod = _with_previous_failures(old_pod, pod, status.task_id)
        pod = self._with_newest_stamps(old_pod, pod, status)
        if pod != old_pod:
            self._give_up_lost_launches(old_pod, pod)
            ledger.put_retired(replace(retired, former_record=pod))
        if is_live_status(status):
            self._kill_reported_task(status, now)

    def _give_up_lost_launches(self, old_pod: Pod, pod: Pod) -> None:
        """Store the ids of the tasks that Mesos has just reported as unknown, but that may run.

        Such a task can appear after the next launch has replaced its record. Without its id, the
        scheduler would take it for a sign of outdated records, and let it run.
        """
        if lost_tasks := lost_launches(old_pod, pod):
            self._ledger.give_up(task.id for task in lost_tasks)
            self._outbox.send(*kills_after_loss(pod, lost_tasks))

    def _kill_reported_task(self, status: TaskStatus, now: float) -> bool:
        """Kill the live task of the update, whether the master knows it or not.

        Return whether a call is sent.
        """
        is_kill_sent = self.kill(status.task_id, status.agent_id, now)
        messages = kills_after_update(status)
        self._outbox.send(*messages)
        return is_kill_sent or bool(messages)

    def _on_transfer_status(self, status: TaskStatus, now: float) -> None:
        """Update the record of a move. Kill the task if it runs, but is not live in the record."""
        self._outbox.send(*apply_transfer_status(self._ledger, status, now))
        if is_live_status(status) and status.task_id not in live_transfer_ids(self._ledger):
            self._kill_reported_task(status, now)

    def _on_unrecorded_status(self, status: TaskStatus, now: float) -> None:
        """Handle a task without a record. If it was given up, kill it: it may have a successor."""
        ledger = self._ledger
        is_given_up = status.task_id in ledger.given_up or ledger.uninstalling is not None
        if is_given_up and is_live_status(status):
            if self._kill_reported_task(status, now):
                # Force a write before the KILL. If a newer scheduler has taken over unnoticed, its
                # records may have this task. The write then fails, and the KILL is never sent.
                ledger.force_write()
                self._outbox.log(f"killing {status.task_id}: it was replaced or removed")
            return

        self._outbox.send(*ledger.observed.unrecorded.on_status_update(status, now))
        # Only the master proves that the task runs now. An agent may repeat an old update.
        if is_live_status(status) and status.source == "SOURCE_MASTER":
            self._protect_instance_of_unrecorded_task(status.task_id)
            # The task may also show that a move has got further than its record says.
            confirm_target_if_receiver(ledger, status)
            protect_target_if_switched(ledger, status)

    def _protect_instance_of_unrecorded_task(self, task_id: str) -> None:
        """Stop relying on the records of the instance that has a task which the records lack.

        The task id begins with the name of the instance, such as `my-db-0`. A pod type may contain
        hyphens, so each possible name is tried.
        """
        ledger = self._ledger
        # Each reconciliation reports the task again. By then this scheduler may have given the
        # instance new volumes, for example for a restore, and their record is not outdated.
        if task_id in ledger.observed.unrecorded.confirmed_by_master:
            return
        ledger.observed.unrecorded.confirmed_by_master.add(task_id)
        name_parts = (
            task_id.removeprefix(ledger.task_prefix).removeprefix(TRANSFER_PREFIX).split("-")
        )
        for length in range(2, len(name_parts)):
            instance = "-".join(name_parts[:length])
            # The task may run on a volume that a move has left. So that volume must no longer be
            # marked as a spare copy.
            forget_move_copies(ledger, instance)
            pod = ledger.pods.get(instance)
            # An instance without a reservation can only have replicated volumes (images in Ceph).
            # These need no protection here, because Ceph itself shows whether they were used.
            if pod is None or pod.reservation is None:
                continue
            # The task may have written data. So the work that prepares new volumes, such as
            # formatting them, is marked as done, and does not run again.
            warning = protect_outdated_instance(ledger, pod.name)
            if warning:
                self._outbox.log(warning, warning=True)

    def _with_newest_stamps(self, old_pod: Pod, pod: Pod, status: TaskStatus) -> Pod:
        """Remember the update's stamps, and return `pod` with them if they should be stored now.

        Stamps change often. So they are stored only when the record changes anyway, or a task ends.
        """
        remember_status_stamps(self._ledger, pod.reservation, status)
        has_final_stamps = bool(status.signs.stamps) and not is_live_status(status)
        if has_final_stamps or (pod is not old_pod and pod != old_pod):
            return pod_with_reported_stamps(self._ledger, pod)
        return pod

    def on_fetch_error_read(self, event: FetchErrorRead) -> None:
        """Add the error that was read from the sandbox of a failed launch to the task's record."""
        record_launch_error(self._ledger, self._outbox, event)

    # -- calls ------------------------------------------------------------------------------------

    def step(self, now: float) -> None:
        """Decline the offers of failed calls, and reconcile the tasks that these calls had."""
        if not self._is_subscribed:
            return
        declines, task_ids = self._failed_calls.step(now)
        for decline in declines:
            self._outbox.send(decline)
        self.reconcile(task_ids, now)

    def reconcile(self, task_ids: Iterable[str], now: float) -> None:
        """Have these tasks reconciled. `follow_up` sends the call."""
        for task_id in task_ids:
            self._reconciler.ask(task_id, now)

    def kill(self, task_id: str, agent_id: str | None, now: float) -> bool:
        """Send a KILL. Return False if there is no subscription, or the last KILL is too recent."""
        if not self._is_subscribed or not self._killer.try_register_kill(task_id, now):
            return False
        self._outbox.send(Kill(task_id, agent_id))
        return True

    def follow_up(self, now: float) -> bool:
        """Send the due kills and reconciliations. Return whether work is left for the next step."""
        for task_id, agent_id in self._pending_kills.due_kills(now):
            self.kill(task_id, agent_id, now)

        self.reconcile(self._timed_reconciliation.due_tasks(now), now)
        if self._instances_to_list:  # a round has begun, and its list of tasks is incomplete
            self._list_tasks_for_round(now)
        elif self._reconciler.is_round_due(now):
            self._begin_round(now)
        task_ids = self._reconciler.take_due_tasks(now)
        if task_ids:
            questions = tuple((task_id, self._agent_of(task_id)) for task_id in task_ids)
            self._outbox.send(Reconcile(questions))
        return (
            self._pending_kills.has_more
            or self._reconciler.unfinished
            or self._timed_reconciliation.has_more
        )

    def _agent_of(self, task_id: str) -> str | None:
        """Return the agent id for the reconciliation of a task; None if it is not known."""
        if task_id == self._ledger.sentinel_task_id:  # the made-up task of `_start_round`
            return MADE_UP_AGENT_ID
        return (
            self._ledger.agent_of(task_id)
            or self._ledger.observed.unrecorded.tasks.get(task_id)
            or agent_of_probe(self._ledger, task_id)
        )

    # -- rounds: the reconciliation of all tasks --------------------------------------------------

    def _begin_round(self, now: float) -> None:
        """Begin to list the tasks for a round. For a large service, later steps do the listing."""
        self._instances_to_list = self._ledger.changes.pod_names()
        self._listed_task_ids = []
        self._reconciler.prepare_round()
        if len(self._instances_to_list) <= MAX_LISTED_PER_STEP:
            self._list_tasks_for_round(now)

    def _list_tasks_for_round(self, now: float) -> None:
        """List the tasks of some more instances, and start the round after the last instance.

        The first round of a scheduler process also checks the times in each record.
        """
        observed = self._ledger.observed
        instances = take_first(self._instances_to_list, MAX_LISTED_PER_STEP)
        if not observed.record_times_corrected:
            self._correct_future_times(instances, now)
        self._listed_task_ids += tasks_of_instances(self._ledger, instances)
        if self._instances_to_list:
            return
        observed.record_times_corrected = True
        listed_task_ids = self._listed_task_ids
        self._listed_task_ids = []
        self._start_round(listed_task_ids, now)

    def _start_round(self, instance_task_ids: Iterable[str], now: float) -> None:
        """Send an implicit reconciliation, and schedule the explicit one for all known tasks.

        Only the implicit reconciliation shows tasks that the records lack, but Mesos does not mark
        its end. So while the scheduler searches for such tasks, it also asks for a made-up task.
        The master answers in order, so the answer for that task marks the end.
        """
        ledger = self._ledger
        unrecorded = ledger.observed.unrecorded
        searches_unrecorded_tasks = unrecorded.awaits_reconciliation
        made_up_task_id = ledger.sentinel_task_id
        task_ids = [*instance_task_ids, *tasks_outside_instances(ledger), *unrecorded.tasks]
        if searches_unrecorded_tasks:
            task_ids.append(made_up_task_id)

        # With many tasks, the explicit reconciliation first waits for the answers to the implicit
        # one. Otherwise the master would answer twice for each task. The question for the made-up
        # task is then sent separately, so that the end of the search is not delayed.
        has_many_tasks = len(task_ids) > SLICE
        self._reconciler.start(task_ids, now, after=FIRST_DELAY if has_many_tasks else 0.0)
        self._outbox.send(Reconcile(()))
        if has_many_tasks and searches_unrecorded_tasks:
            self._outbox.send(Reconcile(((made_up_task_id, MADE_UP_AGENT_ID),)))

    def _correct_future_times(self, instances: Iterable[str], now: float) -> None:
        for instance in instances:
            if instance not in self._ledger.pods:
                continue
            pod = self._ledger.pods[instance]
            corrected_pod = without_future_times(pod, now, self._backoff.most)
            if corrected_pod is not pod:
                self._ledger.put_pod(corrected_pod)
                self._outbox.log(
                    f"{pod.name}: corrected a record with a time in the future, since a clock was"
                    " ahead"
                )


def without_future_times(pod: Pod, now: float, longest_pause: float) -> Pod:
    """Return the instance without impossible future times, or the same object if it has none.

    An earlier scheduler may have had a clock that was hours ahead. A timer that depends on its
    times would wait for hours. Only the end of a crash backoff may be in the future, by at most
    `longest_pause` seconds.
    """
    latest = now + CLOCK_TOLERANCE_SECONDS
    for task in pod.tasks:
        if (
            task.since > latest
            or task.launched_at > latest
            or (task.min_ready_since or 0.0) > latest
            or task.backoff_ends_at > latest + longest_pause
        ):
            return _with_corrected_times(pod, now, longest_pause)
    return pod


def _with_corrected_times(pod: Pod, now: float, longest_pause: float) -> Pod:
    """Return the instance with each impossible time set to the latest plausible time."""
    latest = now + CLOCK_TOLERANCE_SECONDS
    tasks = []
    for task in pod.tasks:
        is_backoff_too_long = task.backoff_ends_at > latest + longest_pause
        corrected_task = replace(
            task,
            since=now if task.since > latest else task.since,
            launched_at=now if task.launched_at > latest else task.launched_at,
            min_ready_since=now if (task.min_ready_since or 0.0) > latest else task.min_ready_since,
            backoff_ends_at=now + longest_pause if is_backoff_too_long else task.backoff_ends_at,
        )
        tasks.append(corrected_task)
    return replace(pod, tasks=tuple(tasks))


def _with_previous_failures(old_pod: Pod, pod: Pod, task_id: str) -> Pod:
    """Return `pod`, in which the task has the failures and the backoff that it had in `old_pod`."""
    for old_task in old_pod.tasks:
        task = pod.task(old_task.name) if old_task.id == task_id else None
        if task is not None:
            restored_task = replace(
                task,
                failure_count=old_task.failure_count,
                backoff_ends_at=old_task.backoff_ends_at,
                last_failure=old_task.last_failure,
            )
            return pod.with_task(restored_task)
    return pod
