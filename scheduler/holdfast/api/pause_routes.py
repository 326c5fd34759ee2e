"""Routes that pause and resume the tasks of a pod instance."""

from dataclasses import replace
from typing import Annotated

from fastapi import APIRouter, HTTPException, Query, Request, Response

from holdfast.api import pods, shapes
from holdfast.api.answers import (
    BAD_REQUEST,
    NOT_FOUND,
    REFUSED,
    UNANSWERED,
    Responses,
    need,
    ok,
)
from holdfast.api.bodies import json_body, json_of, texts_in
from holdfast.api.parameters import InWords, PodName, is_true
from holdfast.api.pod_routes import ordered_body, wants_message
from holdfast.api.source import ServiceSource, ask
from holdfast.core import events as ev

Force = Annotated[str | None, Query(description="true: ignore the disruption check.")]

BODY_BYTES = 64 * 1024

_TASKS = json_body(
    "The tasks, such as `server` or `hello-0-server`; default: all.",
    {"type": "array", "items": {"type": "string"}},
    ["server"],
    required=False,
)


def add_pause(router: APIRouter, source: ServiceSource, answer_seconds: float) -> None:
    async def send(
        command: ev.PausePod | ev.ResumePod, request: Request, message: str | None
    ) -> Response:
        name = command.target
        need("pod instance", name, pods.instance_names(source.view))
        in_words = wants_message(request, message)
        given = await json_of(request, _bad, BODY_BYTES)
        tasks = [] if given is None else texts_in(given, _bad)
        if "--force" in tasks:
            raise _bad("--force is not the name of one")
        answer = await ask(source, replace(command, tasks=tuple(tasks)), answer_seconds)
        known = pods.task_names(source.view, name)
        chosen = {f"{name}-{task.removeprefix(f'{name}-')}" for task in tasks}
        shown = [task for task in known if not chosen or task in chosen]
        return ordered_body(name, shown, answer, in_words)

    ordered: Responses = {
        200: ok(shapes.CommandBody, "Stored; it will be done"),
        400: BAD_REQUEST,
        404: NOT_FOUND,
        409: REFUSED,
        503: UNANSWERED,
    }

    @router.post("/pod/{name}/pause", tags=["pods"], responses=ordered, openapi_extra=_TASKS)
    async def pause_pod(
        name: PodName, request: Request, force: Force = None, message: InWords = None
    ) -> Response:
        """Pause tasks of a pod instance: they keep their volumes, but only sleep until they are
        resumed.

        Refused if the disruption check of the pod does not allow it, unless `force` is true.
        """
        return await send(ev.PausePod(name, force=is_true("force", force)), request, message)

    @router.post("/pod/{name}/resume", tags=["pods"], responses=ordered, openapi_extra=_TASKS)
    async def resume_pod(name: PodName, request: Request, message: InWords = None) -> Response:
        """Resume paused tasks of a pod instance."""
        return await send(ev.ResumePod(name), request, message)


def _bad(what: str) -> HTTPException:
    return HTTPException(
        400, f'Expected a JSON list of tasks such as ["server"]: {what}. Nothing was changed.'
    )
