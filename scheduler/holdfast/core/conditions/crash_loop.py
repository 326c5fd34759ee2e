"""Finds the task of an instance that is in a crash loop."""

from collections.abc import Iterator
from typing import NamedTuple

from holdfast.core.records.causes import CauseCode, has_code
from holdfast.core.records.pods import Pod, Task
from holdfast.core.records.step_status import keeps_failing
from holdfast.core.view import View
from holdfast.service.model import Goal, TaskSpec

LOOP_SECONDS = 45.0
"""A server that has failed twice in a row has left its crash loop when it has run for so long."""


CRASHES, CRASHING_SECONDS = 3, 60.0
"""A crash loop does not heal once it has had so many crashes in a row, and has lasted so long."""

MANY_CRASHES = 6
"""The pauses between so many crashes are longer than that, also if the first time is not known."""


class CrashLoop(NamedTuple):
    task: Task
    is_vital: bool
    """Whether the instance does not serve without that task."""
    since: float

    def is_lasting(self, now: float) -> bool:
        """Return whether further tries are not expected to help."""
        is_long = self.task.failures >= CRASHES and now - self.since >= CRASHING_SECONDS
        return is_long or self.task.failures >= MANY_CRASHES


def failed_tasks(view: View, pod: Pod | None) -> Iterator[tuple[TaskSpec, Task]]:
    """Yield the tasks that have failed, but not those of backups, which have their own rules."""
    if pod is None:
        return
    for task in pod.tasks:
        if task.failures or task.failed:
            specs = view.launched_as(pod, task).tasks
            spec = next((each for each in specs if each.name == task.name), None)
            if spec is not None and not (task.run and task.name in view.service.backups):
                yield spec, task


def crash_loop(view: View, pod: Pod | None) -> CrashLoop | None:
    """Return the first task that has failed twice in a row. A loop holds between two crashes."""
    for spec, task in failed_tasks(view, pod):
        assert pod is not None
        is_young = task.running and view.at - task.since < LOOP_SECONDS
        if has_code(task.stopping, CauseCode.PEER_REPLACED):  # that restart cures nothing
            is_young = view.at - task.launched < LOOP_SECONDS
        if task.failures < 2 or not (keeps_failing(spec, task) or is_young):
            continue
        is_down = view.upkeep.down.get(pod.name) is False
        is_vital = is_down or (spec.essential and spec.goal is Goal.RUNNING)
        since = view.upkeep.since.get(pod.name, view.at)
        if task.failed is not None:
            is_one_series = task.failed.times == task.failures
            since = min(since, task.failed.first if is_one_series else task.failed.at)
        return CrashLoop(task, is_vital, since)
    return None
