"""Reports the health of the service as an HTTP status, as the monitoring tools of
dcos-commons expect. It is 500 or more only for a refused svc.yml, or without a subscription.
"""

from collections.abc import Sequence
from typing import Annotated

from fastapi import Response

from holdfast.api.answers import Example, as_json, new_router, ok
from holdfast.api.auth.access import may_read
from holdfast.api.context import Current
from holdfast.api.routes.conditions import ConditionsBody, conditions_body, with_service
from holdfast.core.conditions.codes import CRITICAL, ERROR, WARNING, ConditionCode
from holdfast.core.conditions.condition import Condition
from holdfast.core.conditions.plans import describe_uninstall_remains, unfinished_plans
from holdfast.core.conditions.summary import all_conditions
from holdfast.core.conditions.vitals import NO_VITALS, Vitals
from holdfast.core.plans.derive import BUILT_IN, DEPLOY, RECOVERY
from holdfast.core.records.plan import Plan, PlanStatus
from holdfast.core.view import View

router = new_router("monitoring")


class HealthBody(ConditionsBody):
    """`status` is the word for the HTTP status, and `message` its reason. `notes` has the texts of
    the other conditions that need attention, and hints that need nobody."""

    service: Annotated[str, Example("hello-world")]
    status: Annotated[str, Example("running")]
    message: Annotated[str, Example("volume data of hello-0: 470 of 512 MB are used")]
    notes: Annotated[list[str], Example([])]
    connected: Annotated[bool, Example(True)]
    plans: Annotated[dict[str, str], Example({"deploy": "COMPLETE", "recovery": "COMPLETE"})]


WITHOUT_CREDENTIALS = "send valid credentials to see the details"

_AS_RECOVERY = (ConditionCode.AGENT_UNREACHABLE, ConditionCode.UPDATE_FAILING)
"""Critical conditions for which the status is that of their plan."""

State = tuple[int, str, str]
"""An HTTP status, its word, and the reason."""


def health(
    view: View, vitals: Vitals = NO_VITALS, own: Sequence[Condition] | None = None
) -> tuple[int, HealthBody]:
    """Return the HTTP status and the body. `own` is as in `conditions`.

    Messages and notes can contain output of tasks, so only callers who may read get them.
    """
    found = all_conditions(view, vitals, own)
    code, status, message = state_of(view, found)
    listed = conditions_body(view.service.name, with_service(view.service.name, found))
    texts = (each["text"] for each in listed["conditions"] if each["severity"] != "info")
    notes = list(
        dict.fromkeys([*view.operator_notes, *(text for text in texts if text != message)])
    )
    if not may_read.get():
        message, notes, listed["conditions"], listed["counts"] = WITHOUT_CREDENTIALS, [], [], {}
    return code, {
        "service": view.service.name,
        "status": status,
        "message": message,
        **listed,
        "notes": notes,
        "connected": view.connected,
        "plans": {plan.name: plan.status.value for plan in view.plans},
    }


def state_of(view: View, found: Sequence[Condition]) -> State:
    """Return the first status that applies.

    204 and 205 of dcos-commons cannot have a body; 202 and 203 replace them.
    """

    def text(*codes: ConditionCode) -> str:
        return next((each.text for each in found if each.code in codes), "")

    if refused := text(ConditionCode.DEFINITION_REFUSED):
        return 500, "error", refused
    if view.uninstalling is not None and view.uninstalling.done:
        return (
            200,
            "uninstalled",
            f"{describe_uninstall_remains(view)}; this scheduler can be stopped",
        )
    if not view.connected or text(ConditionCode.MESOS_DISCONNECTED):
        return 503, "disconnected", text(ConditionCode.MESOS_DISCONNECTED)
    if view.uninstalling is not None:
        return 202, "uninstalling", "the deploy plan shows the progress"
    asked = (e.text for e in found if e.severity is CRITICAL and e.code not in _AS_RECOVERY)
    if waits := text(ConditionCode.DISASTER) or next(asked, ""):
        return 207, "waiting", waits
    plans = unfinished_plans(view)
    if stopped := next((plan.stopped for plan in plans if plan.stopped), ""):
        return 208, "delayed", stopped
    fails = (e.text for e in found if e.code in _FAILING and e.severity is ERROR)
    if why := next(fails, "") or _names(
        [p for p in plans if not p.is_backup_plan], PlanStatus.DELAYED
    ):
        return 208, "delayed", f"retries after failures: {why}"
    if waiting := _names(plans, PlanStatus.WAITING):
        return 207, "waiting", f"waits for an operator to resume {waiting}"
    if stalled := view.stalled_instances():
        longest = max(stalled, key=lambda name: stalled[name])
        return 208, "delayed", next((e.text for e in found if e.instance == longest), longest)
    return _in_progress(view, plans) or _serving(view, plans, found)


_FAILING = (ConditionCode.INSTANCE_CRASHING, ConditionCode.TASK_FAILING)


def _in_progress(view: View, plans: Sequence[Plan]) -> State | None:
    built_in = [plan for plan in plans if plan.name in BUILT_IN]
    if any(plan.name == DEPLOY for plan in built_in):
        return 202, "deploying", "the deploy plan is in progress"
    if not built_in:
        return None
    recovers = any(plan.name == RECOVERY for plan in built_in)
    waits = next((f". {each}" for each in view.recovery_decisions.values()), "")
    pods = (view.pods[name] for name in sorted(view.paused) if name in view.pods)
    paused = (pod.name for pod in pods if any(task.paused for task in pod.tasks))
    waits = waits or next((f". {name} is paused" for name in paused), "")
    status = "recovering" if recovers else "decommissioning"
    return 203, status, f"in progress: {_names(built_in)}{waits}"


def _serving(view: View, plans: Sequence[Plan], found: Sequence[Condition]) -> State:
    if found and found[0].severity >= ERROR:
        return 208, "delayed", found[0].text
    if delayed := _names(plans, PlanStatus.DELAYED):
        return 208, "delayed", f"retries after failures: {delayed}"
    if found and found[0].severity is WARNING:
        return 200, "running", found[0].text
    if plans:
        return 200, "running", f"in progress: {_names(plans)}"
    paused = any(plan.interrupted and plan.name == DEPLOY for plan in view.plans)
    return 200, "running", f"nothing is left to do{'; updates are paused' if paused else ''}"


def _names(plans: Sequence[Plan], status: PlanStatus | None = None) -> str:
    return ", ".join(plan.name for plan in plans if status in (None, plan.status))


_STATUSES = {
    200: "Running",
    202: "Deploying",
    203: "Recovering or decommissioning",
    207: "Waits for an operator",
    208: "Waits after failures",
    500: "A plan has errors",
    503: "Not subscribed to a master",
}


@router.get("/health", responses={code: ok(HealthBody, text) for code, text in _STATUSES.items()})
async def show_health(context: Current) -> Response:
    """Show the state of the service, with an HTTP status for monitoring."""
    code, body = await context.computed(
        lambda: health(context.view, context.vitals()), context.monitor
    )
    return as_json(body, code)
