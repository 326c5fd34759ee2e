"""Builds the TaskInfo messages that launch the tasks of a pod instance.

A TaskInfo has what Mesos and other tools read: resources, checks, labels and discovery. What only
Holdfast's executor reads is in its field `data`, which `task_data.py` builds.
"""

import hashlib
from collections.abc import Iterator, Mapping

from holdfast.agent.backup.rules.work import Mode
from holdfast.core.launch.backup import CLEAN_UP_SECONDS
from holdfast.core.launch.complete import encode_task_data
from holdfast.core.launch.inputs import NANOSECONDS, Launch, LaunchSettings
from holdfast.core.launch.paused import as_paused
from holdfast.core.launch.task_data import restored_backup, task_data
from holdfast.core.placement.difference import Json
from holdfast.core.records.backup_turns import mode_of
from holdfast.core.records.half_restored import RESTORE_LABEL
from holdfast.core.records.packed_executor import unpack_executor
from holdfast.core.records.pin_label import PIN_LABEL, pin_label
from holdfast.core.records.replicated import REPLICATED_LABEL
from holdfast.core.records.task_records import Task
from holdfast.mesos.operations import as_labels
from holdfast.service.model import (
    UNLIMITED,
    HealthCheckSpec,
    LimitsSpec,
    PodSpec,
    PortSpec,
    ReadinessCheckSpec,
    TaskSpec,
)
from holdfast.service.task_env import discovered_name
from holdfast_executor.contract.launch import TaskLaunch

INFINITE = "Infinity"
"""How protobuf's JSON mapping writes an infinite number, for which JSON has no literal."""


def task_infos(launch: Launch, settings: LaunchSettings) -> list[Json]:
    """Return the TaskInfo messages of a LAUNCH. All have the instance's ExecutorInfo."""
    return [
        {**info, "data": encode_task_data(data)}
        for info, data in task_infos_with_data(launch, settings)
    ]


def task_infos_with_data(
    launch: Launch, settings: LaunchSettings
) -> Iterator[tuple[Json, TaskLaunch]]:
    """Yield for each task its TaskInfo without the field `data`, and the content of that field."""
    executor = unpack_executor(launch.pod.executor)  # the ExecutorInfo as a dictionary
    records = {task.name: task for task in launch.pod.tasks}
    for spec in launch.tasks:
        if spec.name in launch.paused:
            spec = as_paused(spec, settings.pause_command)
        task = records[spec.name]
        ports = launch.reservation.task_ports(spec.name)
        yield (
            _task_info(launch, spec, task, ports, executor),
            task_data(launch, spec, task, ports, settings),
        )


def _task_info(
    launch: Launch, spec: TaskSpec, task: Task, ports: Mapping[str, int], executor: Json
) -> Json:
    """Return the TaskInfo of the task with the definition `spec` and the record `task`."""
    resources = launch.spec.resources(spec)
    grace = spec.kill_grace_period
    if spec.backup is not None and mode_of(launch.pod, task, spec.backup) is Mode.VERIFY:
        grace = max(grace, CLEAN_UP_SECONDS)  # a test restore must delete its copy
    info: Json = {
        "name": f"{launch.spec.type}-{launch.pod.index}-{spec.name}",
        "task_id": {"value": task.id},
        "agent_id": {"value": launch.reservation.agent_id},
        "resources": launch.reserved_resources.portion(
            resources.cpus,
            resources.memory_mb,
            resources.gpus,
            launch.reservation.host_ports & set(ports.values()),
        ),
        "executor": executor,
        "kill_policy": {"grace_period": {"nanoseconds": grace * NANOSECONDS}},
        "labels": as_labels({**_labels_from_definition(spec), **_scheduler_labels(launch, task)}),
    }
    limits = _limits(resources.limits)
    if limits:
        info["limits"] = limits
    if resources.ports or spec.discovery:
        info["discovery"] = discovery(launch.spec, launch.pod.index, spec, ports, task.id)
    if spec.health_check:
        info["health_check"] = _health_check(spec.health_check)
    if spec.readiness_check:
        info["check"] = _readiness_check(spec.readiness_check)
    return info


def _limits(limits: LimitsSpec) -> Json:
    """Return TaskInfo.limits for the `resource-limits` of svc.yml. Mesos knows it from 1.10 on."""
    amounts = {"cpus": limits.cpus, "mem": limits.memory_mb}
    return {
        name: {"value": INFINITE if amount == UNLIMITED else amount}
        for name, amount in amounts.items()
        if amount is not None
    }


def _labels_from_definition(spec: TaskSpec) -> dict[str, str]:
    """Return the task's labels in svc.yml, except PIN_LABEL.

    That label has what the scheduler has read of the pod's image in its registry. A rebuild of the
    records trusts it, so only the scheduler may set it.
    """
    return {key: value for key, value in spec.labels.items() if key != PIN_LABEL}


def _scheduler_labels(launch: Launch, task: Task) -> dict[str, str]:
    """Return the labels that dcos-commons gives every task, and those for a rebuild.

    If the scheduler's records are lost, they are rebuilt from the tasks in Mesos. So the labels
    also have those facts of the record that Mesos has nowhere else.
    """
    reservation = launch.reservation
    # The tasks that have ended after reaching their goal, such as finished one-off tasks.
    finished_tasks = (
        other.name for other in launch.pod.tasks if other.goal_reached_under and other.dead
    )
    certificate = (
        f"{task.certificates.ends:.0f} {task.certificates.signer}" if task.certificates else ""
    )
    optional = {
        "offer_region": reservation.region,
        "offer_zone": reservation.zone,
        "done": ",".join(finished_tasks),
        "run": task.plan_run,  # the execution of a plan that launches it, such as `backup-daily/3`
        RESTORE_LABEL: restored_backup(launch, task.name),
        REPLICATED_LABEL: "true" if launch.pod.replicated_volume_ids else "",
        PIN_LABEL: pin_label(launch.spec),
        "paused": "true" if task.paused else "",
        "certificate": certificate,
    }
    attributes = (
        f"{name}:{value}" for name, values in reservation.attributes.items() for value in values
    )
    return {
        "service": launch.service.name,
        "pod": launch.pod.name,
        "target_configuration": task.config_id,
        "pod_configuration": launch.identity,  # a digest of the pod's definition
        "task_type": launch.spec.type,
        "index": str(launch.pod.index),
        "offer_hostname": reservation.hostname,
        "offer_attributes": ";".join(attributes),
        **{key: value for key, value in optional.items() if value},
    }


def _health_check(check: HealthCheckSpec) -> Json:
    return {
        "type": "COMMAND",
        "command": {"shell": True, "value": check.cmd},
        "delay_seconds": check.delay,
        "interval_seconds": check.interval,
        "timeout_seconds": check.timeout,
        "grace_period_seconds": check.grace_period,
        "consecutive_failures": check.max_consecutive_failures,
    }


def _readiness_check(check: ReadinessCheckSpec) -> Json:
    return {
        "type": "COMMAND",
        "command": {"command": {"shell": True, "value": check.cmd}},
        "delay_seconds": check.delay,
        "interval_seconds": check.interval,
        "timeout_seconds": check.timeout,
    }


def discovery(
    pod: PodSpec, index: int, task: TaskSpec, ports: Mapping[str, int], task_id: str
) -> Json:
    """Return the DiscoveryInfo of a task. `ports` has its port numbers by name."""
    name = discovered_name(pod, index, task)
    visibility = task.discovery.visibility.value if task.discovery else "CLUSTER"
    port_messages = [
        {**_port(pod, port, ports[port.name], task_id), "protocol": protocol}
        for port in pod.resources(task).ports
        for protocol in port.protocols
    ]
    return {"visibility": visibility, "name": name, "ports": {"ports": port_messages}}


def _port(pod: PodSpec, port: PortSpec, number: int, task_id: str) -> Json:
    """Return one port of a DiscoveryInfo, with the labels that ask DC/OS for a virtual IP."""
    message: Json = {
        "number": number,
        "name": port.name,
        "visibility": "EXTERNAL" if port.advertise else "CLUSTER",
    }
    if port.vip:
        # DC/OS accepts any key that starts with VIP_. The rest must differ between ports, so it is
        # a digest in the form of a UUID.
        digest = hashlib.sha256(f"{task_id} {port.name}".encode()).hexdigest()
        uuid_groups = (digest[:8], digest[8:12], digest[12:16], digest[16:20], digest[20:32])
        labels = {f"VIP_{'-'.join(uuid_groups)}": f"{port.vip.prefix}:{port.vip.port}"}
        if pod.networks:
            labels["network-scope"] = "host" if pod.uses_host_ports else "container"
        message["labels"] = as_labels(labels)
    return message
