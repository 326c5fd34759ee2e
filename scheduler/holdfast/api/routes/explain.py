"""Routes for the reasons why pod instances do not run."""

import time
from collections.abc import Mapping, Sequence
from typing import Annotated, NamedTuple, NotRequired, TypedDict

from fastapi import Query, Response

from holdfast.api.answers import Example, as_json, documented, example_of, in_pieces, new_router, ok
from holdfast.api.context import Context, Current
from holdfast.api.routes.conditions import (
    ConditionsBody,
    ListedBody,
    conditions_body,
    listed,
    troubled,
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
from holdfast.api.routes.refusals import Refusals, lacks_place
from holdfast.api.routes.storage_bodies import nearest_copy
from holdfast.api.server.paging import (
    NUMBER,
    Page,
    Paged,
    counted,
    with_total,
)
from holdfast.api.server.parameters import PodName
from holdfast.core.backups.failing_restores import failing_restore
from holdfast.core.conditions.codes import ERROR, WARNING, ConditionCode
from holdfast.core.conditions.condition import Condition, SubjectType
from holdfast.core.conditions.move_advice import move_advice
from holdfast.core.conditions.summary import all_conditions
from holdfast.core.progress.replicated import replicated_volumes_of
from holdfast.core.records.failures import FAILURE_SERIES_SECONDS
from holdfast.core.view import View
from holdfast.mesos.machines import AgentState

router = new_router("pods")

_OF_MOVES = (ConditionCode.MOVE_FAILED, ConditionCode.MOVE_BLOCKED, ConditionCode.MOVE_NOT_STARTED)
"""An explanation has the move itself."""

AGENTS_AT_ONCE = 50_000
"""An answer that lists more agents is sent in pieces: it can have a gigabyte."""

MostAgents = Annotated[
    int | None, NUMBER, Query(description="List only so many agents for each instance.")
]

_OVER = Example({**example_of(CauseBody), "over": True})


class RecoveredBody(TypedDict):
    """A pod instance that serves again, and why it did not within the last day."""

    name: Annotated[str, Example("hello-0")]
    cause: Annotated[CauseBody, _OVER]


class ExplanationBody(TypedDict):
    """`agents` has the first rule that each agent failed, by host name, or that it makes no offers.
    `cause` is the last failure, null without any. `advice` is present if a move would help.
    `copies` says of each replicated volume where its nearest whole copy is. `agents_by_rule` counts
    all agents, and is present if some are left out.
    """

    name: Annotated[str, Example("hello-2")]
    reason: Annotated[str | None, Example("it waits until an offer fits")]
    cause: Annotated[CauseBody | None, _OVER]
    agents: Annotated[
        dict[str, str],
        Example({"10.0.0.7": "hostname: UNIQUE, taken by hello-0", "10.0.0.9": "cpus: needs 0.5"}),
    ]
    agents_by_rule: NotRequired[dict[str, int]]
    advice: NotRequired[list[str]]
    copies: NotRequired[list[str]]


class ExplainedBody(ExplanationBody, ListedBody):
    """The conditions are those of the instance, its volumes and its backups."""


class ExplanationsBody(ConditionsBody):
    """`notes` are about the whole service, such as backups that are overdue. `left_out` is the
    number of instances that have an explanation, and are not listed."""

    service: Annotated[str, Example("hello-world")]
    pods: list[ExplanationBody]
    left_out: Annotated[int, Example(0)]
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


@router.get("/explain", responses=documented(ok(ExplanationsBody), 400))
async def explain_all(context: Current, page: Paged, agents: MostAgents = None) -> Response:
    """Show why pod instances do not run, or failed within the last day.

    For each: what it waits for, its last failure, and why each agent was refused.
    """
    view = context.view
    found = await context.computed(lambda: all_conditions(view, context.vitals()))
    names, admitted, left_out = await context.computed(lambda: _affected(view, found, page))
    refusals = Refusals(view, await _inactive_agents(context, view, names), agents)

    def answer() -> Response:
        wrong = _wrong(found)
        body: ExplanationsBody = {
            "service": view.service.name,
            **conditions_body(view.service.name, with_service(view.service.name, found)),
            "pods": [_explanation(view, name, wrong.get(name), refusals) for name in names],
            "left_out": left_out,
            "notes": page.notes(view.operator_notes),
        }
        if sum(len(each["agents"]) for each in body["pods"]) > AGENTS_AT_ONCE:
            return with_total(in_pieces(body, "pods"), admitted)
        return counted(body, admitted)

    return await context.computed(answer)


@router.get("/explain/{pod}", responses=documented(ok(ExplainedBody), 400, 404))
async def explain(context: Current, pod: PodName, agents: MostAgents = None) -> Response:
    """Show why one pod instance does not run; `reason` is null if it waits for nothing."""
    view = context.view
    need_instance(view, pod)
    refusals = Refusals(view, await _inactive_agents(context, view, [pod]), agents)

    def answer() -> Response:
        its = [each for each in all_conditions(view, context.vitals()) if pod in each.instances]
        body = _explanation(view, pod, _wrong(its).get(pod), refusals)
        return as_json({**body, **listed(with_service(view.service.name, its))})

    return await context.computed(answer)


async def _inactive_agents(context: Context, view: View, names: Sequence[str]) -> Mapping[str, str]:
    """Return the agents that make no offers, if an instance has found no place on the others."""
    if not await context.computed(lambda: any(lacks_place(view, name) for name in names)):
        return {}
    machines, _ = await ask_for_machines(context)
    return {
        each.free.hostname: f"makes no offers: it is {each.state} in Mesos"
        for each in machines or ()
        if each.state is not AgentState.ACTIVE
    }


def _wrong(found: Sequence[Condition]) -> dict[str, Condition]:
    """Return the worst condition of each instance that needs attention itself."""
    return {
        each.subject.name: each
        for each in reversed(found)
        if each.subject.about is SubjectType.INSTANCE and each.severity >= WARNING
        if each.code not in _OF_MOVES
    }


def _explanation(
    view: View, name: str, wrong: Condition | None, refusals: Refusals
) -> ExplanationBody:
    """`wrong` is the condition of the instance, which holds also while it waits for nothing."""
    holds = wrong.text.removeprefix(f"{name}: ") if wrong else None
    moving, refused = move_in_words(view, name), refusals.of(name)
    reasons = (explained(view, name) or holds, moving)
    body: ExplanationBody = {
        "name": name,
        "reason": "; ".join(filter(None, reasons)) or None,
        "cause": cause_body(view.pods.get(name)),
        "agents": refused.agents,
    }
    if refused.by_rule:
        body["agents_by_rule"] = refused.by_rule
    if advice := move_advice(view, name):
        body["advice"] = advice
    if volumes := replicated_volumes_of(view, view.pods.get(name)):
        near = ((each, nearest_copy(view, each)) for each in volumes)
        body["copies"] = [
            f"Volume {each.path} is in storage {each.storage}{f': {where}' if where else ''}."
            for each, where in near
        ]
    return body


class _Chosen(NamedTuple):
    names: Sequence[str]
    admitted: int
    left_out: int


def _affected(view: View, found: Sequence[Condition], page: Page) -> _Chosen:
    """Return a page of the instances that wait, or have failed lately."""
    affected = {
        *_wrong(found),
        *view.explanations,
        *view.paused,
        *(g.pod for g in view.proposed_growth),
    }
    affected |= {name for name in view.pods if failing_restore(view, name)}
    affected |= {name for name in view.pods if move_in_words(view, name) or move_advice(view, name)}
    well = {each["name"] for each in recovered(view, time.time(), found)} - affected
    names = [name for name in instance_names(view) if name in affected or name in well]
    admitted = [name for name in names if page.admits([name])]
    ranks = {name: rank for rank, name in enumerate(troubled(found))}
    shown = page.first_by(lambda name: (ranks.get(name, len(ranks)), name in well), admitted)
    return _Chosen(shown, len(admitted), len(names) - len(shown))


def recovered(view: View, now: float, found: Sequence[Condition]) -> list[RecoveredBody]:
    """Return the pod instances that serve again, and did not within the last day."""
    failed = (pod for pod in view.pods.values() if any(task.last_failure for task in pod.tasks))
    causes = {pod.name: cause_body(pod) for pod in failed}
    still = {name for name, each in _wrong(found).items() if each.severity >= ERROR}
    return [
        {"name": name, "cause": cause}
        for name, cause in sorted(causes.items())
        if cause is not None and cause["over"] and now - cause["at"] < FAILURE_SERIES_SECONDS
        if name not in still
    ]
