"""Routes for the reasons why pod instances do not run."""

import time
from collections.abc import Sequence
from typing import Annotated, NotRequired

from fastapi import Response
from typing_extensions import TypedDict

from holdfast.api.answers import Example, as_json, documented, example_of, new_router, ok
from holdfast.api.context import Context, Current
from holdfast.api.routes.conditions import (
    ConditionsBody,
    ListedBody,
    conditions_body,
    listed,
    with_service,
)
from holdfast.api.routes.hosts import ask_for_machines
from holdfast.api.routes.pod_bodies import (
    CauseBody,
    FailuresBody,
    cause_body,
    explained,
    failures_body,
    instance_names,
    move_in_words,
    need_instance,
)
from holdfast.api.routes.storage_bodies import nearest_copy
from holdfast.api.server.parameters import PodName
from holdfast.core.backups.way_back import failing_restore
from holdfast.core.conditions.codes import ERROR, WARNING, Code
from holdfast.core.conditions.condition import About, Condition
from holdfast.core.conditions.move_advice import move_advice
from holdfast.core.conditions.summary import conditions
from holdfast.core.conditions.vitals import UNKNOWN, Vitals
from holdfast.core.records.failures import FORGOTTEN_SECONDS
from holdfast.core.view import View
from holdfast.core.work.replicated import replicated_of
from holdfast.mesos.machines import AgentState

router = new_router("pods")

_OF_MOVES = (Code.MOVE_FAILED, Code.MOVE_BLOCKED, Code.MOVE_NOT_STARTED)
"""An explanation has the move itself."""

_OVER = Example({**example_of(CauseBody), "over": True})


class RecoveredBody(TypedDict):
    """A pod instance that serves again, and why it did not within the last day."""

    name: Annotated[str, Example("hello-0")]
    cause: Annotated[CauseBody, _OVER]


class ExplanationBody(TypedDict):
    """`agents` has the first rule that each agent failed, by host name, or that it makes no offers.
    `cause` is the last failure, null without any. `advice` is present if a move would help.
    `copies` says of each replicated volume where its nearest whole copy is.
    """

    name: Annotated[str, Example("hello-2")]
    reason: Annotated[str | None, Example("it waits until an offer fits")]
    cause: Annotated[CauseBody | None, _OVER]
    agents: Annotated[
        dict[str, str],
        Example({"10.0.0.7": "hostname: UNIQUE, taken by hello-0", "10.0.0.9": "cpus: needs 0.5"}),
    ]
    advice: NotRequired[list[str]]
    copies: NotRequired[list[str]]


class ExplainedBody(ExplanationBody, ListedBody):
    """The conditions are those of the instance, its volumes and its backups."""


class ExplanationsBody(ConditionsBody):
    """`notes` are about the whole service, such as backups that are overdue."""

    service: Annotated[str, Example("hello-world")]
    pods: list[ExplanationBody]
    notes: Annotated[
        list[str],
        Example(
            [
                "backup-nightly of hello-0 is late: the last good one began 3 d ago. `holdfast "
                "plan show backup-nightly` tells why"
            ]
        ),
    ]


@router.get("/failures", responses={200: ok(FailuresBody)})
async def show_failures(context: Current) -> Response:
    """Show the decision about each failed pod instance, and whether automatic replacement is
    stopped.
    """
    return as_json(failures_body(context.view))


@router.get("/explain", responses={200: ok(ExplanationsBody)})
async def explain_all(context: Current) -> Response:
    """Show why pod instances do not run, or failed within the last day.

    For each: what it waits for, its last failure, and why each agent was refused.
    """
    view = context.view
    body = explanations_body(view, time.time(), context.vitals())
    await _add_inactive_agents(context, view, body["pods"])
    return as_json(body)


@router.get("/explain/{pod}", responses=documented(ok(ExplainedBody), 404))
async def explain(context: Current, pod: PodName) -> Response:
    """Show why one pod instance does not run; `reason` is null if it waits for nothing."""
    view = context.view
    need_instance(view, pod)
    its = [each for each in conditions(view, context.vitals()) if pod in each.instances]
    body = explanation_body(view, pod, _wrong(its).get(pod))
    await _add_inactive_agents(context, view, [body])
    return as_json({**body, **listed(with_service(view.service.name, its))})


async def _add_inactive_agents(
    context: Context, view: View, bodies: Sequence[ExplanationBody]
) -> None:
    """Name the agents that make no offers to instances that found no place on the others."""
    placed = {name for name, pod in view.pods.items() if pod.reservation}
    unplaced = [each for each in bodies if each["agents"] and each["name"] not in placed]
    machines = (await ask_for_machines(context))[0] if unplaced else None
    inactive = {
        each.free.hostname: f"makes no offers: it is {each.state} in Mesos"
        for each in machines or ()
        if each.state is not AgentState.ACTIVE
    }
    for each in unplaced:
        each["agents"] = inactive | each["agents"]


def _wrong(found: Sequence[Condition]) -> dict[str, Condition]:
    """Return the worst condition of each instance that needs attention itself."""
    return {
        each.subject.name: each
        for each in reversed(found)
        if each.subject.about is About.INSTANCE and each.severity >= WARNING
        if each.code not in _OF_MOVES
    }


def explanation_body(view: View, name: str, wrong: Condition | None = None) -> ExplanationBody:
    """`wrong` is the condition of the instance, which holds also while it waits for nothing."""
    explanation = view.explanations.get(name)
    holds = wrong.text.removeprefix(f"{name}: ") if wrong else None
    moving, wait = move_in_words(view, name), view.move_waits.get(name)
    reasons = (explained(view, name) or holds, moving)
    body: ExplanationBody = {
        "name": name,
        "reason": "; ".join(filter(None, reasons)) or None,
        "cause": cause_body(view.pods.get(name)),
        "agents": {
            **(wait.refusals if wait else {}),
            **(explanation.agents if explanation else {}),
        },
    }
    if advice := move_advice(view, name):
        body["advice"] = advice
    if volumes := replicated_of(view, view.pods.get(name)):
        near = ((each, nearest_copy(view, each)) for each in volumes)
        body["copies"] = [
            f"Volume {each.path} is in storage {each.storage}{f': {where}' if where else ''}."
            for each, where in near
        ]
    return body


def explanations_body(view: View, now: float, vitals: Vitals = UNKNOWN) -> ExplanationsBody:
    """Return what pod instances wait for, and why others did not serve within the last day."""
    found = conditions(view, vitals)
    wrong = _wrong(found)
    affected = {*wrong, *view.explanations, *view.paused, *(growth.pod for growth in view.growth)}
    affected |= {name for name in view.pods if failing_restore(view, name)}
    affected |= {name for name in view.pods if move_in_words(view, name) or move_advice(view, name)}
    affected |= {each["name"] for each in recovered(view, now, found)}
    names = [name for name in instance_names(view) if name in affected]
    return {
        "service": view.service.name,
        **conditions_body(view.service.name, with_service(view.service.name, found)),
        "pods": [explanation_body(view, name, wrong.get(name)) for name in names],
        "notes": list(view.notes),
    }


def recovered(view: View, now: float, found: Sequence[Condition]) -> list[RecoveredBody]:
    """Return the pod instances that serve again, and did not within the last day."""
    causes = {name: cause_body(pod) for name, pod in view.pods.items()}
    still = {name for name, each in _wrong(found).items() if each.severity >= ERROR}
    return [
        {"name": name, "cause": cause}
        for name, cause in sorted(causes.items())
        if cause is not None and cause["over"] and now - cause["at"] < FORGOTTEN_SECONDS
        if name not in still
    ]
