"""Decides what happens to tasks that need features which the running executor lacks.

Each pod instance has one Holdfast executor. That executor keeps running when the scheduler is
upgraded, so it may be of an older release. A task that needs a newer feature never joins it:

- An update restarts the instance with a new executor.
- So does the recovery of a task without which the instance does not serve.
- Other work, such as a backup, waits until an operator restarts the instance.
"""

from collections.abc import Sequence
from dataclasses import dataclass

from holdfast.core.launch.executor_release import missing_features_for, release_of
from holdfast.core.records.pods import Pod
from holdfast.service.model import PodSpec


@dataclass(frozen=True, slots=True)
class MissingFeatures:
    """The features that a running executor lacks for a launch, and the consequence."""

    features: tuple[str, ...] = ()
    """The names of the features, sorted."""
    restarts_instance: bool = False
    """Whether all tasks of the instance stop, so that a new executor starts."""
    blocked_tasks: tuple[str, ...] = ()
    """The tasks that must wait, if the instance does not restart."""


NOTHING_MISSING = MissingFeatures()
"""The result for a launch that the executor does not hinder."""


def missing_executor_features(
    pod: Pod,
    launched_as: PodSpec | None,
    spec: PodSpec,
    tasks: Sequence[str],
    run: str,
    is_recovery: bool,
) -> MissingFeatures:
    """Return which missing features keep the `tasks` of `spec` from joining the running executor.

    `launched_as` is the pod in the definition that the live tasks were launched with. `run` is
    PLAN/NUMBER if a custom plan or a backup launches the tasks. It is "" for the deploy plan and
    for the recovery plan.
    """
    if not pod.has_live_tasks or release_of(pod.executor).lacks_nothing:
        return NOTHING_MISSING
    missing_by_task = {}
    for name in tasks:
        missing = missing_features_for(pod, launched_as, spec, name)
        if missing:
            missing_by_task[name] = missing
    if not missing_by_task:
        return NOTHING_MISSING
    features = tuple(sorted(set().union(*missing_by_task.values())))

    # An update restarts the instance. So does the recovery of a vital task, which is a task without
    # which the instance does not serve.
    if not run:
        is_update = not is_recovery
        if is_update or not spec.vital_tasks.isdisjoint(tasks):
            return MissingFeatures(features, restarts_instance=True)
    if not _executor_survives(pod, spec, tasks, run):
        return NOTHING_MISSING  # The tasks get a new executor anyway.
    # A custom plan or backup starts the tasks of a step together, so all of them wait. Recovery
    # starts each task that it can.
    blocked_tasks = tuple(tasks) if run else tuple(missing_by_task)
    return MissingFeatures(features, blocked_tasks=blocked_tasks)


def _executor_survives(pod: Pod, spec: PodSpec, tasks: Sequence[str], run: str) -> bool:
    """Return whether the executor still has a task after the stops that the launch causes.

    A launch stops the tasks on the resource sets that it needs. Some backups stop all tasks.
    """
    plan_name = run.rpartition("/")[0]
    if spec.stops_for(plan_name):
        return False
    set_ids = spec.set_ids
    needed_sets = {set_ids[name] for name in tasks}
    for task in pod.tasks:
        keeps_running = task.live and task.stop_cause is None and task.name in set_ids
        if keeps_running and set_ids[task.name] not in needed_sets:
            return True
    return False
