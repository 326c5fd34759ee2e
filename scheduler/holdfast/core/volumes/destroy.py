"""Destroys or forgets volumes that no instance uses. Each function returns the answer."""

from collections.abc import Mapping

from holdfast.core.errors import Conflict, NotFound
from holdfast.core.placement.owner import POD, RESOURCE_ID
from holdfast.core.records.ledger import Ledger
from holdfast.core.records.moves import Move
from holdfast.core.records.pods import DestroyIntent, Pod
from holdfast.core.records.writers import unreachable_writers
from holdfast.core.replicated import orders as replicated
from holdfast.core.replicated.copies import is_target
from holdfast.core.volumes.quarantined import Quarantined


def destroy_volume(
    ledger: Ledger,
    volume_id: str,
    owner: str | None,
    quarantined: Mapping[str, Quarantined],
    now: float,
) -> str:
    """Record that a volume of either kind may be destroyed, or the snapshot `ID@NAME`.

    What is foreign is left alone unless the order names its `owner`.
    """
    if "@" in volume_id and replicated.is_replicated(ledger, volume_id):
        return replicated.destroy_snapshot(ledger, volume_id, now)
    _refuse_in_use(ledger, volume_id)
    if (move := copying_to(ledger, volume_id)) is not None:
        return _give_up_copy(ledger, move, volume_id, owner)
    if not replicated.is_replicated(ledger, volume_id):
        return _destroy_on_agent(ledger, volume_id, owner, quarantined, now)
    volume, foreign = replicated.to_destroy(ledger, volume_id, now)
    _require_owner(ledger, volume_id, owner, foreign, f"framework {foreign} (by its claim)")
    return replicated.destroy(ledger, volume)


def _refuse_in_use(ledger: Ledger, volume_id: str) -> None:
    for name, pod in ledger.pods.items():
        if volume_id in pod.volume_ids or _held_by_executor(pod, volume_id):
            confirmed = f" --confirm {name}:empty" if pod.data_outlives_agent else ""
            raise Conflict(
                f"{name} uses volume {volume_id}. Nothing was changed. To release it first, type"
                f" `holdfast pod replace {name}{confirmed}`, which starts it EMPTY"
            )


def copying_to(ledger: Ledger, volume_id: str) -> Move | None:
    """Return the move whose target has that volume."""
    if (image := ledger.replicated.volumes.get(volume_id)) is not None:
        return ledger.moves[image.pod] if is_target(ledger, image) else None
    for move in ledger.moves.values():
        if move.target is not None and any(v.id == volume_id for v in move.target.volumes):
            return move
    return None


def _give_up_copy(ledger: Ledger, move: Move, volume_id: str, owner: str | None) -> str:
    """Release the target of a move that is over, if only a doubt about the records has kept it."""
    name, ids = move.pod, [volume.id for volume in move.target.volumes] if move.target else []
    if name in ledger.observed.doubted and ids and not move.copies and owner is None:
        del ledger.observed.doubted[name]
        return f"the half copy of {name}, volume {', '.join(ids)}, will be destroyed"
    raise Conflict(
        f"{name} is being copied to volume {volume_id}. Nothing was changed. To remove the half"
        f" copy, type `holdfast pod move {name} --cancel`"
    )


def _destroy_on_agent(
    ledger: Ledger,
    volume_id: str,
    owner: str | None,
    quarantined: Mapping[str, Quarantined],
    now: float,
) -> str:
    """A quarantined reservation without a volume is given back in the same way."""
    retired = {v.id for left in ledger.retired.values() for v in left.reservation.volumes}
    if volume_id not in retired and volume_id not in quarantined:
        raise NotFound(f"there is no volume {volume_id}; `holdfast volumes list` shows all")
    item = quarantined.get(volume_id)
    if item is not None and item.principal not in (None, ledger.service.principal):
        raise Conflict(
            f"{volume_id} was reserved by principal {item.principal!r}, not by this service's"
            f" {ledger.service.principal!r}. Nothing was changed. Only that principal can free it",
        )
    foreign = item.owner if item is not None and volume_id not in retired else None
    _require_owner(ledger, volume_id, owner, foreign, f"{foreign} (by its labels)")
    before = ledger.intents.get(volume_id)
    ledger.put_intent(DestroyIntent(volume_id, now, foreign, before.sent_to if before else None))
    whose = f", which belongs to {foreign}," if foreign else ""
    if item is not None and item.kind != "volume":
        return f"{volume_id}{whose} will be unreserved when its agent offers it"
    return f"volume {volume_id}{whose} will be destroyed when its agent offers it"


def _held_by_executor(pod: Pod, volume_id: str) -> bool:
    """Return whether its executor may run and holds the volume, whatever its reservation says:
    `--rebuild` of release 0.2.0 stored such volumes as retired."""
    if pod.executor is None or all(task.dead for task in pod.tasks):
        return False
    disks = (resource.get("disk", {}) for resource in pod.executor.get("resources", ()))
    return any(disk.get("persistence", {}).get("id") == volume_id for disk in disks)


def _require_owner(
    ledger: Ledger, id_: str, named: str | None, foreign: str | None, whose: str
) -> None:
    """Raise Conflict unless the order has `named` the `foreign` owner; None is this service."""
    if named == foreign:
        return
    also = f", not to {named}" if named else ""
    if foreign is None:
        raise Conflict(f"{id_} belongs to {ledger.service.name} itself{also}; nothing was changed")
    raise Conflict(
        f"{id_} belongs to {whose}{also}, which may still use it. Nothing was changed. If nobody"
        f" needs it, repeat the command with `--owner {foreign}`"
    )


def forget_volume(
    ledger: Ledger, target: str, quarantined: Mapping[str, Quarantined], now: float
) -> str:
    """Give up a volume of either kind without destroying it."""
    if not replicated.is_replicated(ledger, target):
        return _forget_retired(ledger, target, quarantined)
    _refuse_in_use(ledger, target)
    return replicated.forget(ledger, target, now)


def _forget_retired(ledger: Ledger, target: str, quarantined: Mapping[str, Quarantined]) -> str:
    """Give up a reservation left on a machine that never returns: nothing is destroyed.

    `target` is the id of a volume on it or of the reservation, or the pod instance that left it,
    when it left but one. A quarantined volume of the service keeps its pod instance from being
    started no longer.
    """
    item = quarantined.get(target)
    if item is not None and item.owner is None and RESOURCE_ID in item.labels:
        ledger.give_up((item.labels[RESOURCE_ID],))
        return (
            f"{target} was forgotten, but not destroyed: it stays quarantined on {item.hostname},"
            f" and {item.labels.get(POD, 'its pod instance')} starts without it"
        )
    found = [
        left
        for left in ledger.retired.values()
        if target in (left.id, left.pod, left.reservation.resource_id)
        or any(volume.id == target for volume in left.reservation.volumes)
    ]
    if not found:
        raise NotFound(
            f"there is nothing retired with the name {target}; `holdfast volumes list` shows what"
            " can be forgotten. Nothing was changed",
        )
    if len(found) > 1:
        held = (left.reservation for left in found)
        ids = ", ".join(
            f"{each.volumes[0].id if each.volumes else each.resource_id} (agent {each.hostname})"
            for each in held
        )
        raise Conflict(
            f"{target} left several reservations: name one of {ids}. Nothing was changed"
        )
    (left,) = found
    where = left.reservation.hostname
    if any(task.live for task in left.tasks):
        raise Conflict(
            f"a task of {left.pod} still runs on {where}. Nothing was changed. Repeat the"
            " command when it has stopped",
        )
    for writer in unreachable_writers(ledger, left.pod):
        if writer.retired == left.id:
            raise Conflict(
                f"{left.pod}: {writer.words(left.pod)}. Nothing was changed. Make sure that it has"
                f" stopped, type `holdfast pod restart {left.pod}"
                f" --confirm {left.pod}:stopped`, then"
                " repeat the command",
            )
    ledger.drop_retired(left.id)
    for volume in left.reservation.volumes:
        if volume.id in ledger.intents:
            ledger.drop_intent(volume.id)
    return (
        f"what {left.pod} left on {where} was forgotten, but not destroyed. If the machine comes"
        " back, its reservation and volumes are quarantined: kept until you destroy them by name"
    )
