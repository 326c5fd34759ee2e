"""Carries out `holdfast volumes destroy` and `holdfast volumes forget`.

Both apply only to a volume that no instance uses:

- a *retired* one, which its instance has left, for example in `pod replace`;
- a *quarantined* one, which an agent offers although no record explains it.

`destroy` stores an *intent* in the ledger, which holds the service's records. The scheduler sends
DESTROY when the agent next offers the volume. `forget` destroys nothing. It drops the record of a
retired volume, for a machine that will never return, or lets an instance start without its
quarantined volume. Replicated volumes (images in Ceph) are passed on to `core/replicated`.

A *move* copies an instance's data to new volumes on another agent, its *target*. The target of an
unfinished move is a *half copy*, and is normally refused here.

The public functions return the reply to the operator, and raise CommandRefused.
"""

from collections.abc import Mapping

from holdfast.core.errors import Conflict, NotFound
from holdfast.core.placement.owner import POD_LABEL, RESOURCE_ID
from holdfast.core.records.external_writers import unreachable_writers
from holdfast.core.records.ledger import Ledger
from holdfast.core.records.moves import Move
from holdfast.core.records.pods import DestroyIntent, Pod, Retired
from holdfast.core.replicated import commands as replicated
from holdfast.core.replicated.move_copies import is_target_of_move
from holdfast.core.volumes.quarantined import Quarantined


def destroy_volume(
    ledger: Ledger,
    volume_id: str,
    owner: str | None,
    quarantined: Mapping[str, Quarantined],
    now: float,
) -> str:
    """Mark a volume for destruction. `volume_id` can also name a snapshot, as `ID@NAME`.

    A volume of another service or framework is destroyed only if `owner` names that one.
    """
    if "@" in volume_id and replicated.is_replicated(ledger, volume_id):
        return replicated.destroy_snapshot(ledger, volume_id, now)
    _refuse_in_use(ledger, volume_id)
    move = move_copying_to(ledger, volume_id)
    if move is not None:
        return _destroy_move_target(ledger, move, volume_id, owner)
    if not replicated.is_replicated(ledger, volume_id):
        return _destroy_local(ledger, volume_id, owner, quarantined, now)
    # `framework` is None, unless the image's claim (a note in Ceph on who has attached it) names
    # another framework.
    volume, framework = replicated.check_destruction(ledger, volume_id, now)
    _require_owner(ledger, volume_id, owner, framework, f"framework {framework} (by its claim)")
    return replicated.destroy(ledger, volume)


def _refuse_in_use(ledger: Ledger, volume_id: str) -> None:
    """Raise Conflict if an instance has the volume."""
    for name, pod in ledger.pods.items():
        if volume_id in pod.volume_ids or _is_held_by_executor(pod, volume_id):
            # Replacing an instance with replicated volumes needs this confirmation.
            confirmation = f" --confirm {name}:empty" if pod.data_outlives_agent else ""
            raise Conflict(
                f"{name} uses volume {volume_id}. Nothing was changed. To release it first, type"
                f" `holdfast pod replace {name}{confirmation}`, which starts it EMPTY"
            )


def _is_held_by_executor(pod: Pod, volume_id: str) -> bool:
    """Return whether the instance's executor was launched with the volume, and may still run.

    Normally the instance's reservation lists such a volume too. But when release 0.2.0 rebuilt lost
    records from Mesos, it could record a volume in use as retired.
    """
    if pod.executor is None or all(task.dead for task in pod.tasks):
        return False
    disks = (resource.get("disk", {}) for resource in pod.executor.get("resources", ()))
    return any(disk.get("persistence", {}).get("id") == volume_id for disk in disks)


def move_copying_to(ledger: Ledger, volume_id: str) -> Move | None:
    """Return the move that copies an instance's data into this volume, or None."""
    image = ledger.replicated.volumes.get(volume_id)
    if image is not None:
        return ledger.moves[image.pod] if is_target_of_move(ledger, image) else None
    for move in ledger.moves.values():
        if move.target is not None and any(
            volume.id == volume_id for volume in move.target.volumes
        ):
            return move
    return None


def _destroy_move_target(ledger: Ledger, move: Move, volume_id: str, owner: str | None) -> str:
    """Release the target of a move that no longer copies. Refuse for any other move.

    When a move is abandoned, the scheduler normally destroys its target by itself. But the records
    may have been restored from an old copy. The move may then have finished long ago, and the
    target may have the newest data. While that is possible, the move is *doubted* and its target is
    kept. The operator's command ends the doubt, so that the scheduler destroys the target.
    """
    name = move.pod
    target_ids = [volume.id for volume in move.target.volumes] if move.target else []
    if (
        name in ledger.observed.doubted_moves
        and target_ids
        and not move.wants_target  # the move no longer intends to switch to the target
        and owner is None
    ):
        del ledger.observed.doubted_moves[name]
        return f"the half copy of {name}, volume {', '.join(target_ids)}, will be destroyed"
    raise Conflict(
        f"{name} is being copied to volume {volume_id}. Nothing was changed. To remove the half"
        f" copy, type `holdfast pod move {name} --cancel`"
    )


def _destroy_local(
    ledger: Ledger,
    volume_id: str,
    owner: str | None,
    quarantined: Mapping[str, Quarantined],
    now: float,
) -> str:
    """Store the intent to destroy a local volume, or to unreserve a quarantined reservation."""
    is_retired = any(
        volume.id == volume_id
        for retired in ledger.retired.values()
        for volume in retired.reservation.volumes
    )
    item = quarantined.get(volume_id)
    if not is_retired and item is None:
        raise NotFound(f"there is no volume {volume_id}; `holdfast volumes list` shows all")
    if item is not None and item.principal not in (None, ledger.service.principal):
        raise Conflict(
            f"{volume_id} was reserved by principal {item.principal!r}, not by this service's"
            f" {ledger.service.principal!r}. Nothing was changed. Only that principal can free it",
        )
    other_owner = item.owner if item is not None and not is_retired else None
    _require_owner(ledger, volume_id, owner, other_owner, f"{other_owner} (by its labels)")

    # If the command is repeated, remember where a DESTROY was sent already.
    previous = ledger.destroy_intents.get(volume_id)
    sent_to = previous.sent_to if previous else None
    ledger.put_intent(DestroyIntent(volume_id, now, other_owner, sent_to))
    whose = f", which belongs to {other_owner}," if other_owner else ""
    if item is not None and item.kind != "volume":
        return f"{volume_id}{whose} will be unreserved when its agent offers it"
    return f"volume {volume_id}{whose} will be destroyed when its agent offers it"


def _require_owner(
    ledger: Ledger, id_: str, named: str | None, actual: str | None, description: str
) -> None:
    """Raise Conflict unless the owner that the operator has `named` is the `actual` one.

    None stands for this service. `description` is the actual owner, as the message calls it.
    """
    if named == actual:
        return
    not_named = f", not to {named}" if named else ""
    if actual is None:
        service = ledger.service.name
        raise Conflict(f"{id_} belongs to {service} itself{not_named}; nothing was changed")
    raise Conflict(
        f"{id_} belongs to {description}{not_named}, which may still use it. Nothing was changed."
        f" If nobody needs it, repeat the command with `--owner {actual}`"
    )


def forget_volume(
    ledger: Ledger, target: str, quarantined: Mapping[str, Quarantined], now: float
) -> str:
    """Give up a volume without destroying it.

    `target` is the id of a volume or of a reservation. It can also be the name of an instance that
    has exactly one retired reservation.
    """
    if replicated.is_replicated(ledger, target):
        _refuse_in_use(ledger, target)
        return replicated.forget(ledger, target, now)

    item = quarantined.get(target)
    if item is not None and item.owner is None and RESOURCE_ID in item.labels:
        # A quarantined volume of this service may have an instance's newest data, so it keeps that
        # instance from starting. Storing its id as given up ends that.
        ledger.give_up((item.labels[RESOURCE_ID],))
        return (
            f"{target} was forgotten, but not destroyed: it stays quarantined on {item.hostname},"
            f" and {item.labels.get(POD_LABEL, 'its pod instance')} starts without it"
        )

    retired = _find_retired(ledger, target)
    _require_no_task(ledger, retired)
    ledger.drop_retired(retired.id)
    for volume in retired.reservation.volumes:
        if volume.id in ledger.destroy_intents:
            ledger.drop_intent(volume.id)
    return (
        f"what {retired.pod} left on {retired.reservation.hostname} was forgotten, but not"
        " destroyed. If the machine comes back, its reservation and volumes are quarantined: kept"
        " until you destroy them by name"
    )


def _find_retired(ledger: Ledger, target: str) -> Retired:
    """Return the one retired reservation that `target` names."""
    matches = [
        retired
        for retired in ledger.retired.values()
        if target in (retired.id, retired.pod, retired.reservation.resource_id)
        or any(volume.id == target for volume in retired.reservation.volumes)
    ]
    if not matches:
        raise NotFound(
            f"there is nothing retired with the name {target}; `holdfast volumes list` shows what"
            " can be forgotten. Nothing was changed",
        )
    if len(matches) > 1:
        choices = []
        for retired in matches:
            reservation = retired.reservation
            id_ = reservation.volumes[0].id if reservation.volumes else reservation.resource_id
            choices.append(f"{id_} (agent {reservation.hostname})")
        raise Conflict(
            f"{target} left several reservations: name one of {', '.join(choices)}. Nothing was"
            " changed"
        )
    return matches[0]


def _require_no_task(ledger: Ledger, retired: Retired) -> None:
    """Raise Conflict while a task of the retired reservation runs, or may write to shared storage.

    The record is what makes the scheduler kill that task, and wait for its end.
    """
    name = retired.pod
    if any(task.live for task in retired.tasks):
        raise Conflict(
            f"a task of {name} still runs on {retired.reservation.hostname}. Nothing was changed."
            " Repeat the command when it has stopped",
        )
    for writer in unreachable_writers(ledger, name):
        if writer.retired == retired.id:  # a task of this record, whose end Mesos cannot report
            raise Conflict(
                f"{name}: {writer.describe(name)}. Nothing was changed. Make sure that it has"
                " stopped,"
                f" type `holdfast pod restart {name} --confirm {name}:stopped`, then repeat the"
                " command",
            )
