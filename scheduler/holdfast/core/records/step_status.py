"""Computes the status of plan steps from the records of an instance's tasks.

A step of a plan brings some tasks of one instance to their goal. Its status is never stored, but is
derived by these pure functions. The goal RUNNING is reached when the task is *available*: it runs,
and has been ready for long enough. The goals ONCE and FINISH are reached when it has finished.

The functions read these fields of a task. `config_id` is the definition (version of svc.yml) that
it was launched with. `goal_reached_under` is the definition under which it last reached its goal,
or None. `plan_run` names the run of a custom plan or backup that launched it, and is "" for other
launches. `stop_cause` is the reason for which the scheduler kills it. A task is `dead` if it has
ended, `uncertain` if its agent is unreachable, and `live` otherwise.

The three sections are for the kinds of plans:

- The deploy plan installs and updates the service. A custom plan of svc.yml is started on request,
  and each execution of it is a *run*.
- The recovery plan restarts *servers*, which are the tasks with the goal RUNNING.
- A backup plan gives the instances a turn, one after the other, to run their backup task.
"""

from collections.abc import Collection, Container, Iterable
from dataclasses import dataclass
from typing import Protocol

from holdfast.core.records.causes import CauseCode, has_code
from holdfast.core.records.plan import PlanStatus
from holdfast.core.records.pods import Pod
from holdfast.core.records.task_records import Task
from holdfast.mesos.messages import TaskState
from holdfast.service.model import Goal, PodSpec, ServiceSpec, TaskSpec

RESTART_RUN = "restart"
"""The value of `Task.plan_run` in a task that an operator wants launched again when its step is
due."""

_LOST_STATES = frozenset({TaskState.DROPPED, TaskState.GONE, TaskState.GONE_BY_OPERATOR})
"""The states of a task that has ended through no fault of its own."""

_LEAST_ADVANCED_FIRST = (
    PlanStatus.ERROR,
    PlanStatus.DELAYED,
    PlanStatus.PENDING,
    PlanStatus.PREPARED,
    PlanStatus.STARTING,
    PlanStatus.STARTED,
    PlanStatus.COMPLETE,
)


class ConfigComparison(Protocol):
    """A function that compares a definition with the wanted definition, for one pod type.

    Without `task`, it returns whether both ask for the same of the entire pod. With the name of a
    task, it returns whether that task need not run again if it reached its goal under `config_id`.
    """

    def __call__(self, config_id: str, task: str | None = None, /) -> bool: ...


@dataclass(frozen=True, slots=True)
class StepAim:
    """The definition and the run under which a step's tasks must reach their goals."""

    same_config: ConfigComparison
    """Compares another definition with the wanted one."""
    run: str = ""
    """The run of a custom plan; "" for the deploy plan, which has no runs."""
    first_run: bool = True
    """Whether this is the custom plan's first run. Then a task that already runs counts as done."""


# -- steps of the deploy plan and of custom plans -------------------------------------------------


def planned_tasks(service: ServiceSpec, pod_type: str, index: int) -> tuple[str, ...]:
    """Return the names of the tasks that the deploy plan launches in an instance, each once."""
    return service.launched_in(pod_type, index).by_deploy


def any_plan_tasks(service: ServiceSpec, pod_type: str, index: int) -> frozenset[str]:
    """Return the names of the tasks that any plan launches in an instance."""
    return service.launched_in(pod_type, index).by_any_plan


def is_at_goal(spec: TaskSpec, task: Task) -> bool:
    """Return whether the task is at its goal at this moment."""
    if spec.goal is Goal.RUNNING:
        return task.available
    return task.state is TaskState.FINISHED


def is_done(spec: TaskSpec, task: Task | None, aim: StepAim) -> bool:
    """Return whether the task has reached its goal as `aim` asks, even if it has failed since.

    1. In a run of a custom plan, a task that this run has launched counts.
    2. In such a run, a task that something else has launched counts only if it is a server with the
       wanted definition, and only in the plan's first run.
    3. In the deploy plan, a task with the wanted definition counts.
    """
    if task is None or task.goal_reached_under is None:
        return False
    if aim.run and task.plan_run == aim.run:
        return True  # case 1: any definition will do, because a run does not update instances
    # The task may have been launched with another definition since it reached its goal.
    config_ids = (task.goal_reached_under, task.config_id)
    has_wanted_definition = all(aim.same_config(id_, spec.name) for id_ in config_ids)
    if aim.run:  # case 2
        return spec.goal is Goal.RUNNING and aim.first_run and has_wanted_definition
    return has_wanted_definition


def is_done_without_launch(spec: TaskSpec, pod: Pod, aim: StepAim) -> bool:
    """Return whether the task counts as done for the deploy plan, without a record of its launch.

    For example, a task that initializes a volume counts as done on a volume that already has data.
    """
    done_under = pod.tasks_counted_as_done.get(spec.name)
    return done_under is not None and not aim.run and aim.same_config(done_under, spec.name)


def is_under_way(task: Task, aim: StepAim) -> bool:
    """Return whether the task was launched as `aim` asks, and may still reach its goal."""
    if aim.run:
        is_wanted_launch = task.plan_run == aim.run
    else:
        awaits_restart = task.plan_run == RESTART_RUN
        is_wanted_launch = not awaits_restart and aim.same_config(task.config_id, task.name)
    return task.live and task.stop_cause is None and is_wanted_launch


def is_delayed(task: Task, aim: StepAim, now: float) -> bool:
    """Return whether the task is in its backoff. With a changed definition it need not wait."""
    return task.backoff_ends_at > now and aim.same_config(task.config_id)


def task_status(spec: TaskSpec, task: Task | None, aim: StepAim, now: float) -> PlanStatus:
    """Return the status of one task of a step. `task` is None if it was never launched."""
    if task is None:
        return PlanStatus.PENDING
    if is_done(spec, task, aim):
        return PlanStatus.COMPLETE
    if task.dead:
        return PlanStatus.DELAYED if is_delayed(task, aim, now) else PlanStatus.PENDING
    if not is_under_way(task, aim):
        # The step needs a new launch. It is PREPARED while the old launch is being killed.
        return PlanStatus.PREPARED if task.live and task.stop_cause else PlanStatus.PENDING
    if task.state in (TaskState.STAGING, TaskState.STARTING):
        return PlanStatus.STARTING
    return PlanStatus.STARTED


def least_advanced(statuses: Iterable[PlanStatus]) -> PlanStatus:
    """Return the least advanced of the tasks' statuses, which is the status of their step."""
    return min(statuses, key=_LEAST_ADVANCED_FIRST.index, default=PlanStatus.COMPLETE)


def step_status(
    spec: PodSpec,
    pod: Pod | None,
    task_names: Collection[str],
    aim: StepAim,
    deployed: Collection[str],
    now: float,
) -> PlanStatus:
    """Return the status of a step of the deploy plan or of a custom plan.

    `pod` is None if the instance has no record yet. `deployed` names the tasks that were already
    deployed under the wanted definition. A deploy step with only such tasks stays complete: if a
    task fails later, or the instance is replaced, the recovery plan takes care of that.
    """
    if pod is not None and not aim.run and set(task_names).issubset(deployed):
        step_tasks = (task for task in pod.tasks if task.name in task_names)
        if all(_stays_deployed(pod, task, aim) for task in step_tasks):
            return PlanStatus.COMPLETE
    statuses = []
    for name in task_names:
        task_spec = spec.task(name)
        if pod is not None and is_done_without_launch(task_spec, pod, aim):
            statuses.append(PlanStatus.COMPLETE)
        else:
            statuses.append(task_status(task_spec, pod.task(name) if pod else None, aim, now))
    return least_advanced(statuses)


def _stays_deployed(pod: Pod, task: Task, aim: StepAim) -> bool:
    """Return whether a deployed task still counts as deployed under the wanted definition.

    Its last launch must have that definition. There is one more condition after a rollback: the
    task was deployed under A, updated to B, and has just been launched with A again. It then counts
    only once it has stayed ready for `min-ready-secs`. A launch by a custom plan or for a
    replacement is no rollback, and need not wait.
    """
    # `min_ready_since` is set during that wait, and `predecessor` during a replacement.
    must_still_stay_ready = task.goal_reached_under is None and task.min_ready_since is not None
    if must_still_stay_ready and not task.plan_run and pod.predecessor is None:
        return False
    return aim.same_config(task.config_id, task.name)


# -- the health of an instance, and steps of the recovery plan ------------------------------------


def is_down(task: Task) -> bool:
    """Return whether the task has ended, is being killed, or is on an unreachable agent."""
    return task.dead or task.uncertain or task.stop_cause is not None


def keeps_failing(spec: TaskSpec, task: Task) -> bool:
    """Return whether the task has failed recently, and is not back at its goal.

    A task that was stopped on purpose, or was lost with its agent, has not failed.
    """
    if not task.failure_count or task.stop_cause or task.uncertain or task.state in _LOST_STATES:
        return False
    return not is_at_goal(spec, task)


def is_instance_serving(spec: PodSpec, pod: Pod, planned: Container[str]) -> bool:
    """Return whether a launched instance serves: all its essential servers run and are ready.

    If it has no essential server, all its servers count. `planned` names the tasks that any plan
    launches.
    """
    servers = _launched_servers(spec, pod, planned)
    essential = [task for task_spec, task in servers if task_spec.essential]
    required = essential or [task for _, task in servers]
    return all(task.running for task in required)


def tasks_to_recover(
    spec: PodSpec, pod: Pod, planned: Container[str], forced: Container[str] = ()
) -> tuple[str, ...]:
    """Return the names of the tasks that must be recovered, or are being recovered.

    These are the servers that have run before, and are not available now. If an essential server
    is down, all servers that have run restart with it.

    `planned` names the tasks that any plan launches, and only these are recovered. `forced` names
    the tasks in steps that an operator has declared complete. They count as if they had run.
    """
    have_run = [
        (task_spec, task)
        for task_spec, task in _launched_servers(spec, pod, planned)
        if task.goal_reached_under is not None
        or task.plan_run == RESTART_RUN
        or task.name in forced
    ]
    unavailable = [(task_spec, task) for task_spec, task in have_run if not task.available]
    if any(task_spec.essential and is_down(task) for task_spec, task in unavailable):
        return tuple(task.name for _, task in have_run)
    return tuple(task.name for _, task in unavailable)


def _launched_servers(
    spec: PodSpec, pod: Pod, planned: Container[str]
) -> list[tuple[TaskSpec, Task]]:
    """Return the planned tasks with the goal RUNNING that have a record, with their definitions."""
    servers = []
    for task_spec in spec.tasks:
        if task_spec.goal is Goal.RUNNING and task_spec.name in planned:
            task = pod.task(task_spec.name)
            if task is not None:
                servers.append((task_spec, task))
    return servers


def recovery_status(pod: Pod, task_names: Iterable[str], now: float) -> PlanStatus:
    """Return the status of the step that recovers these tasks."""
    return least_advanced(task_recovery_status(pod.task(name), now) for name in task_names)


def task_recovery_status(task: Task | None, now: float) -> PlanStatus:
    """Return the status of the recovery of one task. `task` is None if it has no record."""
    if task is None or task.uncertain:
        return PlanStatus.PENDING
    if task.dead:
        return PlanStatus.DELAYED if task.backoff_ends_at > now else PlanStatus.PENDING
    if task.stop_cause:
        return PlanStatus.PREPARED
    if task.state is TaskState.RUNNING:
        return PlanStatus.COMPLETE if task.available else PlanStatus.STARTED
    return PlanStatus.STARTING


# -- steps of backup plans ------------------------------------------------------------------------


def is_stopped_for_backup(pod: Pod | None) -> bool:
    """Return whether the instance is stopped, or is stopping, until its volumes are backed up."""
    if pod is None:
        return False
    stopped = [task for task in pod.tasks if has_code(task.stop_cause, CauseCode.FOR_BACKUP)]
    if not stopped:
        return False
    if not all(task.dead for task in stopped):
        return True
    # All stopped tasks have ended. That does not prove that the instance is still stopped, because
    # a ONCE or FINISH task is not launched again, and keeps its `stop_cause` after the backup. So
    # the stop is over once any task was launched later. A launch by a plan's run does not count,
    # because the backup task itself is such a launch.
    last_end = max(task.since for task in stopped)
    return not any(task.launched_at > last_end and not task.plan_run for task in pod.tasks)


def turn_status(spec: PodSpec, pod: Pod, task_name: str, run: str) -> PlanStatus:
    """Return the status of a backup task whose instance has its turn in `run`, like `PLAN/3`."""
    task = pod.task(task_name)
    if task is not None and task.plan_run == run and not task.dead:
        is_starting = task.state in (TaskState.STAGING, TaskState.STARTING)
        return PlanStatus.STARTING if is_starting else PlanStatus.STARTED
    plan = run.rpartition("/")[0]
    # The backup task is named like its plan. Some backups need the instance's other tasks stopped.
    if spec.stops_for(plan) and is_stopped_for_backup(pod):
        return PlanStatus.PREPARED
    return PlanStatus.PENDING
