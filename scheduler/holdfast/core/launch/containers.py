"""Builds the ContainerInfo of a pod instance's executor and tasks.

The tasks of a pod without an image are processes in the container of its executor, so that the
executor's is theirs. With an image each task has a container of its own inside that one.
"""

from collections.abc import Sequence
from typing import Any

from holdfast.core.instances.limits import raised_limits
from holdfast.core.launch.ports import port_mappings
from holdfast.core.records.pods import Port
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
"""The containerizer that is meant, not Docker's (ContainerInfo.Type)."""


def executor_container(
    service: str, pod: PodSpec, index: int, ports: Sequence[Port], replicated: Sequence[Json] = ()
) -> Json:
    """ContainerInfo of the executor; empty when the agent's own surroundings will do.

    `ports` are those of all tasks of the instance. The executor watches its `replicated` volumes,
    so it has them also under an image.
    """
    info: Json = {
        "network_infos": [_network(pod, network, ports) for network in pod.networks],
        # What is under an image is the tasks' to see: their paths need not exist on the agent.
        "volumes": [*([] if pod.image else foreign_volumes(service, pod, index)), *replicated],
        "linux_info": _linux_info(*pod.ipc, SeccompSpec() if pod.image else pod.seccomp),
        "rlimit_info": _rlimit_info(raised_limits(pod)),
    }
    return _container(info)


def task_container(service: str, pod: PodSpec, index: int, task: TaskSpec) -> Json | None:
    """ContainerInfo of a task with an image; None without, when it is a process of the executor.

    It joins the networks of its executor, as every nested container does, and has the cpus and
    memory of its own. The executor adds the sandbox with the instance's volumes.
    """
    if pod.image is None:
        return None
    ipc_mode = task.ipc_mode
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
    """Return the host's paths and the external volumes, as mesos.v1.Volume."""
    return [
        *map(_host_volume, pod.host_volumes),
        *(_external_volume(service, pod, index, volume) for volume in pod.external_volumes),
    ]


def _container(parts: Json) -> Json:
    given = {key: part for key, part in parts.items() if part}
    return {"type": MESOS, **given} if given else {}


def _linux_info(ipc_mode: IpcMode | None, shm_size: int | None, seccomp: SeccompSpec) -> Json:
    info: Json = {}
    if ipc_mode is not None or shm_size is not None:
        # A /dev/shm of a size of its own is one of its own.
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
    """Mesos says RLMT_NOFILE for RLIMIT_NOFILE; without soft and hard there is no limit."""
    info: Json = {"type": limit.name.replace("RLIMIT_", "RLMT_", 1)}
    for key, amount in (("soft", limit.soft), ("hard", limit.hard)):
        if amount is not None:
            info[key] = amount
    return info


def _network(pod: PodSpec, network: NetworkSpec, ports: Sequence[Port]) -> Json:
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
    name = external_volume_name(service, pod.type, index, volume)
    return {
        "container_path": volume.container_path,
        "mode": volume.mode.value if volume.mode else "RW",
        "source": _of_plugin(volume, volume.csi, name, index)
        if volume.csi
        else _of_driver(volume, name),
    }


def _of_plugin(volume: ExternalVolumeSpec, csi: CsiSpec, id_: str, index: int) -> Json:
    mount = {"fs_type": csi.fs_type, "mount_flags": list(csi.mount_flags)}
    existing: Json = {
        "volume_id": id_,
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


def _of_driver(volume: ExternalVolumeSpec, name: str) -> Json:
    options = dict(volume.driver_options)
    if volume.driver_name == PORTWORX and not volume.exact:
        options["nodes"] = "LocalNode"
    docker: Json = {"driver": volume.driver_name, "name": name}
    if options:
        pairs = [{"key": key, "value": value} for key, value in options.items()]
        docker["driver_options"] = {"parameter": pairs}
    return {"type": "DOCKER_VOLUME", "docker_volume": docker}
