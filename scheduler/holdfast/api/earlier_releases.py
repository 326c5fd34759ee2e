"""Keeps what earlier releases of the API offered. docs/upgrading.md lists what cannot be kept.

Since 0.2.0 the answers below `/v1/pod` have exactly the keys of dcos-commons, whose clients count
them. The keys of 0.1.0 are added for a client that asks with `details`, and for the command lines
of 0.1.0 and 0.2.0, which cannot ask. tests/surface compares the API with that of each release.
"""

import re
import uuid
from collections.abc import Callable, Iterable, Iterator
from typing import Annotated, Any

from fastapi import FastAPI, Query, Request, Response
from fastapi.routing import APIRoute
from starlette.routing import Match
from starlette.types import Scope

from holdfast.api import plans, pods
from holdfast.api.answers import as_json
from holdfast.api.pod_statuses import PodStatuses
from holdfast.api.source import ServiceSource
from holdfast.core.plans.derive import RECOVERY
from holdfast.core.records.plan import Phase, Status
from holdfast.core.recovery.proposal import REPLACE_POD, ProposedCommand
from holdfast.core.view import View
from holdfast.service.instance_names import type_and_index, type_of

Details = Annotated[
    str | None,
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
    instance = pods.instance_body(view, name)
    present = {task["id"]: task for task in instance["tasks"] if task["id"]}
    replaced = {"ready": False, "message": ""}
    tasks = [
        {**present.get(task["id"], replaced), **task} if task["id"] else task
        for task in pods.status_body(view, name)["tasks"]
    ]
    return {**instance, "tasks": tasks}


def detailed_statuses(names: Callable[[View], list[str]] = pods.launched_names) -> PodStatuses:
    """Return the same for the instances that `names` returns. `left_out` lists the others."""

    def head(view: View) -> dict[str, Any]:
        listed = set(names(view))
        return {
            "service": view.service.name,
            **({} if view.disaster is None else {"disaster": view.disaster}),
            "left_out": [name for name in pods.instance_names(view) if name not in listed],
        }

    return PodStatuses(lambda view: sorted(names(view), key=type_and_index), detailed_status, head)


def configuration_id(given: str) -> str:
    """Return the id of a configuration as a UUID. 0.1.0 wrote the same digits without dashes."""
    return str(uuid.UUID(given)) if re.fullmatch("[0-9a-f]{32}", given) else given


def dangers(view: View, actions: Iterable[ProposedCommand]) -> Iterator[str]:
    """Yield a warning for each pod type of which more than `max-unavailable` instances would be
    without data. Instances that are being replaced count, too.
    """
    proposed = {action.target for action in actions if action.order == REPLACE_POD}
    begun = {name for name, pod in view.pods.items() if pod.replaced is not None}
    for spec in view.service.pods:
        empty = sorted(name for name in proposed | begun if type_of(name) == spec.type)
        if spec.volumes and len(empty) > spec.max_unavailable and not proposed.isdisjoint(empty):
            yield (
                f"{', '.join(empty)} would be without data. That is more than max-unavailable"
                f" ({spec.max_unavailable}) of {spec.type}, so its quorum may start without data"
            )


class _EarlierRoute(APIRoute):
    """A route for earlier command lines. Other clients get the next route with its path."""

    def matches(self, scope: Scope) -> tuple[Match, Scope]:
        match, found = super().matches(scope)
        if match is Match.FULL and is_earlier_command_line(Request(scope)):
            return match, found
        return Match.NONE, {}


def add_earlier_routes(app: FastAPI, source: ServiceSource) -> None:
    """Add the answers that the command line of 0.1.0 needs. Call it before adding other routes."""
    statuses = detailed_statuses(pods.instance_names)

    async def show_pods() -> Response:
        """Include instances that were never launched, or its table would look healthy."""
        return Response(statuses.content(source.view), media_type="application/json")

    async def show_recovery() -> Response:
        """Leave out phases that are over: `pod restart --watch` waits until its phase is gone."""
        view = source.view
        plan = plans.find_plan(view, RECOVERY)
        body = plans.plan_body(view.service.name, plan, plans.paused_in(view))
        phases = zip(plan.phases, body["phases"], strict=True)
        body["phases"] = [shown for phase, shown in phases if not _is_over(view, phase)]
        return as_json(body, plans.plan_code(plan))

    for path, endpoint in (
        ("/v1/pod/status", show_pods),
        (f"/v1/plans/{RECOVERY}", show_recovery),
    ):
        app.router.add_api_route(
            path, endpoint, include_in_schema=False, route_class_override=_EarlierRoute
        )


def _is_over(view: View, phase: Phase) -> bool:
    """Return whether the phase is complete, and its instances have run for long enough.

    Until then `--watch` of 0.2.0 needs the phase to know which instances to wait for.
    """
    return phase.status is Status.COMPLETE and all(
        pods.instance_body(view, step.pod).get("steady_at", 0.0) <= view.at
        for step in phase.steps
        if step.pod in view.pods
    )
