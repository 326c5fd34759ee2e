"""Routes that show problems and run the commands that fix them."""

import time
from collections.abc import Iterable, Iterator

from fastapi import APIRouter, Request, Response
from starlette.exceptions import HTTPException

from holdfast.api import earlier_releases, pods, shapes
from holdfast.api.answers import BAD_REQUEST, REFUSED, UNANSWERED, Responses, as_json, ok, said
from holdfast.api.bodies import json_body, json_of, texts_in
from holdfast.api.health import health, unfinished
from holdfast.api.pod_routes import Empty, Stopped, names_in
from holdfast.api.source import ServiceSource, ask
from holdfast.core import events as ev
from holdfast.core.plans.derive import RECOVERY
from holdfast.core.records.plan import Plan, Status, Step
from holdfast.core.recovery.decision import Choice
from holdfast.core.recovery.failure import FailureCause
from holdfast.core.recovery.proposal import REPLACE_POD, ProposedCommand, proposal
from holdfast.core.view import View

_ACTIONS = json_body(
    "The commands to run: the `action` of entries in GET /v1/recover.",
    {"type": "array", "items": {"type": "string"}},
    ["pod replace hello-1"],
)

_UNDER_WAY = (Status.IN_PROGRESS, Status.PREPARED, Status.STARTING, Status.STARTED)


def recover_body(view: View, now: float) -> shapes.RecoverBody:
    """Return all problems at `now`, in seconds since the epoch."""
    orders = view.orders.get(RECOVERY) if view.uninstalling is None else None
    actions = proposal(view.verdicts.values(), orders, view.growth)
    _, healthy = health(view)
    mended = {action.target for action in actions}
    return {
        **pods.failures_body(view),
        "actions": [_action(view, action, now) for action in actions],
        "dangers": list(earlier_releases.dangers(view, actions)),
        "waiting": [each for each in _waiting(view) if each["name"] not in mended],
        "recovered": pods.recovered(view, now),
        "status": healthy["status"],
        "message": healthy["message"],
        "retired_volumes": sum(len(left.reservation.volumes) for left in view.retired.values()),
        "quarantined": len(view.quarantined),
    }


def _action(view: View, action: ProposedCommand, now: float) -> shapes.ActionBody:
    body: shapes.ActionBody = {"action": action.name, "why": action.why}
    if action.order == REPLACE_POD:
        body["loss"] = pods.loss_body(view, action.target, now)
    return body


def _waiting(view: View) -> Iterator[shapes.WaitingBody]:
    """Yield the instances that do not run completely, and the plans that do not continue."""
    plans = unfinished(view)
    steps = [step for plan in plans for step in _steps(plan)]
    # During an uninstall instances need not run; its plan shows the progress.
    for name in pods.instance_names(view) if view.uninstalling is None else ():
        state = pods.pod_state(view, name)
        if state is not pods.PodState.RUNNING:
            told = _told(step for step in steps if step.pod == name)
            why = _decided(view, name) or pods.explained(view, name) or told
            yield {"kind": "pod", "name": name, "state": state.value, "reason": why}
    for plan in plans:
        if plan.status not in _UNDER_WAY:
            why = "; ".join(plan.errors) or _told(_steps(plan))
            yield {"kind": "plan", "name": plan.name, "state": plan.status.value, "reason": why}


def _decided(view: View, name: str) -> str:
    """Return what becomes of a failed instance, and how it failed."""
    verdict = view.verdicts.get(name)
    if verdict is None or verdict.cause is not FailureCause.DOWN:
        return verdict.reason if verdict else ""
    why = pods.explained(view, name)
    if verdict.choice is Choice.WAIT:
        return why or verdict.reason
    return f"{why}; {verdict.reason}" if why else verdict.reason


def _told(steps: Iterable[Step]) -> str:
    """Return the first reason why a step waits."""
    return next((f"{step.name}: {step.message}" for step in steps if step.message), "")


def _steps(plan: Plan) -> list[Step]:
    return [step for step in plan.steps() if step.status is not Status.COMPLETE]


def add_recover(router: APIRouter, source: ServiceSource, answer_seconds: float) -> None:
    @router.get("/recover", tags=["pods"], responses={200: ok(shapes.RecoverBody)})
    async def show_recovery() -> Response:
        """Show all problems, and the commands that fix them."""
        return as_json(recover_body(source.view, time.time()))

    ordered: Responses = {
        200: said("Stored; it will be done", "pod replace hello-1: hello-1 is being replaced"),
        400: BAD_REQUEST,
        409: REFUSED,
        503: UNANSWERED,
    }

    @router.post("/recover", tags=["pods"], responses=ordered, openapi_extra=_ACTIONS)
    async def recover(request: Request, empty: Empty = None, stopped: Stopped = None) -> Response:
        """Run these commands; write each `action` exactly as it was shown.

        If one of them no longer applies, none is run. The same if one would abandon data that is
        unreachable and may be the only copy, unless `empty` names its instance; or if an
        unreachable task may still write to an external volume, unless `stopped` or `empty` does.
        """
        seen = texts_in(await json_of(request, _bad), _bad)
        actions = tuple("\n".join(seen).splitlines())
        command = ev.Recover("all", actions, empty=names_in(empty), stopped=names_in(stopped))
        answer = await ask(source, command, answer_seconds)
        return as_json(answer.body, answer.status)


def _bad(what: str) -> HTTPException:
    return HTTPException(
        400,
        f'Expected a JSON list of actions such as ["pod replace node-0"]: {what}. Nothing was '
        "changed.",
    )
