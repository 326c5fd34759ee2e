"""Decides whether a transfer session of a move has failed, and why.

A move copies an instance's volumes from its *source* agent to a *target* agent. A *session* is one
try: a receiver task on the target, and then a sender task on the source. After the last pass, each
task finishes with a checksum (`digest`) of its volumes. Equal checksums are the *proof* of the
copy. A task that fails reports a code for the cause (`fault`).

`MoveRunner` calls these functions in each step. They change no records.

`move_without_future_times` also corrects stored times, so that the time limits of a move work.
"""

from dataclasses import dataclass, replace

from holdfast.core.records.moves import Move, TransferTask
from holdfast.core.records.task_records import UNCERTAIN_STATES
from holdfast.core.replicated.failover import driver_error
from holdfast.core.tasks.tracker import CLOCK_TOLERANCE_SECONDS
from holdfast.mesos.messages import TaskState
from holdfast.mesos.status_signs import Sign, signs_in
from holdfast_executor.contract import transfer
from holdfast_executor.contract.causes import CANNOT_ENCRYPT, NOT_ENCRYPTED

OTHER_SIDE_SECONDS = 3.0
"""When a task has failed without knowing the cause, the other task gets this long to report it."""

PROOF_SECONDS = 30.0
"""After one task has finished, the checksums of both tasks must arrive within this time."""

MISSING_TOOL_FAULTS = (transfer.NO_RSYNC, transfer.NO_TLS)
"""The faults of an agent that lacks the software for a copy."""

PERMANENT_FAULTS = (
    *MISSING_TOOL_FAULTS,
    transfer.TARGET_FULL,
    transfer.NOT_EMPTY,
    transfer.CANNOT_COPY,
)
"""The faults that would repeat in another session between the same two agents."""


@dataclass(frozen=True, slots=True)
class MoveFailure:
    """The reason why a move cannot go on with its present session or target."""

    text: str
    """The explanation for the operator."""
    code: str = ""
    """The fault code, such as `transfer.TARGET_FULL`, or "" if there is none."""
    blames_target: bool = False
    """Whether the move might succeed with another target."""
    is_permanent: bool = False
    """Whether another session with the same target would fail too."""


def session_failure(move: Move, subscribed_at: float, now: float) -> MoveFailure | None:
    """Return why the move's session has failed. Return None while it runs, or may have succeeded.

    `subscribed_at` is the time of the last subscription. No status could arrive before that.
    """
    assert move.session is not None
    receiver = move.session.receiver
    sender = move.session.sender
    if receiver.state in UNCERTAIN_STATES or receiver.state is TaskState.GONE_BY_OPERATOR:
        text = f"agent {move.target_host} is unreachable"
        return MoveFailure(text, blames_target=True, is_permanent=True)
    failed_tasks = [t for t in move.tasks if not t.live and t.state is not TaskState.FINISHED]
    if failed_tasks:
        culprit = _task_to_blame(move, failed_tasks, now)
        if culprit is None:
            return None
        return _failure_of_task(move, culprit, is_receiver=culprit is receiver)
    # A `digest` is "" until its task has reported it.
    if sender is not None and sender.digest and receiver.digest not in ("", sender.digest):
        return MoveFailure("the two agents have found different checksums", transfer.DIFFERENT)
    finish_times = [task.since for task in move.tasks if task.state is TaskState.FINISHED]
    if finish_times and now - max(subscribed_at, *finish_times) >= PROOF_SECONDS:
        return MoveFailure("the proof that the copy is equal has not arrived")
    return None


def _task_to_blame(move: Move, failed_tasks: list[TransferTask], now: float) -> TransferTask | None:
    """Return the failed task that explains the failure best, or None to wait for the other task.

    For example, the target's disk is full. The sender only sees that its connection has closed, and
    its status may arrive first. The receiver's status has the real cause.
    """
    # Best is a task that names a cause other than a broken connection.
    for task in failed_tasks:
        if task.fault not in ("", transfer.CONNECTION):
            return task
    # Otherwise give the other task a moment to report. After that, prefer a task that has failed
    # without any code, because its end has probably broken the other's connection.
    first_failed_at = min(task.since for task in failed_tasks)
    other_task_runs = any(task.live for task in move.tasks)
    if other_task_runs and now - first_failed_at < OTHER_SIDE_SECONDS:
        return None
    for task in failed_tasks:
        if task.fault != transfer.CONNECTION:
            return task
    return failed_tasks[0]


def _failure_of_task(move: Move, task: TransferTask, is_receiver: bool) -> MoveFailure:
    """Classify the failure of a task. `move.images` are new Ceph volumes that it copies into.

    1. The target's agent cannot attach or encrypt the new volumes: another agent may work.
    2. A new Ceph volume is full: no other agent would help.
    3. Otherwise the fault code says whether the target is to blame, and whether a retry can help.
    """
    if is_receiver and move.images:
        attach_error = driver_error(task.message)
        if attach_error is not None:
            text = f"{move.target_host} could not attach the new volume: {attach_error.text}"
            return MoveFailure(text, blames_target=True, is_permanent=True)
    why = task.message or f"its task is {task.state}"
    if is_receiver and task.fault in (CANNOT_ENCRYPT, NOT_ENCRYPTED):
        text = f"on {move.target_host}: {why}"
        return MoveFailure(text, task.fault, blames_target=True, is_permanent=True)
    if move.images and task.fault == transfer.TARGET_FULL:  # it would be as full on any agent
        text = (
            "the new volume has run out of space or of inodes. A larger `size` in svc.yml gives it"
            " more of both"
        )
        return MoveFailure(text, task.fault, is_permanent=True)
    has_bad_target_volume = task.fault in (transfer.TARGET_FULL, transfer.NOT_EMPTY)
    target_lacks_tool = is_receiver and task.fault in MISSING_TOOL_FAULTS
    blames_target = has_bad_target_volume or target_lacks_tool
    host = move.target_host if is_receiver or blames_target else move.source_host
    # Mesos' message says that the executor has ended. A missing program is a likely cause.
    if Sign.EXECUTOR_TERMINATED in signs_in(why):
        why += ". `holdfast doctor` checks whether the agent has Python and rsync"
    is_permanent = task.fault in PERMANENT_FAULTS
    return MoveFailure(f"on {host}: {why}", task.fault, blames_target, is_permanent)


def move_without_future_times(move: Move, now: float) -> Move:
    """Return the move with its future times set to `now`, or the same object if it has none.

    A previous scheduler whose clock was ahead may have stored such times. They would delay the
    move's timeouts.
    """
    latest_plausible = now + CLOCK_TOLERANCE_SECONDS
    # `since` is when the phase began, and `not_before` is the earliest time of the next session.
    if max(move.since, move.not_before) > latest_plausible:
        move = replace(move, since=min(move.since, now), not_before=min(move.not_before, now))
    for task in move.tasks:
        if task.since > latest_plausible and move.session is not None:
            move = replace(move, session=move.session.with_task(replace(task, since=now)))
    return move
