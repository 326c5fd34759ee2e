"""Converts a service to the JSON of dcos-commons (class ServiceSpec).

Keys that dcos-commons does not have, such as hooks, are omitted; `/v1/definitions` has everything.
"""

from typing import Any

from holdfast.api.dcos.placement_rule import placement_rule
from holdfast.core.placement.owner import role_for
from holdfast.service.model import (
    Goal,
    PodSpec,
    PortSpec,
    ResourceSetSpec,
    ServiceSpec,
    TaskSpec,
    VolumeSpec,
)

Json = dict[str, Any]


def service_spec(service: ServiceSpec) -> Json:
    """Return the service as dcos-commons would store it."""
    tasks = [task for pod in service.pods for task in pod.tasks]
    runs = not tasks or any(task.goal is Goal.RUNNING for task in tasks)
    policy = next((pod.replacement for pod in service.pods if pod.replacement), None)
    return {
        "name": service.name,
        "role": service.role,
        "principal": service.principal,
        "user": service.user,
        "goal": "RUNNING" if runs else "FINISH",
        "region": service.region,
        "web-url": service.web_url,
        "zookeeper": service.zookeeper,
        "replacement-failure-policy": None
        if policy is None
        else {
            "permanent-failure-timeout-secs": policy.timeout,
            "min-replace-delay-Secs": policy.delay,
        },
        "pod-specs": [_pod(service, pod) for pod in service.pods],
    }


def _pod(service: ServiceSpec, pod: PodSpec) -> Json:
    owner = _owner(service, pod)
    return {
        "type": pod.type,
        "count": pod.count,
        "allow-decommission": pod.allow_decommission,
        "image": pod.image,
        "networks": [
            {
                "network-name": network.name,
                "port-mappings": {
                    str(host): inside
                    for host, inside in zip(
                        network.host_ports, network.container_ports, strict=True
                    )
                },
                "network-labels": dict(network.labels),
            }
            for network in pod.networks
        ],
        "rlimits": [{"name": r.name, "soft": r.soft, "hard": r.hard} for r in pod.rlimits],
        "uris": list(pod.uris),
        "user": service.user,
        "task-specs": [_task(service, pod, task) for task in pod.tasks],
        "placement-rule": placement_rule(pod.type, pod.placement),
        "volumes": [_volume(volume, owner) for volume in pod.shared_volumes],
        "pre-reserved-role": pod.pre_reserved_role,
        "secrets": [
            {"secret": secret.secret, "env-key": secret.env_key, "file": secret.file}
            for secret in pod.secrets
        ],
        "share-pid-namespace": pod.share_pid_namespace,
        "host-volumes": [
            {
                "host-path": volume.host_path,
                "container-path": volume.container_path,
                "mode": volume.mode.value,
            }
            for volume in pod.host_volumes
        ],
        "external-volumes": [
            {
                "type": "DOCKER" if volume.csi is None else "CSI",
                "container-path": volume.container_path,
                "driver-name": volume.driver_name,
                "driver-options": dict(volume.driver_options),
                "volume-name": volume.volume_name,
                "volume-mode": volume.mode and volume.mode.value,
            }
            for volume in pod.external_volumes
        ],
        "seccomp-unconfined": pod.seccomp.unconfined,
        "seccomp-profile-name": pod.seccomp.profile,
        "ipc-mode": pod.ipc_mode and pod.ipc_mode.value,
        "shm-size": pod.shm_size_mb,
    }


def _task(service: ServiceSpec, pod: PodSpec, task: TaskSpec) -> Json:
    health, ready, found = task.health_check, task.readiness_check, task.discovery
    return {
        "name": task.name,
        "goal": task.goal.value,
        "essential": task.essential,
        "resource-set": _resource_set(service, pod, pod.resources(task)),
        "command-spec": {"value": task.command_line, "environment": dict(task.env)},
        "task-labels": dict(task.labels),
        "health-check-spec": health
        and {
            "command": health.cmd,
            "max-consecutive-failures": health.max_consecutive_failures,
            "delay": health.delay,
            "interval": health.interval,
            "timeout": health.timeout,
            "grace-period": health.grace_period,
            "gracePeriod": health.grace_period,
        },
        "readiness-check-spec": ready
        and {
            "command": ready.cmd,
            "delay": ready.delay,
            "interval": ready.interval,
            "timeout": ready.timeout,
        },
        "config-files": [
            {"name": file.name, "relative-path": file.dest, "template-content": file.content}
            for file in task.configs
        ],
        "discovery-spec": found and {"prefix": found.prefix, "visibility": found.visibility.value},
        "kill-grace-period": task.kill_grace_period,
        "transport-encryption": [
            {"name": each.name, "type": each.type.value} for each in task.transport_encryption
        ],
        "ipc-mode": task.ipc_mode and task.ipc_mode.value,
        "shm-size": task.shm_size_mb,
    }


def _resource_set(service: ServiceSpec, pod: PodSpec, resources: ResourceSetSpec) -> Json:
    owner = _owner(service, pod)
    amounts = (("cpus", resources.cpus), ("mem", resources.memory_mb), ("gpus", resources.gpus))
    limits = resources.limits
    return {
        "id": resources.id,
        "resource-specifications": [
            *(
                {"@type": "DefaultResourceSpec", "name": name, "value": _scalar(amount), **owner}
                for name, amount in amounts
                if amount
            ),
            *(_port(pod, port, owner) for port in resources.ports),
        ],
        "volume-specifications": [_volume(volume, owner) for volume in resources.volumes],
        "resource-limits": {
            "cpus": None if limits.cpus is None else str(limits.cpus),
            "memory": None if limits.memory_mb is None else str(limits.memory_mb),
        },
        **owner,
    }


def _port(pod: PodSpec, port: PortSpec, owner: Json) -> Json:
    value = {"type": "RANGES", "ranges": {"range": [{"begin": port.port, "end": port.port}]}}
    vip = port.vip
    return {
        "@type": "NamedVIPSpec" if vip else "PortSpec",
        "name": "ports",
        "value": value,
        **owner,
        "env-key": port.env_key,
        "port-name": port.name,
        "visibility": "EXTERNAL" if port.advertise else "CLUSTER",
        "network-names": [network.name for network in pod.networks],
        "ranges": [{"begin": each.begin, "end": each.end} for each in port.ranges],
        **(
            {"protocol": port.protocols[0], "vip-name": vip.prefix, "vip-port": vip.port}
            if vip
            else {}
        ),
    }


def _volume(volume: VolumeSpec, owner: Json) -> Json:
    return {
        "@type": "DefaultVolumeSpec",
        "type": volume.kind.value,
        "container-path": volume.path,
        "profiles": list(volume.profiles),
        "name": "disk",
        "value": _scalar(volume.size_mb),
        **owner,
    }


def _scalar(amount: float) -> Json:
    return {"type": "SCALAR", "scalar": {"value": amount}}


def _owner(service: ServiceSpec, pod: PodSpec) -> Json:
    """Return the owner of a reserved resource."""
    return {
        "role": role_for(service, pod.pre_reserved_role),
        "pre-reserved-role": pod.pre_reserved_role,
        "principal": service.principal,
    }
