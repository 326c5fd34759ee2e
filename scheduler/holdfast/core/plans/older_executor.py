"""Decides what becomes of tasks that need more than the running executor of their instance has.

They never join it. An update, or the recovery of a task without which the instance does not serve,
restarts the whole instance. Other work waits for the operator.
"""

from collections.abc import Sequence
from dataclasses import dataclass

from holdfast.core.launch.executor_release import lacks_for, release_of
from holdfast.core.records.pods import Pod
from holdfast.service.model import PodSpec


@dataclass(frozen=True, slots=True)
class Lack:
    """The `features` that the executor lacks, and whether the instance is restarted for them.

    If it is not, the tasks `held` wait.
    """

    features: tuple[str, ...] = ()
    restarts: bool = False
    held: tuple[str, ...] = ()


NO_LACK = Lack()


def executor_lack(
    pod: Pod, former: PodSpec | None, spec: PodSpec, tasks: Sequence[str], run: str, recovers: bool
) -> Lack:
    """Return what keeps `tasks` of `spec` from joining the executor.

    `run` is that of a custom plan; without it and without `recovers`, the deploy plan is at work.
    """
    if not pod.has_live_tasks or release_of(pod.executor).lacks_nothing:
        return NO_LACK
    lacking = {name: found for name in tasks if (found := lacks_for(pod, former, spec, name))}
    if not lacking:
        return NO_LACK
    features = tuple(sorted({name for found in lacking.values() for name in found}))
    if not run and (not recovers or not spec.vital_tasks.isdisjoint(tasks)):
        return Lack(features, restarts=True)
    if not _outlives(pod, spec, tasks, run):
        return NO_LACK
    return Lack(features, held=tuple(tasks if run else lacking))


def _outlives(pod: Pod, spec: PodSpec, tasks: Sequence[str], run: str) -> bool:
    """Return whether the executor still has a task after all that `tasks` displace are stopped."""
    if spec.stops_for(run.rpartition("/")[0]):
        return False
    sets = spec.set_ids
    needed = {sets[name] for name in tasks}
    return any(
        task.live and task.stopping is None and task.name in sets and sets[task.name] not in needed
        for task in pod.tasks
    )
