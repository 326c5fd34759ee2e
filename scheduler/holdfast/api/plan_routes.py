"""Routes that show and control plans."""

from dataclasses import replace
from typing import Annotated, Any

import orjson
from fastapi import APIRouter, HTTPException, Query, Request, Response

from holdfast.api import plans, shapes
from holdfast.api.answers import (
    BAD_REQUEST,
    NOT_FOUND,
    REFUSED,
    UNANSWERED,
    Responses,
    as_json,
    ok,
    said,
)
from holdfast.api.bodies import json_body, json_of
from holdfast.api.parameters import PlanName
from holdfast.api.source import ServiceSource, ask
from holdfast.core import events as ev
from holdfast.core.commands.plans import PARAMETER
from holdfast.core.plans.derive import DEPLOY

PARAMETERS_BYTES = 64 * 1024
"""Maximum bytes of all parameters, which are stored in one record and become variables of tasks."""

SHOWN: Responses = {
    200: ok(shapes.PlanBody, "The plan is complete"),
    202: ok(shapes.PlanBody, "The plan is in progress or waits"),
    417: ok(shapes.PlanBody, "The plan has errors"),
    404: NOT_FOUND,
}
ORDERED: Responses = {
    200: said("Stored; it will be done", "deploy was resumed"),
    208: said(
        "Nothing to do; nothing was changed", "deploy is already in that state; nothing was changed"
    ),
    400: BAD_REQUEST,
    404: NOT_FOUND,
    409: REFUSED,
    503: UNANSWERED,
}
PARAMETERS_BODY = json_body(
    "Parameters of the plan, which become environment variables of its tasks.",
    {
        "type": "object",
        "propertyNames": {"pattern": f"^{PARAMETER.pattern}$"},
        "additionalProperties": {
            "anyOf": [{"type": "string"}, {"type": "number"}, {"type": "boolean"}]
        },
    },
    {"BACKUP_NAME": "2026-11-24", "RETRIES": 3},
    required=False,
)
PhaseName = Annotated[str | None, Query(description="The name or id of a phase.")]
StepName = Annotated[str | None, Query(description="The name or id of a step in the phase.")]


def add_plans(router: APIRouter, source: ServiceSource, answer_seconds: float) -> None:
    orders = _Orders(source, answer_seconds)

    names = ok(list[str], example=["deploy", "recovery"])

    @router.get("/plans", tags=["plans"], responses={200: names})
    async def list_plans() -> Response:
        """List the names of all plans: deploy, recovery, your own, and decommission while it
        exists.
        """
        return as_json([plan.name for plan in source.view.plans])

    @router.get("/plans/{plan}", tags=["plans"], responses=SHOWN)
    async def show_plan(plan: PlanName) -> Response:
        """Show a plan with its phases and steps."""
        return _shown(source, plan)

    @router.post(
        "/plans/{plan}/start", tags=["plans"], responses=ORDERED, openapi_extra=PARAMETERS_BODY
    )
    async def start_plan(plan: PlanName, request: Request) -> Response:
        """Start one of your own plans. A complete plan starts from the beginning, a stopped one
        too.
        """
        _only(request)
        parameters = parameters_in(await json_of(request, _bad, PARAMETERS_BYTES, _too_long()))
        return await orders.give(ev.StartPlan(plan, parameters=parameters))

    @router.post("/plans/{plan}/stop", tags=["plans"], responses=ORDERED)
    async def stop_plan(plan: PlanName, request: Request) -> Response:
        """Stop one of your own plans, and its tasks that would end by themselves."""
        _only(request)
        return await orders.give(ev.StopPlan(plan))

    @router.post("/plans/{plan}/continue", tags=["plans"], responses=ORDERED)
    async def continue_plan(plan: PlanName, request: Request, phase: PhaseName = None) -> Response:
        """Resume a paused plan or phase. A canary phase continues with its next step."""
        _only(request, "phase")
        return await orders.give(ev.ContinuePlan(plan, phase))

    @router.post("/plans/{plan}/interrupt", tags=["plans"], responses=ORDERED)
    async def interrupt_plan(plan: PlanName, request: Request, phase: PhaseName = None) -> Response:
        """Pause a plan or phase: it starts no new steps; running ones finish."""
        _only(request, "phase")
        return await orders.give(ev.InterruptPlan(plan, phase))

    @router.post("/plans/{plan}/forceComplete", tags=["plans"], responses=ORDERED)
    async def force_complete_plan(
        plan: PlanName, request: Request, phase: PhaseName = None, step: StepName = None
    ) -> Response:
        """Mark a step, a phase or the whole plan as complete, whatever its tasks do."""
        _only(request, "phase", "step")
        return await orders.give(ev.ForceCompletePlan(plan, phase, step))

    @router.post("/plans/{plan}/restart", tags=["plans"], responses=ORDERED)
    async def restart_plan(
        plan: PlanName, request: Request, phase: PhaseName = None, step: StepName = None
    ) -> Response:
        """Restart a step, a phase or the whole plan: its tasks are launched again, in the plan's
        order.

        A finished task of the deploy plan runs again only if its step is named.
        """
        _only(request, "phase", "step")
        return await orders.give(ev.RestartPlan(plan, phase, step))


def add_deploy_plan(router: APIRouter, source: ServiceSource, answer_seconds: float) -> None:
    """Add the routes of early dcos-commons versions, where a service had one plan."""
    orders = _Orders(source, answer_seconds)

    @router.get("/plan", tags=["plans"], responses=SHOWN, deprecated=True)
    async def show_deploy() -> Response:
        """Show the deploy plan. Same as `/v1/plans/deploy`."""
        return _shown(source, DEPLOY)

    @router.post("/plan/continue", tags=["plans"], responses=ORDERED, deprecated=True)
    async def continue_deploy(request: Request, phase: PhaseName = None) -> Response:
        """Same as `/v1/plans/deploy/continue`."""
        _only(request, "phase")
        return await orders.give(ev.ContinuePlan(DEPLOY, phase))

    @router.post("/plan/interrupt", tags=["plans"], responses=ORDERED, deprecated=True)
    async def interrupt_deploy(request: Request, phase: PhaseName = None) -> Response:
        """Same as `/v1/plans/deploy/interrupt`."""
        _only(request, "phase")
        return await orders.give(ev.InterruptPlan(DEPLOY, phase))

    @router.post("/plan/forceComplete", tags=["plans"], responses=ORDERED, deprecated=True)
    async def force_complete_deploy(
        request: Request, phase: PhaseName = None, step: StepName = None
    ) -> Response:
        """Same as `/v1/plans/deploy/forceComplete`."""
        _only(request, "phase", "step")
        return await orders.give(ev.ForceCompletePlan(DEPLOY, phase, step))

    @router.post("/plan/restart", tags=["plans"], responses=ORDERED, deprecated=True)
    async def restart_deploy(
        request: Request, phase: PhaseName = None, step: StepName = None
    ) -> Response:
        """Same as `/v1/plans/deploy/restart`."""
        _only(request, "phase", "step")
        return await orders.give(ev.RestartPlan(DEPLOY, phase, step))


class _Orders:
    """Sends commands for plans to the engine, with the names that it knows."""

    def __init__(self, source: ServiceSource, answer_seconds: float) -> None:
        self._source = source
        self._seconds = answer_seconds

    async def give(self, command: ev.PlanCommand) -> Response:
        phase, step = command.phase, command.step
        view = self._source.view
        plan = plans.find_plan(view, command.target)
        if step is not None and phase is None:
            raise HTTPException(
                400, f"Step {step!r} needs its phase: add phase=. Nothing was changed."
            )
        if phase is not None:
            found = plans.find_phase(view.service.name, plan, phase)
            phase = found.name
            if step is not None:
                step = plans.find_step(view.service.name, plan, found, step).name
        answer = await ask(self._source, replace(command, phase=phase, step=step), self._seconds)
        return as_json({"message": answer.body["message"]}, answer.status)


def _shown(source: ServiceSource, name: str) -> Response:
    view = source.view
    plan = plans.find_plan(view, name)
    own = (text for what, text in view.backup_faults.items() if what.plan == name)
    notes = view.notes if name == DEPLOY else tuple(own)
    body = plans.plan_body(view.service.name, plan, plans.paused_in(view), notes)
    return as_json(body, plans.plan_code(plan))


def _only(request: Request, *allowed: str) -> None:
    """Refuse unknown parameters: with a misspelt `phase` a command would apply to the whole
    plan.
    """
    for name in request.query_params:
        if name not in allowed:
            known = f"it has {' and '.join(allowed)}" if allowed else "it has none"
            raise HTTPException(
                400, f"{request.url.path} has no parameter {name!r}: {known}. Nothing was changed."
            )
        if len(request.query_params.getlist(name)) > 1:
            raise HTTPException(400, f"{name!r} is given more than once. Nothing was changed.")


def _too_long() -> HTTPException:
    return HTTPException(
        400,
        f"The parameters of a plan may have at most {PARAMETERS_BYTES} bytes. Put longer values"
        " where tasks can fetch them. Nothing was changed.",
    )


def parameters_in(given: Any) -> dict[str, str]:
    """Return the parameters in a request body; none if it is empty.

    Raises HTTPException.
    """
    if given is None:
        return {}
    if not isinstance(given, dict):
        raise _bad("the body is not a JSON object")
    return {name: _parameter(name, value) for name, value in given.items()}


def _parameter(name: str, value: object) -> str:
    if not PARAMETER.fullmatch(name):
        raise _bad(
            f"{name!r} is not a valid parameter name: use letters, digits and _, and no digit first"
        )
    text = value if isinstance(value, str) else orjson.dumps(value).decode()
    if not isinstance(value, str | int | float) or "\0" in text:
        raise _bad(f"{name} is not a string, number or boolean that fits into a variable")
    return text


def _bad(what: str) -> HTTPException:
    return HTTPException(
        400,
        f'Expected a JSON object with parameters such as {{"NAME": "value"}}: {what}. Nothing '
        "was changed.",
    )
