"""Derives the steps that set up a replaced pod instance, or that prepare its removal.

svc.yml may define two plans that the scheduler runs for one instance at a time:

- `replace` sets up an instance that starts anew with empty volumes. For example, it may run a task
  that joins the existing cluster, where the first deployment ran a task that founds the cluster.
- `decommission` runs before an instance is removed for good, for example to hand its data over.

An instance gets the steps of the phases for its pod type. A *step* names the tasks that start
together. A task with the goal RUNNING is a *server*; the other tasks are *one-off* tasks.

An instance that is restored from a backup gets steps of its own, which no plan in svc.yml defines.
The module also says when a step, or an entire replacement, is complete.
"""

from collections.abc import Collection, Mapping

from holdfast.core.records.plan import PlanStatus
from holdfast.core.records.pods import Pod
from holdfast.core.records.step_status import least_advanced, planned_tasks, task_recovery_status
from holdfast.core.records.task_records import Task
from holdfast.service.model import Goal, PodSpec, ServiceSpec, backup_task

REPLACE_PLAN = "replace"
"""The name of the plan in svc.yml that sets up a replaced instance."""

DECOMMISSION_PLAN = "decommission"
"""The name of the plan in svc.yml that runs before a removal, and the `plan_run` of its tasks."""

Steps = tuple[tuple[str, ...], ...]
"""The steps of one instance in their order, each as the names of its tasks."""


def replace_steps(service: ServiceSpec, pod: Pod | None) -> Steps:
    """Return the steps that set up an instance after it has left its volumes.

    These are the steps of a restore from a backup, or else those of the plan `replace`, or else
    those of the deploy plan. The result is empty if the instance needs no special steps: it is not
    being replaced, it was never deployed, or the deploy plan starts all its tasks in one step.
    """
    if pod is None or pod.predecessor is None:  # only a replaced or restored instance has one
        return ()
    if pod.restore_source is not None:
        # A restore overrides all plans and commands: no server starts before its data is there.
        return _restore_steps(service, pod, pod.restore_source.backup)
    if pod.deployed_config_id is None:
        return ()
    steps = service.steps_in(REPLACE_PLAN, pod.type, pod.index)
    if steps:
        return steps
    deploy_steps = service.steps_in(service.deploy.name, pod.type, pod.index)
    return deploy_steps if len(deploy_steps) > 1 else ()


def _restore_steps(service: ServiceSpec, pod: Pod, backup: str) -> Steps:
    """Return a step that restores the data, followed by the servers in the deploy plan's order.

    The one-off tasks of the deploy plan are left out, because they would prepare the volumes on top
    of the restored data. If svc.yml no longer has the backup, the instance waits at the first step.
    It never starts without its data.
    """
    server_names = {task.name for task in service.pod(pod.type).tasks if task.goal is Goal.RUNNING}
    steps: list[tuple[str, ...]] = [(backup_task(backup),)]
    for deploy_step in service.steps_in(service.deploy.name, pod.type, pod.index):
        servers = tuple(name for name in deploy_step if name in server_names)
        if servers:
            steps.append(servers)
    return tuple(steps)


def decommission_steps(service: ServiceSpec, pod: Pod) -> Steps:
    """Return the steps that run in an instance before it is removed for good."""
    return service.steps_in(DECOMMISSION_PLAN, pod.type, pod.index)


def tasks_skipped_by_replace(
    service: ServiceSpec, pod: Pod, finished: Mapping[str, str]
) -> dict[str, str]:
    """Return the `finished` tasks that are not repeated, because the plan `replace` omits them.

    Both mappings have, by task name, the id of the definition with which the task finished. The
    result is empty if the instance was never deployed, or if that plan has no steps for it.
    """
    steps = service.steps_in(REPLACE_PLAN, pod.type, pod.index)
    if pod.deployed_config_id is None or not steps:
        return {}
    repeated = {name for step in steps for name in step}
    return {name: config_id for name, config_id in finished.items() if name not in repeated}


def is_replacement_complete(service: ServiceSpec, pod: Pod) -> bool:
    """Return whether each task that sets up a replaced instance has reached its goal."""
    # Without special steps, all tasks of the deploy plan count as one step.
    steps = replace_steps(service, pod) or (planned_tasks(service, pod.type, pod.index),)
    for step in steps:
        for name in step:
            task = pod.task(name)
            if task is None or not task.goal_reached_under:
                return False
    return True


def is_decommission_step_done(
    spec: PodSpec, pod: Pod, task_names: Collection[str], now: float
) -> bool:
    """Return whether all one-off tasks of a step of the plan `decommission` have finished."""
    server_names = {task.name for task in spec.tasks if task.goal is Goal.RUNNING}
    one_off_names = [name for name in task_names if name not in server_names]
    return status_of_tasks(spec, pod, one_off_names, DECOMMISSION_PLAN, now) is PlanStatus.COMPLETE


def status_of_tasks(
    spec: PodSpec, pod: Pod, task_names: Collection[str], run: str, now: float
) -> PlanStatus:
    """Return the status of a step, which is the status of its least advanced task.

    The step is complete when its servers run and its one-off tasks have finished. `run` names the
    execution of a plan in which they must have finished; "" accepts any execution.
    """
    goal_by_name = {task.name: task.goal for task in spec.tasks}
    return least_advanced(
        _task_status(goal_by_name[name], pod.task(name), run, now)
        if name in goal_by_name
        else PlanStatus.PENDING
        for name in task_names
    )


def _task_status(goal: Goal, task: Task | None, run: str, now: float) -> PlanStatus:
    """Return the status of one task of a step. `task` is None if it was never launched.

    `task_recovery_status` rates a task by its state alone, and calls a running task COMPLETE. That
    is right for a server. A one-off task must also have finished, and in the right `run`.
    """
    if task is None or goal is Goal.RUNNING:
        return task_recovery_status(task, now)
    belongs_to_run = not run or task.plan_run == run
    if task.goal_reached_under is not None and belongs_to_run:
        return PlanStatus.COMPLETE
    if task.live and task.stop_cause is None and not belongs_to_run:
        return PlanStatus.PENDING  # another plan has launched the task
    # Running is enough for a server, but a one-off task is complete only when it has finished.
    status = task_recovery_status(task, now)
    return PlanStatus.STARTED if status is PlanStatus.COMPLETE else status
