"""Routes that uninstall the service, and that forget reservations on lost machines."""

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
from holdfast.api.bodies import json_body, json_of
from holdfast.api.parameters import RetiredName
from holdfast.api.source import ServiceSource, ask
from holdfast.api.volumes import owned
from holdfast.core import events as ev
from holdfast.core.records.pods import Retired
from holdfast.core.view import View

BODY_BYTES = 4096

_NAME = json_body(
    "The service's name, to confirm that it is the right one.",
    {
        "type": "object",
        "required": ["service"],
        "properties": {"service": {"type": "string"}},
        "additionalProperties": False,
    },
    {"service": "hello-world"},
)


def add_uninstall(router: APIRouter, source: ServiceSource, answer_seconds: float) -> None:
    @router.get("/uninstall", tags=["uninstall"], responses={200: ok(shapes.UninstallBody)})
    async def show_uninstall() -> Response:
        """Show the progress of an uninstall, and what remains on machines."""
        return as_json(_uninstall_body(source.view))

    ordered: Responses = {
        200: said("Stored; it cannot be undone", "hello-world is being uninstalled"),
        400: BAD_REQUEST,
        409: REFUSED,
        503: UNANSWERED,
    }

    @router.post("/uninstall", tags=["uninstall"], responses=ordered, openapi_extra=_NAME)
    async def uninstall(request: Request) -> Response:
        """Uninstall the service. Kills its tasks and destroys its volumes with all data. Cannot be
        undone.
        """
        name = _name_in(await json_of(request, _bad, BODY_BYTES))
        answer = await ask(source, ev.UninstallService(name), answer_seconds)
        return as_json({"message": answer.body["message"]}, answer.status)


def add_retired(router: APIRouter, source: ServiceSource, answer_seconds: float) -> None:
    @router.get("/retired", tags=["volumes"], responses={200: ok(list[shapes.RetiredBody])})
    async def list_retired() -> Response:
        """List the reservations that pod instances have left, with or without volumes."""
        return as_json([*map(_retired_body, source.view.retired.values())])

    ordered: Responses = {
        200: said("Stored; nothing is destroyed", "what hello-1 left on 10.0.0.9 is forgotten"),
        404: NOT_FOUND,
        409: REFUSED,
        503: UNANSWERED,
    }

    @router.post("/retired/{name}/forget", tags=["volumes"], responses=ordered)
    async def forget_retired(name: RetiredName) -> Response:
        """Forget what was left on a machine that never comes back. Destroys nothing.

        For a quarantined volume: its pod instance starts without it. 409 if a pod instance left
        several reservations, or one of its tasks still runs.
        """
        left = [_retired_body(one) for one in source.view.retired.values()]
        known = {n for one in left for n in (one["reservation"], one["pod"], *one["volumes"])}
        known |= {item.id for item in source.view.quarantined.values() if item.owner is None}
        need("retired reservation, volume or pod instance", name, known)
        answer = await ask(source, ev.ForgetVolume(name), answer_seconds)
        return as_json({"message": answer.body["message"]}, answer.status)


def _uninstall_body(view: View) -> shapes.UninstallBody:
    record = view.uninstalling
    if record is None:
        return {
            "service": view.service.name,
            "state": "none",
            "since": None,
            "forgotten": [],
            "left": [],
        }
    return {
        "service": view.service.name,
        "state": "done" if record.done else "under-way",
        "since": record.at,
        "forgotten": [
            {"pod": f.pod, "agent": f.hostname, "volumes": list(f.volumes), "at": f.at}
            for f in record.forgotten
        ],
        "left": [
            {
                "id": item.id,
                "kind": item.kind,
                "size": item.size,
                "agent": item.hostname,
                **owned(item.owner),
            }
            for item in record.left
        ],
    }


def _retired_body(left: Retired) -> shapes.RetiredBody:
    return {
        "reservation": left.reservation.resource_id,
        "pod": left.pod,
        "agent": left.reservation.hostname,
        "volumes": [volume.id for volume in left.reservation.volumes],
        "reason": left.reason.text,
        "since": left.at,
    }


def _name_in(given: Any) -> str:
    if not isinstance(given, dict) or set(given) != {"service"}:
        raise _bad("expected exactly one key, `service`")
    name = given["service"]
    if not isinstance(name, str):
        raise _bad("`service` is not a string")
    return name


def _bad(what: str) -> HTTPException:
    return HTTPException(
        400,
        'Expected a JSON object with the name of the service to uninstall, {"service": '
        f'"NAME"}}: {what}. Nothing was changed.',
    )
