"""Conditions of moves, and of hosts that are being emptied."""

import math
from collections.abc import Collection, Iterator

from holdfast.core.conditions.codes import ERROR, Code
from holdfast.core.conditions.condition import About, Condition, Subject, condition, instance
from holdfast.core.conditions.data import affecting
from holdfast.core.instances.data_loss import duration
from holdfast.core.progress.evacuations import emptying
from holdfast.core.progress.moves import copied, retired_by, source_closed, title
from holdfast.core.records.moves import DEFAULT_MAX_PAUSE, ENDED, Move, MovePhase
from holdfast.core.view import View

BLOCKED_SECONDS = 600.0
"""A new machine, or the instance that moved before, may take so long."""

WAITED_SECONDS = 3600.0
"""What ends by itself, such as a backup, may hold up the last pass for so long."""

NAMED = 3

_DOES_NOT_START = (Code.INSTANCE_CRASHING, Code.INSTANCE_STALLED, Code.INSTANCE_DOWN)


def of_moves(view: View, others: Collection[Condition]) -> Iterator[Condition]:
    """Yield one condition for each move that is under way or has failed. `others` are those of the
    instances."""
    down = {e.instance for e in others if e.code in _DOES_NOT_START and e.severity >= ERROR}
    for name, move in view.moves.items():
        if move.phase is MovePhase.FAILED:
            yield from _failed(view, move)
        elif move.phase is MovePhase.SWITCHED and name in down:
            yield _not_started(view, move)
        elif move.phase not in ENDED:
            text = f"the {title(move)} is under way"
            under_way = _of_move(view, move, Code.MOVING, move.ordered, text, "")
            yield _blocked(view, move, name in down) or under_way
    for host in view.evacuations:
        yield from _forgotten(view, host)


def _of_move(
    view: View, move: Move, code: Code, since: float, text: str, command: str
) -> Condition:
    data = ""
    if move.reattaches(view.pods.get(move.pod)):
        data = "Its data is in its storage, and on neither agent. Nothing is copied."
    return affecting(view, code, instance(move.pod), since, text, command, data=data)


def _failed(view: View, move: Move) -> Iterator[Condition]:
    name, host, pod = move.pod, move.source_host, view.pods.get(move.pod)
    if pod is None or pod.reservation is None or pod.reservation.resource_id != move.source:
        return  # it was replaced or restored since
    to = f" --to {move.to}" if move.to and name not in view.barred_moves else ""
    again = f"holdfast pod move {name}{to}"
    text = f"the {title(move)} has failed: {move.message}"
    if host in view.evacuations:
        again = f"holdfast maintenance start {host} --move"
        text += f". Do not switch {host} off"
    if move.storage and host not in view.evacuations:
        again += f" --storage {move.storage}"
    if move.limit:
        again += f" --bandwidth {math.ceil(move.limit / 1024)}K"
    if move.max_pause != DEFAULT_MAX_PAUSE:
        again += f" --max-pause {math.ceil(move.max_pause)}s"
    text += f". To leave it where it is, type `holdfast pod move {name} --cancel`"
    yield _of_move(view, move, Code.MOVE_FAILED, move.since, text, again)


def _not_started(view: View, move: Move) -> Condition:
    text = f"{move.pod} has moved to {move.target_host}, and does not serve there"
    if left := retired_by(view, move):
        host = move.source_host
        first = f"`holdfast maintenance end {host}`, then " if source_closed(view, move) else ""
        back = "the old volume" if move.storage else host
        text += f". To return to {back}, type {first}`holdfast volumes restore {left[0]}`"
    command = f"holdfast logs {move.pod}"
    return _of_move(view, move, Code.MOVE_NOT_STARTED, move.since, text, command)


def _blocked(view: View, move: Move, is_down: bool) -> Condition | None:
    """An instance that waits for its turn is not blocked: the move before it tells."""
    wait, stalled = view.move_waits.get(move.pod), copied(view, move).stalled
    lasts = view.at - wait.since if wait else 0.0
    holds_instance = is_down and move.pod in view.doubted_moves
    is_long = holds_instance or lasts >= BLOCKED_SECONDS
    if wait and is_long and (wait.blocked or lasts >= WAITED_SECONDS):
        if not (wait.blocked or move.copies):
            return None
        refusals = [f"{host}: {why}" for host, why in list(wait.refusals.items())[:NAMED]]
        why = f"{wait.text} ({'; '.join(refusals)})" if refusals else wait.text
        text = f"the {title(move)} has waited for {duration(lasts)}: {why}"
    elif stalled is not None and stalled >= BLOCKED_SECONDS:
        lasts, text = stalled, f"the {title(move)} has copied nothing for {duration(stalled)}"
    else:
        return None
    if move.source_host in view.evacuations:
        text += f". Do not switch {move.source_host} off"
    command = f"holdfast explain {move.pod}"
    return _of_move(view, move, Code.MOVE_BLOCKED, view.at - lasts, text, command)


def _forgotten(view: View, host: str) -> Iterator[Condition]:
    """Yield a host that is to be emptied, and has instances whose moves were cancelled."""
    moves = {name: view.moves.get(name) for name in emptying(view, host).failed}
    ended = {
        name: move.since if move else view.evacuations[host].at
        for name, move in moves.items()
        if move is None or move.phase is not MovePhase.FAILED
    }
    if ended and view.at - (since := min(ended.values())) >= BLOCKED_SECONDS:
        text = (
            f"{host} is to be emptied, but no move of {', '.join(ended)} is under way. Do not"
            f" switch it off. To keep using it, type `holdfast maintenance end {host}`"
        )
        command = f"holdfast maintenance start {host} --move"
        yield condition(Code.MOVE_BLOCKED, Subject(About.AGENT, host), since, text, command)
