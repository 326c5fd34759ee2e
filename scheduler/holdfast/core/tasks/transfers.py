"""Takes what Mesos says of the tasks that copy volumes into the records of their moves."""

from collections.abc import Iterator
from dataclasses import replace

from holdfast.core.effects import Log
from holdfast.core.records.ledger import Ledger
from holdfast.core.records.moves import RECEIVER, TRANSFER_PREFIX, Move, TransferTask
from holdfast.core.records.pods import DEAD
from holdfast.core.records.unrecorded import runs
from holdfast.core.stamps.mismatches import note_mismatches
from holdfast.core.stamps.reports import (
    note_status_stamps,
    pod_with_reported_stamps,
    with_reported_stamps,
)
from holdfast.core.tasks.encryption import REFUSALS
from holdfast.core.tasks.status import proves_volumes
from holdfast.mesos.messages import TaskState, TaskStatus
from holdfast_executor.contract.transfer import (
    DIFFERENT,
    NOT_EMPTY,
    TARGET_FULL,
    fault_in,
    proof_in,
)

LONGEST_MESSAGE = 1000


def live_transfers(ledger: Ledger, agent_id: str | None = None) -> Iterator[str]:
    """Yield the ids of the live tasks of moves: all, or those on one agent."""
    tasks = (task for move in ledger.moves.values() for task in move.tasks if task.live)
    yield from (task.id for task in tasks if agent_id in (None, task.agent_id))


def note_transfer(ledger: Ledger, status: TaskStatus, now: float) -> list[Log]:
    """Take in the status of a task that copies. Return what to log."""
    old = ledger.moves[ledger.index.transfers[status.task_id]]
    assert old.session is not None
    new = _move_after(old, status, now)
    is_receiver = status.task_id == old.session.receiver.id
    if is_receiver and new.target is not None:
        note_status_stamps(ledger, new.target, status)
        new = replace(new, target=with_reported_stamps(ledger, new.target))
    if new != old:
        ledger.put_move(new)
    source = ledger.pods.get(old.pod)
    if is_receiver or source is None:
        return []
    note_status_stamps(ledger, source.reservation, status)
    if not runs(status) and (stamped := pod_with_reported_stamps(ledger, source)) is not source:
        ledger.put_pod(stamped)
    return list(note_mismatches(ledger, source.name, status, now))


def _move_after(move: Move, status: TaskStatus, now: float) -> Move:
    """Return the move once the status of one of its tasks is known."""
    assert move.session is not None
    before = next(task for task in move.tasks if task.id == status.task_id)
    task = _task_after(before, status, now)
    if status.signs.mismatches and before is move.session.receiver:
        task = replace(task, fault=NOT_EMPTY)  # the target is kept, like one with other files
    target = move.target
    if target is not None and before is move.session.receiver and proves_volumes(status):
        target = target.proven()
    size = move.size
    sends = before is not move.session.receiver
    if sends and task.digest and (proof := proof_in(task.message)) is not None:
        size = proof.size
    sent = move.sent or task.state is TaskState.FINISHED or task.fault in (TARGET_FULL, DIFFERENT)
    return replace(move, session=move.session.with_task(task), target=target, size=size, sent=sent)


def _task_after(task: TransferTask, status: TaskStatus, now: float) -> TransferTask:
    """What comes after death is not believed, except the update that has the words for it."""
    if task.state in DEAD and (status.state is not task.state or status.uuid is None):
        return task
    if task.state is TaskState.RUNNING and status.state in (TaskState.STAGING, TaskState.STARTING):
        return task  # an answer to an old question
    if status.state is not task.state:
        task = replace(task, state=status.state, since=now)
    if task.live:
        return task
    proof = proof_in(status.message) if task.state is TaskState.FINISHED else None
    fault = fault_in(status.message) if task.state is TaskState.FAILED else None
    refusal = next((sign.value for sign in REFUSALS if sign in status.signs), "")
    return replace(
        task,
        digest=proof.digest if proof else "",
        fault=fault.code if fault else refusal,
        message=(fault.text if fault else status.message)[:LONGEST_MESSAGE],
    )


def note_missed_receiver(ledger: Ledger, status: TaskStatus) -> None:
    """Confirm the target of a move if this task, which no record knows, is a receiver on its agent.

    Offers lack the target while that task holds it, and it must not be reserved a second time.
    """
    for move in list(ledger.moves.values()):
        target, begin = move.target, f"{ledger.task_prefix}{TRANSFER_PREFIX}{move.pod}-{RECEIVER}"
        if target is None or target.confirmed or target.agent_id != status.agent_id:
            continue
        if status.task_id.startswith(begin):
            ledger.put_move(replace(move, target=target.proven()))


def note_missed_switch(ledger: Ledger, status: TaskStatus) -> None:
    """Keep the target of a move if a task of its instance runs there that no record knows.

    The move has switched since the records were saved. No status of its own tasks ends this doubt:
    an agent that has lost power repeats the last one, although the switch has followed it.
    """
    for move in ledger.moves.values():
        is_on_target = move.target is not None and move.target.agent_id == status.agent_id
        if is_on_target and status.task_id.startswith(f"{ledger.task_prefix}{move.pod}-"):
            ledger.observed.doubted[move.pod] = frozenset()


def note_current(ledger: Ledger, status: TaskStatus) -> None:
    """Drop the doubt about a move if the status shows that its record is not outdated.

    A switch needs all its tasks to have ended, and their last updates are acknowledged right after.
    TASK_UNREACHABLE shows nothing: Mesos says that of any task on an agent that is unreachable.
    """
    if runs(status) or status.uuid is not None:
        for name in [n for n, ids in ledger.observed.doubted.items() if status.task_id in ids]:
            del ledger.observed.doubted[name]
