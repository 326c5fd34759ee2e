"""Decides when to send a KILL for a task, for the first time or again.

The core stops a task by storing the reason in the task's record (`stop_cause`). This module
finds such tasks. It also finds the live tasks on *retired* reservations, which a pod instance has
left, for example in a replacement. Mesos does not guarantee that a KILL arrives, so the KILL is
repeated until the task is no longer live. A stop is never taken back: a KILL that was lost with the
master is repeated at the next master, even if other instances have failed in the meantime.

With a `shutdown-delay` in svc.yml, the first KILL waits, so that clients can leave the task.

`tracker.py` sends the calls. Nothing in this module is stored.
"""

from collections.abc import Iterator
from math import inf

from holdfast.core.pacing import SLICE, Alarms, take_first
from holdfast.core.records.ledger import Ledger
from holdfast.core.records.pods import Pod
from holdfast.core.records.task_records import Task
from holdfast.mesos.messages import TaskState

KILL_AGAIN_SECONDS = 5.0
"""The time between two KILL calls for the same task."""

MAX_REMEMBERED_TASKS = 10_000
"""A table of times with more tasks is emptied, which bounds its memory. That can only repeat a KILL
early, or restart a shutdown delay."""

ALARM_MARGIN_SECONDS = 0.001
"""An alarm is set this much too early, so that a rounded sum of times cannot make it late."""

MAX_INSTANCES_PER_STEP = 10 * SLICE
"""One step of the core kills the tasks of at most this many instances. Later steps do the rest."""

_MAX_CHANGES_PER_STEP = 20 * SLICE
"""One step checks at most this many changed instances for tasks to kill."""

_NEVER = -1e9
"""The time of the last KILL of a task that has not got one yet."""


class TaskKiller:
    """The timing of the KILL calls for single tasks. Times are seconds since the epoch."""

    def __init__(self) -> None:
        self._last_kill_at: dict[str, float] = {}
        """When the last KILL was sent, by task id."""
        self._delay_started_at: dict[str, float] = {}
        """When the shutdown delay began, by task id."""

    def is_delay_over(self, task: Task, shutdown_delay: float, now: float) -> bool:
        """Return whether clients have had `shutdown_delay` seconds to leave the task.

        The first call for a task starts the delay, so the delay starts again in a new scheduler. A
        task that is not ready has no clients, and needs no delay.
        """
        if not shutdown_delay or task.state is not TaskState.RUNNING or not task.ready:
            return True
        if len(self._delay_started_at) > MAX_REMEMBERED_TASKS:
            self._delay_started_at.clear()
        started_at = self._delay_started_at.setdefault(task.id, now)
        return now - started_at >= shutdown_delay

    def try_register_kill(self, task_id: str, now: float) -> bool:
        """Record a KILL at this time, and return True. Return False if the last one is too recent.

        The caller sends the KILL only after True.
        """
        if now - self._last_kill_at.get(task_id, _NEVER) < KILL_AGAIN_SECONDS:
            return False
        if len(self._last_kill_at) > MAX_REMEMBERED_TASKS:
            self._last_kill_at.clear()
        self._last_kill_at[task_id] = now
        return True

    def next_kill_at(self, task: Task, shutdown_delay: float, now: float) -> float:
        """Return when the task's shutdown delay ends, or else when its KILL must be repeated."""
        if not self.is_delay_over(task, shutdown_delay, now):
            return self._delay_started_at[task.id] + shutdown_delay
        return self._last_kill_at.get(task.id, now) + KILL_AGAIN_SECONDS


class PendingKills:
    """The tasks of one service that wait for a KILL.

    A service may have thousands of instances. So an instance is checked only when its record has
    changed, or when its *alarm* (a timer for its next KILL) is due.
    """

    def __init__(self, ledger: Ledger, killer: TaskKiller) -> None:
        self._ledger = ledger
        """The records of the service."""
        self._killer = killer
        """Knows when each task may get its next KILL."""
        self._changes = ledger.changes.follow()
        """The names of the changed instances, as an ordered set. The ledger adds them."""
        # An instance may have no record any more, but still have tasks on a retired reservation.
        self._changes.update(dict.fromkeys(retired.pod for retired in ledger.retired.values()))
        self._queue: dict[str, None] = {}
        """The names of the instances that may need a KILL now, as an ordered set."""
        self._alarms = Alarms()
        """The time of the next KILL, by the name of the instance."""

    @property
    def has_more(self) -> bool:
        """Whether `due_kills` has left work for the next step."""
        return bool(self._queue or self._changes)

    def due_kills(self, now: float) -> Iterator[tuple[str, str | None]]:
        """Yield the task id and the agent id of each task to kill whose shutdown delay is over.

        The caller must call `TaskKiller.try_register_kill` for each task before it takes the next
        one, and must consume the iterator completely. The alarms depend on both.
        """
        ledger = self._ledger
        changed = take_first(self._changes, _MAX_CHANGES_PER_STEP)
        self._queue.update(dict.fromkeys(filter(ledger.index.may_have_tasks_to_kill, changed)))
        self._queue.update(dict.fromkeys(self._alarms.take_due(now)))
        if not self._queue:
            return

        next_kill_by_instance: dict[str, float] = {}
        for pod, task in self._tasks_to_kill(take_first(self._queue, MAX_INSTANCES_PER_STEP)):
            shutdown_delay = ledger.shutdown_delay(pod.type)
            if self._killer.is_delay_over(task, shutdown_delay, now):
                yield task.id, pod.reservation.agent_id if pod.reservation else None
            alarm_at = self._killer.next_kill_at(task, shutdown_delay, now) - ALARM_MARGIN_SECONDS
            earliest_so_far = next_kill_by_instance.get(pod.name, inf)
            next_kill_by_instance[pod.name] = min(earliest_so_far, alarm_at)
        for instance, alarm_at in next_kill_by_instance.items():
            self._alarms.set(instance, alarm_at)

    def _tasks_to_kill(self, instances: list[str]) -> list[tuple[Pod, Task]]:
        """Return the tasks of these instances that must end, each with the record that has it.

        The tasks on retired reservations come first. Each group is in the order of the records.
        """
        ledger = self._ledger
        index = ledger.index
        tasks = []
        retired_ids = (
            retired_id for name in instances for retired_id in index.live_retired_of(name)
        )
        for retired_id in index.oldest_first(retired_ids):
            former_pod = ledger.retired[retired_id].former_record
            for task in former_pod.tasks:
                if task.live:
                    tasks.append((former_pod, task))
        for instance in index.oldest_first(name for name in instances if name in ledger.pods):
            pod = ledger.pods[instance]
            for task in pod.tasks:
                if task.live and task.stop_cause:
                    tasks.append((pod, task))
        return tasks
