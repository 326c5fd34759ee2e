"""Reports the health of the service as an HTTP status, as monitoring tools for dcos-commons
expect.
"""

from typing import Annotated

from fastapi import Response
from typing_extensions import TypedDict

from holdfast.api.answers import Example, as_json, new_router, ok
from holdfast.api.auth.access import may_read
from holdfast.api.context import Current
from holdfast.core.backups.way_back import failing_restore
from holdfast.core.launch.executor_release import unmeasured
from holdfast.core.plans.derive import BUILT_IN, DEPLOY, RECOVERY
from holdfast.core.records.half_restored import is_half_restored
from holdfast.core.records.plan import Plan, Status
from holdfast.core.records.pods import Pod
from holdfast.core.records.step_status import keeps_failing
from holdfast.core.recovery.decision import Choice
from holdfast.core.tasks.cause import how_failed
from holdfast.core.view import View
from holdfast.service.model import trial_plan

router = new_router("monitoring")


class HealthBody(TypedDict):
    """`notes` are hints that do not change the status."""

    service: Annotated[str, Example("hello-world")]
    status: Annotated[str, Example("running")]
    message: Annotated[str, Example("nothing is left to do")]
    notes: Annotated[list[str], Example([])]
    connected: Annotated[bool, Example(True)]
    plans: Annotated[dict[str, str], Example({"deploy": "COMPLETE", "recovery": "COMPLETE"})]


WITHOUT_CREDENTIALS = "send valid credentials to see the details"


def health(view: View) -> tuple[int, HealthBody]:
    """Return the HTTP status and body. The first condition that applies wins.

    500 a plan has errors; 503 not subscribed to a master; 207 a disaster, or an endpoint, instance
    or command waits for an operator; 208 waits after failures, or a backup has failed;
    207 waits for an operator; 208 an
    instance has not started for long; 202 deploying or uninstalling; 203 recovering or
    decommissioning; 200 running, or uninstalled (also without a subscription). (204 and 205 of
    dcos-commons cannot have a body; 202 and 203 replace them.)

    Messages and notes can contain output of tasks, so only callers who may read get them.
    """
    claims, commands = list(view.leader_alarms().values()), view.waiting_commands()
    asked = claims + [str(each) for each in view.verdicts.values() if each.choice is Choice.ASK]
    clashes = list(dict.fromkeys(view.clashes.values()))
    asked += (*map(str, view.growth), *commands, *clashes)
    restores = {name: each for name in view.pods if (each := failing_restore(view, name))}
    asked += (each.text for name, each in restores.items() if _lacks_backup(view.pods[name]))
    errors = [error for plan in view.plans if not plan.has_runs for error in plan.errors]
    left = unfinished(view)
    fails = next(iter(failing(view).values()), "") or _names(left, Status.DELAYED)
    built_in = [plan for plan in left if plan.name in BUILT_IN]
    if errors:
        code, status, message = 500, "error", "; ".join(errors)
    elif view.uninstalling is not None and view.uninstalling.done:
        left_of_it = (
            "the deploy plan names what is left" if view.uninstalling.left else "nothing is left"
        )
        code, status, message = 200, "uninstalled", f"{left_of_it}; this scheduler can be stopped"
    elif not view.connected:
        code, status = 503, "disconnected"
        message = "not subscribed to a Mesos master: tasks keep running, but nothing new starts"
    elif view.uninstalling is not None:
        code, status, message = 202, "uninstalling", "the deploy plan shows the progress"
    elif view.disaster or asked:
        code, status = 207, "waiting"
        message = f"disaster: {view.disaster}" if view.disaster else asked[0]
    elif stopped := next((plan.stopped for plan in left if plan.stopped), ""):
        code, status, message = 208, "delayed", stopped
    elif (failed := _failed_backup(view, left)) and not (failing(view) or built_in):
        code, status, message = 208, "delayed", failed
    elif fails:
        code, status, message = 208, "delayed", f"retries after failures: {fails}"
    elif waiting := _names(left, Status.WAITING):
        code, status, message = 207, "waiting", f"waits for an operator to resume {waiting}"
    elif stalled := _stalled(view):
        code, status, message = 208, "delayed", stalled
    elif any(plan.name == DEPLOY for plan in built_in):
        code, status, message = 202, "deploying", "the deploy plan is in progress"
    elif built_in:
        recovers = any(plan.name == RECOVERY for plan in built_in)
        status = "recovering" if recovers else "decommissioning"
        waits = next((f". {each}" for each in view.verdicts.values()), "")
        code, message = 203, f"in progress: {_names(built_in)}{waits}"
    elif left:
        code, status, message = 200, "running", f"in progress: {_names(left)}"
    else:
        code, status, message = 200, "running", "nothing is left to do"
        if any(plan.interrupted and plan.name == DEPLOY for plan in view.plans):
            message += "; updates are paused"
    notes = [*view.notes, *(alarm for alarm in claims + commands + clashes if alarm != message)]
    notes += (each.text for each in restores.values() if each.lasting and each.text != message)
    notes += unmeasured(view.service, view.pods)
    if not may_read.get():
        message, notes = WITHOUT_CREDENTIALS, []
    return code, {
        "service": view.service.name,
        "status": status,
        "message": message,
        "notes": notes,
        "connected": view.connected,
        "plans": {plan.name: plan.status.value for plan in view.plans},
    }


def _lacks_backup(pod: Pod) -> bool:
    """Return whether the instance is to be restored, and only an operator can say from what."""
    return is_half_restored(pod) and pod.source is not None and not pod.source.snapshot


def unfinished(view: View) -> list[Plan]:
    """Return the plans that are not complete, except the operator's own plans that were never
    started or are paused.
    """
    return [
        plan
        for plan in view.plans
        if plan.status is not Status.COMPLETE and (plan.name in BUILT_IN or not plan.interrupted)
    ]


def failing(view: View) -> dict[str, str]:
    """Return by instance how a task of it fails again and again."""
    found: dict[str, str] = {}
    for pod in view.pods.values():
        for task in pod.tasks:
            if task.failures < 2:  # the first failure is tried again at once
                continue
            known = {each.name: each for each in view.launched_as(pod, task).tasks}
            if task.name in known and keeps_failing(known[task.name], task):
                found.setdefault(pod.name, f"{pod.name}: {how_failed(task)}")
    return found


def _failed_backup(view: View, left: list[Plan]) -> str:
    """Return how a backup or a test restore has failed, unless its plan was stopped or paused."""
    active = {plan.name for plan in view.plans if not plan.interrupted}
    told = [text for what, text in view.backup_failures.items() if what.plan in active]
    told += [f"{plan.name} has failed: {plan.errors[0]}" for plan in left if plan.errors]
    tests = {trial_plan(backup.name) for _, backup in view.service.backups.values()} & active
    told += [text for what, text in view.backup_faults.items() if what.plan in tests]
    return next(iter(told), "")


def _stalled(view: View) -> str:
    """Return which instance has not started for long, and what hinders it; "" if none."""
    stalled = view.stalled()
    if not stalled:
        return ""
    name = max(stalled, key=lambda each: stalled[each])
    explanation = view.explanations.get(name)
    why = f": {explanation.reason}" if explanation else ""
    return f"{name} has not started for {stalled[name] / 60:.0f} min{why}"


def _names(plans: list[Plan], status: Status | None = None) -> str:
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
    code, body = health(context.view)
    return as_json(body, code)
