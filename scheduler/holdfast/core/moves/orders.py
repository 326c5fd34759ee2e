"""Begins, changes and cancels moves, as operators order. Each function returns the answer."""

from collections.abc import Callable
from dataclasses import replace

from holdfast.core import orders as od
from holdfast.core.disruption.cordon import closed, end_maintenance, refuse_bad_hostname
from holdfast.core.errors import Conflict, Invalid, NotFound, Outcome
from holdfast.core.instances import new_volumes
from holdfast.core.instances.outside_volumes import why_stop_erases
from holdfast.core.instances.replace import known_pod
from holdfast.core.instances.volumes import volumes_of
from holdfast.core.moves import conversion
from holdfast.core.moves.obstacles import lacks_key, source_full, source_lost, why_not_copied
from holdfast.core.moves.target import forbidden_target
from holdfast.core.placement.guardrails import forbidden_anywhere, forbidden_location
from holdfast.core.records.causes import CauseCode
from holdfast.core.records.kept_kind import has_other_kind, with_kept_kind
from holdfast.core.records.ledger import Ledger
from holdfast.core.records.moves import (
    BEFORE_SWITCH,
    DEFAULT_MAX_PAUSE,
    Evacuation,
    Move,
    MovePhase,
)
from holdfast.core.records.pods import Pod
from holdfast.service.hostnames import hostname_warning
from holdfast.service.instance_names import type_of
from holdfast.service.volume_kinds import storages_of

Order = od.MovePod | od.EmptyHost

WITH_DATA = " with its data"


def move_pod(
    ledger: Ledger, order: od.MovePod, new_id: Callable[[], str], now: float
) -> str | tuple[Outcome, str]:
    """Begin a move. Given again, the order changes the limit and the longest pause."""
    _refuse_bad_numbers(order)
    name = order.target
    pod = known_pod(ledger, name)
    if order.to:
        refuse_bad_hostname(order.to)
    known = ledger.moves.get(name)
    if known is not None and known.phase in BEFORE_SWITCH:
        if order.to and order.to not in (known.to, known.target_host):
            raise Conflict(
                f"{name} is moving to {known.target_host or known.to or 'another agent'} already."
                f" Nothing was changed. To stop that, type `holdfast pod move {name} --cancel`"
            )
        if order.storage and order.storage != known.storage:
            raise Conflict(
                f"{name} is moving already, but not to {conversion.place_words(order.storage)}."
                f" Nothing was changed. To stop that, type `holdfast pod move {name} --cancel`"
            )
        return _change(ledger, known, order)
    if pod.reservation is None:
        raise Conflict(f"{name} has no reservation yet; there is nothing to move")
    if ledger.rank(name) is None:
        raise Conflict(f"{name} is being decommissioned; nothing was changed")
    if order.storage and not conversion.is_needed(ledger, pod, order.storage, order.force):
        if not order.to:
            there = conversion.place_words(order.storage)
            return Outcome.UNCHANGED, f"{name} is already there, on {there}. Nothing was changed"
        order = replace(order, storage="")
    stays = order.to == pod.reservation.hostname and not order.storage
    if stays and pod.data_outlives_agent:
        return Outcome.UNCHANGED, f"{name} is already there, on {order.to}. Nothing was changed"
    if stays and not order.force and _has_its_volumes(ledger, pod):
        return Outcome.UNCHANGED, (
            f"{name} is already there, on {order.to}. Nothing was changed. To move it to another"
            " disk of that host, add --recopy"
        )
    why = source_lost(pod) or why_not_copied(ledger, pod) or source_full(ledger.observed.used, pod)
    if why := why or lacks_key(ledger, pod) or why_stop_erases(ledger, pod):
        raise Conflict(f"{name} cannot move: {why}. Nothing was changed")
    if breach := forbidden_anywhere(ledger.guardrails, ledger.service.pod(pod.type)):
        raise Conflict(f"{name} cannot move: {breach}. Nothing was changed")
    if order.to and (refusal := closed(ledger, order.to)):
        raise Conflict(f"{order.to} is in maintenance, and {refusal.detail}. Nothing was changed")
    if why := _forbidden_host(ledger, pod, order):
        raise Conflict(
            f"{name} cannot move to {order.to}: {why}. Nothing was changed. Without --to, it goes"
            " to an agent that the policy allows"
        )
    if order.to:  # its disk may just have been made to encrypt
        ledger.observed.cannot_encrypt = {
            k: v for k, v in ledger.observed.cannot_encrypt.items() if k[1] != pod.type
        }
    move = _begin(ledger, pod, order, new_id, now)
    to = "another disk there" if move.to == move.source_host else move.to or "another agent"
    data = WITH_DATA
    if move.reattaches(pod):
        data = ". Its data stays in its storage, and is attached there"
    elif move.storage:
        to = move.to or to
        data = f". Its data is copied to {conversion.place_words(move.storage)}"
    remarks = _remarks(ledger, pod)
    return f"{name} moves from {move.source_host} to {to}{data}{remarks}"


def empty_host(ledger: Ledger, order: od.EmptyHost, new_id: Callable[[], str], now: float) -> str:
    """Close the host for new instances, and move those that are there. Given again, the order
    repeats the moves that have failed."""
    _refuse_bad_numbers(order)
    host = order.target
    refuse_bad_hostname(host)
    if host not in ledger.evacuations:
        ledger.put_evacuation(Evacuation(host, now))
    names = sorted(name for name in ledger.names_on_host(host) if ledger.rank(name) is not None)
    remarks = ""
    for name in names:
        known = ledger.moves.get(name)
        if known is not None and known.phase in BEFORE_SWITCH and known.to != host:
            _change(ledger, replace(known, evacuates=True), order)
        else:
            _begin(ledger, ledger.pods[name], order, new_id, now)
        remarks += _remarks(ledger, ledger.pods[name])
    if not names:
        return f"{host} is in maintenance: nothing starts there. No pod of this service is there"
    return (
        f"{host} is being emptied: {', '.join(names)} will move to other agents with the data,"
        f" within max-unavailable. Nothing new starts there until `holdfast maintenance end {host}`"
        f"{remarks}"
    )


def open_host(ledger: Ledger, host: str, now: float) -> str:
    """End the maintenance of a host, with or without moves."""
    told = [_stop_emptying(ledger, host, now)] if host in ledger.evacuations else []
    if host in ledger.cordons or not told:
        told.append(end_maintenance(ledger, host))
    return "; ".join(told)


def _stop_emptying(ledger: Ledger, host: str, now: float) -> str:
    """Open the host again, and cancel the moves away from it that have not switched."""
    ledger.drop_evacuation(host)
    of_host = [m for m in ledger.moves.values() if m.evacuates and m.source_host == host]
    cancelled = sorted(move.pod for move in of_host if move.phase in BEFORE_SWITCH)
    for move in of_host:
        if move.phase in (*BEFORE_SWITCH, MovePhase.FAILED):
            ledger.put_move(move.entering(MovePhase.CANCELLED, now).without_session())
    text = f"{host} is no longer being emptied, and can be used again"
    return f"{text}. Cancelled the move of {', '.join(cancelled)}" if cancelled else text


def cancel_move(ledger: Ledger, name: str, now: float) -> str:
    """Cancel a move that has not switched, or take note of one that has failed."""
    move = ledger.moves.get(name)
    if move is None:
        known_pod(ledger, name)
        raise NotFound(f"{name} is not moving; nothing was changed")
    if move.phase is MovePhase.CANCELLED:
        return f"the move of {name} is cancelled already"
    if move.phase in (MovePhase.SWITCHED, MovePhase.DONE):
        host = move.source_host
        first = f"`holdfast maintenance end {host}`, then " if closed(ledger, host) else ""
        raise Conflict(
            f"{name} has moved to {move.target_host} already. Nothing was changed. To move it back"
            f" with all its data, type {first}`holdfast pod move {name} --to {host}`"
            f"{_way_back(ledger, move)}"
        )
    ledger.put_move(move.entering(MovePhase.CANCELLED, now).without_session())
    if move.phase is MovePhase.FAILED:
        return f"the failed move of {name} is no longer reported"
    how = "starts again" if move.phase is MovePhase.STOPPED else "stays"
    if move.reattaches(ledger.pods.get(name)):
        return f"the move is cancelled: {name} {how} on {move.source_host}"
    copy = f". The half copy on {move.target_host} is removed" if move.copies else ""
    return f"the move is cancelled: {name} {how} on {move.source_host} with all its data{copy}"


def _forbidden_host(ledger: Ledger, pod: Pod, order: od.MovePod) -> str:
    """Return why the policy forbids the named host. Other moves may yet make room in its zone."""
    if order.agent is None:
        return ""
    if breach := forbidden_location(ledger.guardrails, order.agent.region):
        return str(breach)
    moving = (name for name, move in ledger.moves.items() if move.phase in BEFORE_SWITCH)
    if any(type_of(name) == pod.type for name in moving):
        return ""
    return str(forbidden_target(ledger, pod.name, order.agent) or "")


def _has_its_volumes(ledger: Ledger, pod: Pod) -> bool:
    """Return whether each volume has the type, profile, size and encryption asked for."""
    assert pod.reservation is not None
    has = {volume.path: volume for volume in pod.reservation.volumes}
    spec = with_kept_kind(ledger.service.pod(pod.type), pod, ledger.replicas)
    asked = ledger.sized(spec, pod.name).volumes
    return all(
        volume.kind is each.kind
        and volume.profile in (each.profiles or (None,))
        and volume.size_mb >= each.size_mb
        and volume.spec.encryption == each.encryption
        for each in asked
        if (volume := has.get(each.path)) is not None
    )


def _way_back(ledger: Ledger, move: Move) -> str:
    for id_ in ledger.index.left_by(move.pod):
        left = ledger.retired[id_]
        held = left.reservation
        if left.reason.code is CauseCode.MOVED and held.resource_id == move.source and held.volumes:
            return (
                f". `holdfast volumes restore {held.volumes[0].id}` returns to the data from before"
                " the move"
            )
    return ""


def _begin(ledger: Ledger, pod: Pod, order: Order, new_id: Callable[[], str], now: float) -> Move:
    """Store a new move. It inherits what the last one has yet to give up."""
    assert pod.reservation is not None
    last = ledger.moves.get(pod.name)
    move = Move(
        id=new_id(),
        pod=pod.name,
        phase=MovePhase.WAITING,
        ordered=now,
        since=now,
        source=pod.reservation.resource_id,
        source_host=pod.reservation.hostname,
        to=order.to if isinstance(order, od.MovePod) else "",
        limit=order.limit or 0,
        max_pause=order.max_pause or DEFAULT_MAX_PAUSE,
        evacuates=pod.reservation.hostname in ledger.evacuations and not _names_host(order),
        target=last.target if last else None,
        disposable=last.disposable if last else False,
        sent=last.sent if last else False,
        session=last.session if last else None,
        storage=order.storage if isinstance(order, od.MovePod) else "",
    ).without_session()
    ledger.put_move(move)
    return move


def _names_host(order: Order) -> bool:
    return isinstance(order, od.MovePod) and bool(order.to)


def _change(ledger: Ledger, move: Move, order: Order) -> str:
    limit = move.limit if order.limit is None else order.limit
    changed = replace(move, limit=limit, max_pause=order.max_pause or move.max_pause)
    if limit != move.limit and move.phase is MovePhase.COPYING:
        changed = changed.without_session()  # the next one goes on where this one is
    ledger.put_move(changed)
    text = f"{move.pod} is moving already"
    if (changed.limit, changed.max_pause) == (move.limit, move.max_pause):
        return text
    return f"{text}, and goes on with the new settings"


def _refuse_bad_numbers(order: Order) -> None:
    if order.limit is not None and order.limit < 0:
        raise Invalid("the limit must not be negative; nothing was changed")
    if order.max_pause is not None and not 0 < order.max_pause < float("inf"):
        raise Invalid("the longest pause must be more than 0 seconds; nothing was changed")


def _remarks(ledger: Ledger, pod: Pod) -> str:
    remarks = (_other_hostname, _kept_kind, _new_volumes, _left_behind)
    return "".join(remark(ledger, pod) for remark in remarks)


def _other_hostname(ledger: Ledger, pod: Pod) -> str:
    """Return a warning if the move changes the host name in the instance's image."""
    move = ledger.moves[pod.name]
    warning = hostname_warning(ledger.service, pod.name, move.source_host)
    return f". {warning}" if warning and move.to != move.source_host else ""


def _new_volumes(ledger: Ledger, pod: Pod) -> str:
    """Return a remark for each volume that the move encrypts, or that loses something."""
    if ledger.moves[pod.name].reattaches(pod):
        return ""
    text = ""
    for volume in volumes_of(ledger, pod):
        if volume.encryption is None and ledger.service.encryption_of(pod.type, volume.path):
            text += (
                f". Volume {volume.path} of {pod.name} gets encrypted. The plain one is kept until"
                f" you type `holdfast volumes destroy {volume.id}`"
            )
    return text + new_volumes.warnings(ledger, pod.name, copied=True)


def _kept_kind(ledger: Ledger, pod: Pod) -> str:
    """Return a remark if the move does not give it the kind of volumes that svc.yml asks for."""
    spec = ledger.service.pod(pod.type)
    if ledger.moves[pod.name].storage or not has_other_kind(spec, pod, ledger.replicas):
        return ""
    return (
        f". {pod.name} keeps its kind of volumes. Only `holdfast pod move {pod.name} --storage"
        f" {storages_of(spec)[0]}` gives it what svc.yml asks for"
    )


def _left_behind(ledger: Ledger, pod: Pod) -> str:
    """Return a warning if the instance uses folders of its host."""
    paths = [volume.host_path for volume in ledger.service.pod(pod.type).host_volumes]
    if not paths:
        return ""
    return f". The host volumes of {pod.name} are NOT copied: {', '.join(paths)}"
