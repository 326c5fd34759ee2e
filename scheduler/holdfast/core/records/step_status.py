"""Computes the status of a pod instance's tasks on the way to their goals."""

from collections.abc import Collection, Container, Iterable
from dataclasses import dataclass
from typing import Protocol

from holdfast.core.records.causes import CauseCode, has_code
from holdfast.core.records.plan import Status
from holdfast.core.records.pods import Pod, Task
from holdfast.mesos.messages import TaskState
from holdfast.service.model import Goal, PodSpec, ServiceSpec, TaskSpec

RESTART = "restart"
"""The run of a task that an operator wants launched anew when its step's turn comes."""


class SameConfig(Protocol):
    """Compares another configuration with the one looked at, for one pod type.

    Without `task`: whether it asks the same of the whole pod. With `task`: whether a task that
    reached its goal under it need not do so again.
    """

    def __call__(self, config_id: str, task: str | None = None, /) -> bool: ...


@dataclass(frozen=True, slots=True)
class Aim:
    """What counts as done: `same_config` under which configuration, `run` in which run.

    The deploy plan has no run. In the first run of a custom plan a task that runs already is done.
    """

    same_config: SameConfig
    run: str = ""
    first_run: bool = True


def at_goal(spec: TaskSpec, task: Task) -> bool:
    """Return whether the task is, at this moment, where its goal wants it."""
    if spec.goal is Goal.RUNNING:
        return task.available
    return task.state is TaskState.FINISHED


def is_done(spec: TaskSpec, task: Task | None, aim: Aim) -> bool:
    """Return whether the task has reached its goal as aimed at; what became of it since does not
    count."""
    if task is None or task.reached is None:
        return False
    if aim.run and task.run == aim.run:
        return True  # whatever its configuration: a run takes the instances as it finds them
    # It may have been launched with another configuration since it was done under this one.
    as_asked = all(aim.same_config(id_, spec.name) for id_ in (task.reached, task.config_id))
    if aim.run:
        return spec.goal is Goal.RUNNING and aim.first_run and as_asked
    return as_asked


def is_spared(spec: TaskSpec, pod: Pod, aim: Aim) -> bool:
    """Return whether it counts as done although the instance has no record of its launch."""
    done = pod.spared.get(spec.name)
    return done is not None and not aim.run and aim.same_config(done, spec.name)


def is_under_way(task: Task, aim: Aim) -> bool:
    """Return whether the task was launched as aimed at and may still get there."""
    of_run = task.run == aim.run if aim.run else task.run != RESTART
    as_aimed = of_run and (bool(aim.run) or aim.same_config(task.config_id, task.name))
    return task.live and task.stopping is None and as_aimed


def is_delayed(task: Task, aim: Aim, now: float) -> bool:
    """Return whether it pauses after failures; with another configuration it is tried at once."""
    return task.not_before > now and aim.same_config(task.config_id)


def task_status(spec: TaskSpec, task: Task | None, aim: Aim, now: float) -> Status:
    """Return the status of one task of a step."""
    if task is not None and is_done(spec, task, aim):
        return Status.COMPLETE
    if task is None:
        return Status.PENDING
    if task.dead:
        return Status.DELAYED if is_delayed(task, aim, now) else Status.PENDING
    if not is_under_way(task, aim):
        return Status.PREPARED if task.live and task.stopping else Status.PENDING
    if task.state in (TaskState.STAGING, TaskState.STARTING):
        return Status.STARTING
    return Status.STARTED


_LEAST_FIRST = (
    Status.ERROR,
    Status.DELAYED,
    Status.PENDING,
    Status.PREPARED,
    Status.STARTING,
    Status.STARTED,
    Status.COMPLETE,
)


def least(statuses: Iterable[Status]) -> Status:
    """Return the status of a step from those of its tasks."""
    return min(statuses, key=_LEAST_FIRST.index, default=Status.COMPLETE)


def step_status(
    spec: PodSpec,
    pod: Pod | None,
    tasks: Collection[str],
    aim: Aim,
    deployed: Collection[str],
    now: float,
) -> Status:
    """Return the status of a step of the deploy plan or of a custom plan.

    Once complete a step stays so: what fails later, or is replaced, is the recovery plan's
    business. `deployed` are the tasks whose deployment was done under what the pod asks for now.
    """
    if (
        pod is not None
        and not aim.run
        and set(tasks).issubset(deployed)
        and all(_stays_deployed(pod, task, aim) for task in pod.tasks if task.name in tasks)
    ):
        return Status.COMPLETE
    return least(
        Status.COMPLETE
        if pod is not None and is_spared(spec.task(name), pod, aim)
        else task_status(spec.task(name), pod.task(name) if pod else None, aim, now)
        for name in tasks
    )


def _stays_deployed(pod: Pod, task: Task, aim: Aim) -> bool:
    """Return whether the last launch was with the configuration aimed at.

    If an update has taken the task back to that configuration, the task has yet to stay ready.
    What an operator's own plan launches is no update.
    """
    if task.reached is None and task.proving is not None and not task.run and pod.replaced is None:
        return False
    return aim.same_config(task.config_id, task.name)


def planned_tasks(service: ServiceSpec, pod_type: str, index: int) -> tuple[str, ...]:
    """Return the tasks the deploy plan launches in that pod instance, each once."""
    return service.launched_in(pod_type, index).by_deploy


def any_plan_tasks(service: ServiceSpec, pod_type: str, index: int) -> frozenset[str]:
    """Return the tasks that some plan launches in that pod instance."""
    return service.launched_in(pod_type, index).by_any_plan


def unwell(
    spec: PodSpec, pod: Pod, planned: Container[str], forced: Container[str] = ()
) -> tuple[str, ...]:
    """Return the tasks that must be recovered, or are being: RUNNING ones that ran and do not now,
    or not for long enough.

    An essential one takes all others that ran with it. Only what some plan launches (`planned`)
    is recovered; what was launched in a step that was `forced` counts as if it had run.
    """
    ran = [
        (task_spec, task)
        for task_spec, task in _launched_to_run(spec, pod, planned)
        if task.reached is not None or task.run == RESTART or task.name in forced
    ]
    ill = [(task_spec, task) for task_spec, task in ran if not task.available]
    if any(task_spec.essential and is_down(task) for task_spec, task in ill):
        return tuple(task.name for _, task in ran)
    return tuple(task.name for _, task in ill)


def is_stopped_for_backup(pod: Pod | None) -> bool:
    """Return whether an instance is stopped until its volumes are backed up."""
    tasks = pod.tasks if pod is not None else ()
    stopped = [task for task in tasks if has_code(task.stopping, CauseCode.FOR_BACKUP)]
    if not stopped or not all(task.dead for task in stopped):
        return bool(stopped)
    # A task that ends by itself is not launched again, and keeps the reason.
    last = max(task.since for task in stopped)
    return not any(task.launched > last and not task.run for task in tasks)


def turn_status(spec: PodSpec, pod: Pod, task_name: str, run: str) -> Status:
    """Return the status of a backup's task that has its turn, as of that `run`."""
    task = pod.task(task_name)
    if task is not None and task.run == run and not task.dead:
        starting = task.state in (TaskState.STAGING, TaskState.STARTING)
        return Status.STARTING if starting else Status.STARTED
    stopped = spec.stops_for(run.rpartition("/")[0]) and is_stopped_for_backup(pod)
    return Status.PREPARED if stopped else Status.PENDING


def serves(spec: PodSpec, pod: Pod, planned: Container[str]) -> bool:
    """Return whether an instance that was launched does what it is for: its essential tasks run."""
    of_it = _launched_to_run(spec, pod, planned)
    essential = [task for task_spec, task in of_it if task_spec.essential]
    return all(task.running for task in essential or [task for _, task in of_it])


def _launched_to_run(
    spec: PodSpec, pod: Pod, planned: Container[str]
) -> list[tuple[TaskSpec, Task]]:
    return [
        (task_spec, task)
        for task_spec in spec.tasks
        if task_spec.goal is Goal.RUNNING
        and task_spec.name in planned
        and (task := pod.task(task_spec.name)) is not None
    ]


def is_down(task: Task) -> bool:
    """It does not run, or is being ended, or nobody knows."""
    return task.dead or task.uncertain or task.stopping is not None


def keeps_failing(spec: TaskSpec, task: Task) -> bool:
    """Return whether it has failed lately, and has not shown since that it is well.

    What was stopped on purpose, or lost with its agent, has not failed.
    """
    if not task.failures or task.stopping or task.uncertain or task.state in _LOST:
        return False
    return not (task.available if spec.goal is Goal.RUNNING else task.state is TaskState.FINISHED)


_LOST = frozenset({TaskState.DROPPED, TaskState.GONE, TaskState.GONE_BY_OPERATOR})


def recovery_status(pod: Pod, tasks: Iterable[str], now: float) -> Status:
    """Return the status of the recovery of those tasks."""
    return least(recovery_of(pod.task(name), now) for name in tasks)


def recovery_of(task: Task | None, now: float) -> Status:
    """Return the status of the recovery of one task."""
    if task is None or task.uncertain:
        return Status.PENDING
    if task.dead:
        return Status.DELAYED if task.not_before > now else Status.PENDING
    if task.stopping:
        return Status.PREPARED
    if task.state is TaskState.RUNNING:
        return Status.COMPLETE if task.available else Status.STARTED
    return Status.STARTING
