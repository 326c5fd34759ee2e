"""Builds the answers of `debug` routes in the format of dcos-commons."""

import sys
import threading
import traceback
from collections import Counter
from collections.abc import Iterator
from types import FrameType
from typing import Annotated, TypedDict

from holdfast.api.answers import Example, Unknown
from holdfast.api.dcos.plans import find_phase, find_plan, find_step, step_status
from holdfast.core.plans.derive import BUILT_IN, DECOMMISSION, DEPLOY, RECOVERY
from holdfast.core.records.plan import Phase, Plan, PlanStatus, Step
from holdfast.core.view import View


class DebugStepBody(TypedDict):
    name: Annotated[str, Example("hello-0:[server]")]
    status: Annotated[str, Example("COMPLETE")]
    errors: Annotated[list[str], Example([])]


class DebugPhaseBody(TypedDict):
    name: Annotated[str, Example("hello")]
    status: Annotated[str, Example("COMPLETE")]
    strategy: Annotated[str, Example("serial")]
    steps: list[DebugStepBody]


class DebugPlanBody(TypedDict):
    name: Annotated[str, Example("deploy")]
    status: Annotated[str, Example("COMPLETE")]
    strategy: Annotated[str, Example("serial")]
    phases: list[DebugPhaseBody]
    totalSteps: Annotated[int, Example(1)]
    completedSteps: Annotated[int, Example(1)]


class DebugElementBody(TypedDict):
    """`type` is plan, phase or step; a step has no children."""

    name: str
    type: str
    children: list[DebugElementBody] | None


_STEP = {"name": "hello-0:[server]", "type": "step", "children": []}
_PHASE = {"name": "hello", "type": "phase", "children": [_STEP]}
_PLAN = {"name": "deploy", "type": "plan", "children": [_PHASE]}


class DebugPlansBody(TypedDict):
    schedulerState: Annotated[str, Example("DEPLOYED")]
    activePlans: Annotated[list[str], Example([])]
    plans: list[DebugPlanBody]
    serviceTopology: Annotated[list[DebugElementBody], Example([_PLAN])]


InvalidInputBody = TypedDict("InvalidInputBody", {"invalid-input": str})


class DebugStatusBody(TypedDict):
    name: Annotated[str, Example("hello-0-server")]
    taskStatus: Annotated[str, Example("TASK_RUNNING")]
    taskId: Annotated[str, Example("hello-world__hello-0-server__8e3d")]


class DebugStatusStepBody(TypedDict):
    name: Annotated[str, Example("hello-0:[server]")]
    taskStatus: list[DebugStatusBody]


class DebugStatusPhaseBody(TypedDict):
    name: Annotated[str, Example("hello")]
    steps: list[DebugStatusStepBody]


class DebugStatusPlanBody(TypedDict):
    name: Annotated[str, Example("deploy")]
    phases: list[DebugStatusPhaseBody]


OfferOutcomeBody = TypedDict(
    "OfferOutcomeBody",
    {
        "timestamp": Annotated[int, Example(1700000000000)],
        "pod-instance-name": Annotated[str, Example("hello-2")],
        "outcome": Annotated[str, Example("fail")],
        "explanation": Annotated[list[str], Example(["hostname: UNIQUE, taken by hello-0"])],
        "offer": Annotated[str, Example("10.0.0.7")],
    },
)


class DebugOffersBody(TypedDict):
    """`offers` has the current refusals; counts are since the scheduler started."""

    acceptedCount: Annotated[int, Example(3)]
    rejectedCount: Annotated[int, Example(12)]
    failureReasons: Annotated[dict[str, int], Example({"hostname": 1})]
    rejectedAgents: Annotated[dict[str, int], Example({"10.0.0.7": 1})]
    offers: list[OfferOutcomeBody]


Chosen = list[tuple[Plan, list[tuple[Phase, list[Step]]]]]


def choose(view: View, plan: str | None, phase: str | None, step: str | None) -> Chosen:
    """Return all plans, phases and steps, or those named. Raises Unknown."""
    plans = [find_plan(view, plan)] if plan else list(view.plans)
    chosen: Chosen = []
    for a_plan in plans:
        phases = [find_phase(view.service.name, a_plan, phase)] if phase else list(a_plan.phases)
        chosen.append(
            (
                a_plan,
                [
                    (p, [find_step(view.service.name, a_plan, p, step)] if step else list(p.steps))
                    for p in phases
                ],
            )
        )
    return chosen


def plans_body(view: View, plan: str | None, phase: str | None, step: str | None) -> DebugPlansBody:
    return {
        "schedulerState": _state(view),
        "activePlans": [each.name for each in view.plans if _is_active(each)],
        "plans": [_plan(a_plan, phases) for a_plan, phases in choose(view, plan, phase, step)],
        "serviceTopology": [_topology(each) for each in view.plans],
    }


def invalid_input(view: View, plan: str | None, phase: str | None, step: str | None) -> str | None:
    """Return why the selection is invalid; None if it is valid. dcos-commons answers 200 in this
    case.
    """
    if step and not (plan and phase):
        return "Step specified without parent Phase and Plan values."
    if phase and not plan:
        return "Phase specified without parent Plan."
    try:
        choose(view, plan, phase, step)
    except Unknown as error:
        return str(error.detail)
    return None


def _plan(plan: Plan, phases: list[tuple[Phase, list[Step]]]) -> DebugPlanBody:
    steps = [step for phase in plan.phases for step in phase.steps]
    return {
        "name": plan.name,
        "status": plan.status.value,
        "strategy": plan.strategy.value,
        "phases": [_phase(phase, chosen) for phase, chosen in phases],
        "totalSteps": len(steps),
        "completedSteps": sum(1 for step in steps if step.status is PlanStatus.COMPLETE),
    }


def _phase(phase: Phase, steps: list[Step]) -> DebugPhaseBody:
    return {
        "name": phase.name,
        "status": phase.status.value,
        "strategy": phase.strategy.value,
        "steps": [
            {"name": step.name, "status": step_status(step).value, "errors": []} for step in steps
        ],
    }


def _topology(plan: Plan) -> DebugElementBody:
    return {
        "name": plan.name,
        "type": "plan",
        "children": [
            {
                "name": phase.name,
                "type": "phase",
                "children": [
                    {"name": step.name, "type": "step", "children": None} for step in phase.steps
                ],
            }
            for phase in plan.phases
        ],
    }


def _is_active(plan: Plan) -> bool:
    return not plan.interrupted and plan.status not in (
        PlanStatus.COMPLETE,
        PlanStatus.ERROR,
        PlanStatus.WAITING,
    )


def _state(view: View) -> str:
    """Return what is in progress, the latest first."""
    under_way = {plan.name for plan in view.plans if plan.name in BUILT_IN and _is_active(plan)}
    for name, state in (
        (DECOMMISSION, "DECOMMISSIONING"),
        (RECOVERY, "RECOVERING"),
        (DEPLOY, "DEPLOYING"),
    ):
        if name in under_way:
            return state
    return "RUNNING" if view.deployed_config_id is None else "DEPLOYED"


def statuses_body(
    view: View, plan: str | None, phase: str | None, step: str | None
) -> list[DebugStatusPlanBody]:
    """Return the state of the tasks of each step, by plan."""
    return [
        {"name": a_plan.name, "phases": [_statuses(view, p, steps) for p, steps in phases]}
        for a_plan, phases in choose(view, plan, phase, step)
    ]


def _statuses(view: View, phase: Phase, steps: list[Step]) -> DebugStatusPhaseBody:
    return {
        "name": phase.name,
        "steps": [{"name": step.name, "taskStatus": list(_tasks(view, step))} for step in steps],
    }


def _tasks(view: View, step: Step) -> Iterator[DebugStatusBody]:
    pod = view.pods.get(step.pod)
    for name in step.tasks:
        task = pod.task(name) if pod else None
        yield {
            "name": f"{step.pod}-{name}",
            "taskStatus": task.state.value if task else "TASK_UNKNOWN",
            "taskId": task.id if task else "",
        }


def reservations_body(view: View) -> dict[str, list[str]]:
    """Return the ids of resources reserved for pod instances, by host name of the agent."""
    found: dict[str, set[str]] = {}
    for pod in view.pods.values():
        if pod.reservation:
            found.setdefault(pod.reservation.hostname, set()).update(pod.reservation.resource_ids)
    return {host: sorted(ids) for host, ids in sorted(found.items())}


def offers_body(view: View, now: float) -> DebugOffersBody:
    """Return the refused offers of waiting pod instances: each agent with the rule that failed."""
    refusals = [
        (name, agent, rule)
        for name, explanation in view.explanations.items()
        for agent, rule in explanation.agents.items()
    ]
    outcomes: list[OfferOutcomeBody] = [
        {
            "timestamp": int(now * 1000),
            "pod-instance-name": name,
            "outcome": "fail",
            "explanation": [rule],
            "offer": agent,
        }
        for name, agent, rule in refusals
    ]
    return {
        "acceptedCount": view.counters.get("operation.launch", 0)
        + view.counters.get("operation.launch_group", 0),
        "rejectedCount": view.counters.get("declines", 0),
        "failureReasons": dict(Counter(rule.partition(":")[0] for _, _, rule in refusals)),
        "rejectedAgents": dict(Counter(agent for _, agent, _ in refusals)),
        "offers": outcomes,
    }


def threads_text() -> str:
    """Return where each thread of the scheduler is: file, line and code, without values."""
    stacks = _stacks()
    parts = []
    for thread in threading.enumerate():
        stack = stacks.get(thread.ident) if thread.ident else None
        lines = traceback.format_list(stack) if stack else ["  (not running)\n"]
        parts.append(f"{thread.name} (daemon={thread.daemon})\n{''.join(lines)}")
    return "\n".join(parts)


def _stacks() -> dict[int, list[traceback.FrameSummary]]:
    """Return the calls of each thread, the outermost first."""
    return {ident: _calls(frame) for ident, frame in sys._current_frames().items()}


def _calls(frame: FrameType | None) -> list[traceback.FrameSummary]:
    calls = []
    while frame is not None:
        code, line = frame.f_code, frame.f_lineno or frame.f_code.co_firstlineno
        calls.append(
            traceback.FrameSummary(code.co_filename, line, code.co_name, lookup_line=False)
        )
        frame = frame.f_back
    return calls[::-1]
