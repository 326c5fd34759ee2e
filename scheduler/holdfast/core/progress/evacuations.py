"""Reports why a host cannot be taken down yet, during an evacuation or a move.

A *move* copies an instance's data to another agent. At the *switch*, the instance gives up its old
reservation and starts on the new one. The old reservation and its volumes are then *retired*: they
are kept until an operator destroys them. An *evacuation* moves all instances off a host.

The API and the health conditions use these functions. Each reads the view (the snapshot) of one
service, and returns messages for the operator.
"""

from collections.abc import Iterator
from dataclasses import dataclass

from holdfast.core.progress.duplicates import last_copy_warning
from holdfast.core.progress.last_copy import LastCopy, last_copies
from holdfast.core.records.causes import CauseCode
from holdfast.core.records.moves import PHASES_BEFORE_SWITCH, Move, MovePhase
from holdfast.core.view import View
from holdfast.service.instance_names import type_and_index


@dataclass(frozen=True, slots=True)
class EvacuationProgress:
    """How far one service has left a host."""

    remaining_instances: tuple[str, ...]
    """The names of the instances that still have their reservation on the host."""
    stuck_instances: dict[str, str]
    """For each of these instances that should move but is not moving, the reason."""
    wait_reasons: tuple[str, ...]
    """All reasons why the host must stay up. If there is none, the service has left the host."""
    last_copy_reasons: tuple[str, ...]
    """The reasons among them that only an operator can resolve. Each is about a volume on the host
    that may be the last copy of its data."""


def evacuation_progress(view: View, host: str) -> EvacuationProgress:
    """Return how far the service has left the host.

    The host must stay up for as long as:

    1. an instance is still there, or a move reads or writes there;
    2. an instance that has left does not serve yet, or its old task may still run there;
    3. an unused volume there may be the last copy of its data.
    """
    remaining = sorted(
        pod.name
        for pod in view.pods.values()
        if pod.reservation and pod.reservation.hostname == host
    )
    stuck = {}
    for name in remaining:
        reason = _why_not_moving(view, name)
        if reason is not None:
            stuck[name] = reason

    reasons = [f"{name} has not left {host} yet" for name in remaining]
    reasons += (text for name, text in moves_using_host(view, host) if name not in remaining)
    for name, problem in _not_serving_elsewhere(view, host):
        reasons.append(f"{name} has left {host}, and {problem}")
    for retired in view.retired.values():
        if retired.reservation.hostname == host and not all(task.dead for task in retired.tasks):
            reasons.append(f"a former task of {retired.pod} may still run on {host}")

    for_operator = []
    for volume_id, last_copy in last_copies(view).items():
        # Skip the volumes on other hosts, and those that are about to be destroyed.
        if last_copy.blocked_host != host or volume_id in view.destroy_intents:
            continue
        message = _last_copy_message(view, host, volume_id, last_copy)
        if last_copy.temporary:  # The doubt ends by itself as soon as the instances serve.
            reasons.append(message)
        else:
            for_operator.append(message)
    for_operator += _duplicate_messages(view, host)
    return EvacuationProgress(
        tuple(remaining), stuck, (*reasons, *for_operator), tuple(for_operator)
    )


def _last_copy_message(view: View, host: str, volume_id: str, last_copy: LastCopy) -> str:
    """Return why the volume keeps the host up. Add the remedies, unless waiting is enough."""
    text = f"volume {volume_id} is still on {host}. {last_copy}"
    if last_copy.temporary:
        return text
    is_retired = any(
        volume.id == volume_id
        for retired in view.retired.values()
        for volume in retired.reservation.volumes
    )
    if not is_retired:  # no ready command is suggested for a volume that the records lack
        return f"{text}. Only if nobody needs that data, destroy or forget it"
    return (
        f"{text}. To keep it, copy its files, or use it in place of the present data: end the"
        f" maintenance, `holdfast volumes restore {volume_id}`, and try again. Only if nobody needs"
        f" that data, type `holdfast volumes destroy {volume_id}`, or `holdfast volumes forget"
        f" {volume_id}` if the machine never returns"
    )


def _duplicate_messages(view: View, host: str) -> Iterator[str]:
    """Yield a message for each duplicate on the host that may be the last copy of its data.

    A *duplicate* is a reservation that the records have on another host, as after a disk was moved.
    """
    for duplicate_id, duplicate in view.duplicates.items():
        if duplicate.host.hostname != host or duplicate_id in view.destroy_intents:
            continue
        warning = last_copy_warning(view, duplicate)
        if warning:
            yield (
                f"{duplicate_id} is still on {host}. {warning}. Only if nobody needs that data,"
                f" type `holdfast volumes destroy {duplicate_id}`"
            )


def moves_using_host(view: View, host: str) -> Iterator[tuple[str, str]]:
    """Yield each instance whose move reads or writes on the host, with a message about the move."""
    for name, move in sorted(view.moves.items()):
        if move.phase in PHASES_BEFORE_SWITCH and host == move.source_host:
            yield name, f"{name} is moving away from {host}"
        elif move.phase in PHASES_BEFORE_SWITCH and host == (move.target_host or move.to):
            # The host is the chosen target, or else the one that the operator has named (`to`).
            # Volumes in Ceph are not copied there, but only attached.
            action = "moving" if move.only_reattaches(view.pods.get(name)) else "being copied"
            yield name, f"{name} is {action} to {host}"
        elif _has_copy_task_on(move, host):
            yield name, f"a task that copied {name} is still being stopped on {host}"


def reasons_moves_need_host(view: View, host: str) -> list[str]:
    """Return the reasons why the host must stay up for its evacuation, or for single moves."""
    if host in view.evacuations:
        return list(evacuation_progress(view, host).wait_reasons)
    reasons = [text for _, text in moves_using_host(view, host)]
    for name, move in sorted(view.moves.items()):
        if move.phase is MovePhase.SWITCHED and move.source_host == host:
            reasons.append(f"{name} has left {host}, and does not serve on {move.target_host} yet")
    return reasons


def _has_copy_task_on(move: Move, host: str) -> bool:
    """Return whether the move's sending or receiving task may still run on the host."""
    session = move.session  # the present attempt to copy, with its two tasks
    if session is None:
        return False
    if move.target is not None and move.target.hostname == host and session.receiver.live:
        return True
    return move.source_host == host and session.sender is not None and session.sender.live


def _should_exist(view: View, name: str) -> bool:
    """Return whether svc.yml asks for the instance, and the service is not being uninstalled."""
    pod_type, index = type_and_index(name)
    counts = (spec.count for spec in view.service.pods if spec.type == pod_type)
    return view.uninstalling is None and index < next(counts, 0)


def _why_not_moving(view: View, name: str) -> str | None:
    """Return why an instance stays on its host. None if it is moving, or is being removed."""
    if not _should_exist(view, name):
        return None
    move = view.moves.get(name)
    if move is not None:
        if move.phase in PHASES_BEFORE_SWITCH:
            return None
        if move.phase is MovePhase.FAILED:
            return f"its move has failed: {move.message}"
        if move.phase is MovePhase.CANCELLED:
            text = "its move was cancelled"
            return f"{text}: {move.message}" if move.message else text
    return "no move of it is under way"


def _instances_that_left(view: View, host: str) -> set[str]:
    """Return the instances that have a move from the host, or left it during the evacuation."""
    evacuation_began = view.evacuations[host].at if host in view.evacuations else view.taken_at
    names = {name for name, move in view.moves.items() if move.source_host == host}
    names.update(
        retired.pod
        for retired in view.retired.values()
        if retired.reservation.hostname == host
        and retired.at >= evacuation_began
        and retired.reason.code is not CauseCode.HALF_COPY  # the target of an unfinished move
    )
    return names


def _not_serving_elsewhere(view: View, host: str) -> Iterator[tuple[str, str]]:
    """Yield each instance that has left the host and does not serve yet, with its problem."""
    maintenance = view.maintenance
    for name in sorted(_instances_that_left(view, host)):
        pod = view.pods.get(name)
        move = view.moves.get(name)
        reservation = pod.reservation if pod else None
        is_still_here = reservation is not None and reservation.hostname == host
        if not _should_exist(view, name) or is_still_here:
            continue
        if reservation is None or (move is not None and move.phase is MovePhase.SWITCHED):
            yield name, "does not serve yet"
            continue
        if view.paused.get(name):
            continue  # An operator has paused it, so it is not expected to serve.
        # `down` has False for an instance that is down, and True for one that has just got ready.
        if maintenance.down.get(name) is False or maintenance.may_not_serve(name):
            yield name, f"does not serve on {reservation.hostname}"
        elif name in maintenance.down:
            yield name, f"must stay ready on {reservation.hostname} for a while (min-ready-secs)"
