"""Finds the tasks that must be reconciled because a timer has expired.

A task has a timer in two situations:

- It is in TASK_STAGING. Its launch may have been lost, and then no status update will ever come.
- It was restarted, and counts as available only after it has stayed ready for `min-ready-secs`.
  Only a status update ends that wait, and a task that simply keeps running causes none.

A service may have thousands of tasks. So a timer is set when the record of a pod instance changes,
and the timers are kept in a heap. `tracker.py` calls `due_tasks` in each step of the core.
"""

import heapq
from collections.abc import Iterator
from math import inf

from holdfast.core.pacing import SLICE, take_first
from holdfast.core.records.ledger import Ledger
from holdfast.core.records.pods import Pod
from holdfast.core.records.task_records import Task
from holdfast.core.tasks.readiness import Readiness
from holdfast.mesos.messages import TaskState


class TimedReconciliation:
    """The timers for the reconciliation of one service's tasks. Times are seconds since the epoch.

    A timer is only ever moved to an earlier time, and is never cancelled. When it expires, the
    task's record shows whether the reconciliation is really due.
    """

    def __init__(self, ledger: Ledger, readiness: Readiness, interval_seconds: float) -> None:
        self._ledger = ledger
        """The records of the service."""
        self._readiness = readiness
        """Knows when a task's wait for `min-ready-secs` ends."""
        self._interval_seconds = interval_seconds
        """How long a task may be staging, and the time between two reconciliations of a task."""
        self._changed_instances = ledger.changes.follow()
        """The names of the changed instances, as an ordered set. The ledger adds them."""
        self._timers: dict[str, float] = {}
        """The time of each task's timer, by task id."""
        self._heap: list[tuple[float, str]] = []
        """Pairs of time and task id. A pair that is not in `_timers` is obsolete."""

    @property
    def has_more(self) -> bool:
        """Whether `due_tasks` has left changed instances for the next step."""
        return bool(self._changed_instances)

    def due_tasks(self, now: float) -> Iterator[str]:
        """Set the timers of some changed instances, and yield the ids of the tasks that are due.

        The number of instances is limited, so that one step of the core stays short.
        """
        for instance in take_first(self._changed_instances, 8 * SLICE):
            pod = self._ledger.pods.get(instance)
            if pod is not None:
                for task in pod.tasks:
                    self._set_timer(task.id, self._due_at(pod, task))

        while self._heap and self._heap[0][0] <= now:
            expired_at, task_id = heapq.heappop(self._heap)
            if self._timers.get(task_id) != expired_at:
                continue  # this timer was moved to an earlier time
            del self._timers[task_id]
            due_at = self._due_at_by_id(task_id)
            if due_at is not None and due_at <= now:
                yield task_id
                due_at = now + self._interval_seconds  # ask again if the answer changes nothing
            self._set_timer(task_id, due_at)

    def _set_timer(self, task_id: str, due_at: float | None) -> None:
        """Set the task's timer, unless `due_at` is None or the task has an earlier timer."""
        if due_at is not None and due_at < self._timers.get(task_id, inf):
            self._timers[task_id] = due_at
            heapq.heappush(self._heap, (due_at, task_id))

    def _due_at(self, pod: Pod, task: Task) -> float | None:
        """Return when the task must be reconciled; None if it needs no timer."""
        if task.state is TaskState.STAGING:
            return task.since + self._interval_seconds
        if task.running and task.min_ready_since is not None:
            return self._readiness.wait_ends_at(pod, task)
        return None

    def _due_at_by_id(self, task_id: str) -> float | None:
        """Return `_due_at` for the task; None also if no instance has the task any more."""
        pod = self._ledger.pods.get(self._ledger.owner_of(task_id) or "")
        if pod is None:
            return None
        for task in pod.tasks:
            if task.id == task_id:
                return self._due_at(pod, task)
        return None
