"""Adjusts a pod's definition to the kind of volumes that an existing instance really has.

A volume is either local, which is a Mesos persistent volume on one agent, or replicated, which is
an image in Ceph. A replicated volume has a storage class, which names a Ceph pool. An update of
svc.yml may ask for another kind or class. An existing instance still keeps its volumes, until an
operator converts them with a move. So the instance must be launched and compared with a definition
that describes its present volumes.

Example: svc.yml changes `data` from local to replicated, and `db-0` still has its local volume.
Then `with_present_volume_kind` returns the new definition, but with `data` as a local volume.

In all functions, `replicas` has the records of the service's replicated volumes. `spec.volumes` and
`reservation.volumes` have only local volumes.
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
    # A volume has no record, for example just after lost records were rebuilt from Mesos. The
    # ExecutorInfo of the last launch still shows its class.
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
    # The instance has replicated volumes, so local volumes in `spec` become replicated. Each gets
    # the class that the instance has at that path. A new path gets the instance's first class by
    # name.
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

    It has the instance's kind of volumes, and the sizes to which the volumes were resized without a
    change of svc.yml. `ledger` has the service's records, and the target: the version of svc.yml
    that the service should run.
    """
    pod = ledger.pods.get(name)
    if pod is not None and spec.volumes and _awaits_conversion_to_replicated(ledger, pod):
        # The target asks for replicated volumes, so `spec` is an older definition. For the target,
        # this function describes the local volumes as the instance really has them. It does the
        # same for `spec`, so that the two results do not differ only in that description.
        spec = _with_local_volumes_of(spec, pod)
    return ledger.with_requested_sizes(with_present_volume_kind(spec, pod, ledger.replicas), name)


def _awaits_conversion_to_replicated(ledger: Ledger, pod: Pod) -> bool:
    """Return whether the instance has local volumes, while the target asks for replicated ones."""
    # `storages` is empty if the scheduler observes no storage class for this service.
    if not ledger.replicas.storages or not has_local_volumes(pod):
        return False
    return any(spec.type == pod.type and spec.replicated_volumes for spec in ledger.service.pods)
