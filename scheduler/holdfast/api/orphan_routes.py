"""Routes that list and free orphaned resources."""

import asyncio
import time
from collections.abc import Callable, Collection, Mapping
from typing import Any

from fastapi import APIRouter, HTTPException, Request, Response

from holdfast.api import shapes
from holdfast.api.answers import (
    BAD_REQUEST,
    NOT_FOUND,
    REFUSED,
    UNANSWERED,
    Responses,
    as_json,
    need,
    ok,
    said,
)
from holdfast.api.bodies import json_body, json_of, texts_in
from holdfast.api.orphans import orphans_body, roles_of, silent_agents
from holdfast.api.source import Answer, Services, Views, answered
from holdfast.core import events as ev
from holdfast.core.view import View
from holdfast.mesos.inventory import Inventory, NoInventory

AskMaster = Callable[[Collection[str]], Inventory]
"""Asks the leading master once about these roles. Raises NoInventory."""


def no_master(roles: Collection[str]) -> Inventory:
    """Raise NoInventory, for a scheduler without a master."""
    raise NoInventory("not connected to a Mesos master at the moment")


_UNTOLD = said(
    "The master did not answer; nothing was changed",
    "The Mesos master did not list its resources: no answer in time. Nothing was changed.",
)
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


async def told_by(ask_master: AskMaster, roles: Collection[str]) -> Inventory:
    """Return the inventory of the master. Raises HTTPException if it does not answer."""
    try:
        return await asyncio.to_thread(ask_master, roles)
    except NoInventory as problem:
        text = f"The Mesos master did not list its resources: {problem}. Nothing was changed."
        raise HTTPException(503, text) from problem


def add_orphans(
    router: APIRouter,
    services: Services,
    ask_master: AskMaster,
    answer_seconds: float,
    *,
    framework_id: Callable[[], str | None],
    others: Views = dict,
) -> None:
    """Add the routes. `others` are the other services of the framework."""

    async def look() -> tuple[list[shapes.OrphanBody], list[str]]:
        """Return the inventory of the master, and the agents it does not include."""
        roles = {role for view in services.views().values() for role in roles_of(view)}
        inventory = await told_by(ask_master, roles)
        # Records read after the master's answer include everything launched before it.
        views = services.views()
        items = orphans_body(views, others(), framework_id(), inventory, time.time())
        silent = {host for view in views.values() for host in silent_agents(view, inventory)}
        return items, sorted(silent | set(inventory.silent))

    async def send(command: ev.Command) -> Answer:
        future = services.give(command, _whose(services.views(), command.target))
        return await answered(future, " ".join(command.subject()), answer_seconds)

    shown: Responses = {200: ok(shapes.OrphansBody), 503: _UNTOLD}

    @router.get("/orphans", tags=["volumes"], responses=shown)
    async def list_orphans() -> Response:
        """List everything that Mesos has reserved or running for the service.

        `silent` has the agents whose resources the master does not know at the moment.
        """
        items, silent = await look()
        return as_json({"items": items, "silent": silent})

    ordered: Responses = {
        200: ok(list[shapes.MessageBody], "Stored; one message for each name"),
        400: BAD_REQUEST,
        404: NOT_FOUND,
        409: REFUSED,
        503: UNANSWERED,
    }

    @router.post("/orphans/apply", tags=["volumes"], responses=ordered, openapi_extra=_NAMES)
    async def apply(request: Request) -> Response:
        """Destroy, release or kill the named items, if no record explains them.

        Items of another service also need its name in `owner`. If one of the names cannot be freed,
        nothing is changed.
        """
        names, owner = _named_in(await json_of(request, _bad))
        items, _ = await look()
        known = {item["name"]: item for item in items}
        for name in names:
            need("orphan", name, known.keys())
            if not known[name]["applicable"]:
                text = f"{name} was not freed: {known[name]['hint']}. Nothing was changed."
                raise HTTPException(409, text)
            if known[name].get("owner") != owner:
                whose, meant = (one or "this service" for one in (known[name].get("owner"), owner))
                text = (
                    f"{name} was not freed: it belongs to {whose}, but the command is for {meant}"
                )
                raise HTTPException(409, f"{text}. {known[name]['hint']}. Nothing was changed.")
        answers = []
        for name in names:
            item = known[name]
            if item["kind"] == "task":
                answer = await send(ev.KillOrphan(name, item["agent_id"]))
            else:
                answer = await send(ev.DestroyVolume(name, owner or None))
            if answer.status != 200:
                return as_json(answer.body, answer.status)
            answers.append({"message": answer.body["message"]})
        return as_json(answers)


def _whose(views: Mapping[str, View], name: str) -> str:
    """Return who keeps it in quarantine.

    A task that no records know may be killed by any service.
    """
    keeps = (service for service, view in views.items() if name in view.quarantined)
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


def _bad(what: str) -> HTTPException:
    return HTTPException(
        400, f'Expected a JSON object such as {{"names": ["NAME"]}}: {what}. Nothing was changed.'
    )
