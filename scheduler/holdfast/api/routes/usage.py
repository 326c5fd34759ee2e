"""Route for what pod instances use of what they reserve."""

import asyncio
from collections.abc import Mapping
from typing import Annotated, TypedDict

from fastapi import Response

from holdfast.api.answers import Example, as_json, new_router, ok
from holdfast.api.context import Current
from holdfast.api.routes import pod_bodies
from holdfast.api.routes.volume_bodies import InodesBody, inodes_body, used_as_of
from holdfast.api.server.paging import (
    Instances,
)
from holdfast.core.instances.volumes import volumes_of
from holdfast.core.records.pods import Pod
from holdfast.core.records.reservations import Reservation
from holdfast.core.view import View
from holdfast.mesos.agents import Usage

router = new_router("pods")


class AmountBody(TypedDict):
    """cpus, or megabytes; `used` is null when nothing is known of it."""

    used: Annotated[float | None, Example(0.25)]
    reserved: Annotated[float, Example(1.1)]


class VolumeUsageBody(TypedDict):
    """In megabytes; `used` is null until the volume was measured. `inodes` are those of its file
    system. If `used` is outdated, `used_as_of` is when it was measured, in seconds since the epoch.
    """

    id: Annotated[str, Example("e19fd42d8f5b49b0")]
    path: Annotated[str, Example("data")]
    used: Annotated[float | None, Example(12.5)]
    used_as_of: Annotated[float | None, Example(1700000000.0)]
    size: Annotated[float, Example(512.0)]
    inodes: InodesBody | None


class UsageBody(TypedDict):
    """What a pod instance uses of what it reserves; `reason` is why that is not known."""

    name: Annotated[str, Example("hello-0")]
    agent: Annotated[str, Example("10.0.0.7")]
    cpus: AmountBody
    memory: Annotated[AmountBody, Example({"used": 412.5, "reserved": 1056.0})]
    volumes: list[VolumeUsageBody]
    reason: Annotated[str | None, Example("")]


class UsagesBody(TypedDict):
    service: Annotated[str, Example("hello-world")]
    pods: list[UsageBody]


NOTHING = Usage(None, None, {})


@router.get("/usage", responses={200: ok(UsagesBody)})
async def show_usage(context: Current, instance: Instances = None) -> Response:
    """What each pod instance uses now of what it reserves, as its agent measures it.

    The answer takes a second, over which the use of cpus is measured. Everybody who asks within
    a few seconds gets the same measurement.
    """
    view = context.view
    names = dict.fromkeys(instance) if instance else pod_bodies.instance_names(view)
    known = [view.pods[name] for name in names if name in view.pods]
    placed = [(pod, pod.reservation) for pod in known if pod.reservation is not None]
    asked = {held.agent_id for pod, held in placed if pod.has_live_tasks}
    used, silent = await asyncio.to_thread(context.agents.usage, asked, view.framework_id or "")
    body: UsagesBody = {
        "service": view.service.name,
        "pods": [_usage(view, pod, held, used, silent) for pod, held in placed],
    }
    return as_json(body)


def _usage(
    view: View, pod: Pod, held: Reservation, used: Mapping[str, Usage], silent: Mapping[str, str]
) -> UsageBody:
    running = pod.has_live_tasks
    is_away = any(task.uncertain for task in pod.tasks)
    idle = "its agent is unreachable" if is_away else "it does not run"
    now = used.get(pod.executor_id or "", NOTHING) if running else NOTHING
    return {
        "name": pod.name,
        "agent": held.hostname,
        "cpus": {"used": now.cpus, "reserved": held.cpus},
        "memory": {"used": now.memory_mb, "reserved": held.memory_mb},
        "volumes": [
            {
                "id": volume.id,
                "path": volume.path,
                "used": now.volumes.get(volume.id, _last_used(view, volume.id)),
                "used_as_of": None
                if volume.id in now.volumes
                else used_as_of(view, pod.name, volume.id),
                "size": volume.size_mb,
                "inodes": inodes_body(view, volume.id),
            }
            for volume in volumes_of(view, pod)
        ],
        "reason": silent.get(held.agent_id) if running else idle,
    }


def _last_used(view: View, volume: str) -> float | None:
    """Return the use that the executor told last: most agents do not measure volumes."""
    use = view.volume_use.get(volume)
    return use.used if use else None
