"""Routes for switchovers: the leader of an endpoint hands the lead to another instance."""

from typing import Annotated, TypedDict

from fastapi import HTTPException, Query, Response

from holdfast.api.answers import Example, as_json, documented, need, new_router, ok
from holdfast.api.context import Current
from holdfast.api.routes.pod_bodies import need_instance
from holdfast.core import operator_commands as cmd
from holdfast.core.records.leading import Switchover
from holdfast.core.view import View

router = new_router("endpoints")


class SwitchoverBody(TypedDict):
    """`state` is `running`, `done` or `failed`. It is `done` only after one of the `candidates` has
    said that it leads, and `former` that it does not. `before` is why `former` is to stop, and
    empty for an operator's order. `leader` led at the end, if that was known. Times are in seconds
    since the epoch."""

    id: Annotated[str, Example("5b1f0c6e8a9d4e3f")]
    endpoint: Annotated[str, Example("primary")]
    state: Annotated[str, Example("done")]
    former: Annotated[str, Example("db-0")]
    candidates: Annotated[list[str], Example(["db-1"])]
    leader: Annotated[str | None, Example("db-1")]
    before: Annotated[str, Example("")]
    began: Annotated[float, Example(1767225600.0)]
    ended: Annotated[float | None, Example(1767225603.0)]
    message: Annotated[str, Example("db-1 leads primary now, instead of db-0")]


class SwitchoversBody(TypedDict):
    """The latest switchovers, the oldest first."""

    switchovers: list[SwitchoverBody]


class BegunBody(TypedDict):
    """`switchover` is null if the instance leads already."""

    message: Annotated[str, Example("db-0 hands primary over to db-1")]
    switchover: SwitchoverBody | None


Endpoint = Annotated[
    str | None,
    Query(description="An endpoint with a `switchover`. Default: the only one."),
]
To = Annotated[
    str | None, Query(description="The instance that is to lead. Default: any that is ready.")
]


@router.get("/leaders/switchovers", responses={200: ok(SwitchoversBody)})
async def list_switchovers(context: Current) -> Response:
    """List the switchovers that are under way, and the last ten."""
    return as_json({"switchovers": [_body(each) for each in context.view.switchovers]})


@router.post(
    "/leaders/switchovers",
    responses=documented(ok(BegunBody, "Stored; the switchover has begun"), 400, 404, 409, 503)
    | {208: ok(BegunBody, "It is under way already, or the instance leads")},
)
async def switch_over(context: Current, endpoint: Endpoint = None, to: To = None) -> Response:
    """Have the leader hand the lead to another instance. No task restarts.

    Refused if that instance is not ready, or is about to stop. The list tells how it ends.
    """
    name = _endpoint(context.view, endpoint)
    if to is not None:
        need_instance(context.view, to)
    answer = await context.ask(cmd.SwitchOver(name, to or ""))
    if answer.status not in (200, 208):
        return as_json(answer.body, answer.status)
    begun = (each for each in context.view.switchovers if each.id == answer.body.get("switchover"))
    body = {"message": answer.body["message"], "switchover": next(map(_body, begun), None)}
    return as_json(body, answer.status)


def _endpoint(view: View, name: str | None) -> str:
    """Return the endpoint that is meant. Raises HTTPException."""
    names = [each.name for each in view.service.endpoints if each.switchover is not None]
    if not names:
        raise HTTPException(404, _no_switchover(view))
    if name is None and len(names) > 1:
        raise HTTPException(
            400, f"Name one of the endpoints {', '.join(names)}. Nothing was changed."
        )
    need("endpoint with a `switchover`", names[0] if name is None else name, names)
    return name or names[0]


def _no_switchover(view: View) -> str:
    text = f"No endpoint of {view.service.name} has a `switchover`. Nothing was changed."
    if view.ready_made_update_waits:
        return (
            f"{text} The ready-made definition of this release waits for your update, and may have"
            " one: `holdfast status` says how."
        )
    return f"{text} To add one to an endpoint with a `role` restarts no task."


def _body(each: Switchover) -> SwitchoverBody:
    return {
        "id": each.id,
        "endpoint": each.endpoint,
        "state": each.state.value,
        "former": each.former,
        "candidates": list(each.candidates),
        "leader": each.leader,
        "before": each.before,
        "began": each.began,
        "ended": each.ended,
        "message": each.text or each.description,
    }
