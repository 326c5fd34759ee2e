"""Rebuilds the TaskInfo of a task's last launch from the records.

As dcos-commons launches tasks: with their command, where ours have data for the executor.
"""

import json
from dataclasses import replace
from typing import Any

from holdfast.core.launch.task_info import Launch, described
from holdfast.core.placement.difference import ReservedResources
from holdfast.core.records.overrides import PlanOverrides
from holdfast.core.records.pods import Pod, Port, Reservation, Task
from holdfast.core.view import View
from holdfast.mesos.messages import NEW_KEY, RESOURCE_ID
from holdfast.service.changes import running_part
from holdfast.service.encode import pod_config_id
from holdfast.service.redact import NOT_SHOWN, redacted, shown_pairs

Json = dict[str, Any]

_OF_OTHERS = "POD_PEERS"
"""The variable that says where the others were at that time, which nobody remembers."""


def task_info(view: View, pod: Pod, held: Reservation, task: Task) -> Json:
    """Return the TaskInfo of a task that was launched on what the instance holds.

    Variables that look secret, and parameters of plans, are left out.
    """
    service = view.configs.get(task.config_id, view.service)
    spec = service.pod(pod.type)
    parameters = _orders(view, task).parameters
    ports = held.task_ports(task.name)
    # What ended before an update may have had others, of which only svc.yml tells.
    former = (
        Port(task.name, port.name, port.port)
        for port in spec.resources(spec.task(task.name)).ports
        if port.name not in ports
    )
    launch = Launch(
        service=service,
        spec=spec,
        identity=pod_config_id(running_part(spec)),
        pod=replace(pod, reservation=replace(held, ports=(*held.ports, *former))),
        tasks=(spec.task(task.name),),
        holding=_holding(pod),
        peers="",
        parameters=dict.fromkeys(parameters, NOT_SHOWN),
        paused=frozenset({task.name} if task.paused else ()),
    )
    ((info, data),) = described(launch, view.settings)
    variables = shown_pairs({n: v for n, v in data.environment.items() if n != _OF_OTHERS})
    command = {
        "shell": bool(data.command),
        "value": data.command or spec.task(task.name).command_line,
        "environment": {"variables": [{"name": n, "value": v} for n, v in variables.items()]},
        "user": service.user,
    }
    return {**info, "command": command, **({"container": data.container} if data.container else {})}


def _orders(view: View, task: Task) -> PlanOverrides:
    """Return the orders on the run of a plan that launched the task; none if there was another
    since."""
    found = (orders for orders in view.orders.values() if task.run == orders.run_id)
    return next(found, PlanOverrides(""))


def _holding(pod: Pod) -> ReservedResources:
    """Return what the instance is launched on: its executor has a part of each kind but ports and
    GPUs."""
    parts: list[Json] = (pod.executor or {}).get("resources", [])
    scalars = {part["name"]: part for part in parts if "disk" not in part}
    cpus = scalars.get("cpus", {})
    bare = {key: value for key, value in cpus.items() if key != "scalar"}
    return ReservedResources(
        cpus=cpus,
        mem=scalars.get("mem", {}),
        gpus={**bare, "name": "gpus"} if bare else None,
        ports={**bare, "name": "ports", "type": "RANGES"} if bare else None,
        volumes=(),
    )


def shown_message(message: Json) -> Json:
    """A message as dcos-commons shows it, without what looks secret.

    It is in the JSON of Mesos' older API: `slaveId`, not `agent_id`. Its clients find the id of a
    reservation under RESOURCE_ID.
    """
    shown: Json = _renamed(redacted(message))
    return shown


def _renamed(message: Any) -> Any:
    if isinstance(message, list | tuple):
        return [_renamed(each) for each in message]
    if not isinstance(message, dict):
        return message
    if message.get("key") == NEW_KEY:
        return {**message, "key": RESOURCE_ID}
    return {_camel(key): _renamed(value) for key, value in message.items()}


def _camel(key: str) -> str:
    first, *others = key.replace("agent", "slave").split("_")
    return first + "".join(map(str.capitalize, others))


def task_status(pod: Pod, task: Task) -> Json:
    """Return the last TaskStatus of the task."""
    agent = {"agent_id": {"value": pod.reservation.agent_id}} if pod.reservation else {}
    return {
        "task_id": {"value": task.id},
        "state": task.state.value,
        "message": task.message.text,
        "timestamp": task.since,
        "executor_id": {"value": pod.executor_id},
        **agent,
        **json.loads(task.last_status or "{}"),
    }
