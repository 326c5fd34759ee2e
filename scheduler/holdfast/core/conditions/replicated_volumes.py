"""Reports the faults that only replicated volumes can have.

A replicated volume is an RBD image in a Ceph pool (a "storage"), which any agent can attach. Each
image has a claim: an object in the pool that names the image's owner, and the executor that may
write to it. Each launch raises the claim's epoch, and so cuts off all earlier executors. A volume
is retired once its instance has left it, and is then kept until an operator destroys it.

The scheduler asks each storage for its images and claims regularly. This module compares those
responses with the scheduler's records. Both are in `view.replicas`, where the view is a snapshot of
the service. `summary.py` calls `of_replicated_volumes`, which yields conditions: the faults that
operators are shown. `storage.py` reports the faults of an entire storage.
"""

from collections.abc import Iterator

from holdfast.agent.ceph.rules.claim import RESTORES
from holdfast.agent.ceph.rules.faults import Fault
from holdfast.core.conditions.codes import ERROR, INFO, WARNING, ConditionCode
from holdfast.core.conditions.condition import (
    Condition,
    Subject,
    SubjectType,
    instance_subject,
    make_condition,
)
from holdfast.core.conditions.damaged_volumes import of_damaged_volumes
from holdfast.core.conditions.data_impact import make_instance_condition
from holdfast.core.conditions.missing_reports import running_since
from holdfast.core.conditions.storage import (
    LIST_VOLUMES_COMMAND,
    TRANSIENT_FAILURE_SECONDS,
    replicated_volume_subject,
)
from holdfast.core.instances.data_loss import duration
from holdfast.core.progress.replicated import (
    claim_of,
    file_system_lags,
    fresh_pool,
    is_without_volume,
    mounted_epochs,
    pending_change,
    pending_size_mb,
    replicated_volumes_of,
    storage_states,
    unknown_volumes,
)
from holdfast.core.records.kept_volume_kind import has_local_volumes
from holdfast.core.records.pods import Pod
from holdfast.core.records.replicated import ReplicatedVolume
from holdfast.core.records.sizes import size_request_for
from holdfast.core.replicated.changes import SCHEDULED_PREFIX, spec_of_volume
from holdfast.core.replicated.foreign_volumes import (
    blocking_foreign_ids,
    describe_foreign_choice,
    take_back_advice,
)
from holdfast.core.replicated.hanging_writes import is_pool_full, write_hangs_since
from holdfast.core.replicated.near_copy import Distance, describe_nearest_copy, distance
from holdfast.core.replicated.runner import INSPECTION_TIMEOUT_SECONDS
from holdfast.core.replicated.supply import previous_volume_advice, why_image_missing
from holdfast.core.view import View
from holdfast.service.model import NearReplica
from holdfast.service.schedule import next_time

SNAPSHOT_LATE_SECONDS = 600.0
"""A scheduled snapshot is late if it does not exist this long after its time."""

FILE_SYSTEM_GROWTH_SECONDS = 180.0
"""After a command to grow a volume, the executor has this long to grow and measure its file
system."""


def of_replicated_volumes(view: View) -> Iterator[Condition]:
    """Yield the conditions of each recorded volume, and of the instances that lack a volume."""
    for _volume_id, volume in sorted(view.replicas.volumes.items()):
        # An ignored volume belongs to another installation, and this service does not want it.
        if not volume.is_ignored:
            yield from _of_volume(view, volume)
    if storage_states(view):  # The service uses at least one storage.
        for pod in view.pods.values():
            yield from _of_lost_records(view, pod)
            yield from of_damaged_volumes(view, pod)
    yield from _of_foreign_volumes(view)


def _of_volume(view: View, volume: ReplicatedVolume) -> Iterator[Condition]:
    """Yield the conditions of one volume.

    A missing image or claim hides all other faults. A retired volume can only have one further
    fault, a change that fails. The remaining tests are for a volume in use.
    """
    if why := why_image_missing(view.replicas, volume):
        yield _missing_image_or_claim_condition(view, volume, why)
        return
    yield from _of_failing_change(view, volume)
    pod = view.pods.get(volume.pod)
    if _is_retired(volume) or pod is None:
        return
    yield from _of_hanging_writes(view, pod, volume)
    yield from _of_unsafe_image(view, volume)
    yield from _of_claim_mismatch(view, pod, volume)
    yield from _of_unfinished_growth(view, pod, volume)
    yield from _of_late_snapshot(view, pod, volume)
    yield from _of_missing_near_copy(view, pod, volume)


def _is_retired(volume: ReplicatedVolume) -> bool:
    return volume.left is not None  # `left` is the record of its retirement.


def _storage_usable_since(view: View, storage: str) -> float:
    """Return since when the storage responds, or else when this scheduler began its work.

    A fault that was found in a response of the storage cannot be dated any earlier.
    """
    storage_state = view.replicas.storages.get(storage)
    if storage_state is not None and storage_state.since:
        return storage_state.since
    return view.core_started_at


def _missing_image_or_claim_condition(view: View, volume: ReplicatedVolume, why: str) -> Condition:
    """Return the condition of a volume without its image, or without a readable claim."""
    image = view.replicas.image_of(volume)
    # An image is displaced if it was renamed or trashed, or if another image has taken its name.
    is_image_gone = image is None or image.is_missing
    code = ConditionCode.VOLUME_MISSING if is_image_gone else ConditionCode.CLAIM_DAMAGED
    subject = replicated_volume_subject(volume)
    since = view.replicas.storages[volume.storage].unusable_since.get(volume.id)
    if not since:
        # `volume.at` is when the volume was requested.
        since = max(volume.at, _storage_usable_since(view, volume.storage))
    if _is_retired(volume):
        text = f"{why}. It was retired. To forget it, type `holdfast volumes forget {volume.id}`"
        return make_condition(code, subject, since, text, LIST_VOLUMES_COMMAND, WARNING)
    if is_image_gone:
        advice = _advice_for_missing_image(view, volume)
    else:
        advice = "Do not restart it while it runs, and do not delete the image"
    return make_instance_condition(
        view, code, subject, since, f"{why}. {advice}", LIST_VOLUMES_COMMAND
    )


def _advice_for_missing_image(view: View, volume: ReplicatedVolume) -> str:
    image = view.replicas.image_of(volume)
    if image is not None and image.displaced:
        # The caller's text already says how to bring a renamed or trashed image back.
        advice = "Only if its own image is lost, use `holdfast restore`"
    else:
        pool = view.replicas.storages[volume.storage].pool
        pool_name = pool.pool if pool is not None else "POOL"
        advice = (
            f"Look in `rbd trash list {pool_name}`: `rbd trash restore` brings it back. Check that"
            " the class still names the same cluster and pool. Only if the image is lost, use"
            " `holdfast restore`"
        )
    pod = view.pods.get(volume.pod)
    if pod is not None and running_since(pod) is not None:
        return f"{pod.name} runs, and may still write to its image: do not stop it. {advice}"
    return advice


def _of_lost_records(view: View, pod: Pod) -> Iterator[Condition]:
    """Yield conditions for the volumes whose records were lost, and that no storage has either.

    Either the instance's record names a volume that has no record of its own. Or the instance's
    record was rebuilt from Mesos, names no volume, and no claim names the instance.
    """
    code = ConditionCode.VOLUME_MISSING
    name = pod.name
    for volume_id in unknown_volumes(view, pod):
        text = f"volume {volume_id} of {name} has no record, and is not found in the storage"
        subject = Subject(SubjectType.VOLUME, volume_id, name)
        yield make_instance_condition(
            view, code, subject, view.core_started_at, text, LIST_VOLUMES_COMMAND
        )
    if is_without_volume(view, pod):
        text = f"{name} does not start: its records were lost, and its volume is not known"
        yield make_instance_condition(
            view,
            code,
            instance_subject(name),
            view.core_started_at,
            text,
            f"holdfast explain {name}",
        )


def _of_failing_change(view: View, volume: ReplicatedVolume) -> Iterator[Condition]:
    """Yield a condition if the storage fails to create, grow, snapshot or destroy the volume."""
    failure = view.replicas.failures.get(volume.id)
    if failure is None:
        return
    if view.replicas.why_unavailable(volume.storage):
        return  # The storage is unavailable. Its own condition explains this failure.
    code = ConditionCode.VOLUME_CHANGE_FAILS
    subject = replicated_volume_subject(volume)
    # The change is a phrase such as "be created" or "grow to 200 MB".
    change = pending_change(view, volume) or "be changed"
    how_to_return = previous_volume_advice(view.replicas, volume)
    text = f"{subject} cannot {change}: {failure.text}{how_to_return}"

    # A new failure is only INFO, unless the storage refuses to delete the volume or a snapshot.
    is_deletion = volume.destroy or bool(volume.drop)  # `drop` names the snapshots to remove.
    is_refused_deletion = failure.fault is Fault.REFUSED and is_deletion
    may_be_transient = (
        view.taken_at - failure.since < TRANSIENT_FAILURE_SECONDS and not is_refused_deletion
    )
    severity = INFO if may_be_transient else code.severity
    if _is_retired(volume):
        yield make_condition(code, subject, failure.since, text, LIST_VOLUMES_COMMAND, severity)
        return
    data = ""
    if not may_be_transient and not volume.created:
        severity = ERROR
        data = "The instance cannot start without it."
    yield make_instance_condition(
        view, code, subject, failure.since, text, LIST_VOLUMES_COMMAND, severity, data=data
    )


def _of_hanging_writes(view: View, pod: Pod, volume: ReplicatedVolume) -> Iterator[Condition]:
    """Yield a condition if the executor reports that a write to the volume does not return."""
    since = write_hangs_since(view.evidence, pod, volume.id)
    if since is None:
        return
    pool = fresh_pool(view, volume.storage)  # None if the storage has not responded recently
    if pool is not None and (pool.inactive or is_pool_full(pool)):
        return  # The pool takes no writes. Its own condition explains this one.
    subject = replicated_volume_subject(volume)
    host = pod.reservation.hostname if pod.reservation else "its agent"
    # A failover starts the instance on another agent, and cuts the old executor off.
    failover = f"holdfast pod failover {pod.name} --force"
    text = f"writes to {subject} hang on {host}"
    if pool is None or view.replicas.why_unavailable(volume.storage):
        text += f". Repair storage {volume.storage} first. If they still hang, type `{failover}`"
        command = LIST_VOLUMES_COMMAND
    else:
        text += (
            f", although storage {volume.storage} answers the scheduler. Its key may have changed,"
            " or that host does not reach it: `holdfast storage check` there tells. Else a command"
            " may have frozen it (`fsfreeze`). A restart would hang, too"
        )
        command = failover
    yield make_instance_condition(view, ConditionCode.VOLUME_HANGS, subject, since, text, command)


def _of_unsafe_image(view: View, volume: ReplicatedVolume) -> Iterator[Condition]:
    """Yield a condition if the image has a feature that weakens the fencing of an old executor."""
    image = view.replicas.image_of(volume)
    if image is None or not image.flaw:
        return
    subject = replicated_volume_subject(volume)
    text = f"{subject} is not safe: {image.flaw}"
    since = _storage_usable_since(view, volume.storage)
    yield make_instance_condition(
        view, ConditionCode.VOLUME_UNSAFE, subject, since, text, LIST_VOLUMES_COMMAND
    )


def _of_claim_mismatch(view: View, pod: Pod, volume: ReplicatedVolume) -> Iterator[Condition]:
    """Yield a condition if the claim does not name the executor that runs with the volume.

    For example, the executor has mounted the volume with epoch 5:

    - A claim with epoch 6 proves that a later launch has cut it off. That is reported immediately.
    - A claim with epoch 4 may be from a response that the storage gave before the mount. So
      such a claim is only reported if a response from well after the start still has it.
    """
    claim = claim_of(view, volume)
    started_at = running_since(pod)
    if claim is None or started_at is None:
        return
    mounted_epoch = mounted_epochs(pod).get(volume.id)
    if mounted_epoch is None:
        return
    # `claim.launch` is the id of an executor, with the prefix RESTORES if it restores a backup.
    claiming_executor = claim.launch.removeprefix(RESTORES)
    if claim.epoch == mounted_epoch and claiming_executor == pod.executor_id:
        return

    last_response_at = view.replicas.storages[volume.storage].at
    if claim.epoch > mounted_epoch:
        effect = "Its writes fail. Another scheduler may run this service, or its state is stale"
        command = "holdfast orphans"
    elif last_response_at > started_at + INSPECTION_TIMEOUT_SECONDS:
        effect = "A failover would not cut it off. Restart it, so that it enters the claim again"
        command = f"holdfast pod restart {pod.name}"
    else:
        return
    holder = f"{claim.launch} on {claim.host or 'an unknown host'}" if claim.launch else "nobody"
    text = (
        f"{pod.name} runs with epoch {mounted_epoch} of its volume {volume.path}, but the claim"
        f" names {holder} with epoch {claim.epoch}. {effect}"
    )
    subject = replicated_volume_subject(volume)
    since = max(started_at, _storage_usable_since(view, volume.storage))
    yield make_instance_condition(view, ConditionCode.CLAIM_MISMATCH, subject, since, text, command)


def _of_unfinished_growth(view: View, pod: Pod, volume: ReplicatedVolume) -> Iterator[Condition]:
    """Yield a condition while the image, or the file system on it, is smaller than requested.

    The storage grows the image, and then the executor grows the file system. The condition is INFO
    until a measurement shows that the file system has not followed in time.
    """
    code = ConditionCode.VOLUME_NOT_GROWN
    subject = replicated_volume_subject(volume)
    resize = size_request_for(view.sizes, volume.pod, volume.path)
    requested_at = max(resize.at if resize else 0.0, view.core_started_at)
    new_size_mb = pending_size_mb(view, volume) if volume.created else None
    if new_size_mb:
        text = f"{subject} is growing from {volume.size_mb} to {new_size_mb} MB"
        yield make_instance_condition(view, code, subject, requested_at, text, "", INFO)
        return

    started_at = running_since(pod)
    if started_at is None or not file_system_lags(view, volume):
        return
    measurement = view.evidence.volumes[volume.id]
    text = (
        f"{subject} has {volume.size_mb} MB, but its file system still has"
        f" {measurement.disk:.0f} MB"
    )
    since = max(requested_at, started_at, _storage_usable_since(view, volume.storage))
    if measurement.probed_at < since + FILE_SYSTEM_GROWTH_SECONDS:
        yield make_instance_condition(view, code, subject, since, text, "", INFO)
    else:
        yield make_instance_condition(view, code, subject, since, text, f"holdfast logs {pod.name}")


def _of_late_snapshot(view: View, pod: Pod, volume: ReplicatedVolume) -> Iterator[Condition]:
    """Yield a condition if svc.yml schedules snapshots of the volume, and the next one is late."""
    spec = spec_of_volume(view.service, volume)
    # A volume is `used` once a task may have written to it. Before that, no snapshot is due.
    if spec is None or spec.snapshots is None or not volume.used:
        return
    last_requested_at = volume.scheduled
    # `take` names the snapshots that were requested, and do not exist yet.
    is_still_to_be_taken = any(name.startswith(SCHEDULED_PREFIX) for name in volume.take)
    if is_still_to_be_taken:
        due_at = last_requested_at
    else:
        next_scheduled = next_time(spec.snapshots.schedule, max(last_requested_at, volume.at))
        # A snapshot is not due before both this scheduler and the instance have started.
        due_at = max(next_scheduled, view.core_started_at, running_since(pod) or 0.0)
    if view.taken_at - due_at < SNAPSHOT_LATE_SECONDS:
        return
    subject = replicated_volume_subject(volume)
    text = f"the scheduled snapshot of {subject} is {duration(view.taken_at - due_at)} late"
    if why := _why_snapshot_waits(view, pod, volume):
        text += f": {why}"
    since = due_at + SNAPSHOT_LATE_SECONDS
    command = f"holdfast volumes snapshots {pod.name}"
    yield make_instance_condition(view, ConditionCode.SNAPSHOT_LATE, subject, since, text, command)


def _why_snapshot_waits(view: View, pod: Pod, volume: ReplicatedVolume) -> str | None:
    """Return why no snapshot is taken, or None if no reason is known."""
    if why_unavailable := view.replicas.why_unavailable(volume.storage):
        return why_unavailable
    failure = view.replicas.failures.get(volume.id)
    if failure is not None and failure.text:
        return failure.text
    if pod.name in view.maintenance.down:
        return f"none is taken or removed until {pod.name} is ready"
    return None


def _of_missing_near_copy(view: View, pod: Pod, volume: ReplicatedVolume) -> Iterator[Condition]:
    """Yield a condition if the copy that svc.yml requires on the host or in the zone is missing.

    An instance that has no agent yet is reported as stalled by `instances.py`, and not here.

    With `near-replica: require`, Ceph must keep a complete copy of the pool on the instance's host
    or in its zone, so that reads do not go to other zones.
    """
    spec = spec_of_volume(view.service, volume)
    if spec is None or spec.near_replica is not NearReplica.REQUIRE:
        return
    pool = fresh_pool(view, volume.storage)
    if pool is None or pod.reservation is None:
        return
    if distance(pool, pod.reservation) is not Distance.ELSEWHERE:
        return
    location = describe_nearest_copy(view.replicas, volume.storage, pod.reservation)
    text = f"volume {volume.path} of {pod.name} has `near-replica: require`, but {location}"
    since = _storage_usable_since(view, volume.storage)
    command = f"holdfast pod move {pod.name}"
    yield make_instance_condition(
        view, ConditionCode.NEAR_COPY_MISSING, instance_subject(pod.name), since, text, command
    )


def _of_foreign_volumes(view: View) -> Iterator[Condition]:
    """Yield a condition for each instance that gets no volume because of a foreign volume.

    A foreign volume belongs to another installation of a service with the same name. That volume
    may have the data which the instance should have, so an operator must decide. The other
    installation may also have taken over the instance's own volume.
    """
    # These images are claimed under this service's name, but this scheduler has no record of them.
    for volume_id, (storage, image) in sorted(view.replicas.unrecorded_images().items()):
        assert image.claim is not None
        owner = image.claim.owner
        name = owner.pod
        if not _needs_replicated_volume(view, name, owner.path):
            continue
        pod = view.pods.get(name)
        foreign_ids = blocking_foreign_ids(view.replicas, name, owner.path)
        # A foreign volume that the instance's own record names was taken away from this instance.
        taken_over_ids = [
            id_ for id_ in foreign_ids if pod is not None and id_ in pod.replicated_volume_ids
        ]
        # Of several foreign volumes for the same instance and path, only one is reported.
        reported_id = taken_over_ids[0] if taken_over_ids else foreign_ids[0]
        if volume_id != reported_id:
            continue
        code = ConditionCode.VOLUME_FOREIGN
        if taken_over_ids:
            if image.is_missing:  # Nothing can be taken back, so the instance needs a remedy.
                code = ConditionCode.VOLUME_MISSING
            other = f"another installation with this name (framework {owner.framework_id})"
            advice = take_back_advice(volume_id, image)
            text = f"{other} has taken volume {volume_id} of {name} over. {advice}"
        else:
            options = describe_foreign_choice(view.replicas, name, owner.path)
            text = f"{name} does not start: {options}"
        subject = Subject(SubjectType.VOLUME, owner.path, name)
        since = _storage_usable_since(view, storage)
        yield make_instance_condition(view, code, subject, since, text, LIST_VOLUMES_COMMAND)


def _needs_replicated_volume(view: View, name: str, path: str) -> bool:
    """Return whether the instance lacks a replicated volume that svc.yml asks for at the path."""
    wanted_paths: list[str] = []
    for spec, index in view.service.instances():
        if f"{spec.type}-{index}" == name:
            wanted_paths += [volume.path for volume in spec.replicated_volumes]
    pod = view.pods.get(name)
    # An instance with local volumes keeps them until an operator converts them.
    if path not in wanted_paths or has_local_volumes(pod):
        return False
    return not any(volume.path == path for volume in replicated_volumes_of(view, pod))
