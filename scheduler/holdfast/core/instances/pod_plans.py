"""The plans for single pod instances: `replace`, for one that takes over from another one, and
`decommission`, for one that is about to go. Each has the phases of the plan for its type."""

from collections.abc import Collection, Mapping

from holdfast.core.records.plan import Status
from holdfast.core.records.pods import Pod, Task
from holdfast.core.records.step_status import least, planned_tasks, recovery_of
from holdfast.service.model import Goal, PodSpec, ServiceSpec, backup_task

REPLACE = "replace"
LEAVE = "decommission"
"""Names of plans in svc.yml; the second also marks the tasks that were launched by it."""

Steps = tuple[tuple[str, ...], ...]


def replace_steps(service: ServiceSpec, pod: Pod | None) -> Steps:
    """Return how an instance that was deployed is made anew: from a backup, as `replace` says, or
    else in the steps of the deploy plan.

    Nothing if it is not being replaced, or if one step deploys all of it.
    """
    if pod is None or pod.replaced is None:
        return ()
    if pod.source is not None:
        # Whatever is ordered meanwhile: nothing serves before its data is there.
        return _restore_steps(service, pod, pod.source.backup)
    if pod.deployed is None:
        return ()
    steps = service.steps_in(REPLACE, pod.type, pod.index)
    if steps:
        return steps
    deploy = service.steps_in(service.deploy.name, pod.type, pod.index)
    return deploy if len(deploy) > 1 else ()


def _restore_steps(service: ServiceSpec, pod: Pod, backup: str) -> Steps:
    """The data first, then what runs for ever: what prepares volumes would be done over the data.

    Should svc.yml not have the backup any more, the instance waits: it never begins without data.
    """
    forever = {t.name for t in service.pod(pod.type).tasks if t.goal is Goal.RUNNING}
    deploy = service.steps_in(service.deploy.name, pod.type, pod.index)
    servers = (tuple(name for name in step if name in forever) for step in deploy)
    return ((backup_task(backup),), *filter(None, servers))


def leave_steps(service: ServiceSpec, pod: Pod) -> Steps:
    """Return what is launched in an instance before it is ended for good."""
    return service.steps_in(LEAVE, pod.type, pod.index)


def spared_tasks(service: ServiceSpec, pod: Pod, finished: Mapping[str, str]) -> dict[str, str]:
    """Return what an instance has `finished` that its successor does not do, as `replace` says."""
    steps = service.steps_in(REPLACE, pod.type, pod.index)
    if pod.deployed is None or not steps:
        return {}
    again = {name for step in steps for name in step}
    return {name: done for name, done in finished.items() if name not in again}


def has_taken_over(service: ServiceSpec, pod: Pod) -> bool:
    """Return whether a replaced instance has all of its predecessor's goals behind it."""
    steps = replace_steps(service, pod) or (planned_tasks(service, pod.type, pod.index),)
    return all(
        (task := pod.task(name)) is not None and task.reached for step in steps for name in step
    )


def has_left(spec: PodSpec, pod: Pod, tasks: Collection[str], now: float) -> bool:
    """Return whether all of them that end by themselves have, in an instance that leaves."""
    forever = {task.name for task in spec.tasks if task.goal is Goal.RUNNING}
    ending = [name for name in tasks if name not in forever]
    return single_status(spec, pod, ending, LEAVE, now) is Status.COMPLETE


def single_status(spec: PodSpec, pod: Pod, tasks: Collection[str], run: str, now: float) -> Status:
    """Return the status of a step: tasks that run for ever run now, others have ended in this
    `run`."""
    known = {task.name: task for task in spec.tasks}
    return least(
        _status(known[name].goal, pod.task(name), run, now) if name in known else Status.PENDING
        for name in tasks
    )


def _status(goal: Goal, task: Task | None, run: str, now: float) -> Status:
    if task is not None and goal is not Goal.RUNNING:
        if task.reached is not None and (not run or task.run == run):
            return Status.COMPLETE
        if task.live and task.stopping is None and run and task.run != run:
            return Status.PENDING
        status = recovery_of(task, now)
        return Status.STARTED if status is Status.COMPLETE else status
    return recovery_of(task, now)
