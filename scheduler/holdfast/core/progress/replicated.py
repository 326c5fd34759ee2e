"""Tells what a snapshot of the core knows of replicated volumes, and what is under way for them."""

from holdfast.agent.ceph.rules.claim import Claim
from holdfast.agent.ceph.rules.faults import Fault
from holdfast.agent.ceph.rules.state import OVERHEAD, OVERHEAD_MB, PoolState
from holdfast.core.instances.volumes import volumes_of
from holdfast.core.records.failures import LastFailure
from holdfast.core.records.pods import Pod
from holdfast.core.records.replicated import ReplicatedVolume, StorageSeen
from holdfast.core.records.sizes import ordered_size
from holdfast.core.replicated.changes import STEADY_SECONDS, spec_of
from holdfast.core.replicated.failover import launch_error
from holdfast.core.replicated.lost_restores import is_rebuilt
from holdfast.core.view import View
from holdfast.mesos.messages import TaskState
from holdfast_executor.contract import replicated as contract

FRESH_SECONDS = 60.0
"""A storage is asked every 20 seconds. An answer that is older than this proves nothing."""


def replicated_of(view: View, pod: Pod | None) -> list[ReplicatedVolume]:
    """Return the replicated volumes that the instance uses."""
    known = view.replicas.volumes
    return [known[id_] for id_ in pod.replicated if id_ in known] if pod is not None else []


def storages(view: View) -> dict[str, StorageSeen]:
    """Return by name the classes that svc.yml names, or that have volumes of the service."""
    names = {volume.storage for spec in view.service.pods for volume in spec.replicated_volumes}
    names |= view.replicas.classes
    return {name: view.replicas.storages.get(name, StorageSeen()) for name in sorted(names)}


def _all_answer(view: View) -> bool:
    names = storages(view)
    return bool(names) and not any(map(view.replicas.why_away, names))


def missing_images(view: View, pod: Pod) -> list[str]:
    """Return the ids of the instance's volumes that were created, and that their storage lacks."""
    return view.replicas.lacking(each.id for each in volumes_of(view, pod) if each.created)


def unknown_volumes(view: View, pod: Pod) -> list[str]:
    """Return the ids that the instance names, and that neither the records nor a storage have."""
    known, found = view.replicas.volumes, view.replicas.found.get(pod.name, ())
    ids = [id_ for id_ in pod.replicated if id_ not in known and id_ not in found]
    return ids if ids and _all_answer(view) else []


def is_without_volume(view: View, pod: Pod) -> bool:
    """Return whether it was rebuilt, and no storage has a volume that it could start on."""
    waits = is_rebuilt(pod) and pod.reservation is None and pod.name in view.upkeep.down
    return waits and pod.name not in view.replicas.found and _all_answer(view)


def fresh_pool(view: View, storage: str) -> PoolState | None:
    """Return the pool of a class, unless its cluster has not answered lately."""
    seen = view.replicas.storages.get(storage)
    if seen is None or view.at - seen.at > FRESH_SECONDS:
        return None
    is_last_word = seen.trouble is None or seen.at >= seen.trouble.since
    return seen.pool if is_last_word else None


def growing_to(view: View, volume: ReplicatedVolume) -> int | None:
    """Return the size in MB that its image is yet to get; None if it is large enough."""
    spec = spec_of(view.service, volume)
    if spec is None:
        return None
    wanted = max(spec.size_mb, ordered_size(view.sizes, volume.pod, volume.path))
    return wanted if wanted > volume.size_mb else None


def file_system_lags(view: View, volume: ReplicatedVolume) -> bool:
    """Return whether its file system was clearly smaller than the image when last measured."""
    known = view.evidence.volumes.get(volume.id)
    least = volume.size_mb * (1 - OVERHEAD) - OVERHEAD_MB
    return known is not None and 0 < known.disk < least


def pending_change(view: View, volume: ReplicatedVolume) -> str:
    """Return what the storage is yet to do, in words that follow "it cannot"; "" if nothing."""
    if volume.destroy:
        return "be destroyed"
    if not volume.created:
        return "be created"
    if volume.foreign:
        return "be taken over" if volume.left is None else ""
    if size := growing_to(view, volume):
        return f"grow to {size} MB"
    if volume.drop:
        return f"have its snapshot {volume.drop[0]} removed"
    if volume.take:
        return f"get the snapshot {volume.take[0]}"
    return (source := copied_from(view, volume)) and f"finish its copy from {source}"


def copied_from(view: View, volume: ReplicatedVolume) -> str:
    """Return the volume or the service whose data it does not have all of yet; else ""."""
    image, source = view.replicas.image_of(volume), volume.source
    if image is None or not image.has_parent:
        return ""
    return (source.volume_id or source.service) if source is not None else "its original"


def claim_of(view: View, volume: ReplicatedVolume) -> Claim | None:
    """Return its claim as it was last seen."""
    image = view.replicas.image_of(volume)
    return image.claim if image is not None else None


def mounted_epochs(pod: Pod) -> dict[str, int]:
    """Return by volume id the epochs that the last executor of the instance was launched with."""
    return contract.mounted_epochs(pod.executor or {})


def damage(view: View, volume: ReplicatedVolume) -> tuple[LastFailure, str] | None:
    """Return the last launch of its instance and the driver's words, if that found it damaged.

    This holds during the next try, until an executor has mounted the volume. If an executor has
    found that, it holds until a later task of the instance has finished, or has run for a while.
    """
    pod = view.pods.get(volume.pod) if volume.left is None else None
    for task in pod.tasks if pod is not None else ():
        told = task.failed and volume.path in task.failed.damaged_volumes
        if task.failed and told and task.failures and not _is_past(view, volume.pod, task.failed):
            return task.failed, task.failed.text
    if pod is None or any(task.state is TaskState.RUNNING for task in pod.tasks):
        return None
    known = view.evidence.volumes.get(volume.id)
    for task in pod.tasks:
        failed, error = task.failed, launch_error(task)
        if failed is None or error is None or error.fault is not Fault.DAMAGED:
            continue
        is_last = task.failures > 0 or failed.at >= task.since
        is_its = volume.id in error.text or pod.replicated == (volume.id,)
        if is_last and is_its and (known is None or known.heard <= failed.at):
            return failed, error.text
    return None


def _is_past(view: View, name: str, failed: LastFailure) -> bool:
    """Return whether a task that was launched after the failure has worked, or tells more."""
    return any(
        task.state is TaskState.FINISHED
        or (task.state is TaskState.RUNNING and view.at - task.since >= STEADY_SECONDS)
        or (task.failed is not None and task.failed.at - failed.at >= STEADY_SECONDS)
        for task in view.pods[name].tasks
        if task.launched >= failed.at
    )


def is_fenced(view: View, pod: Pod) -> bool:
    """Return whether a later launch has taken a volume from the last executor of the instance."""
    epochs = mounted_epochs(pod) if pod.replicated else {}
    seen = (each.images for each in view.replicas.storages.values() if each.images is not None)
    claims = (
        (images[id_].claim, epochs[id_]) for images in seen for id_ in epochs if id_ in images
    )
    return any(claim is not None and claim.epoch > epoch for claim, epoch in claims)
