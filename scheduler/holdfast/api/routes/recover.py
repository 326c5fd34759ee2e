"""Routes that show problems and run the commands that fix them."""

import time
from collections.abc import Collection, Iterable, Iterator
from functools import partial
from typing import Annotated, NotRequired, TypedDict

from fastapi import Request, Response

from holdfast.api.answers import Example, as_json, commanded, example_of, new_router, ok
from holdfast.api.context import Current
from holdfast.api.routes import earlier_releases, pod_bodies
from holdfast.api.routes.conditions import (
    ConditionsBody,
    RemedyBody,
    conditions_body,
    remedy_body,
    with_service,
)
from holdfast.api.routes.explain import RecoveredBody, recovered
from holdfast.api.routes.health import state_of
from holdfast.api.routes.pod_bodies import FailuresBody, LossBody
from holdfast.api.routes.pods import Empty, Stopped, names_in
from holdfast.api.server.bodies import bad_body, json_body, json_of, texts_in
from holdfast.api.server.paging import (
    WHOLE,
    Instances,
    Page,
)
from holdfast.core import operator_commands as cmd
from holdfast.core.backups.failing_restores import failing_restore
from holdfast.core.conditions.plans import unfinished_plans
from holdfast.core.conditions.summary import all_conditions
from holdfast.core.conditions.vitals import NO_VITALS, Vitals
from holdfast.core.instances.volumes import retired_volumes
from holdfast.core.plans.derive import RECOVERY
from holdfast.core.records.plan import Plan, PlanStatus, Step
from holdfast.core.recovery.decision import RecoveryChoice
from holdfast.core.recovery.failure import FailureCause
from holdfast.core.recovery.proposal import REPLACE_POD, ProposedCommand, propose_commands
from holdfast.core.view import View

router = new_router("pods")


class ActionBody(TypedDict):
    """A command that fixes a problem, such as `pod replace etcd-0`, and what it costs. A `pod
    failover` has no `loss`."""

    action: Annotated[str, Example("pod replace hello-1")]
    why: Annotated[str, Example("agent 10.0.0.8 is unreachable; it will have been down for 1200 s")]
    loss: NotRequired[Annotated[LossBody, Example(example_of(LossBody))]]


class WaitingBody(TypedDict):
    """A pod instance or a plan that no command of `recover` fixes. `kind` is `pod` or `plan`,
    `state` its state, `reason` why it waits, if known.
    """

    kind: Annotated[str, Example("plan")]
    name: Annotated[str, Example("deploy")]
    state: Annotated[str, Example("WAITING")]
    reason: Annotated[
        str, Example("hello is paused. To resume it, type `holdfast plan continue deploy`")
    ]


class RecoverBody(FailuresBody, ConditionsBody):
    """`waiting` lists problems that no command of `recover` fixes, `recovered` instances that
    failed within the last day and serve again. `status` and `message` are from the service's
    health. `retired_volumes` is the number of volumes kept after their pod instance left them,
    `quarantined` the number of resources that are not in the records. `dangers` warns if the
    actions leave more than `max-unavailable` instances of a type without data. `restores` tells of
    each restore that fails, with the commands that lead out of it; an operator must choose.
    `remedies` has the ranked ways out for each instance whose fault does not heal.
    """

    actions: list[ActionBody]
    dangers: Annotated[list[str], Example([])]
    waiting: list[WaitingBody]
    recovered: list[RecoveredBody]
    status: Annotated[str, Example("waiting")]
    message: Annotated[str, Example("waits for an operator to resume deploy")]
    retired_volumes: Annotated[int, Example(1)]
    quarantined: Annotated[int, Example(0)]
    restores: Annotated[list[str], Example([])]
    remedies: Annotated[dict[str, list[RemedyBody]], Example({})]


_ACTIONS = json_body(
    "The commands to run: the `action` of entries in GET /v1/recover.",
    {"type": "array", "items": {"type": "string"}},
    ["pod replace hello-1"],
)
_bad = partial(bad_body, 'a JSON list of actions such as ["pod replace node-0"]')

_UNDER_WAY = (PlanStatus.IN_PROGRESS, PlanStatus.PREPARED, PlanStatus.STARTING, PlanStatus.STARTED)


def recover_body(
    view: View, now: float, vitals: Vitals = NO_VITALS, page: Page = WHOLE
) -> RecoverBody:
    """Return all problems at `now`, in seconds since the epoch. The `page` filters the lists."""
    orders = view.plan_overrides.get(RECOVERY) if view.uninstalling is None else None
    actions = propose_commands(view.recovery_decisions.values(), orders, view.proposed_growth)
    found = all_conditions(view, vitals)
    _, status, message = state_of(view, found)
    remedies = {each.instance: each.remedies for each in found if each.instance and each.remedies}
    mended = {action.target for action in actions}
    mended.update(name for name, ways in remedies.items() if any(way.arguments for way in ways))
    down = {*view.maintenance.down, *view.maintenance.may_go_down}
    failures = pod_bodies.failures_body(view)
    failures["failures"] = [each for each in failures["failures"] if page.admits([each["pod"]])]
    return {
        **failures,
        "actions": [
            _action(view, each, now, down) for each in actions if page.admits([each.target])
        ],
        "dangers": list(earlier_releases.dangers(view, actions)),
        "waiting": [each for each in _waiting(view, page) if each["name"] not in mended],
        "recovered": [each for each in recovered(view, now, found) if page.admits([each["name"]])],
        **conditions_body(view.service.name, with_service(view.service.name, found)),
        "status": status,
        "message": message,
        "retired_volumes": sum(not each.destroy for each in retired_volumes(view)),
        "quarantined": len(view.quarantined),
        "restores": [each.text for name in view.pods if (each := failing_restore(view, name))],
        "remedies": {
            name: [remedy_body(each) for each in ways]
            for name, ways in remedies.items()
            if page.admits([name])
        },
    }


def _action(view: View, action: ProposedCommand, now: float, down: Collection[str]) -> ActionBody:
    body: ActionBody = {"action": action.name, "why": action.why}
    if action.verb == REPLACE_POD:
        body["loss"] = pod_bodies.loss_body(view, action.target, now, down)
    return body


def _waiting(view: View, page: Page) -> Iterator[WaitingBody]:
    """Yield the instances that do not run completely, and the plans that do not continue."""
    plans = unfinished_plans(view)
    steps: dict[str, list[Step]] = {}
    for step in (step for plan in plans for step in _steps(plan)):
        steps.setdefault(step.pod, []).append(step)
    # During an uninstall instances need not run; its plan shows the progress.
    for name in pod_bodies.instance_names(view) if view.uninstalling is None else ():
        if not page.admits([name]):
            continue
        state = pod_bodies.pod_state(view, name)
        if state is not pod_bodies.PodState.RUNNING or view.maintenance.may_not_serve(name):
            told = _told(steps.get(name, ()))
            why = _decided(view, name) or pod_bodies.explained(view, name) or told
            shown = pod_bodies.state_in_words(view, name, state)
            yield {"kind": "pod", "name": name, "state": shown, "reason": why}
    for plan in plans:
        if plan.status not in _UNDER_WAY:
            why = "; ".join(plan.errors) or _told(_steps(plan))
            yield {"kind": "plan", "name": plan.name, "state": plan.status.value, "reason": why}


def _decided(view: View, name: str) -> str:
    """Return what becomes of a failed instance, and how it failed."""
    verdict = view.recovery_decisions.get(name)
    if verdict is None or verdict.cause is not FailureCause.DOWN:
        return verdict.reason if verdict else ""
    why = pod_bodies.explained(view, name)
    if verdict.choice is RecoveryChoice.WAIT:
        return why or verdict.reason
    return f"{why}; {verdict.reason}" if why else verdict.reason


def _told(steps: Iterable[Step]) -> str:
    """Return the first reason why a step waits."""
    return next((f"{step.name}: {step.message}" for step in steps if step.message), "")


def _steps(plan: Plan) -> list[Step]:
    return [step for step in plan.steps() if step.status is not PlanStatus.COMPLETE]


@router.get("/recover", responses={200: ok(RecoverBody)})
async def show_recovery(context: Current, instance: Instances = None) -> Response:
    """Show all problems, and the commands that fix them."""
    view, page = context.view, Page(instances=frozenset(instance or ()))
    return await context.computed(
        lambda: as_json(recover_body(view, time.time(), context.vitals(), page))
    )


@router.post(
    "/recover",
    responses=commanded(
        "Stored; it will be done", "pod replace hello-1: hello-1 is being replaced", 400
    ),
    openapi_extra=_ACTIONS,
)
async def recover(
    context: Current, request: Request, empty: Empty = None, stopped: Stopped = None
) -> Response:
    """Run these commands; write each `action` exactly as it was shown.

    If one of them no longer applies, none is run. The same if one would abandon data that is
    unreachable and may be the only copy, unless `empty` names its instance; or if an
    unreachable task may still write to an external volume, unless `stopped` or `empty` does.
    """
    seen = texts_in(await json_of(request, _bad), _bad)
    actions = tuple("\n".join(seen).splitlines())
    command = cmd.Recover("all", actions, empty=names_in(empty), stopped=names_in(stopped))
    return await context.execute(command)
