"""What faults and jobs may use of the executor."""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from typing import NamedTuple

from holdfast_executor.agent_link import AgentLink
from holdfast_executor.linux.processes import Process
from holdfast_executor.reactor import Reactor
from holdfast_executor.reporter import Reporter
from holdfast_executor.task import Task

OWNER = "holdfast-drill"
"""The owner of the processes that serve a fault: they belong to no task."""

OVERDUE_SECONDS = 5.0
"""So long after the end of their fault such processes undo it themselves: the executor hangs."""


class Site(NamedTuple):
    """`groups` are the process groups that the executor knows, with their owners. `tasks` returns
    the living tasks by id, and `shown` a text as it may leave the agent."""

    reactor: Reactor
    sandbox: str
    groups: dict[int, str]
    tasks: Callable[[], Mapping[str, Task]]
    reporter: Reporter
    link: AgentLink
    shown: Callable[[str], str]
    log: Callable[[str], None]

    def now(self) -> float:
        """Return the clock as reports have it."""
        return round(self.reactor.now(), 3)

    def running(self, task_ids: Sequence[str]) -> tuple[str, ...]:
        """Return those of the tasks whose command runs, and was not asked to end."""
        tasks = self.tasks()
        return tuple(id_ for id_ in task_ids if id_ in tasks and tasks[id_].runs)

    def processes(self, task_ids: Sequence[str]) -> list[Process]:
        """Return the processes of the tasks, the oldest first."""
        tasks = self.tasks()
        are_all = set(tasks) <= set(task_ids)
        found = {each for id_ in task_ids if id_ in tasks for each in tasks[id_].processes(are_all)}
        return sorted(found, key=lambda each: (each.started, each.pid))
