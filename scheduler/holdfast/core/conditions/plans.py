"""Conditions of the definition, and of plans that wait, fail or are under way."""

import shlex
from collections.abc import Collection, Iterator
from dataclasses import replace

from holdfast.core.conditions.codes import ERROR, Code
from holdfast.core.conditions.condition import (
    DEFINITION,
    About,
    Condition,
    Subject,
    condition,
    instance,
)
from holdfast.core.conditions.data import affecting
from holdfast.core.instances.data_loss import duration
from holdfast.core.instances.ownership import is_deployed_by_adoption
from holdfast.core.plans.derive import BUILT_IN, DECOMMISSION, DEPLOY, RECOVERY, paused_words
from holdfast.core.records.backups_in_use import removes
from holdfast.core.records.lost_definition import UNCONFIRMED, is_lost
from holdfast.core.records.plan import Plan, Status, Step
from holdfast.core.view import View
from holdfast.service.instance_names import type_of
from holdfast.service.model import Goal
from holdfast.service.one_off import task_changed

STUCK_SECONDS = 3600.0
"""A plan is stuck if none of its instances has changed for so long."""

UNDONE_SECONDS = 86400.0
"""Old values that have returned count as intended after so long."""


def unfinished(view: View) -> list[Plan]:
    """Return the plans that are not complete, except the operator's own plans that were never
    started or are paused.
    """
    return [
        plan
        for plan in view.plans
        if plan.status is not Status.COMPLETE and (plan.name in BUILT_IN or not plan.interrupted)
    ]


def next_leaving_step(view: View) -> Step | None:
    """Return the first open step of the plan `decommission`, unless that plan is paused."""
    plans = (plan for plan in view.plans if plan.name == DECOMMISSION and not plan.interrupted)
    steps = (step for plan in plans for step in plan.steps())
    return next((step for step in steps if step.status is not Status.COMPLETE), None)


def of_definition(view: View) -> Iterator[Condition]:
    """Yield what keeps svc.yml from being carried out."""
    errors = view.refused or [e for plan in view.plans if not plan.has_runs for e in plan.errors]
    if errors:
        text = f"svc.yml was refused, and the previous one stays: {'; '.join(errors)}"
        command = "holdfast plan show deploy"
        if view.refused and next_leaving_step(view) is not None:
            text += ". An update that only waits for a removal then begins by itself"
            command = f"holdfast plan show {DECOMMISSION}"
        yield condition(Code.DEFINITION_REFUSED, DEFINITION, view.begun, text, command)
    if view.undone is not None:
        revision = view.revisions[-1]
        since = min(revision.at or view.at, view.at)
        if view.at - since < UNDONE_SECONDS:
            text = (
                f"the start of {revision.by} has undone an earlier update, because that scheduler"
                f" still has the old value of {view.undone.names}. Correct its file or variables"
            )
            yield condition(Code.UPDATE_UNDONE, DEFINITION, since, text, view.undone.command)
    for text in view.waiting_commands():
        yield condition(Code.COMMAND_NOT_ALLOWED, DEFINITION, view.begun, text, "")


def of_plans(view: View, others: Collection[Condition]) -> Iterator[Condition]:
    """Yield the conditions of plans, unless one of the `others` explains it."""
    explained = {name for each in others if each.severity >= ERROR for name in each.instances}
    named = {name for each in others for name in each.instances}
    recovery = view.orders.get(RECOVERY)
    subject, command = Subject(About.PLAN, RECOVERY), f"holdfast plan resume {RECOVERY}"
    if recovery is not None and recovery.interrupted:
        text = f"no failed task restarts: {paused_words([RECOVERY])}"
        yield condition(Code.RECOVERY_PAUSED, subject, view.begun, text, command)
    elif recovery is not None and recovery.rebuilt and (held := ", ".join(_held_back(view))):
        text = f"the scheduler state was rebuilt, so this work waits for an operator: {held}"
        yield condition(Code.PLAN_WAITING, Subject(About.SERVICE), view.begun, text, command)
    for plan in unfinished(view):
        if not plan.has_runs and not (plan.name == RECOVERY and plan.interrupted):
            yield from _of_plan(view, plan, explained, named)
    yield from _skipped(view, explained)


def _held_back(view: View) -> Iterator[str]:
    """Yield the work of this service that waits after a rebuild."""
    if any(pod.replacement and pod.volumes for pod in view.service.pods):
        yield "automatic replacement"
    if any(removes(backup) for _, backup in view.service.backups.values()):
        yield "the removal of old backups"
    if view.service.drills and view.service.drills.schedule:
        yield "scheduled drills"


def _skipped(view: View, explained: Collection[str]) -> Iterator[Condition]:
    """Yield the instances whose step only counts as complete, so that no plan mends them."""
    orders = view.orders.get(DEPLOY)
    if orders is None or not orders.forced or orders.about != view.target_id:
        return
    told = set(explained)
    for phase in (phase for plan in view.plans if plan.name == DEPLOY for phase in plan.phases):
        for step in phase.steps:
            is_forced = (phase.name, step.name) in orders.forced
            if is_forced and step.pod not in told and (lack := _lack(view, step)):
                told.add(step.pod)
                text = f"{step.pod}: {lack}, and its step {step.name} was marked as complete"
                command = shlex.join(["holdfast", "plan", "restart", DEPLOY, phase.name, step.name])
                yield affecting(
                    view, Code.STEP_SKIPPED, instance(step.pod), view.begun, text, command
                )


def _lack(view: View, step: Step) -> str:
    """Return what the servers of a step lack. A task that ends may be skipped for good."""
    pod, wanted = view.pods.get(step.pod), view.service.pod(type_of(step.pod))
    for name in step.tasks:
        if wanted.task(name).goal is not Goal.RUNNING:
            continue
        task = pod.task(name) if pod is not None else None
        if pod is None or task is None or not (task.running or task.reached):
            return f"{name} has not started"
        if task_changed(view.launched_as(pod, task), wanted, name):
            return f"{name} has an old definition"
    return ""


def _of_plan(
    view: View, plan: Plan, explained: Collection[str], named: Collection[str]
) -> Iterator[Condition]:
    subject, show = Subject(About.PLAN, plan.name), f"holdfast plan show {plan.name}"
    status, steps = plan.status, plan.steps()
    at_work = [step for step in plan.candidates() if step.pod not in explained]
    changed = _last_change(view, plan, steps)
    if status is Status.WAITING:
        text = f"waits for an operator to resume {plan.name}"
        specs = (spec for config in view.configs.values() for spec in config.pods)
        if plan.name == DEPLOY and view.deployed is None and any(map(is_lost, specs)):
            text += f": {UNCONFIRMED}"
        yield condition(Code.PLAN_WAITING, subject, changed, text, _resume(plan))
    elif status is Status.DELAYED and at_work and not plan.stopped:
        text = f"retries after failures: {plan.name}{_told(at_work)}"
        yield condition(Code.PLAN_DELAYED, subject, changed, text, show)
    elif _has_time(view, plan, at_work):
        return
    elif view.at - changed >= STUCK_SECONDS and any(step.pod not in named for step in at_work):
        text = f"{subject} has not advanced for {duration(view.at - changed)}{_told(at_work)}"
        if plan.name == DEPLOY and view.deployed not in (None, view.target_id):
            text += ". To undo the update, type `holdfast update rollback`"
        yield condition(Code.PLAN_STUCK, subject, changed, text, show)
    elif is_deployed_by_adoption(view):
        return
    elif plan.name in (DEPLOY, DECOMMISSION) and status is not Status.ERROR:
        code = Code.DEPLOYING if plan.name == DEPLOY else Code.DECOMMISSIONING
        done = sum(step.status is Status.COMPLETE for step in steps)
        text = f"the {plan.name} plan is in progress: {done} of {len(steps)} steps are complete"
        yield condition(code, subject, view.begun, text, f"{show} --watch")


def _has_time(view: View, plan: Plan, at_work: Collection[Step]) -> bool:
    """Return whether its tasks run, and svc.yml says how long they may."""
    spec = view.service.triggered.get(plan.name)
    has_timeout = spec is not None and spec.triggers is not None and spec.triggers.timeout > 0
    return has_timeout and all(step.status is Status.STARTED for step in at_work)


def _last_change(view: View, plan: Plan, steps: Collection[Step]) -> float:
    """Return when the plan began, or a task of its steps last changed."""
    orders = view.orders.get(plan.name)
    started = orders.started if orders is not None and plan.name not in BUILT_IN else 0.0
    began = started or view.begun  # one that was only resumed has no start
    tasks = (pod.task(name) for s in steps if (pod := view.pods.get(s.pod)) for name in s.tasks)
    return max(began, max((task.since for task in tasks if task is not None), default=0.0))


def _told(steps: Collection[Step]) -> str:
    return next((f". {step.name}: {step.message}" for step in steps if step.message), "")


def _resume(plan: Plan) -> str:
    """Return the command that lets the plan, or its first waiting phase, go on."""
    waiting = [phase.name for phase in plan.phases if phase.status is Status.WAITING]
    phase = [] if plan.interrupted else waiting[:1]
    return shlex.join(["holdfast", "plan", "resume", plan.name, *phase])


def what_is_left(view: View) -> str:
    """Return what an uninstall that is done has left."""
    record = view.uninstalling
    assert record is not None
    left = "nothing is left on its agents"
    if record.left or record.forgotten:
        left = "the deploy plan names what is left on its agents"
    return f"{left}; its backups are kept" if view.service.backups else left


def of_uninstall(view: View) -> Iterator[Condition]:
    """Yield how far the uninstall is."""
    assert view.uninstalling is not None
    subject, since = Subject(About.PLAN, DEPLOY), view.uninstalling.at
    show = f"holdfast plan show {DEPLOY}"

    def stuck(text: str) -> Condition:
        found = condition(Code.PLAN_STUCK, subject, since, text, show)
        return replace(found, data="What is left of the data is destroyed when it goes on.")

    if blocked := view.uninstall_blocked:
        more = f". Besides, {len(blocked) - 1} more of its steps cannot" if blocked[1:] else ""
        text = f"the uninstall cannot end: {blocked[0]}{more}"
        yield stuck(text)
        return
    if not view.uninstalling.done and view.at - since >= STUCK_SECONDS:
        steps = [s for plan in view.plans for s in plan.steps() if s.status is not Status.COMPLETE]
        text = f"the uninstall has not ended after {duration(view.at - since)}{_told(steps)}"
        yield stuck(text)
        return
    if view.uninstalling.done:
        text = f"the service was uninstalled, and {what_is_left(view)}"
        yield condition(Code.UNINSTALLED, subject, since, text, show)
    else:
        yield condition(Code.UNINSTALLING, subject, since, "the service is being uninstalled", show)
