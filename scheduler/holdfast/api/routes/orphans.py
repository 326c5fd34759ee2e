"""Routes that compare what Mesos has reserved and running with the records, and free the rest."""

import asyncio
import time
from collections.abc import Iterator, Mapping
from enum import StrEnum
from functools import partial
from typing import Annotated, Any, NotRequired, TypedDict

from fastapi import Request, Response
from starlette.exceptions import HTTPException

from holdfast.api.answers import (
    Example,
    MessageBody,
    as_json,
    documented,
    need,
    new_router,
    ok,
    said,
)
from holdfast.api.context import Context, Current
from holdfast.api.routes.drain_order import told_of
from holdfast.api.routes.hosts import reservations
from holdfast.api.routes.volume_bodies import HALF, VolumeState
from holdfast.api.routes.volume_list import made_for_restore, replicated_volumes
from holdfast.api.routes.volumes import owned
from holdfast.api.server.bodies import bad_body, json_body, json_of, texts_in
from holdfast.core import operator_commands as cmd
from holdfast.core.offers.unexpected_resources import belongs_to_another_service, reservation_name
from holdfast.core.placement.owner import (
    POD_LABEL,
    RESOURCE_ID,
    SERVICE_LABEL,
    foreign_owner,
    required_roles,
)
from holdfast.core.progress.duplicates import last_copy_warning
from holdfast.core.progress.last_copy import last_copies
from holdfast.core.records.causes import CauseCode
from holdfast.core.records.half_restored import is_half_restored
from holdfast.core.records.moves import RECEIVER, SENDER, TRANSFER_PREFIX
from holdfast.core.records.reservations import Reservation
from holdfast.core.view import View
from holdfast.core.volumes.duplicate import Duplicate
from holdfast.mesos.inventory import Inventory, NoInventory, Running
from holdfast.mesos.messages import Held
from holdfast.service.instance_names import executor_id

router = new_router("volumes")

OrphanBody = TypedDict(
    "OrphanBody",
    {
        "name": Annotated[str, Example("c0a1/cpus@5d8b-S3")],
        "kind": Annotated[str, Example("reservation")],
        "resource": Annotated[str | None, Example("cpus")],
        "class": Annotated[str, Example("forgotten")],
        "agent": Annotated[str, Example("10.0.0.9")],
        "agent_id": Annotated[str, Example("5d8b-S3")],
        "size": Annotated[float | None, Example(0.5)],
        "age": Annotated[float | None, Example(60.0)],
        "labels": Annotated[dict[str, str], Example({"pod": "hello-0"})],
        "owner": NotRequired[str],
        "last_copy": Annotated[str | None, Example("It may be the LAST COPY of its data: ...")],
        "pod": Annotated[str | None, Example("hello-0")],
        "applicable": Annotated[bool, Example(True)],
        "hint": Annotated[str, Example("`holdfast orphans --free` with its name")],
    },
)


class OrphansBody(TypedDict):
    """`silent` has the agents whose resources the master does not know at the moment.
    `replicated` is present if a storage has volumes with the service's name that are not in its
    records, or were forgotten: these are their ids in `/v1/volumes`."""

    items: list[OrphanBody]
    silent: Annotated[list[str], Example(["10.0.0.12"])]
    replicated: NotRequired[list[str]]


_NO_INVENTORY = said(
    "The master did not answer; nothing was changed",
    "The Mesos master did not list its resources: no answer in time. Nothing was changed.",
)
_bad = partial(bad_body, 'a JSON object such as {"names": ["NAME"]}')
_NAMES = json_body(
    "`names`: as in GET /v1/orphans. `owner`: required for resources that belong to another "
    "service.",
    {
        "type": "object",
        "required": ["names"],
        "properties": {
            "names": {"type": "array", "minItems": 1, "items": {"type": "string"}},
            "owner": {"type": "string"},
        },
        "additionalProperties": False,
    },
    {"names": ["e19fd42d8f5b49b0"]},
)


async def _orphans(context: Context) -> tuple[list[OrphanBody], list[str]]:
    """Return the inventory of the master, and the agents it does not include."""
    roles = {role for view in context.views.values() for role in roles_of(view)}
    try:
        inventory = await asyncio.to_thread(context.ask_master, roles)
    except NoInventory as problem:
        text = f"The Mesos master did not list its resources: {problem}. Nothing was changed."
        raise HTTPException(503, text) from problem
    # Records read after the master's answer include everything launched before it.
    views = context.views
    others = context.source.view.services if context.many and context.service else {}
    items = orphans_body(views, others, context.subject.framework_id, inventory, time.time())
    silent = {host for view in views.values() for host in silent_agents(view, inventory)}
    return items, sorted(silent | set(inventory.silent))


@router.get("/orphans", responses={200: ok(OrphansBody), 503: _NO_INVENTORY})
async def list_orphans(context: Current) -> Response:
    """List everything that Mesos has reserved or running for the service.

    `silent` has the agents whose resources the master does not know at the moment.
    """
    items, silent = await _orphans(context)
    body: OrphansBody = {"items": items, "silent": silent}
    for name, view in context.views.items():
        for volume in replicated_volumes(view, view.taken_at):
            if volume["state"] == VolumeState.FOREIGN:
                body.setdefault("replicated", []).append(told_of(name, volume["id"]))
    return as_json(body)


@router.post(
    "/orphans/apply",
    responses=documented(
        ok(list[MessageBody], "Stored; one message for each name"), 400, 404, 409, 503
    ),
    openapi_extra=_NAMES,
)
async def apply(context: Current, request: Request) -> Response:
    """Destroy, release or kill the named items, if no record explains them.

    Items of another service also need its name in `owner`. If one of the names cannot be freed,
    nothing is changed.
    """
    names, owner = _named_in(await json_of(request, _bad))
    items, _ = await _orphans(context)
    known = {item["name"]: item for item in items}
    for name in names:
        need("orphan", name, known.keys())
        if not known[name]["applicable"]:
            text = f"{name} was not freed: {known[name]['hint']}. Nothing was changed."
            raise HTTPException(409, text)
        if known[name].get("owner") != owner:
            whose, meant = (one or "this service" for one in (known[name].get("owner"), owner))
            text = f"{name} was not freed: it belongs to {whose}, but the command is for {meant}"
            raise HTTPException(409, f"{text}. {known[name]['hint']}. Nothing was changed.")
    answers = []
    for name in names:
        command: cmd.Command = cmd.DestroyVolume(name, owner or None)
        if known[name]["kind"] == "task":
            command = cmd.KillOrphan(name, known[name]["agent_id"])
        answer = await context.ask(command, _whose(context.views, name))
        if answer.status != 200:
            return as_json(answer.body, answer.status)
        answers.append({"message": answer.body["message"]})
    return as_json(answers)


def _whose(views: Mapping[str, View], name: str) -> str:
    """Return who keeps it in quarantine.

    A task that no records know may be killed by any service.
    """
    keeps = (
        service
        for service, view in views.items()
        if name in view.quarantined or name in view.duplicates
    )
    service = next(keeps, next(iter(views), None))
    if service is None:
        raise HTTPException(409, "There are no services any more. Nothing was changed.")
    return service


def _named_in(given: Any) -> tuple[list[str], str | None]:
    """Return the names, each once, and the owner if they belong to another service."""
    if not isinstance(given, dict) or "names" not in given or given.keys() - {"names", "owner"}:
        raise _bad("expected the key `names` and optionally `owner`")
    names = texts_in(given["names"], lambda _what: _bad("`names` is not a list of strings"))
    if not names:
        raise _bad("`names` is empty")
    owner = given.get("owner")
    if owner is not None and not isinstance(owner, str):
        raise _bad("`owner` is not a string")
    return list(dict.fromkeys(names)), owner


class Users:
    """Finds the pod instance of a task or an executor in the records; later services override."""

    def __init__(self, views: Mapping[str, View]) -> None:
        self._by_id: dict[tuple[str, str], str] = {}
        self._copying: dict[str, str] = {}
        """By the first part of their ids the executors that only copy: no record has the rest."""
        self.failed_over: set[str] = set()
        """The ids of the tasks and executors that instances have left behind in a failover."""
        self._ends: dict[str, str] = {}
        """By their names the tasks that copy for the moves in the records."""
        for name, view in views.items():
            of = f" of {name}" if name else ""
            self._by_id |= _users(view, of)
            for left in view.retired.values():
                if left.reason.code is CauseCode.FAILED_OVER:
                    self.failed_over |= {
                        left.former_record.executor_id or "",
                        *(t.id for t in left.tasks),
                    }
            for pod in view.moves:
                self._copying[executor_id(view.service.name, f"move.{pod}", "")] = f"{pod}{of}"
                for end in (RECEIVER, SENDER):
                    self._ends[f"{TRANSFER_PREFIX}{pod}-{end}"] = f"{pod}{of}"

    def copied_for(self, item: Running) -> str | None:
        """Return the instance, if this is a task that copies and the records have a move of it."""
        return next((pod for name, pod in self._ends.items() if name in item.id), None)

    def of(self, item: Running) -> str | None:
        """Return the name of the instance that it runs for; None if no record explains it."""
        starts = self._copying.items() if item.kind == "executor" else ()
        copying = (pod for start, pod in starts if item.id.startswith(start))
        return self._by_id.get((item.kind, item.id)) or next(copying, None)


class OrphanClass(StrEnum):
    """EXPLAINED: a record explains it. FORGOTTEN: the service created it, but there is no record.
    FOREIGN: others created it.
    """

    EXPLAINED = "explained"
    FORGOTTEN = "forgotten"
    FOREIGN = "foreign"


def roles_of(view: View) -> tuple[str, ...]:
    """Return the roles of all configurations that instances can still have."""
    return tuple({role for service in view.configs.values() for role in required_roles(service)})


def silent_agents(view: View, inventory: Inventory) -> list[str]:
    """Return agents whose resources the master does not know: not registered again yet, or
    unknown.
    """
    away = {one.hostname for one in reservations(view) if one.agent_id not in inventory.agents}
    return sorted(away | set(inventory.silent))


def orphans_body(
    views: Mapping[str, View],
    others: Mapping[str, View],
    framework_id: str | None,
    inventory: Inventory,
    now: float,
) -> list[OrphanBody]:
    """Return reservations and volumes of the services, then tasks and executors of the framework.

    Pod instances have the name of their service in front, unless it is the only one at an address.
    `others` share the framework: their resources are not orphans. `now` is in seconds since the
    epoch.
    """
    by_role = {role: view for view in views.values() for role in roles_of(view)}
    owners, users = _known({**others, **views}), Users({**others, **views})
    found = [
        _held_body(views.get(named, by_role[item.resource.role]), owners, item, now)
        for item in inventory.held
        for named in [item.resource.labels.get(SERVICE_LABEL, "")]
        if item.resource.role in by_role  # a service may have been removed meanwhile
    ]
    last = {id_: why for view in views.values() for id_, why in last_copies(view).items()}
    for body in found:
        if body["name"] in last:
            body["last_copy"] = str(last[body["name"]])
    return found + [
        _running_body(framework_id, users, item, now)
        for item in inventory.running
        if item.framework_id == framework_id or item.roles & by_role.keys()
    ]


def _known(views: Mapping[str, View]) -> dict[str, tuple[str, str]]:
    """Return the owners of the resources that these services explain; later services override."""
    owners: dict[str, tuple[str, str]] = {}
    for name, view in views.items():
        of = f" of {name}" if name else ""
        owners |= _owners(view, of)
    return owners


def _owners(view: View, of: str) -> dict[str, tuple[str, str]]:
    """Return the owner of each resource id, and a hint; `of` is added to names of pod instances."""
    owners: dict[str, tuple[str, str]] = {}
    for pod in view.pods.values():
        name = f"{pod.name}{of}"
        hint = f"in use by {name}{f'; {HALF}' if is_half_restored(pod) else ''}"
        owners.update((id_, (name, hint)) for id_ in _ids(pod.reservation))
    for left in view.retired.values():
        name = f"{left.pod}{of}"
        what = f"{HALF}, left by" if is_half_restored(left.former_record) else "kept for"
        if left.reason.code is CauseCode.HALF_COPY:
            what = "the half copy of a move of"
        hint = f"{what} {name}; see `holdfast volumes destroy` and `forget`"
        if left.former_record.data_outlives_agent:
            hint = f"left by {name}, and has no data; it is released when its agent offers it"
        owners.update((id_, (name, hint)) for id_ in _ids(left.reservation))
    for move in view.moves.values():
        name = f"{move.pod}{of}"
        owners.update((id_, (name, f"the target of a move of {name}")) for id_ in _ids(move.target))
    return owners


def _ids(held: Reservation | None) -> Iterator[str]:
    return iter(held.resource_ids if held is not None else ())


def _users(view: View, of: str) -> dict[tuple[str, str], str]:
    """Return the pod instance of each task and executor in the records, by kind and id."""
    users = {}
    for pod in view.pods.values():
        users.update({("task", task.id): f"{pod.name}{of}" for task in pod.tasks})
        if pod.executor_id:
            users["executor", pod.executor_id] = f"{pod.name}{of}"
    for left in view.retired.values():
        users.update({("task", task.id): f"{left.pod}{of}" for task in left.tasks})
        if left.reason.code is CauseCode.FAILED_OVER and left.former_record.executor_id:
            users["executor", left.former_record.executor_id] = f"{left.pod}{of}"
    for move in view.moves.values():
        users.update({("task", task.id): f"{move.pod}{of}" for task in move.tasks})
    return users


def _held_body(
    view: View, owners: dict[str, tuple[str, str]], item: Held, now: float
) -> OrphanBody:
    resource = item.resource
    id_ = resource.labels.get(RESOURCE_ID, "")
    name = resource.persistence_id or reservation_name(id_, resource.name, item.agent_id)
    pod, hint = owners.get(id_, (resource.labels.get(POD_LABEL), ""))
    kept = view.quarantined.get(name)
    duplicate = _duplicate_with(view, item)
    foreign = None
    if duplicate is not None:
        name, kind = duplicate.id, OrphanClass.FORGOTTEN
    elif id_ in owners:
        kind = OrphanClass.EXPLAINED
    else:
        ids = {view.framework_id or "", *view.former_framework_ids}
        foreign = foreign_owner(resource.labels, view.service.name, ids)
        kind = OrphanClass.FOREIGN if foreign else OrphanClass.FORGOTTEN
    principal = resource.principal
    frees = kind is not OrphanClass.EXPLAINED
    if not frees:
        pass
    elif duplicate is not None:
        frees = name not in view.destroy_intents
        hint = f"{duplicate.description} is recorded on {duplicate.recorded_host_label}. "
        hint += "`--free` with its name destroys this duplicate" if frees else "It will be freed"
    elif principal not in (None, view.service.principal):
        frees, hint = False, f"principal {principal!r} reserved it and can free it"
    elif belongs_to_another_service(view, resource):
        frees, hint = False, "another scheduler in this shared role reserved it and can free it"
    elif kept is None:
        frees, hint = False, "it may be in use; it can be freed when its agent offers it"
    elif name in view.destroy_intents:
        frees, hint = False, "will be freed when its agent offers it"
    elif foreign:
        hint = (
            f"belongs to {foreign}, which may need it. If not, use `--free` with its name and "
            f"`--owner {foreign}`"
        )
    elif resource.persistence_id:
        may = f"it may have the newest data{made_for_restore(resource.labels)}"
        hint = f"not in the records, but {may}. `--free` with its name destroys it"
    else:
        hint = "`holdfast orphans --free` with its name"
    return {
        "name": name,
        "kind": "volume" if resource.persistence_id else "reservation",
        "resource": resource.name,
        "class": kind.value,
        "agent": item.hostname,
        "agent_id": item.agent_id,
        "size": resource.amount or sum(end - first + 1 for first, end in resource.ranges),
        "age": None if kept is None else max(0.0, now - kept.since),
        "labels": dict(resource.labels),
        "pod": pod,
        "applicable": frees,
        "hint": hint,
        "last_copy": last_copy_warning(view, duplicate) if duplicate is not None else None,
        **owned(foreign),
    }


def _duplicate_with(view: View, item: Held) -> Duplicate | None:
    """Return the duplicate that the resource is a part of, if any."""
    resource_id = item.resource.labels.get(RESOURCE_ID)
    for duplicate in view.duplicates.values():
        is_part = item.resource.persistence_id in duplicate.volumes
        is_part = is_part or resource_id in duplicate.resource_ids
        if is_part and duplicate.host.agent_id == item.agent_id:
            return duplicate
    return None


def _running_body(framework_id: str | None, users: Users, item: Running, now: float) -> OrphanBody:
    pod = users.of(item)
    ours = item.framework_id == framework_id
    if ours and pod is not None:
        kind, hint = OrphanClass.EXPLAINED, f"runs for {pod}"
        if item.id in users.failed_over:
            hint = f"left by a failover of {pod}; it is killed when its agent is in reach"
    elif ours and (moved := users.copied_for(item)) is not None:
        kind = OrphanClass.FORGOTTEN
        hint = f"a move of {moved} has given it up, and it is being killed; `--free` does so, too"
    elif ours:
        kind, hint = (
            OrphanClass.FORGOTTEN,
            "not in the records, which are older; it keeps running until `--free` kills it",
        )
    else:
        kind, hint = (
            OrphanClass.FOREIGN,
            (f"belongs to framework {item.framework_id}, which can end it"),
        )
    if item.unreachable and item.id not in users.failed_over:
        whose = f"of {pod}" if pod else "not in the records" if ours else f"of {item.framework_id}"
        hint = f"{whose}; its agent is unreachable, so it has ended unless that machine still runs"
    frees = kind is OrphanClass.FORGOTTEN and item.kind == "task"
    if kind is OrphanClass.FORGOTTEN and item.kind == "executor":
        hint = "ends with its tasks"
    return {
        "name": item.id,
        "kind": item.kind,
        "resource": None,
        "class": kind.value,
        "agent": item.hostname,
        "agent_id": item.agent_id,
        "size": None,
        "age": None if item.since is None else max(0.0, now - item.since),
        "labels": {},
        "pod": pod,
        "applicable": frees,
        "hint": hint,
        "last_copy": None,
        **owned(None if ours else item.framework_id),
    }
