"""Judges a session of a move by what its two tasks have reported. Pure."""

from dataclasses import dataclass, replace

from holdfast.core.records.moves import Move, TransferTask
from holdfast.core.records.pods import UNCERTAIN
from holdfast.core.replicated.failover import driver_error
from holdfast.core.tasks.tracker import TOLERANCE_SECONDS
from holdfast.mesos.messages import TaskState
from holdfast.mesos.status_signs import Sign, signs_in
from holdfast_executor.contract import transfer
from holdfast_executor.contract.causes import CANNOT_ENCRYPT, NOT_ENCRYPTED

OTHER_END_SECONDS = 3.0
"""An end that has only lost the other one knows no cause: so long the other one is waited for."""

PROOF_SECONDS = 30.0
"""How long a finished end waits for the other one, and for the update that has its proof."""

LACKING = (transfer.NO_RSYNC, transfer.NO_TLS)
FINAL = (*LACKING, transfer.TARGET_FULL, transfer.NOT_EMPTY, transfer.CANNOT_COPY)
"""Another session with the same two agents would fail in the same way."""


@dataclass(frozen=True, slots=True)
class Failure:
    """Why a session has failed. `of_target`: another target may do. `final`: this one will not."""

    text: str
    code: str = ""
    of_target: bool = False
    final: bool = False


def failure_of(move: Move, subscribed: float, now: float) -> Failure | None:
    """Return why the session has failed; None while it goes on, or may have succeeded."""
    assert move.session is not None
    receiver, sender = move.session.receiver, move.session.sender
    if receiver.state in UNCERTAIN or receiver.state is TaskState.GONE_BY_OPERATOR:
        return Failure(f"agent {move.target_host} is unreachable", of_target=True, final=True)
    failed = [t for t in move.tasks if not t.live and t.state is not TaskState.FINISHED]
    if failed:
        telling = [task for task in failed if task.fault not in ("", transfer.CONNECTION)]
        waited = now - min(task.since for task in failed) >= OTHER_END_SECONDS
        if telling or waited or not any(task.live for task in move.tasks):
            first = min(telling or failed, key=lambda task: task.fault == transfer.CONNECTION)
            return _failure(move, first, first is receiver)
        return None
    finished = [task for task in move.tasks if task.state is TaskState.FINISHED]
    if sender is not None and sender.digest and receiver.digest not in ("", sender.digest):
        return Failure("the two agents have found different checksums", transfer.DIFFERENT)
    if finished and now - max(subscribed, *(task.since for task in finished)) >= PROOF_SECONDS:
        return Failure("the proof that the copy is equal has not arrived")
    return None


def _failure(move: Move, task: TransferTask, receives: bool) -> Failure:
    if receives and move.images and (error := driver_error(task.message)) is not None:
        text = f"{move.target_host} could not attach the new volume: {error.text}"
        return Failure(text, of_target=True, final=True)
    why = task.message or f"its task is {task.state}"
    if receives and task.fault in (CANNOT_ENCRYPT, NOT_ENCRYPTED):
        return Failure(f"on {move.target_host}: {why}", task.fault, of_target=True, final=True)
    if move.images and task.fault == transfer.TARGET_FULL:  # it would be as full on any agent
        text = (
            "the new volume has run out of space or of inodes. A larger `size` in svc.yml gives it"
            " more of both"
        )
        return Failure(text, task.fault, final=True)
    of_target = task.fault in (transfer.TARGET_FULL, transfer.NOT_EMPTY) or (
        receives and task.fault in LACKING
    )
    host = move.target_host if receives or of_target else move.source_host
    if Sign.EXECUTOR_TERMINATED in signs_in(why):
        why += ". `holdfast doctor` checks whether the agent has Python and rsync"
    return Failure(f"on {host}: {why}", task.fault, of_target, task.fault in FINAL)


def not_from_the_future(move: Move, now: float) -> Move:
    """Return the move without the times of a clock that was ahead: they put off its limits."""
    latest = now + TOLERANCE_SECONDS
    if max(move.since, move.not_before) > latest:
        move = replace(move, since=min(move.since, now), not_before=min(move.not_before, now))
    for task in move.tasks:
        if task.since > latest and move.session is not None:
            move = replace(move, session=move.session.with_task(replace(task, since=now)))
    return move
