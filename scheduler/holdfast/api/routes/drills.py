"""Routes for failure drills: what they would do, running and stopping one, and their reports."""

from typing import Annotated, TypedDict

from fastapi import Depends, HTTPException, Query, Response

from holdfast.api.answers import Example, as_json, commanded, documented, need, new_router, ok, said
from holdfast.api.context import STATUS, Context, Current
from holdfast.api.routes.drill_bodies import (
    DrillBody,
    DrillRunBody,
    DrillRunSummaryBody,
    DrillStatusBody,
    drill_body,
    drill_status,
    parameters_of,
    run_body,
    run_summary,
)
from holdfast.api.routes.endpoints import OwnAnswer
from holdfast.api.routes.pod_bodies import need_instance
from holdfast.api.server.parameters import between, in_path
from holdfast.core import operator_commands as cmd
from holdfast.core.drills.preview import preview_drill
from holdfast.core.drills.safety_rules import BusyServiceCache
from holdfast.core.errors import CommandRefused
from holdfast.core.records.drills import KEPT_RUNS

router = new_router("drills")


class DrillsBody(DrillStatusBody):
    """`at` is when all this was so, in seconds since the epoch."""

    service: Annotated[str, Example("postgres")]
    at: Annotated[float, Example(1800001000.0)]
    drills: list[DrillBody]


class DrillRunsBody(TypedDict):
    """The last 30 runs, the oldest first. Only the last one can be under way."""

    runs: list[DrillRunSummaryBody]


class OrderedDrillBody(TypedDict):
    """`id` is that of the run."""

    message: Annotated[str, Example("the drill kill-task has begun")]
    id: Annotated[str, Example("5b1f0c6e8a9d")]


DrillName = Annotated[str, in_path("A drill from `/v1/drills`.", "kill-task")]
RunId = Annotated[str, in_path("The id of a run.", "5b1f0c6e8a9d")]
Instance = Annotated[
    str | None, Query(description="The instance to hit, in place of the drill's `target`.")
]
For = Annotated[
    int | None,
    between(1, 1_000_000_000),
    Query(alias="for", description="Seconds that the fault lasts, in place of the drill's `for`."),
]
OnlyCopy = Annotated[
    list[str] | None,
    Query(description="An instance that may be hit although nobody else has its data."),
]


async def _order(
    context: Current,
    name: DrillName,
    instance: Instance = None,
    seconds: For = None,
    only_copy: OnlyCopy = None,
) -> cmd.RunDrill:
    """Return the command that the request describes. Raises HTTPException."""
    view = context.view
    for each in (*([] if instance is None else [instance]), *(only_copy or ())):
        need_instance(view, each)
    order = cmd.RunDrill(name, instance or "", seconds or 0, tuple(only_copy or ()))
    drills = view.service.drills
    if drills is None:
        return order  # the core says that drills are off
    need("drill", name, [each.name for each in drills.scenarios])
    drill = drills.scenario(name)
    assert drill is not None
    for parameter, value in {"instance": instance, "for": seconds}.items():
        if value is not None and parameter not in parameters_of(drill):
            raise HTTPException(400, f"The drill {name} takes no `{parameter}`. Nothing was done.")
    return order


Order = Annotated[cmd.RunDrill, Depends(_order)]


def _checked(context: Context, orders: list[cmd.RunDrill]) -> list[DrillBody]:
    views, view = context.source.view.services, context.view
    assert context.service is not None
    moments = BusyServiceCache(views)
    try:
        return [
            drill_body(view, preview_drill(views, context.service, each, moments))
            for each in orders
        ]
    except CommandRefused as refused:
        raise HTTPException(STATUS[refused.outcome], str(refused)) from None


@router.get("/drills", responses=documented(ok(DrillsBody), 400))
async def list_drills(context: Current, own: OwnAnswer) -> Response:
    """List the drills of the service: what each would do now, what forbids it, and its last run."""
    if own is not None:
        return own
    view = context.view
    known = view.service.drills.scenarios if view.service.drills else ()
    orders = [cmd.RunDrill(each.name) for each in known]
    body: DrillsBody = {
        "service": view.service.name,
        "at": view.taken_at,
        **drill_status(view),
        "drills": await context.computed(lambda: _checked(context, orders)),
    }
    return as_json(body)


@router.get("/drills/{name}/check", responses=documented(ok(DrillBody), 400, 404, 409))
async def check_drill(context: Current, order: Order) -> Response:
    """Show what a drill would do now, and what forbids it. Nothing is changed."""
    return await context.computed(lambda: as_json(_checked(context, [order])[0]))


@router.post(
    "/drills/{name}/run",
    responses=documented(ok(OrderedDrillBody, "Stored; the drill has begun"), 400, 404, 409, 503),
)
async def run_drill(context: Current, order: Order) -> Response:
    """Begin a drill: the probe writes, the fault is caused and ends, and the writes are read back.

    Refused with 409 while it has an obstacle, whose kind is then in `obstacle`. With one that is
    `unsafe`, the run fails at once, without any fault.
    """
    answer = await context.ask(order)
    if answer.status != 200:
        return as_json(answer.body, answer.status)
    return as_json({"message": answer.body["message"], "id": answer.body["drill"]})


@router.post(
    "/drills/stop",
    responses=commanded("Stored; the fault is undone", "the drill kill-task is stopped", 400)
    | {208: said("No such drill is under way", "no drill is under way")},
)
async def stop_drill(
    context: Current,
    id: Annotated[
        str | None, Query(description="Only if the run with this id is under way.")
    ] = None,
) -> Response:
    """Undo the fault of the drill under way. It still reads back what was written."""
    running = context.view.running_drill
    if id is not None and (running is None or running.id != id):
        return as_json({"message": "that run is not under way; nothing was changed"}, 208)
    return await context.execute(cmd.StopDrill(""))


@router.post(
    "/drills/dismiss",
    responses=commanded("Stored", "the failure of kill-task is dismissed", 400, 404)
    | {208: said("There is no such failure", "no drill has failed")},
)
async def dismiss_drill(
    context: Current,
    drill: Annotated[
        str | None, Query(description="The name of a drill. Default: all.", min_length=1)
    ] = None,
) -> Response:
    """Take note of failed drills, which ends their conditions. The reports stay."""
    view = context.view
    if drill is not None:
        known = view.service.drills.scenarios if view.service.drills else ()
        need(
            "drill", drill, {*(each.name for each in known), *(run.name for run in view.drill_runs)}
        )
    return await context.execute(cmd.DismissDrill(drill or ""))


@router.get("/drills/runs", responses={200: ok(DrillRunsBody)})
async def list_drill_runs(context: Current) -> Response:
    """List the runs that are kept, with their results and figures."""
    return as_json({"runs": [run_summary(each) for each in context.view.drill_runs]})


@router.get("/drills/runs/{id}", responses=documented(ok(DrillRunBody), 404))
async def show_drill_run(context: Current, id: RunId) -> Response:
    """Show the report of a run: its checks, its timeline, and the writes of its probe."""
    view = context.view
    run = next((each for each in view.drill_runs if each.id == id), None)
    if run is None:
        raise HTTPException(404, f"There is no run {id[:40]!r}; the last {KEPT_RUNS} are kept.")
    return as_json(run_body(view, run))
