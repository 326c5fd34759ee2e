"""Handles the status updates of stray tasks: tasks of the framework that belong to no service.

A stray task has one of two origins:

- Its service *gave it up* on purpose, as when the task's agent was unreachable, and the service was
  removed afterwards. If such a task turns out to run, it is killed.
- The records are outdated, and lack the task's service. Such a task may have valuable data, so it
  is only reported. A service treats a task that its records lack in the same way.

`FrameworkScheduler` passes each status update here for which it finds no service.
"""

from collections.abc import Iterable, Iterator

from holdfast.core import effects as ef
from holdfast.core.records.ledger import GIVEN_UP_PATH, Ledger
from holdfast.core.records.load import Record, Stored
from holdfast.core.records.unrecorded import UnrecordedSearch, is_live_status, latest_ids
from holdfast.core.tasks.kills import TaskKiller
from holdfast.core.tasks.late_launches import kills_after_update
from holdfast.mesos.messages import TaskStatus


class StrayTasks:
    """The stray tasks that Mesos has reported, and the ids that removed services have given up."""

    def __init__(self, stored: Stored) -> None:
        self._killer = TaskKiller()
        """Limits how often the kill of a task is repeated."""
        self._unrecorded = UnrecordedSearch(framework_existed=False)
        """Tracks and logs the live stray tasks that are only reported, and not killed."""
        self.has_seen_unexplained_task = False
        """Whether Mesos has ever reported a live stray task that no service has given up."""
        self._given_up_ids = latest_ids(stored.get(GIVEN_UP_PATH, {}).get("ids", ()))
        """The latest ids of the tasks and reservations that removed services have given up."""

    def on_status_update(
        self, status: TaskStatus, subscribed: bool, now: float
    ) -> Iterator[ef.Effect]:
        """Yield the acknowledgement of the update, and a kill or a log line if one is due."""
        task_id = status.task_id
        if status.uuid and status.agent_id:
            yield ef.Acknowledge(task_id, status.agent_id, status.uuid)
        is_live = is_live_status(status)
        if task_id in self._given_up_ids and is_live:
            yield from kills_after_update(status)
            if subscribed and self._killer.try_register_kill(task_id, now):
                yield ef.Kill(task_id, status.agent_id)
                yield ef.Log(f"killing {task_id}: its service was removed")
        else:
            self.has_seen_unexplained_task |= is_live
            yield from self._unrecorded.on_status_update(status, now)

    def may_belong_to(self, ledger: Ledger) -> bool:
        """Return whether a stray task's id has the prefix of the service with these records."""
        return any(task_id.startswith(ledger.task_prefix) for task_id in self._unrecorded.tasks)

    def add_given_up_ids(self, ids: Iterable[str]) -> dict[str, Record | None]:
        """Remember the ids that a removed service has given up. Return the record, by its path."""
        self._given_up_ids = latest_ids((*self._given_up_ids, *ids))
        return {GIVEN_UP_PATH: {"ids": list(self._given_up_ids)}}
