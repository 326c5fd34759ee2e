"""Reports a service's plans that wait, fail or are under way, a refused svc.yml, and an uninstall.

A plan is a list of phases, and a phase is a list of steps. Each step starts tasks of one pod
instance. The built-in plans are `deploy` (installation and updates), `recovery` (restarts after
failures) and `decommission` (removal of instances). svc.yml can define further plans. Operators can
override a plan: they can pause it, or force a step to count as complete.

The functions `of_...` yield conditions: the faults, and the work under way, that operators are
shown. `summary.py` calls them with the view, a snapshot of the service. A plan is not reported as
failing or stuck if the condition of an instance already explains why the plan does not advance.

Two related faults are reported, too. A scheduler that starts with an outdated svc.yml can revert an
update. And after a "rebuild", which recreates lost scheduler state from Mesos, some automatic work
waits for an operator.
"""

import shlex
from collections.abc import Collection, Iterator

from holdfast.core.conditions.codes import ERROR, ConditionCode
from holdfast.core.conditions.condition import (
    DEFINITION,
    SERVICE,
    Condition,
    Subject,
    SubjectType,
    instance_subject,
    make_condition,
)
from holdfast.core.conditions.data_impact import make_instance_condition
from holdfast.core.instances.data_loss import duration
from holdfast.core.instances.ownership import is_deployed_by_adoption
from holdfast.core.plans.derive import BUILT_IN, DECOMMISSION, DEPLOY, RECOVERY, describe_plan_pause
from holdfast.core.records.backups_in_use import removes_old_backups
from holdfast.core.records.lost_definition import UNCONFIRMED_DEFINITION_MESSAGE, is_lost_definition
from holdfast.core.records.plan import Plan, PlanStatus, Step
from holdfast.core.view import View
from holdfast.service.instance_names import type_of
from holdfast.service.model import Goal
from holdfast.service.one_off import task_changed

STUCK_SECONDS = 3600.0
"""A plan is stuck if no task of its steps has changed its state for this long."""

REVERTED_UPDATE_SECONDS = 86400.0
"""An update that a scheduler's start has reverted is reported for this long. After this time, the
old values count as intended."""


def unfinished_plans(view: View) -> list[Plan]:
    """Return the plans that are not complete.

    A plan from svc.yml is left out if it is paused or was never started. Both are `interrupted`.
    """
    return [
        plan
        for plan in view.plans
        if plan.status is not PlanStatus.COMPLETE
        and (plan.name in BUILT_IN or not plan.interrupted)
    ]


def next_decommission_step(view: View) -> Step | None:
    """Return the first incomplete step of the plan `decommission`.

    Return None if there is no such step, or if the plan is paused.
    """
    for plan in view.plans:
        if plan.name != DECOMMISSION or plan.interrupted:
            continue
        for step in plan.steps():
            if step.status is not PlanStatus.COMPLETE:
                return step
    return None


def of_definition(view: View) -> Iterator[Condition]:
    """Yield the conditions that keep the service from running as its svc.yml says."""
    yield from _of_refused_definition(view)
    yield from _of_reverted_update(view)
    # These shell commands would run on the scheduler's machine, and need a permission first.
    for text in view.commands_awaiting_permission():
        yield make_condition(
            ConditionCode.COMMAND_NOT_ALLOWED, DEFINITION, view.core_started_at, text, ""
        )


def _of_refused_definition(view: View) -> Iterator[Condition]:
    """Yield a condition if a changed svc.yml was refused, or if a plan has errors."""
    errors = list(view.definition_errors)
    if not errors:
        for plan in view.plans:
            if not plan.is_backup_plan:  # The errors of a backup's plan are about its latest run.
                errors += plan.errors
    if not errors:
        return
    text = f"svc.yml was refused, and the previous one stays: {'; '.join(errors)}"
    command = "holdfast plan show deploy"
    if view.definition_errors and next_decommission_step(view) is not None:
        text += ". An update that only waits for a removal then begins by itself"
        command = f"holdfast plan show {DECOMMISSION}"
    else:
        text += ". Correct the file, or undo the change"
    yield make_condition(
        ConditionCode.DEFINITION_REFUSED, DEFINITION, view.core_started_at, text, command
    )


def _of_reverted_update(view: View) -> Iterator[Condition]:
    """Yield a condition if a scheduler has recently started with values from before an update."""
    reverted = view.undone_values
    if reverted is None:
        return
    # The last revision is the change of the definition that this start has made. `revision.by`
    # names that scheduler.
    revision = view.revisions[-1]
    since = min(revision.at or view.taken_at, view.taken_at)
    if view.taken_at - since >= REVERTED_UPDATE_SECONDS:
        return
    text = (
        f"the start of {revision.by} has undone an earlier update, because that scheduler"
        f" still has the old value of {reverted.names}. Correct its file or variables"
    )
    yield make_condition(ConditionCode.UPDATE_UNDONE, DEFINITION, since, text, reverted.command)


def of_plans(view: View, instance_conditions: Collection[Condition]) -> Iterator[Condition]:
    """Yield the conditions of plans that the `instance_conditions` do not already explain."""
    with_any_condition: set[str] = set()
    with_error: set[str] = set()
    for instance_condition in instance_conditions:
        with_any_condition.update(instance_condition.instances)
        if instance_condition.severity >= ERROR:
            with_error.update(instance_condition.instances)

    yield from _of_held_recovery(view)
    for plan in unfinished_plans(view):
        if plan.is_backup_plan:
            continue  # `backups.py` reports the plans of backups.
        if plan.name == RECOVERY and plan.interrupted:
            continue  # This was reported above.
        yield from _of_plan(view, plan, with_error, with_any_condition)
    yield from _of_skipped_steps(view, with_error)


def _of_held_recovery(view: View) -> Iterator[Condition]:
    """Yield a condition if automatic work waits until an operator resumes the plan `recovery`."""
    overrides = view.plan_overrides.get(RECOVERY)
    if overrides is None:
        return
    command = f"holdfast plan resume {RECOVERY}"
    if overrides.interrupted:
        text = f"no failed task restarts: {describe_plan_pause([RECOVERY])}"
        subject = Subject(SubjectType.PLAN, RECOVERY)
        yield make_condition(
            ConditionCode.RECOVERY_PAUSED, subject, view.core_started_at, text, command
        )
    elif overrides.rebuilt:  # A rebuild sets this flag, and `plan resume` clears it.
        held_work = ", ".join(_work_held_after_rebuild(view))
        if held_work:
            text = (
                f"the scheduler state was rebuilt, so this work waits for an operator: {held_work}"
            )
            yield make_condition(
                ConditionCode.PLAN_WAITING, SERVICE, view.core_started_at, text, command
            )


def _work_held_after_rebuild(view: View) -> Iterator[str]:
    """Yield the automatic work of this service that waits after a rebuild.

    A rebuild recreates lost scheduler state from Mesos. It cannot know what operators had paused.
    """
    service = view.service
    if any(spec.replacement and spec.volumes for spec in service.pods):
        yield "automatic replacement"
    if any(removes_old_backups(backup) for _spec, backup in service.backups.values()):
        yield "the removal of old backups"
    if service.drills and service.drills.schedule:
        yield "scheduled drills"


def _of_skipped_steps(view: View, already_reported: Collection[str]) -> Iterator[Condition]:
    """Yield a condition for each instance whose deploy step was forced, and whose work is not done.

    The step counts as complete, so no plan will ever do that work.
    """
    overrides = view.plan_overrides.get(DEPLOY)
    # `forced` has the steps as (phase, step), and `about` is the id of the definition for which the
    # operator has forced them. They do not apply to any other definition.
    if overrides is None or not overrides.forced or overrides.about != view.target_id:
        return
    reported = set(already_reported)
    for phase_name, step in _deploy_steps(view):
        if (phase_name, step.name) not in overrides.forced or step.pod in reported:
            continue
        why = _why_step_is_not_done(view, step)
        if why is None:
            continue
        reported.add(step.pod)
        text = f"{step.pod}: {why}, and its step {step.name} was marked as complete"
        command = shlex.join(["holdfast", "plan", "restart", DEPLOY, phase_name, step.name])
        yield make_instance_condition(
            view,
            ConditionCode.STEP_SKIPPED,
            instance_subject(step.pod),
            view.core_started_at,
            text,
            command,
        )


def _deploy_steps(view: View) -> Iterator[tuple[str, Step]]:
    """Yield each step of the plan `deploy`, together with the name of its phase."""
    for plan in view.plans:
        if plan.name != DEPLOY:
            continue
        for phase in plan.phases:
            for step in phase.steps:
                yield phase.name, step


def _why_step_is_not_done(view: View, step: Step) -> str | None:
    """Return how a long-running task of the step differs from svc.yml, or None if no task does."""
    pod = view.pods.get(step.pod)
    target_spec = view.service.pod(type_of(step.pod))
    for task_name in step.tasks:
        if target_spec.task(task_name).goal is not Goal.RUNNING:
            continue  # An operator may skip a one-off task for good.
        task = pod.task(task_name) if pod is not None else None
        # `goal_reached_under` is the id of a definition, or None if the task has never been ready.
        if pod is None or task is None or not (task.running or task.goal_reached_under):
            return f"{task_name} has not started"
        if task_changed(view.spec_at_launch(pod, task), target_spec, task_name):
            return f"{task_name} has an old definition"
    return None


def _of_plan(
    view: View, plan: Plan, with_error: Collection[str], with_any_condition: Collection[str]
) -> Iterator[Condition]:
    """Yield at most one condition for an unfinished plan: it waits, fails, is stuck or is running.

    `with_error` names the instances that have an error of their own. Their steps are ignored.
    `with_any_condition` names the instances that have any condition. Their steps are not stuck.

    The first case that applies decides:

    1. The plan waits for an operator to resume it: PLAN_WAITING.
    2. It retries steps that have failed: PLAN_DELAYED.
    3. Its tasks run under a `timeout` of svc.yml, which `triggers.py` watches: no condition.
    4. No task has changed its state for STUCK_SECONDS: PLAN_STUCK.
    5. It is `deploy` or `decommission`, and simply under way: INFO.
    """
    subject = Subject(SubjectType.PLAN, plan.name)
    show_command = f"holdfast plan show {plan.name}"
    status = plan.status
    steps = plan.steps()
    # The candidates are the steps that the plan may work on now.
    active_steps = [step for step in plan.candidates() if step.pod not in with_error]
    last_change = _last_change(view, plan, steps)

    if status is PlanStatus.WAITING:
        text = _waiting_text(view, plan)
        yield make_condition(
            ConditionCode.PLAN_WAITING, subject, last_change, text, _resume_command(plan)
        )
        return
    # A `stopped` plan is an update that has halted because an instance fails under the new
    # definition. That instance has its own condition.
    if status is PlanStatus.DELAYED and active_steps and not plan.stopped:
        text = f"retries after failures: {plan.name}{_first_step_message(active_steps)}"
        yield make_condition(ConditionCode.PLAN_DELAYED, subject, last_change, text, show_command)
        return
    if _runs_under_own_timeout(view, plan, active_steps):
        return

    idle_seconds = view.taken_at - last_change
    has_unexplained_step = any(step.pod not in with_any_condition for step in active_steps)
    if idle_seconds >= STUCK_SECONDS and has_unexplained_step:
        message = _first_step_message(active_steps)
        text = f"{subject} has not advanced for {duration(idle_seconds)}{message}"
        is_update = plan.name == DEPLOY and view.deployed_config_id not in (None, view.target_id)
        if is_update:
            text += ". To undo the update, type `holdfast update rollback`"
        yield make_condition(ConditionCode.PLAN_STUCK, subject, last_change, text, show_command)
        return
    if is_deployed_by_adoption(view):
        return  # Holdfast takes the instances over from another scheduler: see `adoption.py`.
    if plan.name in (DEPLOY, DECOMMISSION) and status is not PlanStatus.ERROR:
        code = ConditionCode.DEPLOYING if plan.name == DEPLOY else ConditionCode.DECOMMISSIONING
        complete = sum(step.status is PlanStatus.COMPLETE for step in steps)
        text = f"the {plan.name} plan is in progress: {complete} of {len(steps)} steps are complete"
        yield make_condition(code, subject, view.core_started_at, text, f"{show_command} --watch")


def _waiting_text(view: View, plan: Plan) -> str:
    text = f"waits for an operator to resume {plan.name}"
    if plan.name != DEPLOY or view.deployed_config_id is not None:
        return text  # This is not the first deployment on record.
    for definition in view.configs.values():
        # A rebuild cannot recover the svc.yml that running instances were launched with, and stores
        # a placeholder for it. The operator should know that before resuming the deployment.
        if any(is_lost_definition(spec) for spec in definition.pods):
            return f"{text}: {UNCONFIRMED_DEFINITION_MESSAGE}"
    return text


def _runs_under_own_timeout(view: View, plan: Plan, active_steps: Collection[Step]) -> bool:
    """Return whether the tasks of the plan run, and svc.yml limits their time with `timeout`."""
    # Only a plan that starts automatically, through its `triggers`, can have a timeout.
    spec = view.service.triggered.get(plan.name)
    has_timeout = spec is not None and spec.triggers is not None and spec.triggers.timeout > 0
    return has_timeout and all(step.status is PlanStatus.STARTED for step in active_steps)


def _last_change(view: View, plan: Plan, steps: Collection[Step]) -> float:
    """Return when a task of the steps last changed its state, or when the plan began if later."""
    overrides = view.plan_overrides.get(plan.name)
    # A built-in plan has no start time, and neither has a plan that was only resumed. Such a plan
    # begins when this scheduler began to work with the definition.
    latest = view.core_started_at
    if overrides is not None and plan.name not in BUILT_IN and overrides.started:
        latest = overrides.started
    for step in steps:
        pod = view.pods.get(step.pod)
        if pod is None:
            continue
        for task_name in step.tasks:
            task = pod.task(task_name)
            if task is not None and task.since > latest:
                latest = task.since
    return latest


def _first_step_message(steps: Collection[Step]) -> str:
    """Return ". STEP: MESSAGE" for the first step that has a message, or "" if no step has one."""
    for step in steps:
        if step.message:
            return f". {step.name}: {step.message}"
    return ""


def _resume_command(plan: Plan) -> str:
    """Return the command that resumes the paused plan, or else its first waiting phase."""
    arguments = ["holdfast", "plan", "resume", plan.name]
    waiting_phases = [phase.name for phase in plan.phases if phase.status is PlanStatus.WAITING]
    if waiting_phases and not plan.interrupted:
        arguments.append(waiting_phases[0])
    return shlex.join(arguments)


def of_uninstall(view: View) -> Iterator[Condition]:
    """Yield one condition that shows the progress of the uninstall, which must have begun."""
    uninstall = view.uninstalling
    assert uninstall is not None
    # During an uninstall, the plan `deploy` has the steps of the uninstall.
    subject = Subject(SubjectType.PLAN, DEPLOY)
    since = uninstall.at
    command = f"holdfast plan show {DEPLOY}"
    if why := _why_uninstall_is_stuck(view, uninstall.done, view.taken_at - since):
        data = "What is left of the data is destroyed when it goes on."
        yield make_condition(ConditionCode.PLAN_STUCK, subject, since, why, command, data=data)
    elif uninstall.done:
        text = f"the service was uninstalled, and {describe_uninstall_remains(view)}"
        yield make_condition(ConditionCode.UNINSTALLED, subject, since, text, command)
    else:
        text = "the service is being uninstalled"
        yield make_condition(ConditionCode.UNINSTALLING, subject, since, text, command)


def _why_uninstall_is_stuck(view: View, is_done: bool, elapsed_seconds: float) -> str | None:
    """Return the text for an uninstall that is blocked or takes too long, and otherwise None."""
    if obstacles := view.uninstall_blockers:
        text = f"the uninstall cannot end: {obstacles[0]}"
        if len(obstacles) > 1:
            text += f". Besides, {len(obstacles) - 1} more of its steps cannot"
        return text
    if is_done or elapsed_seconds < STUCK_SECONDS:
        return None
    open_steps: list[Step] = []
    for plan in view.plans:
        open_steps += [step for step in plan.steps() if step.status is not PlanStatus.COMPLETE]
    message = _first_step_message(open_steps)
    return f"the uninstall has not ended after {duration(elapsed_seconds)}{message}"


def describe_uninstall_remains(view: View) -> str:
    """Return a phrase that says what remains of the service after its uninstall has ended."""
    uninstall = view.uninstalling
    assert uninstall is not None
    # `left` has the resources that no record explained, and `forgotten` has the reservations that
    # an operator has let the uninstall skip.
    if uninstall.left or uninstall.forgotten:
        remains = "the deploy plan names what is left on its agents"
    else:
        remains = "nothing is left on its agents"
    return f"{remains}; its backups are kept" if view.service.backups else remains
