"""Routes that move a pod instance with its data, and show the moves."""

from typing import Annotated, TypedDict

from fastapi import Query, Response

from holdfast.api.answers import Example, as_json, commanded, documented, new_router, ok
from holdfast.api.context import Current
from holdfast.api.routes.endpoints import OwnAnswer
from holdfast.api.routes.hosts import need_target
from holdfast.api.routes.move_bodies import MoveBody, move_bodies, move_body
from holdfast.api.routes.move_parameters import Settings
from holdfast.api.routes.pods import Known
from holdfast.core import operator_commands as cmd
from holdfast.core.records.moves import MovePhase

router = new_router("moves")
shared = new_router("moves")


class MovesBody(TypedDict):
    """A move that is done or cancelled is listed for an hour, a failed one until its cancel."""

    moves: list[MoveBody]


class OrderedMoveBody(TypedDict):
    """`move` is null if the instance has been removed meanwhile. With 208 it is null unless the
    instance is still starting after its last move."""

    message: Annotated[str, Example("hello-0 moves from 10.0.0.7 to 10.0.0.9 with its data")]
    move: MoveBody | None


To = Annotated[
    str | None,
    Query(
        description="The target host; default: any other that fits. The instance's own host means"
        " another disk there, if its volumes are not what svc.yml asks for, or with `force`.",
        examples=["10.0.0.9"],
    ),
]
Force = Annotated[
    bool,
    Query(
        description="Move to another disk if the instance is on `to` already, or copy encrypted"
        " volumes that are in `storage` already, for a new key. Skips no check."
    ),
]
Storage = Annotated[
    str | None,
    Query(
        description="Convert the volumes to this storage class, or to `local` ones. svc.yml must"
        " ask for that already.",
        min_length=1,
        max_length=63,
        examples=["ceph"],
    ),
]


@shared.get("/moves", responses=documented(ok(MovesBody), 400))
async def list_moves(context: Current, own: OwnAnswer) -> Response:
    """List the last move of each pod instance: phase, progress, and what it waits for."""
    return own or as_json({"moves": move_bodies(context.views)})


@router.post(
    "/pod/{name}/move",
    responses={
        **documented(ok(OrderedMoveBody, "Stored; it will be done"), 400, 404, 409, 503),
        208: ok(OrderedMoveBody, "It is there already; nothing was changed"),
    },
)
async def move_pod(
    context: Current,
    name: Known,
    settings: Settings,
    to: To = None,
    force: Force = False,
    storage: Storage = None,
) -> Response:
    """Move a pod instance to another agent with its data.

    It serves while it is copied, and pauses for the last pass. For an instance that is moving
    already, this changes `limit` and `max_pause`. Replicated volumes are not copied: the instance
    stops, and the target attaches them. With `storage` they are copied into new volumes.
    """
    agent = await need_target(context, to) if to is not None else None
    command = cmd.MovePod(
        name,
        to=to or "",
        limit=settings.limit,
        max_pause=settings.max_pause,
        force=force,
        storage=storage or "",
        agent=agent,
    )
    answer = await context.ask(command)
    if answer.status not in (200, 208):
        return as_json({"message": answer.body["message"]}, answer.status)
    view = context.view
    move = view.moves.get(name)
    if answer.status == 208 and move is not None and move.phase is not MovePhase.SWITCHED:
        move = None
    body: OrderedMoveBody = {
        "message": answer.body["message"],
        "move": move_body(view, move) if move else None,
    }
    return as_json(body, answer.status)


@router.post(
    "/pod/{name}/move/cancel",
    responses=commanded(
        "Stored; the half copy is removed",
        "the move is cancelled: hello-0 stays on 10.0.0.7 with all its data",
        404,
    ),
)
async def cancel_move(context: Current, name: Known) -> Response:
    """Cancel a move that has not switched yet, or end the report of one that has failed."""
    return await context.execute(cmd.CancelMove(name))
