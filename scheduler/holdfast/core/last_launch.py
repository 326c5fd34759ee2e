"""Rebuilds the TaskInfo and TaskStatus of a task's last launch from the records, for the API.

dcos-commons stores both messages, and its clients expect them in the details of a pod. Holdfast
stores only smaller records, so it builds the messages again when a client asks.

The result imitates dcos-commons, and is not exactly the message that was sent. A real task of
Holdfast has its shell command in `data`, for Holdfast's executor. Here the task has a `command`.
"""

from collections.abc import Mapping
from dataclasses import replace
from typing import Any

from holdfast.core.launch.inputs import Launch
from holdfast.core.launch.task_info import task_infos_with_data
from holdfast.core.placement.difference import ReservedResources
from holdfast.core.records.pods import Pod
from holdfast.core.records.reservations import Port, Reservation
from holdfast.core.records.task_records import Task
from holdfast.core.view import View
from holdfast.mesos.messages import NEW_KEY, RESOURCE_ID
from holdfast.service.changes import running_part
from holdfast.service.encode import pod_config_id
from holdfast.service.redact import NOT_SHOWN, redacted, shown_pairs

Json = dict[str, Any]

_PEERS_VARIABLE = "POD_PEERS"
"""The variable with the addresses of the other pods. Its value at the launch is not recorded, so
the rebuilt environment leaves it out."""


def task_info(view: View, pod: Pod, reservation: Reservation, task: Task) -> Json:
    """Return the TaskInfo of the task's last launch on the pod's reservation.

    The values of variables that seem secret, and of a plan's parameters, are hidden.
    """
    # Use the version of svc.yml that the task was launched with, or else the current one.
    service = view.configs.get(task.config_id, view.service)
    pod_spec = service.pod(pod.type)
    task_spec = pod_spec.task(task.name)

    # A task that ended before an update may have had ports that the reservation no longer has.
    # Only the task's old svc.yml still lists them.
    reserved_ports = reservation.task_ports(task.name)
    released_ports = (
        Port(task.name, port.name, port.port)
        for port in pod_spec.resources(task_spec).ports
        if port.name not in reserved_ports
    )
    reservation_at_launch = replace(reservation, ports=(*reservation.ports, *released_ports))

    # Give the code of a real launch the same inputs again. `identity` is a hash of the pod's
    # definition, and `peers` is the value of `_PEERS_VARIABLE`.
    launch = Launch(
        service=service,
        spec=pod_spec,
        identity=pod_config_id(running_part(pod_spec)),
        pod=replace(pod, reservation=reservation_at_launch),
        tasks=(task_spec,),
        reserved_resources=_resource_templates(pod),
        peers="",
        parameters=dict.fromkeys(_plan_parameters(view, task), NOT_SHOWN),
        paused=frozenset({task.name} if task.paused else ()),
    )
    # The launch has one task, so there is one pair of a TaskInfo and the data for the executor.
    ((info, executor_data),) = task_infos_with_data(launch, view.launch_settings)

    environment = {
        name: value for name, value in executor_data.environment.items() if name != _PEERS_VARIABLE
    }
    variables = [{"name": name, "value": value} for name, value in shown_pairs(environment).items()]
    command = {
        "shell": bool(executor_data.command),
        "value": executor_data.command or task_spec.command_line,
        "environment": {"variables": variables},
        "user": service.user,
    }
    rebuilt_info = {**info, "command": command}
    if executor_data.container:
        rebuilt_info["container"] = executor_data.container
    return rebuilt_info


def _plan_parameters(view: View, task: Task) -> Mapping[str, str]:
    """Return the parameters of the plan's run that launched the task.

    Only the latest run of a plan is recorded, so the result is empty after a later run.
    """
    # A plan's *overrides* are its stored state, with the id and the parameters of its latest run.
    for overrides in view.plan_overrides.values():
        if task.plan_run == overrides.run_id:
            return overrides.parameters
    return {}


def _resource_templates(pod: Pod) -> ReservedResources:
    """Return Resource messages with the roles and labels of the pod's reservation.

    They are copied from the stored ExecutorInfo. An executor has no ports and no GPUs, so the
    messages for these are derived from the message for its CPUs.
    """
    executor_resources: list[Json] = (pod.executor or {}).get("resources", [])
    by_name = {
        resource["name"]: resource for resource in executor_resources if "disk" not in resource
    }
    cpus = by_name.get("cpus", {})
    template = {key: value for key, value in cpus.items() if key != "scalar"}
    return ReservedResources(
        cpus=cpus,
        mem=by_name.get("mem", {}),
        gpus={**template, "name": "gpus"} if template else None,
        ports={**template, "name": "ports", "type": "RANGES"} if template else None,
        volumes=(),
    )


def task_status(pod: Pod, task: Task) -> Json:
    """Return the task's last TaskStatus: the recorded state, and the other stored fields."""
    status: Json = {
        "task_id": {"value": task.id},
        "state": task.state.value,
        "message": task.message.text,
        "timestamp": task.since,
        "executor_id": {"value": pod.executor_id},
    }
    if pod.reservation:
        status["agent_id"] = {"value": pod.reservation.agent_id}
    status.update(task.status_details)
    return status


def in_dcos_commons_format(message: Json) -> Json:
    """Return a Mesos message in the format of dcos-commons, without values that seem secret.

    That format is the JSON of Mesos' older API, with keys such as `slaveId` for `agent_id`.
    """
    converted: Json = _with_old_keys(redacted(message))
    return converted


def _with_old_keys(value: Any) -> Any:
    """Return a JSON value in which all keys, at any depth, have their names of the older API."""
    if isinstance(value, list | tuple):
        return [_with_old_keys(item) for item in value]
    if not isinstance(value, dict):
        return value
    if value.get("key") == NEW_KEY:
        # This is the label with a reservation's id. Clients of dcos-commons know only its old key.
        return {**value, "key": RESOURCE_ID}
    return {_old_key(key): _with_old_keys(item) for key, item in value.items()}


def _old_key(key: str) -> str:
    """Return the key in camel case, with `slave` for `agent`."""
    first, *others = key.replace("agent", "slave").split("_")
    return first + "".join(map(str.capitalize, others))
