"""The route for compliance: what runs, judged by each rule."""

import asyncio
import time
from typing import Annotated, TypedDict

from fastapi import Response

from holdfast.api.answers import Example, as_json, documented, new_router, ok
from holdfast.api.context import Context, Current
from holdfast.api.routes.endpoints import OwnAnswer
from holdfast.compliance.report import Scope, make_report
from holdfast.compliance.running import judge_running
from holdfast.service.policy.model import NO_POLICY

router = new_router("monitoring")

_EXCUSE = {"reason": "Changes its user after the start", "until": "2027-03-31", "excuses": "fail"}


class ExcuseBody(TypedDict):
    """`until` is the last day, in UTC. `excuses` is the status without it: `fail` or `unknown`."""

    reason: str
    until: str
    excuses: str


class FindingBody(TypedDict):
    """`subjects` are instances or volumes; there are none for the whole service. `text` gives the
    evidence. `path` and `line` are null, except in the same report of `holdfast validate`.
    """

    status: Annotated[str, Example("waived")]
    subjects: Annotated[list[str], Example(["hello-0", "hello-1"])]
    text: Annotated[str, Example("tasks are launched as root")]
    path: Annotated[str | None, Example("scheduler.user")]
    line: Annotated[int | None, Example(3)]
    waiver: Annotated[ExcuseBody | None, Example(_EXCUSE)]


class ComplianceRuleBody(TypedDict):
    """`status` is the worst one of the findings: `fail`, `unknown`, `waived`, `pass` or
    `not-applicable`. `severity` is `high`, `medium` or `low`. `cis` has the numbers of the related
    recommendations in the `benchmark`.
    """

    id: Annotated[str, Example("non-root-user")]
    title: Annotated[str, Example("Tasks do not run as root")]
    severity: Annotated[str, Example("high")]
    cis: Annotated[list[str], Example(["4.1"])]
    status: Annotated[str, Example("waived")]
    remedy: Annotated[str, Example("Set `scheduler.user` to another user.")]
    findings: list[FindingBody]


class ServiceComplianceBody(TypedDict):
    """`data_class` is null for a service without one. `guardrails` has the values that the policy
    sets for it, as texts by rule."""

    name: Annotated[str, Example("hello-world")]
    data_class: Annotated[str | None, Example("personal")]
    guardrails: Annotated[dict[str, str], Example({"regions": "eu-central, eu-west"})]
    verdict: Annotated[str, Example("compliant")]
    rules: list[ComplianceRuleBody]


class WaiverBody(TypedDict):
    """A waiver of the policy. `state` is `used`, `unused` or `expired`; `pod` is null for all."""

    rule: Annotated[str, Example("non-root-user")]
    service: Annotated[str, Example("hello-world")]
    pod: Annotated[str | None, Example("hello")]
    reason: Annotated[str, Example(_EXCUSE["reason"])]
    until: Annotated[str, Example(_EXCUSE["until"])]
    state: Annotated[str, Example("used")]


class ComplianceBody(TypedDict):
    """`verdict` is `not-compliant` if a rule fails, else `unknown` if one is unknown or there is no
    service, else `compliant`. `counts` has the number of rules by status. `at` is in seconds since
    the epoch. `policy_sha256` is null without a policy.
    """

    name: Annotated[str, Example("hello-world")]
    scope: Annotated[str, Example("running")]
    verdict: Annotated[str, Example("compliant")]
    summary: Annotated[str, Example("hello-world is compliant: 1 waived.")]
    counts: Annotated[dict[str, int], Example({"fail": 0, "unknown": 0, "waived": 1})]
    at: Annotated[float, Example(1800000000.0)]
    version: Annotated[str, Example("0.14.0")]
    benchmark: Annotated[str, Example("CIS Docker Benchmark 1.6.0")]
    policy_sha256: Annotated[str | None, Example("5f1b" * 16)]
    services: list[ServiceComplianceBody]
    waivers: list[WaiverBody]


@router.get("/compliance", responses=documented(ok(ComplianceBody), 400))
async def show_compliance(context: Current, own: OwnAnswer) -> Response:
    """Judge what runs by the policy and the rules for containers. The status is 200 whatever the
    verdict is."""
    if own is not None:
        return own
    return await asyncio.to_thread(_answer, context)


def _answer(context: Context) -> Response:
    views = sorted(context.views.values(), key=lambda view: view.service.name)
    vitals = context.vitals()
    name = context.framework.name if context.service is None else views[0].service.name
    judged = [judge_running(view, vitals) for view in views]
    now = vitals.now or max((view.taken_at for view in views), default=time.time())
    policy = views[0].policy_in_force.site if views else context.source.view.admission_policy.site
    return as_json(make_report(name, Scope.RUNNING, judged, policy or NO_POLICY, now))
