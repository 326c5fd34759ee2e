"""Removes what moves leave over: ended sessions, unwanted targets, and old records.

A move copies an instance's data from its *source* reservation to a *target* reservation, and then
*switches* the instance to the target. A *session* is one try to copy, with a sender task and a
receiver task. When a move fails or is cancelled, its target has a *half copy*. `MoveRunner` calls
this module for each move in each step.

The main rule is that a target is destroyed only if it surely has nothing but a half copy. If
ZooKeeper was restored from a backup, a move that seems unfinished may have switched long ago, and
its target has the newest data. A scheduler that loads an unfinished move therefore *doubts* it. The
move's *witnesses* are the tasks that would have ended before a switch: those of the instance and of
the session. If Mesos reports that a witness still runs, there was no switch, and the doubt ends.
`observed.doubted_moves` has their ids, by instance name.
"""

from collections.abc import Callable
from dataclasses import replace

from holdfast.core.disruption.gate import Gate
from holdfast.core.instances.activity import activities
from holdfast.core.instances.activity_table import NEW_DATA_ACTIVITIES
from holdfast.core.instances.availability import is_down, is_recently_restarted
from holdfast.core.moves import switch as switching
from holdfast.core.moves.failures import MoveFailureHandler, describe_relocation
from holdfast.core.outbox import Outbox
from holdfast.core.records.ledger import Ledger
from holdfast.core.records.move_doubt import why_move_blocks_start
from holdfast.core.records.moves import ENDED_MOVE_PHASES, Move, MovePhase
from holdfast.core.records.pods import Pod
from holdfast.core.records.task_records import UNCERTAIN_STATES
from holdfast.core.tasks.progress import ProgressReports
from holdfast.core.tasks.tracker import STAGING_SECONDS, TaskTracker
from holdfast.mesos.messages import TaskState
from holdfast_executor.contract import transfer

KEPT_SECONDS = 3600.0
"""How long a done or cancelled move stays listed. A failed move stays until it is cancelled."""


class MoveCleanup:
    """Ends sessions, gives up targets, and completes and forgets moves."""

    def __init__(
        self,
        ledger: Ledger,
        outbox: Outbox,
        new_id: Callable[[], str],
        *,
        gate: Gate,
        tasks: TaskTracker,
        reports: ProgressReports,
        failures: MoveFailureHandler,
        request_all_offers: Callable[[float], None],
        on_session_removed: Callable[[str], object],
    ) -> None:
        self._ledger = ledger
        """The service's records in memory."""
        self._outbox = outbox
        """Collects the log lines of the step."""
        self._new_id = new_id
        self._gate = gate
        """Is only asked whether reconciliation is complete."""
        self._tasks = tasks
        """Kills and reconciles tasks."""
        self._reports = reports
        """Has the latest progress report of each sender and receiver."""
        self._failures = failures
        self._request_all_offers = request_all_offers
        """Asks for the offers of all agents, with which unused reservations are released."""
        self._on_session_removed = on_session_removed
        """Is called with the id of each session that is removed from its move."""
        self._reconciled_at: dict[str, float] = {}
        """When Mesos was last asked for the tasks of a session, by instance name."""
        self._logged_warnings: dict[str, str] = {}
        """The last logged reason why a doubted move blocks an instance, by instance name."""

    def clean_up(self, name: str, now: float) -> None:
        """Do all cleanup that is due for the move of the named instance."""
        moves = self._ledger.moves
        # Each of these calls may store a new record of the move.
        self._remove_leftovers(moves[name], now)
        self._store_doubt(moves[name])
        self._complete_or_forget(moves[name], now)

    def _remove_leftovers(self, move: Move, now: float) -> None:
        """Remove a session that is over once its tasks have ended. Then give up its target.

        A move that has failed, was cancelled or needs another agent no longer `wants_target`.

        1. Mark such a target as `disposable` if it surely has only a half copy. Only the volumes of
           a disposable target are destroyed.
        2. Kill the tasks of a session that is over, and remove the session when they have ended.
        3. Give up the target, once no session uses it.
        """
        ledger = self._ledger
        has_unwanted_target = move.target is not None and not move.wants_target
        is_kept_so_far = has_unwanted_target and not move.disposable
        if is_kept_so_far and switching.is_target_only_a_copy(ledger, move):
            move = replace(move, disposable=True)
            ledger.put_move(move)
        if move.session is not None:
            self._kill_or_reconcile_tasks(move, now)
            if not move.session.over or any(task.live for task in move.tasks):
                return
            move = self._remove_session(move)
        if has_unwanted_target:
            self._give_up_target_unless_doubted(move, now)

    def _kill_or_reconcile_tasks(self, move: Move, now: float) -> None:
        """Kill the tasks of a session that is over, and reconcile tasks that have been silent."""
        assert move.session is not None
        for task in move.tasks:
            if not task.live:
                continue
            if move.session.over:
                self._tasks.kill(task.id, task.agent_id, now)
            report = self._reports.latest.get(task.id)
            reported_at = report.at if report else 0.0
            silent_since = max(task.since, reported_at, self._reconciled_at.get(move.pod, 0.0))
            if now - silent_since >= STAGING_SECONDS:
                self._reconciled_at[move.pod] = now
                self._tasks.reconcile((other.id for other in move.tasks if other.live), now)

    def _remove_session(self, move: Move) -> Move:
        """Store and return the move without its ended session."""
        assert move.session is not None
        ledger = self._ledger
        ledger.give_up(task.id for task in move.tasks)  # such a task is killed if it reappears
        self._on_session_removed(move.session.id)
        # Files that the receiver did not expect may be real data, so the target must be kept.
        found_files = move.session.receiver.fault == transfer.NOT_EMPTY
        if found_files and move.pod in ledger.observed.doubted_moves:
            ledger.observed.doubted_moves[move.pod] = frozenset()  # no witness can end the doubt
        must_keep_target = found_files or _may_be_the_only_copy(move)
        move = replace(move, session=None, disposable=move.disposable and not must_keep_target)
        ledger.put_move(move)
        return move

    def _give_up_target_unless_doubted(self, move: Move, now: float) -> None:
        """Give up the target. If it may have the instance's newest data, warn once instead."""
        name = move.pod
        # While a doubted target may have newer data, the instance must not start on its source.
        why_blocked = why_move_blocks_start(self._ledger, name)
        if not why_blocked:
            log_line = switching.give_up_target(self._ledger, move, self._new_id, now)
            self._outbox.log(log_line, warning=not move.disposable)
            self._logged_warnings.pop(name, None)
            self._request_all_offers(now)
        elif self._gate.is_reconciled and self._logged_warnings.get(name) != why_blocked:
            self._logged_warnings[name] = why_blocked
            self._outbox.log(f"{name} does not start: {why_blocked}", warning=True)

    def _store_doubt(self, move: Move) -> None:
        """End the doubt about the target if possible, and store the witnesses with the move.

        The next scheduler must use the same witnesses, because tasks that start later prove nothing
        about the target. The doubt ends once a sender gets data through: its receiver has then
        found nothing but a half copy.
        """
        ledger = self._ledger
        has_sent = self._has_sent_data(move)
        if has_sent or move.target is None:
            ledger.observed.doubted_moves.pop(move.pod, None)
        # None means that the move is not doubted. With an empty set, no task can end the doubt.
        witness_ids = ledger.observed.doubted_moves.get(move.pod)
        witnesses = None if witness_ids is None else tuple(sorted(witness_ids))
        # `move.sent` records that a receiver has accepted data for this target.
        is_first_data = has_sent and not move.sent
        if witnesses != move.witnesses or is_first_data:
            ledger.put_move(replace(move, witnesses=witnesses, sent=has_sent or move.sent))

    def _has_sent_data(self, move: Move) -> bool:
        """Return whether the present sender has reported that the receiver accepts its data."""
        if move.session is None or move.session.sender is None:
            return False
        report = self._reports.latest.get(move.session.sender.id)
        if report is None:
            return False
        # `done` counts the copied bytes. READY means that only the last pass is left.
        return report.progress.done > 0 or report.progress.stage == transfer.READY

    def _complete_or_forget(self, move: Move, now: float) -> None:
        """Complete a switched move, cancel an outdated failure, or forget a move that has ended."""
        ledger = self._ledger
        pod = ledger.pods.get(move.pod)
        reservation = pod.reservation if pod is not None else None
        is_on_source = reservation is not None and reservation.resource_id == move.source
        if move.phase is MovePhase.SWITCHED:
            # Cancel the move if the instance has left the target again: it is gone, has no agent,
            # has returned to its source, or is being replaced or restored (NEW_DATA_ACTIVITIES).
            if (
                pod is None
                or reservation is None
                or is_on_source
                or activities(ledger, move.pod, NEW_DATA_ACTIVITIES)
            ):
                self._failures.cancel(move, describe_relocation(pod), now)
            elif _has_started(ledger, pod):
                self._complete(move, pod, now)
        elif move.phase is MovePhase.FAILED and pod is not None:
            # The failure is settled once the instance has left its source. It must not be reported
            # again if the instance returns to those volumes.
            if not is_on_source:
                self._failures.cancel(move, describe_relocation(pod), now)
        elif move.phase in ENDED_MOVE_PHASES and move.target is None and move.session is None:
            has_expired = now - move.since >= KEPT_SECONDS
            if pod is None or has_expired:
                self._reconciled_at.pop(move.pod, None)
                ledger.drop_move(move.pod)

    def _complete(self, move: Move, pod: Pod, now: float) -> None:
        """Record the downtime. Mark the move as DONE once the instance has been ready for long."""
        # `paused` is the downtime in seconds. It is set once, when the instance serves again.
        if move.paused is None and move.stopped_at is not None:
            move = replace(move, paused=now - move.stopped_at)
            self._ledger.put_move(move)
        # The instance counts as recently restarted until it has been ready for `min-ready-secs`.
        if not is_recently_restarted(pod):
            self._ledger.put_move(move.with_phase(MovePhase.DONE, now))


def _may_be_the_only_copy(move: Move) -> bool:
    """Return whether the source's agent was lost in a last pass, which may have ended the copy."""
    sender = move.session.sender if move.session is not None else None
    has_begun_last_pass = move.stopped_at is not None or move.offline
    if sender is None or not has_begun_last_pass:
        return False
    return sender.state in UNCERTAIN_STATES or sender.state is TaskState.GONE_BY_OPERATOR


def _has_started(ledger: Ledger, pod: Pod) -> bool:
    """Return whether the instance serves again. For a paused instance, a running task is enough."""
    if pod.name in ledger.paused and any(task.state is TaskState.RUNNING for task in pod.tasks):
        return True
    return not is_down(ledger, pod)
