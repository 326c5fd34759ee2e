"""Tells which tasks are to be killed now: for the first time, or again."""

from collections.abc import Iterator
from math import inf

from holdfast.core.pacing import SLICE, Alarms, take
from holdfast.core.records.ledger import Ledger
from holdfast.core.records.pods import Task
from holdfast.mesos.messages import TaskState

AGAIN_SECONDS = 5.0
"""A kill is sent again until the task is known to be dead."""

MOST_REMEMBERED = 10_000
"""Tasks: of how many it is remembered when they were killed."""

EARLY_SECONDS = 0.001
"""An alarm rings so much earlier, since sums of times are rounded."""

MOST_IN_A_STEP = 10 * SLICE
"""Of how many instances a step kills tasks. The others follow in the next ones."""


class TaskKiller:
    """Remembers when each task was last killed, and since when it is to be killed."""

    def __init__(self) -> None:
        self._at: dict[str, float] = {}
        self._wanted: dict[str, float] = {}

    def may(self, task: Task, delay: float, now: float) -> bool:
        """Return whether clients have had `delay` seconds to leave the task that is to be killed.

        One that is not ready has no clients. The time begins anew after a start of the scheduler.
        """
        if not delay or task.state is not TaskState.RUNNING or not task.ready:
            return True
        if len(self._wanted) > MOST_REMEMBERED:
            self._wanted.clear()
        return now - self._wanted.setdefault(task.id, now) >= delay

    def begin(self, task_id: str, now: float) -> bool:
        """Note that the task is killed now; False when it is too early to repeat that."""
        if now - self._at.get(task_id, -1e9) < AGAIN_SECONDS:
            return False
        if len(self._at) > MOST_REMEMBERED:
            self._at.clear()
        self._at[task_id] = now
        return True

    def next_time(self, task: Task, delay: float, now: float) -> float:
        """Return when `may` or `begin` can say something else than they did now."""
        if not self.may(task, delay, now):
            return self._wanted[task.id] + delay
        return self._at.get(task.id, now) + AGAIN_SECONDS


class PendingKills:
    """Looks at an instance when it changes, and when a kill of it is due."""

    def __init__(self, ledger: Ledger, killer: TaskKiller) -> None:
        self._ledger, self._killer = ledger, killer
        self._changes = ledger.changes.follow()
        self._changes.update(dict.fromkeys(left.pod for left in ledger.retired.values()))
        self._due: dict[str, None] = {}
        self._alarms = Alarms()

    @property
    def has_more(self) -> bool:
        """Whether `due` has left kills for the next step."""
        return bool(self._due or self._changes)

    def due(self, now: float) -> Iterator[tuple[str, str | None]]:
        """Yield the tasks to kill with their agents; first those of former instances."""
        ledger, index = self._ledger, self._ledger.index
        changed = take(self._changes, 20 * SLICE)
        self._due.update(dict.fromkeys(filter(index.has_to_kill, changed)))
        self._due.update(dict.fromkeys(self._alarms.due(now)))
        if not self._due:
            return
        names = take(self._due, MOST_IN_A_STEP)
        left = index.in_order(id_ for name in names for id_ in index.alive_of(name))
        formers = (ledger.retired[id_].former for id_ in left)
        pods = (ledger.pods[name] for name in index.in_order(n for n in names if n in ledger.pods))
        tasks = [(pod, task) for pod in formers for task in pod.tasks if task.live]
        tasks += [(pod, t) for pod in pods for t in pod.tasks if t.live and t.stopping]
        times: dict[str, float] = {}
        for pod, task in tasks:
            delay = ledger.shutdown_delay(pod.type)
            if self._killer.may(task, delay, now):
                yield task.id, pod.reservation.agent_id if pod.reservation else None
            at = self._killer.next_time(task, delay, now) - EARLY_SECONDS
            times[pod.name] = min(times.get(pod.name, inf), at)
        for name, at in times.items():
            self._alarms.set(name, at)
