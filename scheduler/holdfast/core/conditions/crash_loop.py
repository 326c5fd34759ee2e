"""Finds the task of a pod instance that is in a crash loop.

A task is in a crash loop after two failures in a row. The loop also continues between two crashes:
a restarted task must run for a while before the loop counts as over. Otherwise the fault would
disappear and return with each restart.

`instances.py` uses this module to report a crashing instance to operators. `remedies/` uses it to
decide whether further restarts can still help. The functions read the view, which is a snapshot of
the service.
"""

from collections.abc import Iterator
from typing import NamedTuple

from holdfast.core.conditions.instance_state import is_down_and_not_serving
from holdfast.core.records.causes import CauseCode, has_code
from holdfast.core.records.pods import Pod
from holdfast.core.records.step_status import keeps_failing
from holdfast.core.records.task_records import Task
from holdfast.core.view import View
from holdfast.service.model import Goal, TaskSpec

LOOP_FAILURES = 2
"""This many failures in a row are a crash loop. The first failure is retried immediately."""

LOOP_SECONDS = 45.0
"""A task has left its crash loop when it has run for this long."""

LASTING_FAILURES = 3
LASTING_SECONDS = 60.0
"""A loop is not expected to end by itself once it has reached both this number of failures in a row
and this duration."""

CERTAINLY_LASTING_FAILURES = 6
"""The backoff between this many failures takes longer than LASTING_SECONDS. So such a loop is
lasting even if the time of its first failure is not known."""


class CrashLoop(NamedTuple):
    """A task that keeps failing."""

    task: Task
    """The record of the task's last launch."""
    is_vital: bool
    """Whether the instance does not serve without the task."""
    since: float
    """When the loop began, as far as this is known, in seconds since the epoch."""

    def is_lasting(self, now: float) -> bool:
        """Return whether further restarts are not expected to help."""
        if self.task.failure_count >= CERTAINLY_LASTING_FAILURES:
            return True
        return self.task.failure_count >= LASTING_FAILURES and now - self.since >= LASTING_SECONDS


def failed_tasks(view: View, pod: Pod | None) -> Iterator[tuple[TaskSpec, Task]]:
    """Yield the definition and the record of each task of the instance that has failed before.

    The task may run again by now. The tasks of backups are left out, because `backups.py` reports
    their failures.
    """
    if pod is None:
        return
    for task in pod.tasks:
        # `failure_count` counts the failures in a row. `last_failure` stays after a recovery.
        if not task.failure_count and not task.last_failure:
            continue
        launched_specs = view.spec_at_launch(pod, task).tasks
        spec = next((spec for spec in launched_specs if spec.name == task.name), None)
        is_backup = task.plan_run and task.name in view.service.backups
        if spec is not None and not is_backup:
            yield spec, task


def crash_loop(view: View, pod: Pod | None) -> CrashLoop | None:
    """Return the crash loop of the instance's first looping task, or None if no task loops."""
    if pod is None:
        return None
    for spec, task in failed_tasks(view, pod):
        if task.failure_count < LOOP_FAILURES:
            continue
        # The loop is over if the task is back at its goal, and has stayed there for a while.
        if not keeps_failing(spec, task) and not _has_just_restarted(task, view.taken_at):
            continue
        is_essential_server = spec.essential and spec.goal is Goal.RUNNING
        is_vital = is_down_and_not_serving(view, pod.name) or is_essential_server
        return CrashLoop(task, is_vital, _loop_start(view, pod, task))
    return None


def _has_just_restarted(task: Task, now: float) -> bool:
    """Return whether the task has not yet run long enough to prove that its loop is over."""
    if has_code(task.stop_cause, CauseCode.PEER_REPLACED):
        # The scheduler has killed the task because another instance was replaced. The task does not
        # run now, but the kill proves nothing. So the time since its launch decides.
        return now - task.launched_at < LOOP_SECONDS
    return task.running and now - task.since < LOOP_SECONDS


def _loop_start(view: View, pod: Pod, task: Task) -> float:
    """Return the earliest known time of the loop: when the instance went down, or a failure."""
    down_since = view.maintenance.down_since.get(pod.name, view.taken_at)
    last_failure = task.last_failure
    if last_failure is None:
        return down_since
    # `last_failure` describes a series: `times` failures, from the time `first` to the time `at`.
    # The series can include failures from before this loop. Then `first` is too early.
    counts_only_this_loop = last_failure.times == task.failure_count
    return min(down_since, last_failure.first if counts_only_this_loop else last_failure.at)
