"""Carries out the operator's commands that begin, change and cancel moves.

A move takes an instance from its *source* reservation to a *target* on another agent or disk, with
its data. The *switch* is the moment at which the instance gets the target. A move can be changed or
cancelled only before that. An *evacuation* closes a host, and moves all instances away from it. A
*conversion* (`--storage`) is a move between local volumes and replicated volumes in Ceph.

The command handler calls the public functions. They only check the command and change the records
in `ledger`; `MoveRunner` does the work later. Each returns the reply for the operator, or raises
Conflict, Invalid or NotFound. `pod` is the record of an instance, and `command.target` is the name
of the instance or host that the command addresses.

In a command and in a move, `to` is the host that the operator has named, or "" if the scheduler
chooses. `storage` is the destination of a conversion, or "" for any other move. `limit` is the
bandwidth limit, and `max_pause` the longest time for which the instance may be down.
"""

from collections.abc import Callable
from dataclasses import replace

from holdfast.core import operator_commands as cmd
from holdfast.core.disruption.cordon import (
    end_maintenance,
    maintenance_refusal,
    refuse_bad_hostname,
)
from holdfast.core.errors import CommandOutcome, Conflict, Invalid, NotFound
from holdfast.core.instances import new_volumes
from holdfast.core.instances.outside_volumes import why_stop_erases
from holdfast.core.instances.replace import require_pod
from holdfast.core.instances.volumes import volumes_of
from holdfast.core.moves import conversion
from holdfast.core.moves.obstacles import (
    why_key_unavailable,
    why_not_copyable,
    why_source_disk_full,
    why_source_unreadable,
)
from holdfast.core.moves.target import policy_refusal
from holdfast.core.placement.guardrails import breach_on_every_agent, location_breach
from holdfast.core.records.causes import CauseCode
from holdfast.core.records.kept_volume_kind import needs_conversion, with_present_volume_kind
from holdfast.core.records.ledger import Ledger
from holdfast.core.records.moves import (
    DEFAULT_MAX_PAUSE,
    PHASES_BEFORE_SWITCH,
    Evacuation,
    Move,
    MovePhase,
)
from holdfast.core.records.pods import Pod
from holdfast.service.hostnames import hostname_warning
from holdfast.service.instance_names import type_of
from holdfast.service.volume_kinds import storages_of

MoveCommand = cmd.MovePod | cmd.EmptyHost


def move_pod(
    ledger: Ledger, command: cmd.MovePod, new_id: Callable[[], str], now: float
) -> str | tuple[CommandOutcome, str]:
    """Begin a move. For a moving instance, change the bandwidth limit and the longest pause.

    The reply comes with the outcome UNCHANGED if the instance is at its destination already.

    1. If the instance is moving already, only change the settings of that move.
    2. Refuse an instance that has no agent, or that svc.yml no longer has.
    3. Do nothing if the instance has the wanted storage and host already.
    4. Refuse a move that cannot work, or is not allowed.
    5. Store the new move.
    """
    _refuse_bad_numbers(command)
    name = command.target
    pod = require_pod(ledger, name)
    if command.to:
        refuse_bad_hostname(command.to)
    last_move = ledger.moves.get(name)
    if last_move is not None and last_move.phase in PHASES_BEFORE_SWITCH:
        _refuse_other_destination(last_move, command)
        return _change_settings(ledger, last_move, command)
    if pod.reservation is None:
        raise Conflict(f"{name} has no reservation yet; there is nothing to move")
    if ledger.position_if_wanted(name) is None:
        raise Conflict(f"{name} is being decommissioned; nothing was changed")
    # `force` is the option `--recopy`. Here it asks for a copy with a new encryption key.
    if command.storage and not conversion.is_needed(ledger, pod, command.storage, command.force):
        if not command.to:
            storage = conversion.describe_storage(command.storage)
            return (
                CommandOutcome.UNCHANGED,
                f"{name} is already there, on {storage}. Nothing was changed",
            )
        command = replace(command, storage="")  # an ordinary move to the named host remains
    if reply := _why_move_is_needless(ledger, pod, command):
        return CommandOutcome.UNCHANGED, reply
    _refuse_impossible_move(ledger, pod, command)
    if command.to:
        # The operator may just have enabled encryption on that host, so try all agents again.
        _forget_encryption_failures(ledger, pod.type)
    move = _begin_move(ledger, pod, command, new_id, now)
    return _describe_new_move(move, pod) + _remarks(ledger, pod)


def _refuse_other_destination(move: Move, command: cmd.MovePod) -> None:
    """Raise Conflict if the command names another host or storage than the running move has."""
    name = command.target
    if command.to and command.to not in (move.to, move.target_host):
        raise Conflict(
            f"{name} is moving to {move.target_host or move.to or 'another agent'} already."
            f" Nothing was changed. To stop that, type `holdfast pod move {name} --cancel`"
        )
    if command.storage and command.storage != move.storage:
        raise Conflict(
            f"{name} is moving already, but not to {conversion.describe_storage(command.storage)}."
            f" Nothing was changed. To stop that, type `holdfast pod move {name} --cancel`"
        )


def _why_move_is_needless(ledger: Ledger, pod: Pod, command: cmd.MovePod) -> str | None:
    """Return the reply if the command names the instance's own host, and would change nothing.

    A move within one host is useful if it gives the instance other volumes, or with `--recopy`
    (`command.force`).
    """
    assert pod.reservation is not None
    name = command.target
    if command.to != pod.reservation.hostname or command.storage:
        return None
    # Replicated volumes are on no disk of the host, so such a move would change nothing.
    if pod.data_outlives_agent:
        return f"{name} is already there, on {command.to}. Nothing was changed"
    if not command.force and _volumes_match_definition(ledger, pod):
        return (
            f"{name} is already there, on {command.to}. Nothing was changed. To move it to another"
            " disk of that host, add --recopy"
        )
    return None


def _refuse_impossible_move(ledger: Ledger, pod: Pod, command: cmd.MovePod) -> None:
    """Raise Conflict if the instance cannot be copied, or must not go to the named host."""
    name = command.target
    why = (
        why_source_unreadable(pod)
        or why_not_copyable(ledger, pod)
        or why_source_disk_full(ledger.observed.volume_use, pod)
        or why_key_unavailable(ledger, pod)
        or why_stop_erases(ledger, pod)
    )
    if why:
        raise Conflict(f"{name} cannot move: {why}. Nothing was changed")
    # The cluster's policy (its guardrails) may forbid this pod type on every agent.
    if breach := breach_on_every_agent(ledger.guardrails, ledger.service.pod(pod.type)):
        raise Conflict(f"{name} cannot move: {breach}. Nothing was changed")
    maintenance = maintenance_refusal(ledger, command.to) if command.to else None
    if maintenance:
        raise Conflict(
            f"{command.to} is in maintenance, and {maintenance.detail}. Nothing was changed"
        )
    if why_forbidden := _why_policy_forbids_host(ledger, pod, command):
        raise Conflict(
            f"{name} cannot move to {command.to}: {why_forbidden}. Nothing was changed. Without"
            " --to, it goes to an agent that the policy allows"
        )


def _forget_encryption_failures(ledger: Ledger, pod_type: str) -> None:
    """Forget which agents could not encrypt volumes. The keys are (agent id, pod type)."""
    # New instances and moves avoid these agents for a while.
    failures = ledger.observed.cannot_encrypt
    ledger.observed.cannot_encrypt = {
        key: failure for key, failure in failures.items() if key[1] != pod_type
    }


def _describe_new_move(move: Move, pod: Pod) -> str:
    """Return where the instance goes, and what happens to its data."""
    if move.to == move.source_host:
        destination = "another disk there"
    else:
        destination = move.to or "another agent"
    if move.only_reattaches(pod):
        about_data = ". Its data stays in its storage, and is attached there"
    elif move.storage:
        destination = move.to or destination
        about_data = f". Its data is copied to {conversion.describe_storage(move.storage)}"
    else:
        about_data = " with its data"
    return f"{pod.name} moves from {move.source_host} to {destination}{about_data}"


def empty_host(
    ledger: Ledger, command: cmd.EmptyHost, new_id: Callable[[], str], now: float
) -> str:
    """Close the host for new instances, and begin a move for each instance on it.

    A repeated command begins the failed moves again.
    """
    _refuse_bad_numbers(command)
    host = command.target
    refuse_bad_hostname(host)
    if host not in ledger.evacuations:
        ledger.put_evacuation(Evacuation(host, now))
    # Instances that svc.yml no longer has are being removed, and need no move.
    names = sorted(
        name for name in ledger.names_on_host(host) if ledger.position_if_wanted(name) is not None
    )
    remarks = ""
    for name in names:
        last_move = ledger.moves.get(name)
        # A running move becomes part of the evacuation, unless it goes to this very host.
        if (
            last_move is not None
            and last_move.phase in PHASES_BEFORE_SWITCH
            and last_move.to != host
        ):
            _change_settings(ledger, replace(last_move, evacuates=True), command)
        else:
            _begin_move(ledger, ledger.pods[name], command, new_id, now)
        remarks += _remarks(ledger, ledger.pods[name])
    if not names:
        return f"{host} is in maintenance: nothing starts there. No pod of this service is there"
    return (
        f"{host} is being emptied: {', '.join(names)} will move to other agents with the data,"
        f" within max-unavailable. Nothing new starts there until `holdfast maintenance end {host}`"
        f"{remarks}"
    )


def open_host(ledger: Ledger, host: str, now: float) -> str:
    """End the evacuation of a host, its maintenance without moves (a *cordon*), or both."""
    replies = []
    is_evacuated = host in ledger.evacuations
    if is_evacuated:
        replies.append(_end_evacuation(ledger, host, now))
    if host in ledger.cordons or not is_evacuated:
        replies.append(end_maintenance(ledger, host))
    return "; ".join(replies)


def _end_evacuation(ledger: Ledger, host: str, now: float) -> str:
    """Open the host again, and cancel the evacuation's moves that have not switched."""
    ledger.drop_evacuation(host)
    moves = [move for move in ledger.moves.values() if move.evacuates and move.source_host == host]
    cancelled_names = sorted(move.pod for move in moves if move.phase in PHASES_BEFORE_SWITCH)
    for move in moves:
        if move.phase in PHASES_BEFORE_SWITCH or move.phase is MovePhase.FAILED:
            ledger.put_move(move.with_phase(MovePhase.CANCELLED, now).with_session_over())
    reply = f"{host} is no longer being emptied, and can be used again"
    if cancelled_names:
        reply += f". Cancelled the move of {', '.join(cancelled_names)}"
    return reply


def cancel_move(ledger: Ledger, name: str, now: float) -> str:
    """Cancel the instance's move if it has not switched, or stop reporting its failed move."""
    move = ledger.moves.get(name)
    if move is None:
        require_pod(ledger, name)  # raises a better error for an unknown name
        raise NotFound(f"{name} is not moving; nothing was changed")
    if move.phase is MovePhase.CANCELLED:
        return f"the move of {name} is cancelled already"
    if move.phase in (MovePhase.SWITCHED, MovePhase.DONE):
        host = move.source_host
        reopen = (
            f"`holdfast maintenance end {host}`, then " if maintenance_refusal(ledger, host) else ""
        )
        raise Conflict(
            f"{name} has moved to {move.target_host} already. Nothing was changed. To move it back"
            f" with all its data, type {reopen}`holdfast pod move {name} --to {host}`"
            f"{_restore_advice(ledger, move)}"
        )
    ledger.put_move(move.with_phase(MovePhase.CANCELLED, now).with_session_over())
    if move.phase is MovePhase.FAILED:
        return f"the failed move of {name} is no longer reported"
    verb = "starts again" if move.phase is MovePhase.STOPPED else "stays"
    if move.only_reattaches(ledger.pods.get(name)):
        return f"the move is cancelled: {name} {verb} on {move.source_host}"
    removal = f". The half copy on {move.target_host} is removed" if move.wants_target else ""
    return f"the move is cancelled: {name} {verb} on {move.source_host} with all its data{removal}"


def _why_policy_forbids_host(ledger: Ledger, pod: Pod, command: cmd.MovePod) -> str | None:
    """Return why the cluster's policy forbids the named host, or None if it may be allowed.

    `command.agent` is the location of that host, if known. While instances of the same type are
    moving, only the region is checked: their moves may still make room in the host's zone.
    """
    if command.agent is None:
        return None
    if breach := location_breach(ledger.guardrails, command.agent.region):
        return str(breach)
    moving_names = (
        name for name, move in ledger.moves.items() if move.phase in PHASES_BEFORE_SWITCH
    )
    if any(type_of(name) == pod.type for name in moving_names):
        return None
    refusal = policy_refusal(ledger, pod.name, command.agent)
    return str(refusal) if refusal else None


def _volumes_match_definition(ledger: Ledger, pod: Pod) -> bool:
    """Return whether each existing volume has the defined type, profile, size and encryption."""
    assert pod.reservation is not None
    volumes_by_path = {volume.path: volume for volume in pod.reservation.volumes}
    spec = with_present_volume_kind(ledger.service.pod(pod.type), pod, ledger.replicas)
    for wanted in ledger.with_requested_sizes(spec, pod.name).volumes:
        volume = volumes_by_path.get(wanted.path)
        if volume is None:
            continue
        matches = (
            volume.kind is wanted.kind
            and volume.profile in (wanted.profiles or (None,))
            and volume.size_mb >= wanted.size_mb
            and volume.spec.encryption == wanted.encryption
        )
        if not matches:
            return False
    return True


def _restore_advice(ledger: Ledger, move: Move) -> str:
    """Return how to go back to the source's volumes, or "" if they are no longer kept.

    The switch *retires* the source: it is kept until an operator destroys it.
    """
    for retired_id in ledger.index.retired_of(move.pod):
        retired = ledger.retired[retired_id]
        old = retired.reservation
        is_source = retired.reason.code is CauseCode.MOVED and old.resource_id == move.source
        if is_source and old.volumes:
            return (
                f". `holdfast volumes restore {old.volumes[0].id}` returns to the data from before"
                " the move"
            )
    return ""


def _begin_move(
    ledger: Ledger, pod: Pod, command: MoveCommand, new_id: Callable[[], str], now: float
) -> Move:
    """Store and return a new move, which replaces the record of the instance's last move.

    The new move takes over the target and the copying tasks (the session) that the last move has
    not cleaned up yet. `MoveRunner` removes them before it looks for a new target.
    """
    assert pod.reservation is not None
    last_move = ledger.moves.get(pod.name)
    named_host = command.to if isinstance(command, cmd.MovePod) else ""
    move = Move(
        id=new_id(),
        pod=pod.name,
        phase=MovePhase.WAITING,
        ordered=now,
        since=now,
        source=pod.reservation.resource_id,
        source_host=pod.reservation.hostname,
        to=named_host,
        limit=command.limit or 0,
        max_pause=command.max_pause or DEFAULT_MAX_PAUSE,
        evacuates=pod.reservation.hostname in ledger.evacuations and not named_host,
        # The leftovers of the last move. `disposable` and `sent` say what is known about the
        # contents of its target, and so decide whether that target may be destroyed.
        target=last_move.target if last_move else None,
        disposable=last_move.disposable if last_move else False,
        sent=last_move.sent if last_move else False,
        session=last_move.session if last_move else None,
        storage=command.storage if isinstance(command, cmd.MovePod) else "",
    ).with_session_over()
    ledger.put_move(move)
    return move


def _change_settings(ledger: Ledger, move: Move, command: MoveCommand) -> str:
    """Store the move with the command's bandwidth limit and longest pause. Return the reply."""
    limit = move.limit if command.limit is None else command.limit
    changed = replace(move, limit=limit, max_pause=command.max_pause or move.max_pause)
    if limit != move.limit and move.phase is MovePhase.COPYING:
        # The copying tasks get the limit at their launch. New ones continue the copy.
        changed = changed.with_session_over()
    ledger.put_move(changed)
    reply = f"{move.pod} is moving already"
    if changed.limit == move.limit and changed.max_pause == move.max_pause:
        return reply
    return f"{reply}, and goes on with the new settings"


def _refuse_bad_numbers(command: MoveCommand) -> None:
    if command.limit is not None and command.limit < 0:
        raise Invalid("the limit must not be negative; nothing was changed")
    if command.max_pause is not None and not 0 < command.max_pause < float("inf"):
        raise Invalid("the longest pause must be more than 0 seconds; nothing was changed")


def _remarks(ledger: Ledger, pod: Pod) -> str:
    """Return the warnings about the instance's stored move. Each begins with ". "."""
    return (
        _hostname_remark(ledger, pod)
        + _volume_kind_remark(ledger, pod)
        + _new_volumes_remark(ledger, pod)
        + _host_volumes_remark(ledger, pod)
    )


def _hostname_remark(ledger: Ledger, pod: Pod) -> str:
    """Return a warning if the move changes the host name inside the instance's container."""
    move = ledger.moves[pod.name]
    warning = hostname_warning(ledger.service, pod.name, move.source_host)
    return f". {warning}" if warning and move.to != move.source_host else ""


def _volume_kind_remark(ledger: Ledger, pod: Pod) -> str:
    """Return a remark if svc.yml asks for another kind of volumes, and the move keeps the kind."""
    spec = ledger.service.pod(pod.type)
    if ledger.moves[pod.name].storage or not needs_conversion(spec, pod, ledger.replicas):
        return ""
    return (
        f". {pod.name} keeps its kind of volumes. Only `holdfast pod move {pod.name} --storage"
        f" {storages_of(spec)[0]}` gives it what svc.yml asks for"
    )


def _new_volumes_remark(ledger: Ledger, pod: Pod) -> str:
    """Return a remark for each volume whose copy gets encrypted, or loses a property."""
    if ledger.moves[pod.name].only_reattaches(pod):
        return ""
    text = ""
    for volume in volumes_of(ledger, pod):
        if volume.encryption is None and ledger.service.encryption_of(pod.type, volume.path):
            text += (
                f". Volume {volume.path} of {pod.name} gets encrypted. The plain one is kept until"
                f" you type `holdfast volumes destroy {volume.id}`"
            )
    return text + new_volumes.warnings_suffix(ledger, pod.name, copied=True)


def _host_volumes_remark(ledger: Ledger, pod: Pod) -> str:
    """Return a warning if the instance uses directories of its host, which no move copies."""
    paths = [volume.host_path for volume in ledger.service.pod(pod.type).host_volumes]
    if not paths:
        return ""
    return f". The host volumes of {pod.name} are NOT copied: {', '.join(paths)}"
