"""Routes that show and control plans."""

from collections.abc import Sequence
from dataclasses import replace
from functools import partial
from typing import Annotated, Any, NotRequired

import orjson
from fastapi import Depends, Query, Request, Response
from starlette.exceptions import HTTPException

from holdfast.api.answers import BAD_REQUEST, as_json, commanded, documented, new_router, ok, said
from holdfast.api.context import Context, Current
from holdfast.api.dcos import plans
from holdfast.api.routes.backups import need_backup_to_verify
from holdfast.api.routes.trigger_bodies import TriggersBody, trigger_bodies, trigger_notes
from holdfast.api.server.bodies import bad_body, json_body, json_of
from holdfast.api.server.paging import (
    WHOLE,
    Page,
    Paged,
)
from holdfast.api.server.parameters import in_path
from holdfast.core import operator_commands as cmd
from holdfast.core.commands.plans import PARAMETER_NAME
from holdfast.core.plans.derive import DEPLOY
from holdfast.core.records.plan import PlanStatus, Step

router = new_router("plans")

PlanName = Annotated[str, in_path("A plan from `/v1/plans`.", "deploy")]


PARAMETERS_BYTES = 64 * 1024
"""Maximum bytes of all parameters, which are stored in one record and become variables of tasks."""


class ShownPlanBody(plans.PlanBody):
    """`interrupted`: paused by an operator, or not running. `notes` are hints that do not change
    the status. `stopped` says why an update stopped by itself, and how to go back. A plan that
    starts by itself has `triggers`.
    """

    triggers: NotRequired[TriggersBody]


SHOWN = documented(ok(ShownPlanBody, "The plan is complete"), 404) | {
    202: ok(ShownPlanBody, "The plan is in progress or waits"),
    417: ok(ShownPlanBody, "The plan has errors"),
}
_COMMAND = commanded("Stored; it will be done", "deploy was resumed", 400, 404)
_COMMAND[208] = said(
    "Nothing to do; nothing was changed", "deploy is not paused; nothing was changed"
)
_bad = partial(bad_body, 'a JSON object with parameters such as {"NAME": "value"}')
PARAMETERS_BODY = json_body(
    "Parameters of the plan, which become environment variables of its tasks.",
    {
        "type": "object",
        "propertyNames": {"pattern": f"^{PARAMETER_NAME.pattern}$"},
        "additionalProperties": {
            "anyOf": [{"type": "string"}, {"type": "number"}, {"type": "boolean"}]
        },
    },
    {"BACKUP_NAME": "2026-11-24", "RETRIES": 3},
    required=False,
)
PhaseName = Annotated[str | None, Query(description="The name or id of a phase.")]
StepName = Annotated[str | None, Query(description="The name or id of a step in the phase.")]


async def _only_known_parameters(request: Request) -> None:
    """Refuse unknown parameters: a misspelt `phase` would apply a command to the whole plan."""
    allowed = [each.alias for each in request.scope["route"].dependant.query_params]
    for name in request.query_params:
        if name not in allowed:
            known = f"it has {' and '.join(allowed)}" if allowed else "it has none"
            raise HTTPException(
                400, f"{request.url.path} has no parameter {name!r}: {known}. Nothing was changed."
            )
        if len(request.query_params.getlist(name)) > 1:
            raise HTTPException(400, f"{name!r} is given more than once. Nothing was changed.")


_command = partial(router.post, responses=_COMMAND, dependencies=[Depends(_only_known_parameters)])


@router.get("/plans", responses={200: ok(list[str], example=["deploy", "recovery"])})
async def list_plans(context: Current) -> Response:
    """List the names of all plans: deploy, recovery, your own, and decommission while it
    exists.
    """
    return as_json(await context.computed(lambda: [plan.name for plan in context.view.plans]))


@router.get("/plans/{plan}", responses=SHOWN | {400: BAD_REQUEST})
async def show_plan(context: Current, plan: PlanName, page: Paged) -> Response:
    """Show a plan with its phases and steps. `limit` and `offset` apply to each phase."""
    return await context.computed(lambda: _shown(context, plan, page))


@_command("/plans/{plan}/start", openapi_extra=PARAMETERS_BODY)
async def start_plan(context: Current, plan: PlanName, request: Request) -> Response:
    """Start one of your own plans. A complete plan starts from the beginning, a stopped one
    too.
    """
    parameters = parameters_in(await json_of(request, _bad, PARAMETERS_BYTES, _too_long()))
    return await _run(context, cmd.StartPlan(plan, parameters=parameters))


@_command("/plans/{plan}/stop")
async def stop_plan(context: Current, plan: PlanName) -> Response:
    """Stop one of your own plans, and its tasks that would end by themselves."""
    return await _run(context, cmd.StopPlan(plan))


@_command("/plans/{plan}/continue")
async def continue_plan(context: Current, plan: PlanName, phase: PhaseName = None) -> Response:
    """Resume a paused plan or phase. A canary phase continues with its next step."""
    return await _run(context, cmd.ContinuePlan(plan, phase))


@_command("/plans/{plan}/interrupt")
async def interrupt_plan(context: Current, plan: PlanName, phase: PhaseName = None) -> Response:
    """Pause a plan or phase: it starts no new steps; running ones finish."""
    return await _run(context, cmd.InterruptPlan(plan, phase))


@_command("/plans/{plan}/forceComplete")
async def force_complete_plan(
    context: Current, plan: PlanName, phase: PhaseName = None, step: StepName = None
) -> Response:
    """Mark a step, a phase or the whole plan as complete, whatever its tasks do."""
    return await _run(context, cmd.ForceCompletePlan(plan, phase, step))


@_command("/plans/{plan}/restart")
async def restart_plan(
    context: Current, plan: PlanName, phase: PhaseName = None, step: StepName = None
) -> Response:
    """Restart a step, a phase or the whole plan: its tasks are launched again, in the plan's
    order.

    A finished task of the deploy plan runs again only if its step is named.
    """
    return await _run(context, cmd.RestartPlan(plan, phase, step))


# Early versions of dcos-commons had one plan for each service.
@router.get("/plan", responses=SHOWN, deprecated=True)
async def show_deploy(context: Current) -> Response:
    """Show the deploy plan. Same as `/v1/plans/deploy`."""
    return await context.computed(lambda: _shown(context, DEPLOY))


@_command("/plan/continue", deprecated=True)
async def continue_deploy(context: Current, phase: PhaseName = None) -> Response:
    """Same as `/v1/plans/deploy/continue`."""
    return await _run(context, cmd.ContinuePlan(DEPLOY, phase))


@_command("/plan/interrupt", deprecated=True)
async def interrupt_deploy(context: Current, phase: PhaseName = None) -> Response:
    """Same as `/v1/plans/deploy/interrupt`."""
    return await _run(context, cmd.InterruptPlan(DEPLOY, phase))


@_command("/plan/forceComplete", deprecated=True)
async def force_complete_deploy(
    context: Current, phase: PhaseName = None, step: StepName = None
) -> Response:
    """Same as `/v1/plans/deploy/forceComplete`."""
    return await _run(context, cmd.ForceCompletePlan(DEPLOY, phase, step))


@_command("/plan/restart", deprecated=True)
async def restart_deploy(
    context: Current, phase: PhaseName = None, step: StepName = None
) -> Response:
    """Same as `/v1/plans/deploy/restart`."""
    return await _run(context, cmd.RestartPlan(DEPLOY, phase, step))


async def _run(context: Context, command: cmd.PlanCommand) -> Response:
    """Send the command with the names that the engine knows; the request may have ids."""
    phase, step, view = command.phase, command.step, context.view
    plan = plans.find_plan(view, command.target)
    if step is not None and phase is None:
        raise HTTPException(400, f"Step {step!r} needs its phase: add phase=. Nothing was changed.")
    if phase is not None:
        found = plans.find_phase(view.service.name, plan, phase)
        phase = found.name
        if step is not None:
            step = plans.find_step(view.service.name, plan, found, step).name
    if isinstance(command, cmd.StartPlan | cmd.RestartPlan):
        await need_backup_to_verify(context, plan.name)
    answer = await context.ask(replace(command, phase=phase, step=step))
    return as_json({"message": answer.body["message"]}, answer.status)


def _steps_of(page: Page, steps: Sequence[Step]) -> Sequence[Step]:
    """Return a page of the steps: those at work or held up, those to come, then complete ones."""
    later = {PlanStatus.PENDING: 1, PlanStatus.COMPLETE: 2}
    found = [step for step in steps if page.admits([step.pod], step.name, plans.step_status(step))]
    return page.first_by(lambda step: later.get(step.status, 0), found)


def _shown(context: Context, name: str, page: Page = WHOLE) -> Response:
    view = context.view
    plan = plans.find_plan(view, name)
    own = (each.text for each in view.backup_findings if each.subject.plan == name)
    notes = view.operator_notes if name == DEPLOY else tuple(own)
    shown = None if page.is_whole else partial(_steps_of, page)
    body = plans.plan_body(view.service.name, plan, plans.paused_in(view), page.notes(notes), shown)
    if (triggers := trigger_bodies(view).get(name)) is not None:
        body["notes"] += trigger_notes(triggers)
        return as_json({**body, "triggers": triggers}, plans.plan_code(plan))
    return as_json(body, plans.plan_code(plan))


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
    if not PARAMETER_NAME.fullmatch(name):
        raise _bad(
            f"{name!r} is not a valid parameter name: use letters, digits and _, and no digit first"
        )
    text = value if isinstance(value, str) else orjson.dumps(value).decode()
    if not isinstance(value, str | int | float) or "\0" in text:
        raise _bad(f"{name} is not a string, number or boolean that fits into a variable")
    return text
