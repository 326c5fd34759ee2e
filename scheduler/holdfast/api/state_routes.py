"""Routes for the stored state: ids, properties, small files, zones (StateQueries in dcos-commons).

Answers are plain text where dcos-commons uses it; files are listed as JSON if the request accepts
that.
"""

from typing import Any

from fastapi import APIRouter, Request, Response
from starlette.exceptions import HTTPException

from holdfast.api.answers import (
    BAD_REQUEST,
    NOT_FOUND,
    REFUSED,
    TOO_LARGE,
    UNANSWERED,
    Responses,
    as_json,
    as_text,
    need,
    ok,
    ok_text,
    said,
)
from holdfast.api.bodies import field_of
from holdfast.api.parameters import Address, FileName, PodType, PropertyName, TaskName
from holdfast.api.pods import status_message
from holdfast.api.source import ServiceSource, ask
from holdfast.core import events as ev
from holdfast.core.commands.state import FILE_BYTES
from holdfast.core.view import View

FILE_PROPERTY = "file-"
STATUS_PROPERTY = ":task-status"
NAME_LENGTH = 100

FILE_BODY = {
    "requestBody": {
        "required": True,
        "description": f"The file in the field `file`: UTF-8 text of at most {FILE_BYTES} bytes.",
        "content": {
            "multipart/form-data": {
                "schema": {
                    "type": "object",
                    "required": ["file"],
                    "properties": {"file": {"type": "string", "format": "binary"}},
                },
                "example": {"file": "layoutVersion=-63"},
            }
        },
    }
}


def add_state(router: APIRouter, source: ServiceSource, answer_seconds: float) -> None:
    _add_ids(router, source, answer_seconds)
    _add_files(router, source, answer_seconds)
    _add_zones(router, source)


def _add_ids(router: APIRouter, source: ServiceSource, answer_seconds: float) -> None:
    ids: Responses = {200: ok(list[str], example=["5d8b3a1e-0000"]), 404: NOT_FOUND}

    @router.get("/state/frameworkId", tags=["state"], responses=ids)
    async def show_framework_id() -> Response:
        """Show the framework id, as a list with one item; 404 before the framework is
        registered.
        """
        framework_id = source.view.framework_id
        if framework_id is None:
            raise HTTPException(
                404, "There is no framework id yet: the scheduler has never subscribed."
            )
        return as_json([framework_id])

    keys = ["file-VERSION", "hello-0-server:task-status", "last-completed-update-type"]

    @router.get("/state/properties", tags=["state"], responses={200: ok(list[str], example=keys)})
    async def list_properties() -> Response:
        """List the properties of the service: `file-NAME` for each file, and `NAME:task-status` for
        the last status of each task.
        """
        return as_json(list(properties(source.view)))

    one: Responses = {200: ok(str | bool | dict[str, Any], example="DEPLOY"), 404: NOT_FOUND}

    @router.get("/state/properties/{key}", tags=["state"], responses=one)
    async def show_property(key: PropertyName) -> Response:
        """Show the value of a property."""
        known = properties(source.view)
        need("property", key, known.keys())
        value = known[key]
        return as_json(status_message(*value) if isinstance(value, tuple) else value)

    refreshed: Responses = {
        200: said("This scheduler leads, and its records are current", "they are up to date"),
        409: REFUSED,
        503: UNANSWERED,
    }

    @router.put("/state/refresh", tags=["state"], responses=refreshed)
    async def refresh_state() -> Response:
        """Check that the records in memory are those in ZooKeeper.

        The scheduler writes a record again, which succeeds only while it leads. If not, it stops.
        Records are never read again while a scheduler runs.
        """
        answer = await ask(source, ev.RefreshState("records"), answer_seconds)
        return as_json(answer.body, answer.status)


def _add_files(router: APIRouter, source: ServiceSource, answer_seconds: float) -> None:
    listed = ok(list[str], "JSON if the request accepts it, else text", ["VERSION"])
    listed["content"]["text/plain"] = {"schema": {"type": "string"}, "example": "[VERSION]"}

    @router.get("/state/files", tags=["state"], responses={200: listed})
    async def list_files(request: Request) -> Response:
        """List the names of the stored files."""
        names = sorted(source.view.files)
        if "application/json" in request.headers.get("accept", ""):
            return as_json(names)
        return as_text(f"[{', '.join(names)}]")

    one: Responses = {200: ok_text("The file", "layoutVersion=-63"), 404: NOT_FOUND}

    @router.get("/state/files/{name}", tags=["state"], responses=one)
    async def show_file(name: FileName) -> Response:
        """Show the content of a file."""
        need("file", name, source.view.files.keys())
        return as_text(source.view.files[name])

    stored: Responses = {
        200: said("Stored", "VERSION is stored, 17 bytes"),
        400: BAD_REQUEST,
        409: REFUSED,
        413: TOO_LARGE,
        503: UNANSWERED,
    }

    @router.put("/state/files/{name}", tags=["state"], responses=stored, openapi_extra=FILE_BODY)
    async def store_file(name: FileName, request: Request) -> Response:
        """Store a small file of the service. A file with the same name is overwritten."""
        _check_name(name)
        content = await _uploaded(request)
        answer = await ask(source, ev.StoreFile(name, content), answer_seconds)
        return as_json(answer.body, answer.status)


def _add_zones(router: APIRouter, source: ServiceSource) -> None:
    tasks = ok(dict[str, str], example={"hello-0-server": "us-west-2a"})

    @router.get("/state/zone/tasks", tags=["state"], responses={200: tasks})
    async def list_zones() -> Response:
        """Show the zone of each task whose agent has one."""
        return as_json(zones(source.view))

    one: Responses = {200: ok_text("The zone", "us-west-2a"), 404: NOT_FOUND}

    @router.get("/state/zone/tasks/{task}", tags=["state"], responses=one)
    async def show_zone(task: TaskName) -> Response:
        """Show the zone of a task."""
        known = zones(source.view)
        need("task in a zone", task, known.keys())
        return as_text(known[task])

    @router.get("/state/zone/{pod_type}/{ip}", tags=["state"], responses=one)
    async def show_zone_of_address(pod_type: PodType, ip: Address) -> Response:
        """Show the zone of the pod instance of this type at an IP address."""
        known = {
            pod.reservation.ip: pod.reservation.zone
            for pod in source.view.pods.values()
            if pod.type == pod_type and pod.reservation and pod.reservation.zone
        }
        need(f"instance of {pod_type} in a zone at address", ip, known.keys())
        return as_text(known[ip])


def properties(view: View) -> dict[str, Any]:
    """Return the properties that dcos-commons stores, derived from the records, sorted by name.

    Those for the last status of a task have the pod instance and the task as the value.
    """
    known: dict[str, Any] = {"suppressed": view.suppressed}
    if view.deployed is not None:
        updated = view.updating and view.deployed == view.target_id
        known["last-completed-update-type"] = "UPDATE" if updated else "DEPLOY"
    known |= {f"{FILE_PROPERTY}{name}": content for name, content in view.files.items()}
    known |= {
        f"{pod.name}-{task.name}{STATUS_PROPERTY}": (pod, task)
        for pod in view.pods.values()
        for task in pod.tasks
    }
    return dict(sorted(known.items()))


def zones(view: View) -> dict[str, str]:
    """Return the zone of each task, by task name."""
    return {
        f"{pod.name}-{task.name}": pod.reservation.zone
        for pod in view.pods.values()
        if pod.reservation and pod.reservation.zone
        for task in pod.tasks
    }


def _check_name(name: str) -> None:
    if name in (".", "..") or not name.isprintable() or "/" in name or len(name) > NAME_LENGTH:
        raise HTTPException(
            400,
            f"{name[:NAME_LENGTH]!r} is not a valid file name: expected at most {NAME_LENGTH} "
            "printable characters without a slash. Nothing was changed.",
        )


async def _uploaded(request: Request) -> str:
    """Return the text in the field `file`. Raises HTTPException (400)."""
    kind = request.headers.get("content-type", "")
    if not kind.startswith("multipart/form-data"):
        raise _bad(f"Content-Type is {kind!r}" if kind else "Content-Type is missing")
    try:
        content = await field_of(request, "file", 1)
    except HTTPException as error:
        if error.status_code != 400:
            raise
        raise _bad(error.detail.rstrip(".")) from None
    if content is None:
        raise _bad("the field `file` is missing")
    if len(content) > FILE_BYTES:
        raise HTTPException(
            400,
            f"The file has {len(content)} bytes; at most {FILE_BYTES} are allowed. These files "
            "are for small notes, not for data. Nothing was changed.",
        )
    try:
        return content.decode()
    except UnicodeDecodeError:
        raise _bad("the file is not UTF-8 text") from None


def _bad(what: str) -> HTTPException:
    return HTTPException(
        400,
        f"Expected a multipart/form-data body with one text file in the field `file`: {what}."
        " Nothing was changed.",
    )
