"""Routes for planned maintenance."""

from collections import defaultdict
from collections.abc import Callable, Iterable, Mapping
from typing import Annotated

from fastapi import APIRouter, HTTPException, Query, Response

from holdfast.api import drain_order, shapes
from holdfast.api.answers import (
    BAD_REQUEST,
    NOT_FOUND,
    REFUSED,
    UNANSWERED,
    Responses,
    as_json,
    ok,
    said,
)
from holdfast.api.drain_order import told_of
from holdfast.api.parameters import HostName
from holdfast.api.source import Services, answered
from holdfast.core import events as ev
from holdfast.core.view import View
from holdfast.service.instance_names import type_of

Hosts = Annotated[
    str | None,
    Query(
        description="Hosts, separated by commas, with the names in `agent` of pods.",
        examples=["10.0.0.9"],
    ),
]


def add_maintenance(router: APIRouter, services: Services, answer_seconds: float) -> None:
    @router.get("/maintenance", tags=["maintenance"], responses={200: ok(shapes.MaintenanceBody)})
    async def show_maintenance() -> Response:
        """List the hosts in maintenance, and our answers to the maintenance schedule of Mesos."""
        return as_json(maintenance_body(services.views()))

    checked: Responses = {200: ok(shapes.MaintenanceCheckBody), 400: BAD_REQUEST}

    @router.get("/maintenance/check", tags=["maintenance"], responses=checked)
    async def check_maintenance(hosts: Hosts = None) -> Response:
        """Check whether these hosts can be taken down together now. Changes nothing."""
        return as_json(check_body(services.views(), host_names(hosts)))

    planned: Responses = {200: ok(shapes.MaintenancePlanBody), 400: BAD_REQUEST}

    @router.get("/maintenance/plan", tags=["maintenance"], responses=planned)
    async def plan_maintenance(hosts: Hosts = None) -> Response:
        """Propose a safe order to service these hosts. Changes nothing."""
        return as_json(plan_body(drain_order.order(services.views(), host_names(hosts))))

    ordered: Responses = {
        200: said("Stored; it will be done", "10.0.0.7 is in maintenance: hello-0 will be stopped"),
        400: BAD_REQUEST,
        404: NOT_FOUND,
        409: REFUSED,
        503: UNANSWERED,
    }

    async def each(command: ev.Command) -> Response:
        """Send the command to every service. It succeeds if one of them carries it out."""
        futures = {name: services.give(command, name) for name in services.views()}
        answers = {
            name: await answered(future, " ".join(command.subject()), answer_seconds)
            for name, future in futures.items()
        }
        if not answers:
            return as_json({"message": "there is no service here; nothing was changed"}, 404)
        texts = (told_of(name, answer.body["message"]) for name, answer in answers.items())
        codes = [answer.status for answer in answers.values()]
        return as_json({"message": "\n".join(texts)}, 200 if 200 in codes else codes[0])

    @router.post("/maintenance/{host}/start", tags=["maintenance"], responses=ordered)
    async def start_maintenance(host: HostName) -> Response:
        """Stop all pod instances on the host, as `max-unavailable` allows, and start none there."""
        return await each(ev.StartMaintenance(host))

    @router.post("/maintenance/{host}/end", tags=["maintenance"], responses=ordered)
    async def end_maintenance(host: HostName) -> Response:
        """Use the host again: its stopped pod instances start there, with their volumes."""
        return await each(ev.EndMaintenance(host))


def host_names(hosts: str | None) -> list[str]:
    """Return the hosts of a query, each once. Raises HTTPException if there are none."""
    names = [name.strip() for name in (hosts or "").split(",") if name.strip()]
    if not names:
        raise HTTPException(400, "Name the hosts: ?hosts=10.0.0.7,10.0.0.8. Nothing was changed.")
    return list(dict.fromkeys(names))


def maintenance_body(views: Mapping[str, View]) -> shapes.MaintenanceBody:
    """Return the body; pod instances are told after the name of their service."""
    hosts: dict[str, shapes.CordonBody] = {}
    drained: dict[str, list[str]] = defaultdict(list)
    for name, view in views.items():
        on_host: dict[str, list[str]] = defaultdict(list)
        running = set()
        for pod in view.pods.values():
            if pod.reservation is not None:
                told = told_of(name, pod.name)
                on_host[pod.reservation.hostname].append(told)
                running |= {told} if any(not task.dead for task in pod.tasks) else set()
                if pod.drained:
                    drained[pod.reservation.hostname].append(told)
        for host, cordon in view.upkeep.cordons.items():
            there = sorted(on_host[host])
            known = hosts.setdefault(
                host, {"host": host, "since": cordon.at, "pods": [], "running": []}
            )
            known["since"] = min(known["since"], cordon.at)
            known["pods"] += there
            known["running"] += [pod for pod in there if pod in running]
    windows: list[shapes.WindowBody] = [
        {
            "host": answer.hostname,
            "agent": agent_id,
            "start": answer.window.start,
            "end": answer.window.end,
            "accepted": not answer.refusal,
            "reason": told_of(name, answer.refusal),
        }
        for name, view in views.items()
        for agent_id, answer in sorted(view.upkeep.answers.items())
    ]
    return {
        "hosts": [hosts[host] for host in sorted(hosts)],
        "windows": sorted(windows, key=lambda window: window["start"]),
        "drained": [{"host": host, "pods": sorted(drained[host])} for host in sorted(drained)],
    }


def check_body(views: Mapping[str, View], hosts: list[str]) -> shapes.MaintenanceCheckBody:
    """Return whether the hosts can be taken down for all of these services together."""
    found = {name: drain_order.check(view, hosts) for name, view in views.items()}

    def told(texts: Callable[[drain_order.Check], Iterable[str]]) -> list[str]:
        return [told_of(name, text) for name, check in found.items() for text in texts(check)]

    return {
        "hosts": hosts,
        "safe": not any(check.problems for check in found.values()),
        "pods": told(lambda check: check.pods),
        "down": told(lambda check: check.down),
        "problems": told(lambda check: check.problems),
        "unknown": [h for h in hosts if all(h in check.unknown for check in found.values())],
        "unasked": [
            told_of(name, pod)
            for name, check in found.items()
            for pod in check.pods
            if views[name].service.pod(type_of(pod)).disruption_check
        ],
    }


def plan_body(found: drain_order.Order) -> shapes.MaintenancePlanBody:
    return {
        "batches": [{"hosts": list(b.hosts), "pods": list(b.pods)} for b in found.batches],
        "waits_for": list(found.waits_for),
        "never": dict(found.never),
    }
