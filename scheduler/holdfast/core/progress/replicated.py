"""Answers questions about a service's replicated volumes, for the API and the health conditions.

A *replicated volume* is an *image* (a block device) in Ceph that any agent can attach. A *storage*
is a named Ceph pool, which the scheduler polls. Each image has a *claim*: an entry in Ceph that
says who has attached the image. The claim's *epoch* rises with each launch, and a launch with a
higher epoch cuts off the earlier user.

All functions read a *view*, the immutable snapshot of a service. `view.replicas` has the records of
the volumes, and the last response of each storage.

The sections cover the storages, the volumes of an instance, the changes that one volume waits for,
and the evidence that its file system is damaged.
"""

from holdfast.agent.ceph.rules.claim import Claim
from holdfast.agent.ceph.rules.faults import Fault
from holdfast.agent.ceph.rules.state import OVERHEAD, OVERHEAD_MB, PoolState
from holdfast.core.instances.volumes import volumes_of
from holdfast.core.records.failures import LastFailure
from holdfast.core.records.pods import Pod
from holdfast.core.records.replicated import ObservedStorage, ReplicatedVolume
from holdfast.core.records.sizes import requested_size
from holdfast.core.replicated.changes import STEADY_SECONDS, spec_of_volume
from holdfast.core.replicated.failover import launch_error
from holdfast.core.replicated.lost_restores import is_rebuilt
from holdfast.core.view import View
from holdfast.mesos.messages import TaskState
from holdfast_executor.contract import replicated as contract

FRESH_SECONDS = 60.0
"""For how long a storage's response counts as current. A storage is polled every 20 seconds."""


# -- storages -----------------------------------------------------------------------------------


def storage_states(view: View) -> dict[str, ObservedStorage]:
    """Return by name the state of each storage that svc.yml names or that the service uses."""
    names = {volume.storage for spec in view.service.pods for volume in spec.replicated_volumes}
    names |= view.replicas.classes  # the storages that the service already uses
    return {name: view.replicas.storages.get(name, ObservedStorage()) for name in sorted(names)}


def _are_all_storages_available(view: View) -> bool:
    """Return whether the service has storages, and each has listed its images and is usable."""
    names = storage_states(view)
    return bool(names) and not any(view.replicas.why_unavailable(name) for name in names)


def fresh_pool(view: View, storage: str) -> PoolState | None:
    """Return the state of the storage's pool. None if it is too old, or a later poll has failed."""
    state = view.replicas.storages.get(storage)
    if state is None or view.taken_at - state.at > FRESH_SECONDS:
        return None
    # `state.at` is the time of the last response.
    has_failed_since = state.failure is not None and state.failure.since > state.at
    return None if has_failed_since else state.pool


# -- the volumes of an instance -----------------------------------------------------------------


def replicated_volumes_of(view: View, pod: Pod | None) -> list[ReplicatedVolume]:
    """Return the records of the replicated volumes that the instance uses."""
    if pod is None:
        return []
    records = view.replicas.volumes
    return [records[volume_id] for volume_id in pod.replicated_volume_ids if volume_id in records]


def missing_images(view: View, pod: Pod) -> list[str]:
    """Return the ids of the instance's volumes that were created, but that their storage lacks."""
    return view.replicas.with_missing_image(
        volume.id for volume in volumes_of(view, pod) if volume.created
    )


def unknown_volumes(view: View, pod: Pod) -> list[str]:
    """Return the ids of the instance's volumes that have no record, and are in no storage either.

    The list is empty while any storage is unavailable, because that storage may have the volumes.
    """
    # These are the volumes whose claim names the instance.
    found_in_storage = view.replicas.found_by_instance.get(pod.name, ())
    volume_ids = [
        volume_id
        for volume_id in pod.replicated_volume_ids
        if volume_id not in view.replicas.volumes and volume_id not in found_in_storage
    ]
    return volume_ids if volume_ids and _are_all_storages_available(view) else []


def is_without_volume(view: View, pod: Pod) -> bool:
    """Return whether the instance waits for a volume that no storage has.

    This concerns an instance whose record `--rebuild` has made, after the records were lost. Such
    a record names no volume, so the instance's volume must be found by its claim.
    """
    is_waiting = is_rebuilt(pod) and pod.reservation is None and pod.name in view.maintenance.down
    return (
        is_waiting
        and pod.name not in view.replicas.found_by_instance
        and _are_all_storages_available(view)
    )


def mounted_epochs(pod: Pod) -> dict[str, int]:
    """Return by volume id the epochs with which the instance's last executor was launched."""
    return contract.mounted_epochs(pod.executor or {})


def is_fenced(view: View, pod: Pod) -> bool:
    """Return whether a later launch has taken a volume away from the instance's last executor."""
    epochs = mounted_epochs(pod) if pod.replicated_volume_ids else {}
    for storage in view.replicas.storages.values():
        images = storage.images
        if images is None:
            continue
        for volume_id, epoch in epochs.items():
            claim = images[volume_id].claim if volume_id in images else None
            if claim is not None and claim.epoch > epoch:
                return True
    return False


# -- the state of one volume --------------------------------------------------------------------


def pending_size_mb(view: View, volume: ReplicatedVolume) -> int | None:
    """Return the size in MB to which the volume's image must grow. None if it is large enough."""
    spec = spec_of_volume(view.service, volume)
    if spec is None:
        return None
    # An operator's command can ask for more than svc.yml does.
    wanted_mb = max(spec.size_mb, requested_size(view.sizes, volume.pod, volume.path))
    return wanted_mb if wanted_mb > volume.size_mb else None


def file_system_lags(view: View, volume: ReplicatedVolume) -> bool:
    """Return whether the file system was clearly smaller than the image at the last measurement."""
    measurement = view.evidence.volumes.get(volume.id)
    # A file system needs a part of its image for itself: a share, and a fixed amount.
    smallest_normal_mb = volume.size_mb * (1 - OVERHEAD) - OVERHEAD_MB
    return measurement is not None and 0 < measurement.disk < smallest_normal_mb


def pending_change(view: View, volume: ReplicatedVolume) -> str:
    """Return the next change that the storage must make to the volume, or "" if there is none.

    The result completes the phrase "it cannot ...", as in "it cannot be created".
    """
    if volume.destroy:
        return "be destroyed"
    if not volume.created:
        return "be created"
    if volume.foreign:
        # Its claim names another installation of the service. If an operator has given the volume
        # to an instance, so that it is not retired (`left`), the claim must be taken over.
        return "be taken over" if volume.left is None else ""
    if wanted_mb := pending_size_mb(view, volume):
        return f"grow to {wanted_mb} MB"
    if volume.drop:  # the names of the snapshots to remove
        return f"have its snapshot {volume.drop[0]} removed"
    if volume.take:  # the names of the snapshots to take
        return f"get the snapshot {volume.take[0]}"
    if source := unfinished_clone_source(view, volume):
        return f"finish its copy from {source}"
    return ""


def unfinished_clone_source(view: View, volume: ReplicatedVolume) -> str:
    """Return the volume or service from which a clone still copies its data; "" if none.

    A clone is a volume that begins with the snapshot of another volume. Its image has a parent in
    Ceph until all data of that snapshot has been copied.
    """
    image = view.replicas.image_of(volume)
    if image is None or not image.has_parent:
        return ""
    if volume.source is None:
        return "its original"
    return volume.source.volume_id or volume.source.service


def claim_of(view: View, volume: ReplicatedVolume) -> Claim | None:
    """Return the volume's claim from the storage's last response, or None if there is none."""
    image = view.replicas.image_of(volume)
    return image.claim if image is not None else None


# -- damaged file systems -----------------------------------------------------------------------


def find_damage(view: View, volume: ReplicatedVolume) -> tuple[LastFailure, str] | None:
    """Return the task failure that shows the volume to be damaged, with the error's text.

    Return None if no failure shows that, or if the volume's instance has left the volume.
    """
    if volume.left is not None:
        return None
    pod = view.pods.get(volume.pod)
    if pod is None:
        return None
    return _damage_found_by_executor(view, pod, volume) or _damage_found_by_driver(
        view, pod, volume
    )


def _damage_found_by_executor(
    view: View, pod: Pod, volume: ReplicatedVolume
) -> tuple[LastFailure, str] | None:
    """Return a failure in which the executor has named the volume, unless it is superseded."""
    for task in pod.tasks:
        failure = task.last_failure
        if failure is None or volume.path not in failure.damaged_volumes:
            continue
        if task.failure_count and not _is_superseded(view, pod, failure):
            return failure, failure.text
    return None


def _is_superseded(view: View, pod: Pod, failure: LastFailure) -> bool:
    """Return whether a task launched after the failure has worked, or has failed much later.

    In both cases the volume could be mounted again, so the failure no longer proves any damage. A
    task has worked if it has finished, or has run for STEADY_SECONDS.
    """
    for task in pod.tasks:
        if task.launched_at < failure.at:
            continue
        if task.state is TaskState.FINISHED:
            return True
        if task.state is TaskState.RUNNING and view.taken_at - task.since >= STEADY_SECONDS:
            return True
        if task.last_failure is not None and task.last_failure.at - failure.at >= STEADY_SECONDS:
            return True
    return False


def _damage_found_by_driver(
    view: View, pod: Pod, volume: ReplicatedVolume
) -> tuple[LastFailure, str] | None:
    """Return a launch that has failed because the volume driver found the volume damaged.

    The finding also holds during the next launch, until an executor has mounted the volume.
    """
    if any(task.state is TaskState.RUNNING for task in pod.tasks):
        return None
    measurement = view.evidence.volumes.get(volume.id)
    for task in pod.tasks:
        failure = task.last_failure
        error = launch_error(task)
        if failure is None or error is None or error.fault is not Fault.DAMAGED:
            continue
        is_current_failure = task.failure_count > 0 or failure.at >= task.since
        concerns_volume = volume.id in error.text or pod.replicated_volume_ids == (volume.id,)
        # Only an executor that has mounted the volume can report a measurement of it.
        was_mounted_since = measurement is not None and measurement.reported_at > failure.at
        if is_current_failure and concerns_volume and not was_mounted_since:
            return failure, error.text
    return None
