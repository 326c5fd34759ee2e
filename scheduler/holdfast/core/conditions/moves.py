"""Reports the moves that are under way, are blocked or have failed.

A move takes a pod instance to another agent with its data. The data is first copied while the
instance runs on its source agent. Then the instance stops for a last pass of the copy. After that
the move is SWITCHED: the instance starts on the target agent, and its old volumes are kept as
"retired". In an evacuation, an operator has asked to move all instances away from a host.

`of_moves` yields conditions: the faults, and the work under way, that operators are shown.
`summary.py` calls it with the view, a snapshot of the service.
"""

import math
from collections.abc import Collection, Iterator

from holdfast.core.conditions.codes import ERROR, ConditionCode
from holdfast.core.conditions.condition import (
    Condition,
    Subject,
    SubjectType,
    instance_subject,
    make_condition,
)
from holdfast.core.conditions.data_impact import make_instance_condition
from holdfast.core.instances.data_loss import duration
from holdfast.core.progress.evacuations import evacuation_progress
from holdfast.core.progress.moves import (
    copy_progress,
    is_source_in_maintenance,
    move_title,
    volumes_retired_by,
)
from holdfast.core.records.move_doubt import why_doubt_blocks_start
from holdfast.core.records.moves import (
    DEFAULT_MAX_PAUSE,
    ENDED_MOVE_PHASES,
    Move,
    MovePhase,
    MoveWait,
)
from holdfast.core.view import View

BLOCKED_SECONDS = 600.0
"""A move is reported as blocked after this time without progress. A new machine, or the instance
that has moved before, may need this long to come up."""

SELF_ENDING_WAIT_SECONDS = 3600.0
"""Work that ends by itself, such as a backup, may delay the last pass of a move for this long."""

MAX_REFUSALS_SHOWN = 3
"""A blocked move lists the reasons of at most this many agents that do not fit."""

_BYTES_PER_KIB = 1024

_NOT_SERVING_CODES = (
    ConditionCode.INSTANCE_CRASHING,
    ConditionCode.INSTANCE_STALLED,
    ConditionCode.INSTANCE_DOWN,
)
"""The codes of an instance that does not start."""


def of_moves(view: View, instance_conditions: Collection[Condition]) -> Iterator[Condition]:
    """Yield a condition for each move that is under way or has failed, and for idle evacuations.

    `instance_conditions` shows which instances do not start.
    """
    not_serving = {
        other.instance
        for other in instance_conditions
        if other.code in _NOT_SERVING_CODES and other.severity >= ERROR
    }
    for name, move in view.moves.items():
        is_down = name in not_serving
        should_run = is_down or _has_long_had_no_task(view, name)
        if should_run and (why := why_ended_move_keeps_down(view, name)):
            text, command = f"{name} does not start: {why}", f"holdfast explain {name}"
            yield _move_condition(view, move, ConditionCode.MOVE_BLOCKED, move.since, text, command)
        if move.phase is MovePhase.FAILED:
            yield from _of_failed_move(view, move)
        elif move.phase is MovePhase.SWITCHED and is_down:
            yield _not_started_condition(view, move)
        elif move.phase not in ENDED_MOVE_PHASES:
            yield _blocked_condition(view, move, is_down) or _under_way_condition(view, move)
    for host in view.evacuations:
        yield from _of_idle_evacuation(view, host)


def _has_long_had_no_task(view: View, name: str) -> bool:
    """Return whether no task of the instance has run for BLOCKED_SECONDS.

    No other condition says so of an instance that is being removed, and must run its hook first.
    """
    pod = view.pods.get(name)
    if pod is None or any(task.live for task in pod.tasks):
        return False
    return all(view.taken_at - task.since >= BLOCKED_SECONDS for task in pod.tasks)


def _under_way_condition(view: View, move: Move) -> Condition:
    requested_at = move.ordered
    text = f"the {move_title(move)} is under way"
    return _move_condition(view, move, ConditionCode.MOVING, requested_at, text, "")


def why_ended_move_keeps_down(view: View, name: str) -> str | None:
    """Return what an operator must settle about a move that may have switched after all.

    Return None while the source's agent is lost. The target may then be all that is left of the
    data, and the text would advise to destroy it.
    """
    move, pod = view.moves.get(name), view.pods.get(name)
    if name not in view.doubted_moves or move is None or move.phase not in ENDED_MOVE_PHASES:
        return None
    if pod is None or (pod.reservation and pod.reservation.agent_id in view.unreachable_agents):
        return None
    return why_doubt_blocks_start(pod, move)


def _of_failed_move(view: View, move: Move) -> Iterator[Condition]:
    """Yield the condition of a failed move, as long as the instance is still on its source."""
    pod = view.pods.get(move.pod)
    # `move.source` is the id of the reservation that the instance was to leave.
    if pod is None or pod.reservation is None or pod.reservation.resource_id != move.source:
        return  # The instance has been replaced or restored since.
    text = f"the {move_title(move)} has failed: {move.message}"
    if move.source_host in view.evacuations:
        text += f". Do not switch {move.source_host} off"
    text += f". To leave it where it is, type `holdfast pod move {move.pod} --cancel`"
    yield _move_condition(
        view, move, ConditionCode.MOVE_FAILED, move.since, text, _retry_command(view, move)
    )


def _retry_command(view: View, move: Move) -> str:
    """Return the command that repeats the move with the same options."""
    if move.source_host in view.evacuations:
        command = f"holdfast maintenance start {move.source_host} --move"
    else:
        command = f"holdfast pod move {move.pod}"
        is_target_forbidden_by_policy = move.pod in view.forbidden_moves
        # `to` is the target that the operator has named, or "" if the scheduler chooses.
        if move.to and not is_target_forbidden_by_policy:
            command += f" --to {move.to}"
            if move.to == move.source_host and not move.storage:
                command += " --recopy"  # Otherwise the instance may count as being there already.
        if move.storage:
            command += f" --storage {move.storage}"
    if move.limit:  # in bytes per second
        command += f" --bandwidth {math.ceil(move.limit / _BYTES_PER_KIB)}K"
    if move.max_pause != DEFAULT_MAX_PAUSE:
        command += f" --max-pause {math.ceil(move.max_pause)}s"
    return command


def _not_started_condition(view: View, move: Move) -> Condition:
    """Return the condition of an instance that fails on its new agent, with the way back."""
    text = f"{move.pod} has moved to {move.target_host}, and does not serve there"
    if old_volume_ids := volumes_retired_by(view, move):
        host = move.source_host
        in_maintenance = is_source_in_maintenance(view, move)
        first_step = f"`holdfast maintenance end {host}`, then " if in_maintenance else ""
        # A move with `--storage` has converted the volumes to another kind of storage.
        destination = "the old volume" if move.storage else host
        text += (
            f". To return to {destination}, type {first_step}`holdfast volumes restore"
            f" {old_volume_ids[0]}`"
        )
    command = f"holdfast logs {move.pod}"
    return _move_condition(view, move, ConditionCode.MOVE_NOT_STARTED, move.since, text, command)


def _blocked_condition(view: View, move: Move, is_down: bool) -> Condition | None:
    """Return a condition if the move has waited or has copied nothing for too long; else None.

    A wait is `blocked` if it may last until a person acts, as when no agent fits. Any other wait
    ends by itself.
    """
    wait = view.move_waits.get(move.pod)
    stalled_seconds = copy_progress(view, move).stalled_seconds
    if wait is not None and _has_waited_too_long(view, move, wait, is_down):
        has_target = move.wants_target  # It has reserved an agent, and still intends to use it.
        if not wait.blocked and not has_target:
            return None  # It is queued behind another move, which is reported if it is blocked.
        seconds = view.taken_at - wait.since
        text = f"the {move_title(move)} has waited for {duration(seconds)}: {_describe_wait(wait)}"
    elif stalled_seconds is not None and stalled_seconds >= BLOCKED_SECONDS:
        seconds = stalled_seconds
        text = f"the {move_title(move)} has copied nothing for {duration(seconds)}"
    else:
        return None
    if move.source_host in view.evacuations:
        text += f". Do not switch {move.source_host} off"
    command = f"holdfast explain {move.pod}"
    return _move_condition(
        view, move, ConditionCode.MOVE_BLOCKED, view.taken_at - seconds, text, command
    )


def _has_waited_too_long(view: View, move: Move, wait: MoveWait, is_down: bool) -> bool:
    """Return whether the wait has lasted long enough to be reported."""
    waited_seconds = view.taken_at - wait.since
    if not wait.blocked:
        return waited_seconds >= SELF_ENDING_WAIT_SECONDS
    # A move is "doubted" if the records may come from an older copy, so that the instance may have
    # switched to the target although they do not say so. If the instance is down meanwhile, the
    # wait is reported immediately.
    keeps_instance_down = is_down and move.pod in view.doubted_moves
    return keeps_instance_down or waited_seconds >= BLOCKED_SECONDS


def _describe_wait(wait: MoveWait) -> str:
    """Return what the move waits for, and why the first few agents do not fit."""
    refusals = [f"{host}: {why}" for host, why in list(wait.refusals.items())[:MAX_REFUSALS_SHOWN]]
    return f"{wait.text} ({'; '.join(refusals)})" if refusals else wait.text


def _move_condition(
    view: View, move: Move, code: ConditionCode, since: float, text: str, command: str
) -> Condition:
    """Return a condition of the moving instance, with the right sentence on its data."""
    data = ""
    if move.only_reattaches(view.pods.get(move.pod)):
        # The volumes are images in Ceph, which the new agent only attaches.
        data = "Its data is in its storage, and on neither agent. Nothing is copied."
    return make_instance_condition(
        view, code, instance_subject(move.pod), since, text, command, data=data
    )


def _of_idle_evacuation(view: View, host: str) -> Iterator[Condition]:
    """Yield a condition if instances stay on a host in evacuation after a cancelled move."""
    idle_since_by_name: dict[str, float] = {}
    # The stuck instances are those on the host that are not moving.
    for name in evacuation_progress(view, host).stuck_instances:
        move = view.moves.get(name)
        if move is None:
            idle_since_by_name[name] = view.evacuations[host].at
        elif move.phase is not MovePhase.FAILED:  # A failed move has its own condition.
            idle_since_by_name[name] = move.since
    if not idle_since_by_name:
        return
    since = min(idle_since_by_name.values())
    if view.taken_at - since < BLOCKED_SECONDS:
        return
    names = ", ".join(idle_since_by_name)
    text = (
        f"{host} is to be emptied, but no move of {names} is under way. Do not"
        f" switch it off. To keep using it, type `holdfast maintenance end {host}`"
    )
    command = f"holdfast maintenance start {host} --move"
    yield make_condition(
        ConditionCode.MOVE_BLOCKED, Subject(SubjectType.AGENT, host), since, text, command
    )
