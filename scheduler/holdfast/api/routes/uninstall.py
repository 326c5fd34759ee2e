"""Routes that uninstall the service."""

from functools import partial
from typing import Annotated, Any, NotRequired, TypedDict

from fastapi import Request, Response

from holdfast.api.answers import Example, as_json, commanded, new_router, ok
from holdfast.api.context import Current
from holdfast.api.routes.volumes import owned
from holdfast.api.server.bodies import bad_body, json_body, json_of
from holdfast.core import operator_commands as cmd
from holdfast.core.records.uninstall import Uninstalling

router = new_router("uninstall")


class ForgottenBody(TypedDict):
    """`at` is seconds since the epoch."""

    pod: Annotated[str, Example("hello-1")]
    agent: Annotated[str, Example("10.0.0.9")]
    volumes: Annotated[list[str], Example(["7d1b4c6f3f0c5a0e"])]
    at: Annotated[float, Example(1700000600.0)]


class LeftBody(TypedDict):
    """`size` is in MB for disk and memory, a number for CPUs and ports. `owner` is present if
    another service owns it, according to its labels.
    """

    id: Annotated[str, Example("c0a1/cpus@5d8b-S3")]
    kind: Annotated[str, Example("cpus")]
    size: Annotated[float, Example(0.5)]
    agent: Annotated[str, Example("10.0.0.9")]
    owner: NotRequired[str]


class UninstallBody(TypedDict):
    """`state` is `none`, `under-way` or `done`; `since` is seconds since the epoch."""

    service: Annotated[str, Example("hello-world")]
    state: Annotated[str, Example("under-way")]
    since: Annotated[float | None, Example(1700000000.0)]
    forgotten: list[ForgottenBody]
    left: list[LeftBody]


BODY_BYTES = 4096

_bad = partial(
    bad_body, 'a JSON object with the name of the service to uninstall, {"service": "NAME"}'
)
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


@router.get("/uninstall", responses={200: ok(UninstallBody)})
async def show_uninstall(context: Current) -> Response:
    """Show the progress of an uninstall, and what remains on machines."""
    view = context.view
    return as_json(uninstall_body(view.service.name, view.uninstalling))


@router.post(
    "/uninstall",
    responses=commanded("Stored; it cannot be undone", "hello-world is being uninstalled", 400),
    openapi_extra=_NAME,
)
async def uninstall(context: Current, request: Request) -> Response:
    """Uninstall the service. Kills its tasks and destroys its volumes with all data. Cannot be
    undone.
    """
    name = _name_in(await json_of(request, _bad, BODY_BYTES))
    answer = await context.ask(cmd.UninstallService(name))
    message = answer.body["message"]
    if answer.status == 200 and not context.many:
        message += ". Restart the scheduler only with SDK_UNINSTALL=true in its environment"
    return as_json({"message": message}, answer.status)


def uninstall_body(service: str, record: Uninstalling | None) -> UninstallBody:
    if record is None:
        return {
            "service": service,
            "state": "none",
            "since": None,
            "forgotten": [],
            "left": [],
        }
    return {
        "service": service,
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


def _name_in(given: Any) -> str:
    if not isinstance(given, dict) or set(given) != {"service"}:
        raise _bad("expected exactly one key, `service`")
    name = given["service"]
    if not isinstance(name, str):
        raise _bad("`service` is not a string")
    return name
