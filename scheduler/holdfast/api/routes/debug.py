"""Routes below `debug`, as in dcos-commons."""

import time
from typing import Annotated

from fastapi import Query, Response

from holdfast.api.answers import as_json, as_text, documented, new_router, ok, ok_text
from holdfast.api.context import Current
from holdfast.api.dcos import debugging

router = new_router("debug")
v2 = new_router("debug", prefix="/v2")


PlanName = Annotated[str | None, Query(description="Only this plan.")]
PhaseName = Annotated[str | None, Query(description="Only this phase of the plan.")]
StepName = Annotated[str | None, Query(description="Only this step of the phase.")]
Sync = Annotated[str | None, Query(description="Only for clients of dcos-commons; has no effect.")]

_PLANS = ok(
    debugging.DebugPlansBody | debugging.InvalidInputBody,
    "The plans, or why the selection is invalid",
)
_THREADS = ok_text("A text", 'api (daemon=True)\n  File "server.py", line 80, in _serve\n')


@router.get("/debug/plans", responses={200: _PLANS})
async def debug_plans(
    context: Current,
    plan: PlanName = None,
    phase: PhaseName = None,
    step: StepName = None,
    sync: Sync = None,
) -> Response:
    """Show all plans in short form, with the number of complete steps."""
    view = context.view
    wrong = debugging.invalid_input(view, plan, phase, step)
    if wrong:
        return as_json({"invalid-input": wrong})
    return as_json(debugging.plans_body(view, plan, phase, step))


@router.get(
    "/debug/taskStatuses", responses=documented(ok(list[debugging.DebugStatusPlanBody]), 404)
)
async def debug_task_statuses(
    context: Current,
    plan: PlanName = None,
    phase: PhaseName = None,
    step: StepName = None,
    sync: Sync = None,
) -> Response:
    """Show the Mesos state of the tasks of each step, by plan."""
    return as_json(debugging.statuses_body(context.view, plan, phase, step))


@router.get(
    "/debug/reservations",
    responses={200: ok(dict[str, list[str]], example={"10.0.0.7": ["0f1d", "93ab"]})},
)
async def debug_reservations(context: Current) -> Response:
    """Show the ids of the resources reserved for pod instances, by host name of the agent."""
    return as_json(debugging.reservations_body(context.view))


@router.get("/debug/threads", responses={200: _THREADS})
async def debug_threads() -> Response:
    """Show what each thread of the scheduler is executing."""
    return as_text(debugging.threads_text())


@v2.get("/debug/offers", responses={200: ok(debugging.DebugOffersBody)})
async def debug_offers(context: Current) -> Response:
    """Show why each agent was refused for the waiting pod instances; `/v1/explain` has more
    details.
    """
    return as_json(debugging.offers_body(context.view, time.time()))
