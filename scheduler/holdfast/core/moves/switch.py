"""Writes the records for the two outcomes of a move: the switch to the copy, or giving it up.

A move copies an instance's volumes from its *source* reservation to a *target* reservation. In a
*session*, a sender task and a receiver task do that, and each reports a checksum at the end. The
*switch* makes the target the instance's reservation. It requires equal checksums, and that nothing
can have written to the source since.

The reservation that is left over is *retired*: no instance uses it, but it keeps a record. A
retired source stays until an operator destroys it. An unfinished target, a *half copy*, is
destroyed automatically, but only if it cannot have any other data.

`ledger` holds the service's records in memory. All changes of one step are stored together.
"""

from collections.abc import Callable
from dataclasses import replace

from holdfast.core.instances.replace import origin_of
from holdfast.core.records.causes import HALF_COPY, KEPT_TARGET, Cause, CauseCode
from holdfast.core.records.ledger import Ledger
from holdfast.core.records.moves import Move, MovePhase
from holdfast.core.records.pods import Pod, Retired
from holdfast.core.records.reservations import Volume
from holdfast.core.records.retired_contents import destroy_disposable_volumes
from holdfast.core.records.task_records import Task
from holdfast.core.replicated.move_copies import keep_half_copies
from holdfast.service.instance_names import task_id, type_and_index
from holdfast.service.model import VolumeKind

_BYTES_PER_MB = 1024**2


def is_proven(move: Move, pod: Pod) -> bool:
    """Return whether the target has exactly the data that the instance has written on its source.

    Equal checksums (`digest`) are not enough: no task may have written to the source afterwards.
    The executor that ran the sender starts no task once the last pass has begun. But a new executor
    could have started the server again. So the instance's last executor must still be the one that
    the session has recorded.
    """
    session = move.session
    if move.phase is not MovePhase.STOPPED or session is None or session.over:
        return False
    if session.sender is None or session.sender.digest == "":
        return False
    if session.sender.digest != session.receiver.digest:
        return False
    return session.executor == pod.executor_id and all(task.dead for task in pod.tasks)


def switch(ledger: Ledger, move: Move, new_id: Callable[[], str], now: float) -> Retired:
    """Give the instance the target, and retire its source. Return the record of the source.

    `move.storage` is set for a *conversion*, which copies between local volumes and replicated
    volumes in Ceph. `move.images` are the replicated volumes that it has copied into.
    """
    pod = ledger.pods[move.pod]
    target = move.target
    assert target is not None
    # The reason for the retirement names the move and the volumes that have the copy.
    copy_ids = ",".join((move.id, *move.images, *(volume.id for volume in target.volumes)))
    reason = Cause(CauseCode.MOVED, f"moved to {target.hostname}", copy_ids)
    source_tasks = tuple(task for task in pod.tasks if not _is_backup_task(ledger, pod, task))
    source = Retired(new_id(), replace(pod, tasks=source_tasks, replace_at=None), reason, now)
    switched = move.with_phase(MovePhase.SWITCHED, now)
    # Remember that the sender and the receiver were dropped on purpose. A late status of theirs
    # then does not look like that of a task which the records have lost.
    ledger.give_up(task.id for task in move.tasks)
    ledger.put_move(replace(switched, target=None, session=None, message=""))
    ledger.put_pod(
        replace(
            pod,
            # The receiver has run there, so the volumes surely exist, and they have data (`used`).
            reservation=replace(
                target.after_launch(), used=True, volumes=_holding_data(target.volumes)
            ),
            tasks=tuple(_task_on_target(ledger, pod, task, new_id, now) for task in pod.tasks),
            # The peers know the old address until the instance serves again.
            address_before_move=origin_of(pod),
            # A pending restart or replacement is pointless, because the instance starts anew.
            pending_restart=None,
            replace_at=None,
            replicated_volume_ids=move.images if move.storage else pod.replicated_volume_ids,
        ),
        # This reason retires the replicated volumes that the instance no longer has.
        retire_reason=Cause(
            CauseCode.MOVED, f"converted by its move to {target.hostname}", copy_ids
        ),
    )
    _put_images_into_use(ledger, move)
    ledger.put_retired(source)
    _record_final_use(ledger, source, move.size)
    return source


def _holding_data(volumes: tuple[Volume, ...]) -> tuple[Volume, ...]:
    """Return the volumes marked as no longer new, so no executor sets up their encryption again."""
    marked = []
    for volume in volumes:
        if volume.encryption:
            marked.append(replace(volume, encryption=replace(volume.encryption, new=False)))
        else:
            marked.append(volume)
    return tuple(marked)


def _put_images_into_use(ledger: Ledger, move: Move) -> None:
    """Mark the replicated (Ceph) volumes that the move has filled as the instance's own data."""
    for image_id in move.images:
        image = ledger.replicas.volumes[image_id]
        encryption = replace(image.encryption, new=False) if image.encryption else None
        # A volume without `left` is in use by its instance.
        ledger.replicated.put(replace(image, left=None, used=True, encryption=encryption))


def _record_final_use(ledger: Ledger, source: Retired, copied_bytes: int | None) -> None:
    """Correct the last measured use of the source's volumes, or forget that measurement.

    Nothing measures a retired volume, and an earlier measurement could make it seem empty.
    `copied_bytes` is the total of all volumes, so it helps only if there is a single volume.
    """
    volumes = source.reservation.volumes
    observed = ledger.observed
    for volume in volumes:
        use = observed.volume_use.get(volume.id)
        if use is None:
            continue
        if copied_bytes is not None and len(volumes) == 1:
            final_use = use._replace(used=copied_bytes / _BYTES_PER_MB)
            observed.volume_use = observed.volume_use.set(volume.id, final_use)
        else:
            observed.volume_use = observed.volume_use.delete(volume.id)


def _is_backup_task(ledger: Ledger, pod: Pod, task: Task) -> bool:
    return any(spec.name == task.name and spec.backup for spec in ledger.spec_of(pod).tasks)


def _task_on_target(
    ledger: Ledger, pod: Pod, task: Task, new_id: Callable[[], str], now: float
) -> Task:
    """Return the record of an ended task as the instance keeps it after the switch.

    The record still shows whether the task has reached its goal, so a finished one-time task does
    not run again. It loses its failures, and the facts about its container. The old task id stays
    with the retired source, because the core uses it to ask Mesos about that agent. Only a backup
    task keeps its id, by which the backup run finds it.

    The times of all tasks are shifted so that the latest is `now`. Otherwise a replacement policy
    could count the pause as a failure, and replace the instance before it starts.
    """
    latest_change = max(other.since for other in pod.tasks)
    since = now - (latest_change - task.since)
    kept = replace(
        task,
        since=since,
        failure_count=0,
        backoff_ends_at=0.0,
        mount_state=None,
        fenced=(),
        ip=None,
    )
    if _is_backup_task(ledger, pod, task):
        return kept
    return replace(kept, id=task_id(ledger.service.name, pod.name, task.name, new_id()))


def is_target_only_a_copy(ledger: Ledger, move: Move) -> bool:
    """Return whether the target is known to have no data except what the move has put there.

    A move is *doubted* while its records may come from an old backup of ZooKeeper: the instance may
    have switched and written to the target since. And a MOUNT disk may have had files before the
    move. Only a receiver that has accepted data (`move.sent`) has found that disk empty.
    """
    assert move.target is not None
    if move.pod in ledger.observed.doubted_moves:
        return False
    has_mount_disk = any(volume.kind is VolumeKind.MOUNT for volume in move.target.volumes)
    return move.sent or not has_mount_disk


def give_up_target(ledger: Ledger, move: Move, new_id: Callable[[], str], now: float) -> str:
    """Retire the target of a move that will not use it. Return the line for the log.

    The volumes are destroyed if `move.disposable` says that they are only a half copy.

    1. The target is only a reservation for an instance with replicated volumes: it is released.
    2. The target is a half copy: it is retired, and its volumes are destroyed.
    3. The target may have other data: its volumes, local or in Ceph, are kept for an operator.
    """
    target = move.target
    assert target is not None
    pod_type, index = type_and_index(move.pod)
    ledger.put_move(replace(move, target=None, disposable=False, sent=False))
    pod = ledger.pods.get(move.pod)
    may_use_replicated = pod is None or pod.replicated_volume_ids or move.storage
    if not target.volumes and may_use_replicated and move.disposable:
        unused = Cause(CauseCode.NEVER_STARTED, "the target of a move that did not finish")
        ledger.put_retired(Retired(new_id(), Pod(pod_type, index, target), unused, now))
        return f"releasing what was reserved for {move.pod} on {target.hostname}"
    is_disposable = move.disposable or not target.volumes
    reason = HALF_COPY if is_disposable else KEPT_TARGET
    retired = Retired(new_id(), Pod(pod_type, index, target), reason, now)
    ledger.put_retired(retired)
    destroy_disposable_volumes(ledger, retired, now)  # does nothing with the reason KEPT_TARGET
    # A target without local volumes may have had its copy in Ceph. Protect that if it is in doubt.
    kept_images = [] if move.disposable or target.volumes else keep_half_copies(ledger, move.pod)
    if is_disposable and not kept_images:
        return f"removing the half copy of {move.pod} on {target.hostname}"
    if target.volumes:
        kept_ids = [volume.id for volume in target.volumes]
        where = f"on {target.hostname}"
    else:
        kept_ids = [image.id for image in kept_images]
        where = f"in storage {kept_images[0].storage}"
    return (
        f"volume {', '.join(kept_ids)} {where} was made for a move of {move.pod}, but may have"
        " other data than a half copy, so it is kept. Look at it, then type `holdfast volumes"
        f" destroy {kept_ids[0]}`"
    )
