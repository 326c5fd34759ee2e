"""Routes that empty a host by moves, and tell when it may be switched off."""

import asyncio
import time
from collections.abc import Iterator, Mapping
from dataclasses import replace
from typing import Annotated, NotRequired, TypedDict

from fastapi import HTTPException, Response

from holdfast.api.answers import Example, as_json, commanded, documented, new_router, ok
from holdfast.api.context import Context, Current
from holdfast.api.routes.drain_order import told_of
from holdfast.api.routes.hosts import is_confirmed, need_host
from holdfast.api.routes.maintenance import AnyHost, HostName, run_in_all, storage_notes, why_blind
from holdfast.api.routes.move_bodies import MoveBody, move_bodies
from holdfast.api.routes.move_parameters import Settings
from holdfast.api.routes.orphans import OrphanClass, Users, orphans_body, roles_of
from holdfast.api.routes.volume_bodies import VolumeState
from holdfast.api.routes.volume_list import volumes_body
from holdfast.core import operator_commands as cmd
from holdfast.core.placement.owner import RESOURCE_ID
from holdfast.core.progress.evacuations import evacuation_progress
from holdfast.core.progress.storage_hosts import write_stop_warnings
from holdfast.core.view import View
from holdfast.mesos.inventory import Inventory, NoInventory

router = new_router("maintenance")


class LeftVolumeBody(TypedDict):
    """A volume that no instance uses. `state` and `last_copy` are those of `/v1/volumes`."""

    service: Annotated[str, Example("hello-world")]
    id: Annotated[str, Example("e19fd42d8f5b49b0")]
    instance: Annotated[str | None, Example("hello-0")]
    state: Annotated[str, Example("retired")]
    size_mb: Annotated[float, Example(512.0)]
    reason: Annotated[str | None, Example("moved to 10.0.0.9")]
    last_copy: Annotated[str | None, Example("It may be the LAST COPY of its data: ...")]


class EmptiedBody(TypedDict):
    """`safe` is true once the host may be switched off; until then `waits_for` says why not.
    `failed` has what stays until the order is repeated, and why, and the volumes that may be the
    last copy of their data. `volumes` go with the machine.
    `of_framework`: this is about all services of a framework, and names have theirs in front.
    At the address of one of many services, `other_services` are those that still use the host.
    `master_error` is set if the master did not list what runs there: then only the records tell.
    `storage` is present if the host has copies of replicated volumes, which no move takes away.
    """

    host: Annotated[str, Example("10.0.0.7")]
    of_framework: Annotated[bool, Example(False)]
    safe: Annotated[bool, Example(False)]
    instances: Annotated[list[str], Example(["hello-0"])]
    waits_for: Annotated[list[str], Example(["hello-0 has not left 10.0.0.7 yet"])]
    failed: Annotated[list[str], Example([])]
    moves: list[MoveBody]
    volumes: list[LeftVolumeBody]
    other_services: Annotated[list[str], Example([])]
    master_error: Annotated[str | None, Example("no answer in time")]
    storage: NotRequired[list[str]]


@router.post(
    "/maintenance/{host}/move",
    responses=commanded(
        "Stored; it will be done", "10.0.0.7 is being emptied: hello-0 will move", 400, 404
    ),
)
async def empty_host(
    context: Current, host: HostName, settings: Settings, force: AnyHost = False
) -> Response:
    """Move all pod instances off the host with their data, and start none there.

    Given again, it repeats the moves that have failed. `POST /v1/maintenance/{host}/end` ends it.
    """
    # A misspelt host would be empty at once, and the real one be switched off.
    if not force and (unchecked := await need_host(context, host)):
        raise HTTPException(503, f"{unchecked}. Nothing was changed. Repeat the command.")
    command = cmd.EmptyHost(host, limit=settings.limit, max_pause=settings.max_pause)
    return await run_in_all(context, command)


@router.get("/maintenance/{host}/move", responses=documented(ok(EmptiedBody), 404))
async def show_emptying(context: Current, host: HostName) -> Response:
    """Show how far the host is emptied, and whether it may be switched off."""
    body = _by_records(context, host, confirmed=True)
    if not body["safe"]:
        return as_json(body)
    running, error = await _still_there(context, host)
    body = _by_records(context, host, await is_confirmed(context))  # these answers took a while
    body["waits_for"] += running
    body["safe"], body["master_error"] = body["safe"] and not running, error
    return as_json(body)


def _by_records(context: Context, host: str, confirmed: bool) -> EmptiedBody:
    views = context.views
    staying = {name: view for name, view in views.items() if view.uninstalling is None}
    if not any(host in view.evacuations for view in views.values()):
        raise HTTPException(
            404,
            f"{host} is not being emptied. To begin, type `holdfast maintenance start {host}"
            " --move`.",
        )
    found = {name: evacuation_progress(view, host) for name, view in views.items()}
    failed = [
        told_of(name, f"{pod} stays: {why}")
        for name, its in found.items()
        for pod, why in its.stuck_instances.items()
    ]
    failed += (
        told_of(name, f"it may still start instances on {host}")
        for name, view in staying.items()
        if host not in view.evacuations
    )
    failed += (told_of(name, text) for name, its in found.items() for text in its.last_copy_reasons)
    waits = [told_of(name, text) for name, its in found.items() for text in its.wait_reasons]
    if why := why_blind(context, confirmed):
        waits.append(f"it is not known which instances serve ({why}): `holdfast status`")
    waits += (
        told_of(n, why) for n, view in views.items() for why in write_stop_warnings(view, [host])
    )
    body: EmptiedBody = {
        "host": host,
        "of_framework": context.service is None,
        "safe": not waits and not failed,
        "instances": [
            told_of(name, pod) for name, its in found.items() for pod in its.remaining_instances
        ],
        "waits_for": waits,
        "failed": failed,
        "moves": [each for each in move_bodies(views) if each["source"] == host],
        "volumes": [each for view in views.values() for each in _volumes_left(view, host)],
        "other_services": sorted(n for n, view in _others(context).items() if _uses(view, host)),
        "master_error": None,
    }
    if notes := storage_notes(views.values(), [host]):
        body["storage"] = notes
    return body


def _others(context: Context) -> Mapping[str, View]:
    """Return the services of the framework that the request is not about."""
    services = context.source.view.services if context.many and context.service else {}
    return {name: view for name, view in services.items() if name != context.service}


def _uses(view: View, host: str) -> bool:
    return bool(evacuation_progress(view, host).wait_reasons)


def _volumes_left(view: View, host: str) -> list[LeftVolumeBody]:
    unused = (VolumeState.RETIRED, VolumeState.QUARANTINED, VolumeState.TO_BE_DESTROYED)
    return [
        {
            "service": view.service.name,
            "id": each["id"],
            "instance": each["pod"],
            "state": each["state"],
            "size_mb": each["size"],
            "reason": each["reason"],
            "last_copy": each.get("last_copy"),
        }
        for each in volumes_body(view, view.taken_at)
        if each["agent"] == host and each["state"] in unused
    ]


async def _still_there(context: Context, host: str) -> tuple[list[str], str | None]:
    """Return what the master says is still on the host, or else why it has not told."""
    roles = {role for view in context.views.values() for role in roles_of(view)}
    try:
        inventory = await asyncio.to_thread(context.ask_master, roles)
    except NoInventory as problem:
        unrecorded = any(view.mesos_link.unrecorded_task_ids for view in context.views.values())
        doubt = f"tasks without a record may run on {host}: `holdfast orphans`"
        return [doubt] if unrecorded else [], str(problem)
    of_others = Users(_others(context))
    running = [
        f"Mesos says that the {item.kind} {item.id} still runs on {host}"
        for item in inventory.running
        if item.hostname == host
        and item.framework_id == context.subject.framework_id
        and of_others.of(item) is None
    ]
    return [*running, *_not_offered(context, inventory, host)], None


def _not_offered(context: Context, inventory: Inventory, host: str) -> Iterator[str]:
    """Yield the volumes without a record: the core learns of them only when they are offered."""
    views, framework = context.views, context.subject.framework_id
    if host in inventory.silent:
        yield f"the master does not know yet which volumes are on {host}"
    there = replace(inventory, held=tuple(e for e in inventory.held if e.hostname == host))
    for item in orphans_body(views, _others(context), framework, there, time.time()):
        is_given_up = any(item["labels"].get(RESOURCE_ID) in v.given_up_ids for v in views.values())
        if (item["kind"], item["class"]) == ("volume", OrphanClass.FORGOTTEN) and not is_given_up:
            yield f"volume {item['name']}, which no record knows, is still on {host}"
