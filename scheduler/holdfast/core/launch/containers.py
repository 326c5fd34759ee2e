"""Builds the ContainerInfo of a pod instance's executor and of its tasks.

Without an image, a pod's tasks are plain processes in the executor's container, so that container
gets all settings of the pod. With an image, each task runs in a nested container of its own. The
executor's container then has only what the tasks share, such as the network.
"""

from collections.abc import Sequence
from typing import Any

from holdfast.core.instances.limits import raised_limits
from holdfast.core.launch.ports import port_mappings
from holdfast.core.records.reservations import Port
from holdfast.mesos.operations import as_labels
from holdfast.service.external_volumes import PORTWORX, external_volume_name
from holdfast.service.model import (
    CsiSpec,
    ExternalVolumeSpec,
    HostVolumeSpec,
    IpcMode,
    NetworkSpec,
    PodSpec,
    RLimitSpec,
    SeccompSpec,
    TaskSpec,
)
from holdfast.service.model.pods import INDEX

Json = dict[str, Any]

MESOS = "MESOS"
"""The ContainerInfo.Type of Mesos' own containerizer. Holdfast does not use Docker's."""


def executor_container(
    service: str, pod: PodSpec, index: int, ports: Sequence[Port], replicated: Sequence[Json] = ()
) -> Json:
    """Return the executor's ContainerInfo. It is empty if the agent's defaults will do.

    `ports` are those of all tasks of the instance. `replicated` are the mounts of its volumes in
    Ceph. The executor monitors those, so it has them even if the tasks have an image.
    """
    # With an image, these volumes go to the tasks. Their paths need not exist on the agent.
    volumes = [] if pod.image else foreign_volumes(service, pod, index)
    seccomp = SeccompSpec() if pod.image else pod.seccomp
    ipc_mode, shm_size_mb = pod.ipc
    return _container(
        {
            "network_infos": [_network_info(pod, network, ports) for network in pod.networks],
            "volumes": [*volumes, *replicated],
            "linux_info": _linux_info(ipc_mode, shm_size_mb, seccomp),
            # Only a few rlimits are requested here. The executor sets each task's rlimits.
            "rlimit_info": _rlimit_info(raised_limits(pod)),
        }
    )


def task_container(service: str, pod: PodSpec, index: int, task: TaskSpec) -> Json | None:
    """Return the ContainerInfo of a task with an image, or None for a task without.

    Like every nested container, it joins the networks of its executor. It has cgroups of its own
    for CPUs and memory. The executor adds the sandbox with the instance's persistent volumes.
    """
    if pod.image is None:
        return None
    ipc_mode = task.ipc_mode
    # `pod.ipc` is the pair of the pod's IPC mode and the size of its /dev/shm.
    if not task.has_own_ipc and pod.ipc != (None, None):
        # Without a mode, Mesos gives an image a /dev/shm of its own, and not that of the pod.
        ipc_mode = IpcMode.SHARE_PARENT
    linux = {
        **_linux_info(ipc_mode, task.shm_size_mb, pod.seccomp),
        "share_cgroups": False,
        **({"share_pid_namespace": True} if pod.share_pid_namespace else {}),
    }
    return _container(
        {
            "mesos": {"image": {"type": "DOCKER", "docker": {"name": pod.image_reference}}},
            "volumes": foreign_volumes(service, pod, index),
            "linux_info": linux,
            "rlimit_info": _rlimit_info(pod.rlimits),
        }
    )


def foreign_volumes(service: str, pod: PodSpec, index: int) -> list[Json]:
    """Return the pod's host volumes and external volumes, each as a mesos.v1.Volume."""
    return [
        *map(_host_volume, pod.host_volumes),
        *(_external_volume(service, pod, index, volume) for volume in pod.external_volumes),
    ]


def _container(fields: Json) -> Json:
    """Return a ContainerInfo with the fields that are not empty. Without any, it is empty too."""
    present = {key: value for key, value in fields.items() if value}
    return {"type": MESOS, **present} if present else {}


def _linux_info(ipc_mode: IpcMode | None, shm_size: int | None, seccomp: SeccompSpec) -> Json:
    """Return the LinuxInfo for IPC and seccomp. `shm_size` is in MB."""
    info: Json = {}
    if ipc_mode is not None or shm_size is not None:
        # Only a private /dev/shm can have a size.
        info["ipc_mode"] = (ipc_mode or IpcMode.PRIVATE).value
    if shm_size is not None:
        info["shm_size"] = shm_size
    if seccomp.unconfined:
        info["seccomp"] = {"unconfined": True}
    elif seccomp.profile is not None:
        info["seccomp"] = {"profile_name": seccomp.profile}
    return info


def _rlimit_info(limits: Sequence[RLimitSpec]) -> Json:
    return {"rlimits": [_rlimit(limit) for limit in limits]} if limits else {}


def _rlimit(limit: RLimitSpec) -> Json:
    """Return one limit. Mesos writes RLMT_NOFILE for RLIMIT_NOFILE. No amounts means unlimited."""
    info: Json = {"type": limit.name.replace("RLIMIT_", "RLMT_", 1)}
    for key, amount in (("soft", limit.soft), ("hard", limit.hard)):
        if amount is not None:
            info[key] = amount
    return info


def _network_info(pod: PodSpec, network: NetworkSpec, ports: Sequence[Port]) -> Json:
    info: Json = {"name": network.name}
    if network.labels:
        info["labels"] = as_labels(network.labels)
    if network.maps_ports:
        info["port_mappings"] = port_mappings(pod, network, ports)
    return info


def _host_volume(volume: HostVolumeSpec) -> Json:
    return {
        "container_path": volume.container_path,
        "mode": volume.mode.value,
        "source": {"type": "HOST_PATH", "host_path": {"path": volume.host_path}},
    }


def _external_volume(service: str, pod: PodSpec, index: int, volume: ExternalVolumeSpec) -> Json:
    """Return the mesos.v1.Volume of a volume that a CSI plugin or a Docker driver provides."""
    name = external_volume_name(service, pod.type, index, volume)
    if volume.csi:
        source = _csi_source(volume, volume.csi, name, index)
    else:
        source = _docker_source(volume, name)
    return {
        "container_path": volume.container_path,
        "mode": volume.mode.value if volume.mode else "RW",
        "source": source,
    }


def _csi_source(volume: ExternalVolumeSpec, csi: CsiSpec, volume_id: str, index: int) -> Json:
    """Return the Volume.Source of an existing CSI volume. Options get the instance's index."""
    mount = {"fs_type": csi.fs_type, "mount_flags": list(csi.mount_flags)}
    existing: Json = {
        "volume_id": volume_id,
        "volume_capability": {
            "mount": {key: value for key, value in mount.items() if value},
            "access_mode": {"mode": csi.access.value},
        },
    }
    if volume.driver_options:
        existing["volume_context"] = {
            key: value.replace(INDEX, str(index)) for key, value in volume.driver_options.items()
        }
    plugin = {"plugin_name": volume.driver_name, "static_provisioning": existing}
    return {"type": "CSI_VOLUME", "csi_volume": plugin}


def _docker_source(volume: ExternalVolumeSpec, name: str) -> Json:
    """Return the Volume.Source of a volume of a Docker volume driver."""
    options = dict(volume.driver_options)
    if volume.driver_name == PORTWORX and not volume.exact:
        options["nodes"] = "LocalNode"  # as dcos-commons does: keep a replica on the agent
    docker: Json = {"driver": volume.driver_name, "name": name}
    if options:
        pairs = [{"key": key, "value": value} for key, value in options.items()]
        docker["driver_options"] = {"parameter": pairs}
    return {"type": "DOCKER_VOLUME", "docker_volume": docker}
