"""Routes for the stored state: ids, properties, small files, zones (StateQueries in dcos-commons).

Answers are plain text where dcos-commons uses it; files are listed as JSON if the request accepts
that.
"""

from functools import partial
from typing import Annotated, Any

from fastapi import Request, Response
from starlette.exceptions import HTTPException

from holdfast.api.answers import (
    as_json,
    as_text,
    commanded,
    documented,
    look_up,
    new_router,
    ok,
    ok_text,
)
from holdfast.api.context import Current
from holdfast.api.routes.pod_bodies import status_message
from holdfast.api.server.bodies import bad_body, field_of
from holdfast.api.server.parameters import PodType, in_path
from holdfast.core import operator_commands as cmd
from holdfast.core.commands.state import MAX_FILE_BYTES
from holdfast.core.view import View

router = new_router("state")

PropertyName = Annotated[str, in_path("A property.", "suppressed")]
FileName = Annotated[str, in_path("A stored file.", "VERSION")]
TaskName = Annotated[
    str, in_path("A task, with its pod instance, such as `hello-0-server`.", "hello-0-server")
]
Address = Annotated[str, in_path("The IP address of the agent.", "10.0.0.7")]


FILE_PROPERTY = "file-"
STATUS_PROPERTY = ":task-status"
NAME_LENGTH = 100

_bad = partial(bad_body, "a multipart/form-data body with one text file in the field `file`")
FILE_BODY = {
    "requestBody": {
        "required": True,
        "description": (
            f"The file in the field `file`: UTF-8 text of at most {MAX_FILE_BYTES} bytes."
        ),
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


@router.get(
    "/state/frameworkId", responses=documented(ok(list[str], example=["5d8b3a1e-0000"]), 404)
)
async def show_framework_id(context: Current) -> Response:
    """Show the framework id, as a list with one item; 404 before the framework is
    registered.
    """
    framework_id = context.view.framework_id
    if framework_id is None:
        raise HTTPException(
            404, "There is no framework id yet: the scheduler has never subscribed."
        )
    return as_json([framework_id])


@router.get(
    "/state/properties",
    responses={
        200: ok(
            list[str],
            example=["file-VERSION", "hello-0-server:task-status", "last-completed-update-type"],
        )
    },
)
async def list_properties(context: Current) -> Response:
    """List the properties of the service: `file-NAME` for each file, and `NAME:task-status` for
    the last status of each task.
    """
    return as_json(list(properties(context.view)))


@router.get(
    "/state/properties/{key}",
    responses=documented(ok(str | bool | dict[str, Any], example="DEPLOY"), 404),
)
async def show_property(context: Current, key: PropertyName) -> Response:
    """Show the value of a property."""
    value = look_up("property", key, properties(context.view))
    return as_json(status_message(*value) if isinstance(value, tuple) else value)


@router.put(
    "/state/refresh",
    responses=commanded("This scheduler leads, and its records are current", "they are up to date"),
)
async def refresh_state(context: Current) -> Response:
    """Check that the records in memory are those in ZooKeeper.

    The scheduler writes a record again, which succeeds only while it leads. If not, it stops.
    Records are never read again while a scheduler runs.
    """
    return await context.execute(cmd.RefreshState("records"))


_FILES = ok(list[str], "JSON if the request accepts it, else text", ["VERSION"])
_FILES["content"]["text/plain"] = {"schema": {"type": "string"}, "example": "[VERSION]"}


@router.get("/state/files", responses={200: _FILES})
async def list_files(context: Current, request: Request) -> Response:
    """List the names of the stored files."""
    names = sorted(context.view.stored_files)
    if "application/json" in request.headers.get("accept", ""):
        return as_json(names)
    return as_text(f"[{', '.join(names)}]")


@router.get(
    "/state/files/{name}", responses=documented(ok_text("The file", "layoutVersion=-63"), 404)
)
async def show_file(context: Current, name: FileName) -> Response:
    """Show the content of a file."""
    return as_text(look_up("file", name, context.view.stored_files))


@router.put(
    "/state/files/{name}",
    responses=commanded("Stored", "VERSION is stored, 17 bytes", 400, 413),
    openapi_extra=FILE_BODY,
)
async def store_file(context: Current, name: FileName, request: Request) -> Response:
    """Store a small file of the service. A file with the same name is overwritten."""
    _check_name(name)
    content = await _uploaded(request)
    return await context.execute(cmd.StoreFile(name, content))


@router.get(
    "/state/zone/tasks",
    responses={200: ok(dict[str, str], example={"hello-0-server": "us-west-2a"})},
)
async def list_zones(context: Current) -> Response:
    """Show the zone of each task whose agent has one."""
    return as_json(zones(context.view))


_ZONE = documented(ok_text("The zone", "us-west-2a"), 404)


@router.get("/state/zone/tasks/{task}", responses=_ZONE)
async def show_zone(context: Current, task: TaskName) -> Response:
    """Show the zone of a task."""
    return as_text(look_up("task in a zone", task, zones(context.view)))


@router.get("/state/zone/{pod_type}/{ip}", responses=_ZONE)
async def show_zone_of_address(context: Current, pod_type: PodType, ip: Address) -> Response:
    """Show the zone of the pod instance of this type at an IP address."""
    known = {
        pod.reservation.ip: pod.reservation.zone
        for pod in context.view.pods.values()
        if pod.type == pod_type and pod.reservation and pod.reservation.zone
    }
    return as_text(look_up(f"instance of {pod_type} in a zone at address", ip, known))


def properties(view: View) -> dict[str, Any]:
    """Return the properties that dcos-commons stores, derived from the records, sorted by name.

    Those for the last status of a task have the pod instance and the task as the value.
    """
    known: dict[str, Any] = {"suppressed": view.suppressed}
    if view.deployed_config_id is not None:
        updated = view.updating and view.deployed_config_id == view.target_id
        known["last-completed-update-type"] = "UPDATE" if updated else "DEPLOY"
    known |= {f"{FILE_PROPERTY}{name}": content for name, content in view.stored_files.items()}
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
    if len(content) > MAX_FILE_BYTES:
        raise HTTPException(
            400,
            f"The file has {len(content)} bytes; at most {MAX_FILE_BYTES} are allowed. These files "
            "are for small notes, not for data. Nothing was changed.",
        )
    try:
        return content.decode()
    except UnicodeDecodeError:
        raise _bad("the file is not UTF-8 text") from None
