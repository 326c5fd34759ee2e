"""Keeps what earlier releases of the API offered. The upgrade notes list exceptions.

Since 0.2.0 the answers below `/v1/pod` have exactly the keys of dcos-commons, whose clients count
them. The keys of 0.1.0 are added for a client that asks with `details`, and for the command lines
of 0.1.0 and 0.2.0, which cannot ask. tests/surface compares the API with that of each release.
"""

import re
import uuid
from collections.abc import Iterable, Iterator
from typing import Annotated, Any

from fastapi import Query, Request

from holdfast.api.routes import pod_bodies
from holdfast.api.routes.pod_statuses import PodStatuses
from holdfast.api.server.parameters import Flag
from holdfast.core.recovery.proposal import REPLACE_POD, ProposedCommand
from holdfast.core.view import View
from holdfast.service.instance_names import type_and_index, type_of

Details = Annotated[
    Flag,
    Query(description="true: add the keys of `/v1/instances`, which Holdfast 0.1.0 had here."),
]


def is_earlier_command_line(request: Request) -> bool:
    """Return whether `holdfast` 0.1.0 or 0.2.0 may have sent the request. Later ones name
    themselves.

    Both send the same headers. So do Python clients of dcos-commons and `dcos holdfast`, but these
    have a token of DC/OS, and get the answers of dcos-commons.
    """
    headers = request.headers
    return (
        headers.get("user-agent", "").startswith("python-requests/")
        and headers.get("accept") == "application/json"
        and not headers.get("authorization", "").startswith("token=")
    )


def detailed_status(view: View, name: str) -> dict[str, Any]:
    """Return the status of a pod instance as in dcos-commons, with the keys of 0.1.0 added."""
    instance = pod_bodies.instance_body(view, name)
    present = {task["id"]: task for task in instance["tasks"] if task["id"]}
    replaced = {"ready": False, "message": ""}
    tasks = [
        {**present.get(task["id"], replaced), **task} if task["id"] else task
        for task in pod_bodies.status_body(view, name)["tasks"]
    ]
    return {**instance, "tasks": tasks}


def detailed_statuses() -> PodStatuses:
    """Return the same for all launched instances. `left_out` lists the others."""

    def head(view: View) -> dict[str, Any]:
        listed = set(pod_bodies.launched_names(view))
        return {
            "service": view.service.name,
            **({} if view.disaster is None else {"disaster": view.disaster}),
            "left_out": [name for name in pod_bodies.instance_names(view) if name not in listed],
        }

    return PodStatuses(
        lambda view: sorted(pod_bodies.launched_names(view), key=type_and_index),
        detailed_status,
        head,
    )


def configuration_id(given: str) -> str:
    """Return the id of a configuration as a UUID. 0.1.0 wrote the same digits without dashes."""
    return str(uuid.UUID(given)) if re.fullmatch("[0-9a-f]{32}", given) else given


def dangers(view: View, actions: Iterable[ProposedCommand]) -> Iterator[str]:
    """Yield a warning for each pod type of which more than `max-unavailable` instances would be
    without data. Instances that are being replaced count, too.
    """
    proposed = {action.target for action in actions if action.verb == REPLACE_POD}
    begun = {name for name, pod in view.pods.items() if pod.predecessor is not None}
    for spec in view.service.pods:
        empty = sorted(name for name in proposed | begun if type_of(name) == spec.type)
        if spec.volumes and len(empty) > spec.max_unavailable and not proposed.isdisjoint(empty):
            yield (
                f"{', '.join(empty)} would be without data. That is more than max-unavailable"
                f" ({spec.max_unavailable}) of {spec.type}, so its quorum may start without data"
            )
