"""Tells what moves still need of a host, and how far it is emptied."""

from collections.abc import Iterator
from dataclasses import dataclass

from holdfast.core.progress.duplicates import last_copy_warning
from holdfast.core.progress.last_copy import last_copies
from holdfast.core.records.causes import CauseCode
from holdfast.core.records.moves import BEFORE_SWITCH, Move, MovePhase
from holdfast.core.view import View
from holdfast.service.instance_names import type_and_index


@dataclass(frozen=True, slots=True)
class Emptying:
    """The instances that are still `there`, and why those of them have `failed` that do not move.

    The host is empty when it `waits` for nothing. Among that are the `last_copies` on it that
    only an operator can settle.
    """

    there: tuple[str, ...]
    failed: dict[str, str]
    waits: tuple[str, ...]
    last_copies: tuple[str, ...]


def emptying(view: View, host: str) -> Emptying:
    """Return how far the host is emptied of one service."""
    pods = view.pods.values()
    there = sorted(p.name for p in pods if p.reservation and p.reservation.hostname == host)
    failed = {name: why for name in there if (why := _why_it_stays(view, name))}
    waits = [f"{name} has not left {host} yet" for name in there]
    waits += (text for name, text in copies_on(view, host) if name not in there)
    waits += (f"{name} has left {host}, and {why}" for name, why in _not_serving(view, host))
    waits += (
        f"a former task of {left.pod} may still run on {host}"
        for left in view.retired.values()
        if left.reservation.hostname == host and not all(task.dead for task in left.tasks)
    )
    lasting = []
    for id_, last in last_copies(view).items():
        if last.keeps_host == host and id_ not in view.intents:
            text = f"volume {id_} is still on {host}. {last}"
            if last.temporary:
                waits.append(text)
            else:
                give_up = "destroy or forget it"  # no command for what the records do not know
                if any(v.id == id_ for r in view.retired.values() for v in r.reservation.volumes):
                    text += ". To keep it, copy its files, or use it in place of the present data:"
                    text += f" end the maintenance, `holdfast volumes restore {id_}`, and try again"
                    give_up = f"type `holdfast volumes destroy {id_}`, or `holdfast volumes forget"
                    give_up += f" {id_}` if the machine never returns"
                lasting.append(f"{text}. Only if nobody needs that data, {give_up}")
    for id_, duplicate in view.duplicates.items():
        is_kept_here = duplicate.host.hostname == host and id_ not in view.intents
        if is_kept_here and (warning := last_copy_warning(view, duplicate)):
            lasting.append(
                f"{id_} is still on {host}. {warning}. Only if nobody needs that data, type"
                f" `holdfast volumes destroy {id_}`"
            )
    return Emptying(tuple(there), failed, (*waits, *lasting), tuple(lasting))


def copies_on(view: View, host: str) -> Iterator[tuple[str, str]]:
    """Yield the instances whose moves read or write on the host, each with the words for that."""
    for name, move in sorted(view.moves.items()):
        if move.phase in BEFORE_SWITCH and host == move.source_host:
            yield name, f"{name} is moving away from {host}"
        elif move.phase in BEFORE_SWITCH and host == (move.target_host or move.to):
            pod = view.pods.get(name)
            how = "moving" if pod and pod.data_outlives_agent else "being copied"
            yield name, f"{name} is {how} to {host}"
        elif _has_task_on(move, host):
            yield name, f"a task that copied {name} is still being stopped on {host}"


def needs_of_moves(view: View, host: str) -> list[str]:
    """Return why the host must stay up for moves."""
    if host in view.evacuations:
        return list(emptying(view, host).waits)
    starting = (
        f"{name} has left {host}, and does not serve on {move.target_host} yet"
        for name, move in sorted(view.moves.items())
        if move.phase is MovePhase.SWITCHED and move.source_host == host
    )
    return [*(text for _, text in copies_on(view, host)), *starting]


def _has_task_on(move: Move, host: str) -> bool:
    session = move.session
    if session is None:
        return False
    receives = move.target is not None and move.target.hostname == host and session.receiver.live
    return receives or (move.source_host == host and bool(session.sender and session.sender.live))


def _is_wanted(view: View, name: str) -> bool:
    pod_type, index = type_and_index(name)
    counts = (spec.count for spec in view.service.pods if spec.type == pod_type)
    return view.uninstalling is None and index < next(counts, 0)


def _why_it_stays(view: View, name: str) -> str:
    """Return "" for an instance that is moving, or that goes because it is removed."""
    move = view.moves.get(name)
    if not _is_wanted(view, name) or (move is not None and move.phase in BEFORE_SWITCH):
        return ""
    if move is not None and move.phase is MovePhase.FAILED:
        return f"its move has failed: {move.message}"
    if move is not None and move.phase is MovePhase.CANCELLED:
        return ": ".join(filter(None, ("its move was cancelled", move.message)))
    return "no move of it is under way"


def _not_serving(view: View, host: str) -> Iterator[tuple[str, str]]:
    """Yield the instances that have left the host, and are not shown to serve elsewhere."""
    began = view.evacuations[host].at if host in view.evacuations else view.at
    names = {name for name, move in view.moves.items() if move.source_host == host}
    names.update(
        left.pod
        for left in view.retired.values()
        if left.reservation.hostname == host
        and left.at >= began
        and left.reason.code is not CauseCode.HALF_COPY
    )
    for name in sorted(names):
        pod, move = view.pods.get(name), view.moves.get(name)
        held = pod.reservation if pod else None
        if not _is_wanted(view, name) or (held is not None and held.hostname == host):
            continue
        if held is None or (move is not None and move.phase is MovePhase.SWITCHED):
            yield name, "does not serve yet"
        elif view.paused.get(name):
            continue
        elif view.upkeep.down.get(name) is False or view.upkeep.doubts(name):
            yield name, f"does not serve on {held.hostname}"
        elif name in view.upkeep.down:
            yield name, f"must stay ready on {held.hostname} for a while (min-ready-secs)"
