"""Adjusts a pod's definition to the kind of volumes that an existing instance really has.

A volume is either local, which is a Mesos persistent volume on one agent, or replicated, which is
an image in Ceph. A replicated volume has a storage class, which names a Ceph pool. An update of
svc.yml may ask for another kind or class. An existing instance still keeps its volumes, until an
operator converts them with a move. So the instance must be launched and compared with a definition
that describes its present volumes.

`replicas` is always the snapshot of the service's replicated volumes.
"""

from dataclasses import replace

from holdfast.core.records.ledger import Ledger
from holdfast.core.records.pods import Pod
from holdfast.core.records.replicated import Replicas
from holdfast.service.model import PodSpec
from holdfast.service.volume_kinds import LOCAL, as_local, as_replicated
from holdfast_executor.contract.encryption import volume_path
from holdfast_executor.contract.replicated import replicated_mounts


def has_local_volumes(pod: Pod | None) -> bool:
    """Return whether the instance has a record, and has local volumes."""
    return pod is not None and pod.reservation is not None and bool(pod.reservation.volumes)


def storage_classes_of(pod: Pod, replicas: Replicas) -> dict[str, str]:
    """Return by path the storage class of each volume of the instance; LOCAL for a local volume."""
    if pod.reservation is not None and pod.reservation.volumes:
        return {volume.path: LOCAL for volume in pod.reservation.volumes}
    recorded = [
        replicas.volumes[id_] for id_ in pod.replicated_volume_ids if id_ in replicas.volumes
    ]
    storage_by_path = {volume.path: volume.storage for volume in recorded}
    if len(recorded) == len(pod.replicated_volume_ids):
        return storage_by_path
    # A volume has no record, as just after `--rebuild`. The last launch still shows its class.
    return {**_storages_of_last_executor(pod), **storage_by_path}


def _storages_of_last_executor(pod: Pod) -> dict[str, str]:
    """Return by path the storage classes that the volume driver got in the last ExecutorInfo."""
    storage_by_path = {}
    for mount in replicated_mounts(pod.executor or {}):
        for option in mount["source"]["docker_volume"]["driver_options"]["parameter"]:
            if option["key"] == "storage":
                storage_by_path[volume_path(mount["container_path"])] = option["value"]
    return storage_by_path


def needs_conversion(spec: PodSpec, pod: Pod, replicas: Replicas) -> bool:
    """Return whether a volume of the instance has another kind or class than `spec` asks for."""
    if not pod.replicated_volume_ids:
        return bool(spec.replicated_volumes) and has_local_volumes(pod)
    storage_by_path = storage_classes_of(pod, replicas)
    if spec.volumes:  # `spec` asks for local volumes
        return True
    for wanted in spec.replicated_volumes:
        if wanted.path in storage_by_path and storage_by_path[wanted.path] != wanted.storage:
            return True
    return False


def with_present_volume_kind(spec: PodSpec, pod: Pod | None, replicas: Replicas) -> PodSpec:
    """Return `spec` with the kind of volumes, and the storage classes, that the instance has."""
    if pod is None or not needs_conversion(spec, pod, replicas):
        return spec
    if not pod.replicated_volume_ids:
        return _with_local_volumes_of(spec, pod)
    storage_by_path = storage_classes_of(pod, replicas)
    # Local volumes in `spec` become replicated. A path that the instance lacks gets this class.
    default_storage = min(storage_by_path.values(), default="")
    spec = as_replicated(spec, default_storage)
    volumes = tuple(
        replace(volume, storage=storage_by_path.get(volume.path, volume.storage))
        for volume in spec.replicated_volumes
    )
    return replace(spec, replicated_volumes=volumes)


def _with_local_volumes_of(spec: PodSpec, pod: Pod) -> PodSpec:
    """Return `spec` with only local volumes, modelled on those that the instance has."""
    assert pod.reservation is not None
    return as_local(spec, (volume.spec for volume in pod.reservation.volumes))


def spec_for_instance(ledger: Ledger, spec: PodSpec, name: str) -> PodSpec:
    """Return the definition with which the instance `name` really starts under `spec`.

    It has the instance's kind of volumes, and the sizes that were requested beyond svc.yml.
    `ledger` has the service's records.
    """
    pod = ledger.pods.get(name)
    if pod is not None and spec.volumes and _awaits_conversion_to_replicated(ledger, pod):
        # `spec` is an older definition with local volumes. The target definition is modelled on
        # the instance's volumes, so `spec` must be too. Otherwise the two would seem to differ.
        spec = _with_local_volumes_of(spec, pod)
    return ledger.with_requested_sizes(with_present_volume_kind(spec, pod, ledger.replicas), name)


def _awaits_conversion_to_replicated(ledger: Ledger, pod: Pod) -> bool:
    """Return whether the instance has local volumes, while the target asks for replicated ones."""
    if not ledger.replicas.storages or not has_local_volumes(pod):
        return False
    return any(spec.type == pod.type and spec.replicated_volumes for spec in ledger.service.pods)
