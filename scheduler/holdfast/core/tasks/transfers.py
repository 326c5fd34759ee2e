"""Applies the status updates of the tasks that copy volumes to the records of their moves.

A *move* takes a pod instance with its data from its agent (the *source*) to a new reservation on
another agent (the *target*). Two *transfer tasks* copy the volumes: a *receiver* on the target, and
a *sender* on the source. At the end, each task reports a digest of its data, the *proof*. If both
digests are equal, the move *switches*: the instance gets the target, and starts there.

The target of a failed move has only a partial copy, and is normally destroyed. But the scheduler's
records may have been restored from an older copy, and lack a switch that has happened. The target
then has the newest data. So a new scheduler *doubts* each move with a target that it finds in the
records (`ledger.observed.doubted_moves`). The target of a doubted move is kept, until a status
update shows that the move has not switched.

`tracker.py` calls this module.
"""

from collections.abc import Iterator
from dataclasses import replace

from holdfast.core.effects import Log
from holdfast.core.records.ledger import Ledger
from holdfast.core.records.moves import RECEIVER, TRANSFER_PREFIX, Move, TransferTask
from holdfast.core.records.task_records import DEAD_STATES
from holdfast.core.records.unrecorded import is_live_status
from holdfast.core.stamps.mismatches import record_mismatches
from holdfast.core.stamps.reports import (
    pod_with_reported_stamps,
    remember_status_stamps,
    with_reported_stamps,
)
from holdfast.core.tasks.encryption import ENCRYPTION_REFUSALS
from holdfast.core.tasks.status import proves_volumes_exist
from holdfast.mesos.messages import TaskState, TaskStatus
from holdfast_executor.contract.transfer import (
    DIFFERENT,
    NOT_EMPTY,
    TARGET_FULL,
    fault_in,
    proof_in,
)

LONGEST_MESSAGE = 1000
"""How many characters of a transfer task's last message are stored."""


def live_transfer_ids(ledger: Ledger, agent_id: str | None = None) -> Iterator[str]:
    """Yield the ids of the live transfer tasks: all of them, or only those on this agent."""
    for move in ledger.moves.values():
        for task in move.tasks:
            if task.live and (agent_id is None or task.agent_id == agent_id):
                yield task.id


def apply_transfer_status(ledger: Ledger, status: TaskStatus, now: float) -> list[Log]:
    """Update the records with the status update of a transfer task. Return the lines to log.

    The update may also have *stamps*, the ids and counters by which an executor recognizes a
    volume. The receiver's stamps belong to the target, and the sender's stamps to the instance's
    volumes.
    """
    old_move = ledger.moves[ledger.index.move_by_transfer_task[status.task_id]]
    assert old_move.session is not None  # a session is one pair of a receiver and a sender
    move = _move_after_status(old_move, status, now)
    is_receiver = status.task_id == old_move.session.receiver.id
    if is_receiver and move.target is not None:
        remember_status_stamps(ledger, move.target, status)
        move = replace(move, target=with_reported_stamps(ledger, move.target))
    if move != old_move:
        ledger.put_move(move)

    pod = ledger.pods.get(old_move.pod)
    if is_receiver or pod is None:
        return []
    remember_status_stamps(ledger, pod.reservation, status)
    if not is_live_status(status):  # the sender's last stamps are stored
        pod_with_stamps = pod_with_reported_stamps(ledger, pod)
        if pod_with_stamps is not pod:
            ledger.put_pod(pod_with_stamps)
    # A mismatch means that the sender has found another stamp on a volume than was expected.
    return list(record_mismatches(ledger, pod.name, status, now))


def _move_after_status(move: Move, status: TaskStatus, now: float) -> Move:
    """Return the move after a status update of its receiver or its sender."""
    assert move.session is not None
    old_task = next(task for task in move.tasks if task.id == status.task_id)
    task = _task_after_status(old_task, status, now)
    target = move.target
    size = move.size
    if old_task is move.session.receiver:
        if status.signs.mismatches:
            # The receiver has found an unexpected stamp, so the target may have other data. The
            # fault NOT_EMPTY, which is meant for a target with unknown files, keeps the target.
            task = replace(task, fault=NOT_EMPTY)
        if target is not None and proves_volumes_exist(status):
            target = target.after_launch()  # marks its volumes as existing
    elif task.digest:  # the sender has finished, and its proof has the size of the data
        proof = proof_in(task.message)
        if proof is not None:
            size = proof.size
    # Data has reached the target if a task has finished, the target got full, or the copy differs.
    has_sent_data = task.state is TaskState.FINISHED or task.fault in (TARGET_FULL, DIFFERENT)
    return replace(
        move,
        session=move.session.with_task(task),
        target=target,
        size=size,
        sent=move.sent or has_sent_data,
    )


def _task_after_status(task: TransferTask, status: TaskStatus, now: float) -> TransferTask:
    """Return the transfer task after a status update.

    A dead task keeps its state. But a reconciliation may have reported the end first, without a
    message. So the agent's own update for the same state, which has a `uuid`, still counts.
    """
    if task.state in DEAD_STATES and (status.state is not task.state or status.uuid is None):
        return task
    if task.state is TaskState.RUNNING and status.state in (TaskState.STAGING, TaskState.STARTING):
        return task  # a late answer to a reconciliation
    if status.state is not task.state:
        task = replace(task, state=status.state, since=now)
    if task.live:
        return task

    proof = proof_in(status.message) if task.state is TaskState.FINISHED else None
    fault = fault_in(status.message) if task.state is TaskState.FAILED else None
    # The executor may have refused the task because it could not encrypt or unlock a volume.
    refusal = next((sign.value for sign in ENCRYPTION_REFUSALS if sign in status.signs), "")
    message = fault.text if fault else status.message
    return replace(
        task,
        digest=proof.digest if proof else "",
        fault=fault.code if fault else refusal,
        message=message[:LONGEST_MESSAGE],
    )


# -- moves whose records may be outdated ----------------------------------------------------------


def confirm_target_if_receiver(ledger: Ledger, status: TaskStatus) -> None:
    """Mark a move's target as existing (`confirmed`) if this running task is its receiver.

    The update is about a task that the records lack, so the task is recognized by its id.

    Mesos does not offer the target while the receiver uses it. Without the mark, the scheduler
    would conclude that its RESERVE was lost, and would reserve the target a second time.
    """
    for move in list(ledger.moves.values()):
        target = move.target
        if target is None or target.confirmed or target.agent_id != status.agent_id:
            continue
        receiver_prefix = f"{ledger.task_prefix}{TRANSFER_PREFIX}{move.pod}-{RECEIVER}"
        if status.task_id.startswith(receiver_prefix):
            ledger.put_move(replace(move, target=target.after_launch()))


def protect_target_if_switched(ledger: Ledger, status: TaskStatus) -> None:
    """Doubt a move for good if its instance already runs on the target's agent.

    The update is about a running task that the records lack. If it is a task of the moving
    instance, the move has switched after the records were saved.

    A doubt normally lists the tasks whose updates can end it. Here that list becomes empty, because
    such an update could mislead: an agent that has lost power repeats the last update of a transfer
    task, even if the switch has followed that update.
    """
    for move in ledger.moves.values():
        is_on_target = move.target is not None and move.target.agent_id == status.agent_id
        if is_on_target and status.task_id.startswith(f"{ledger.task_prefix}{move.pod}-"):
            ledger.observed.doubted_moves[move.pod] = frozenset()


def end_doubt_if_not_switched(ledger: Ledger, status: TaskStatus) -> None:
    """End the doubt about a move if the update shows that the move has not switched.

    The doubt lists the recorded tasks that must all end before a switch. So there was no switch if
    such a task still runs.

    The end of such a task shows nothing, even if its update is unacknowledged: an earlier scheduler
    may have learned of the end by reconciliation, and switched before the agent repeated the
    update. TASK_UNREACHABLE shows nothing either: Mesos gives that answer for any task on an
    unreachable agent.
    """
    if not is_live_status(status):
        return
    doubted_moves = ledger.observed.doubted_moves
    for instance, task_ids in list(doubted_moves.items()):
        if status.task_id in task_ids:
            del doubted_moves[instance]
