"""Decides whether a copy may replace its source, and makes the records of either outcome."""

from collections.abc import Callable
from dataclasses import replace

from holdfast.core.instances.replace import origin_of
from holdfast.core.records.causes import HALF_COPY, KEPT_TARGET, Cause, CauseCode
from holdfast.core.records.contents import discard
from holdfast.core.records.ledger import Ledger
from holdfast.core.records.moves import Move, MovePhase
from holdfast.core.records.pods import Pod, Retired, Task, Volume
from holdfast.core.replicated.copies import keep_copies
from holdfast.service.instance_names import task_id, type_and_index
from holdfast.service.model import VolumeKind


def is_proven(move: Move, pod: Pod) -> bool:
    """Return whether the target has exactly what the instance has written on its source.

    The sender's executor starts nothing after the last pass has begun. Another one could have.
    """
    session = move.session
    return (
        move.phase is MovePhase.STOPPED
        and session is not None
        and not session.over
        and session.sender is not None
        and session.sender.digest != ""
        and session.sender.digest == session.receiver.digest
        and session.executor == pod.executor_id
        and all(task.dead for task in pod.tasks)
    )


def switch(ledger: Ledger, move: Move, new_id: Callable[[], str], now: float) -> Retired:
    """Give the instance the target, and retire its source, in one transaction."""
    pod, target = ledger.pods[move.pod], move.target
    assert target is not None
    copies = ",".join((move.id, *move.images, *(volume.id for volume in target.volumes)))
    moved = Cause(CauseCode.MOVED, f"moved to {target.hostname}", copies)
    staying = tuple(task for task in pod.tasks if not _keeps_its_id(ledger, pod, task))
    left = Retired(new_id(), replace(pod, tasks=staying, replace_at=None), moved, now)
    switched = move.entering(MovePhase.SWITCHED, now)
    ledger.give_up(task.id for task in move.tasks)  # an old status of them may still arrive
    ledger.put_move(replace(switched, target=None, session=None, message=""))
    ledger.put_pod(
        replace(
            pod,
            reservation=replace(target.proven(), used=True, volumes=_filled(target.volumes)),
            tasks=tuple(_carried_over(ledger, pod, task, new_id, now) for task in pod.tasks),
            moved=origin_of(pod),
            restart=None,
            replace_at=None,
            replicated=move.images if move.storage else pod.replicated,
        ),
        leaves=Cause(CauseCode.MOVED, f"converted by its move to {target.hostname}", copies),
    )
    for id_ in move.images:
        image = ledger.replicas.volumes[id_]
        its = replace(image.encryption, new=False) if image.encryption else None
        ledger.replicated.put(replace(image, left=None, used=True, encryption=its))
    ledger.put_retired(left)
    _note_last_use(ledger, left, move.size)
    return left


def _filled(volumes: tuple[Volume, ...]) -> tuple[Volume, ...]:
    """Return the volumes with the data: no executor may set their encryption up anew."""
    return tuple(
        replace(each, encryption=replace(each.encryption, new=False)) if each.encryption else each
        for each in volumes
    )


def _note_last_use(ledger: Ledger, left: Retired, size: int | None) -> None:
    """Nothing measures a retired volume, and an earlier count could make it look empty."""
    volumes, observed = left.reservation.volumes, ledger.observed
    for volume in volumes:
        if (use := observed.used.get(volume.id)) is None:
            continue
        if size is not None and len(volumes) == 1:
            observed.used = observed.used.set(volume.id, use._replace(used=size / 1024**2))
        else:
            observed.used = observed.used.delete(volume.id)


def _keeps_its_id(ledger: Ledger, pod: Pod, task: Task) -> bool:
    """A backup's run knows its task by the id, so that task moves with the instance."""
    return any(spec.name == task.name and spec.backup for spec in ledger.spec_of(pod).tasks)


def _carried_over(
    ledger: Ledger, pod: Pod, task: Task, new_id: Callable[[], str], now: float
) -> Task:
    """Return what the instance keeps of an ended task: its goal, but not its container.

    The id stays with the source, whose agent Mesos is asked about. The time that it is down begins
    anew, or a policy might replace it before it starts.
    """
    since = now - (max(each.since for each in pod.tasks) - task.since)
    kept = replace(task, since=since, failures=0, not_before=0.0, mount=None, fenced=(), ip=None)
    if _keeps_its_id(ledger, pod, task):
        return kept
    return replace(kept, id=task_id(ledger.service.name, pod.name, task.name, new_id()))


def is_only_a_copy(ledger: Ledger, move: Move) -> bool:
    """Return whether the target is known to have nothing but what the move has put there.

    A whole disk comes with what is on it: only a receiver that has taken data has found it empty.
    """
    assert move.target is not None
    whole_disks = any(volume.kind is VolumeKind.MOUNT for volume in move.target.volumes)
    return move.pod not in ledger.observed.doubted and (move.sent or not whole_disks)


def give_up_target(ledger: Ledger, move: Move, new_id: Callable[[], str], now: float) -> str:
    """Retire the half copy, and have it destroyed if it is known to be one. Return the words."""
    target = move.target
    assert target is not None
    pod_type, index = type_and_index(move.pod)
    ledger.put_move(replace(move, target=None, disposable=False, sent=False))
    pod = ledger.pods.get(move.pod)
    if not target.volumes and (pod is None or pod.replicated or move.storage) and move.disposable:
        unused = Cause(CauseCode.NEVER_STARTED, "the target of a move that did not finish")
        ledger.put_retired(Retired(new_id(), Pod(pod_type, index, target), unused, now))
        return f"releasing what was reserved for {move.pod} on {target.hostname}"
    disposable = move.disposable or not target.volumes
    reason = HALF_COPY if disposable else KEPT_TARGET
    left = Retired(new_id(), Pod(pod_type, index, target), reason, now)
    ledger.put_retired(left)
    discard(ledger, left, now)
    images = [] if move.disposable or target.volumes else keep_copies(ledger, move.pod)
    if disposable and not images:
        return f"removing the half copy of {move.pod} on {target.hostname}"
    ids = [volume.id for volume in target.volumes] or [volume.id for volume in images]
    where = f"on {target.hostname}" if target.volumes else f"in storage {images[0].storage}"
    return (
        f"volume {', '.join(ids)} {where} was made for a move of {move.pod}, but may have other"
        " data than a half copy, so it is kept. Look at it, then type `holdfast volumes destroy"
        f" {ids[0]}`"
    )
