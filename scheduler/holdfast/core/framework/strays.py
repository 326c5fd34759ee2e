"""Answers the statuses of tasks that belong to no service of the framework."""

from collections.abc import Iterable, Iterator

from holdfast.core import effects as ef
from holdfast.core.records.ledger import GIVEN_UP_PATH, Ledger
from holdfast.core.records.load import Record, Stored
from holdfast.core.records.unrecorded import Unrecorded, newest, runs
from holdfast.core.tasks.kills import TaskKiller
from holdfast.mesos.messages import TaskStatus


class StrayTasks:
    """Treats them as a `Core` treats a task that no record knows."""

    def __init__(self, stored: Stored) -> None:
        self._kills = TaskKiller()
        self._unrecorded = Unrecorded(begun=False)
        self.has_found = False
        """Whether such a task ever ran, and nobody had given it up."""
        self._given_up = newest(stored.get(GIVEN_UP_PATH, {}).get("ids", ()))

    def heard(self, status: TaskStatus, subscribed: bool, now: float) -> Iterator[ef.Effect]:
        """Yield what is done about the task. It is killed if its service has given it up."""
        id_ = status.task_id
        if status.uuid and status.agent_id:
            yield ef.Acknowledge(id_, status.agent_id, status.uuid)
        if id_ not in self._given_up or not runs(status):
            self.has_found |= runs(status)
            yield from self._unrecorded.heard(status, now)
        elif subscribed and self._kills.begin(id_, now):
            yield ef.Kill(id_, status.agent_id)
            yield ef.Log(f"killing {id_}: its service was removed")

    def may_belong_to(self, ledger: Ledger) -> bool:
        """Return whether one of them has an id as the tasks of that service have."""
        return any(id_.startswith(ledger.task_prefix) for id_ in self._unrecorded.tasks)

    def give_up(self, ids: Iterable[str]) -> dict[str, Record | None]:
        """Remember what a removed service has given up, and return the record."""
        self._given_up = newest((*self._given_up, *ids))
        return {GIVEN_UP_PATH: {"ids": list(self._given_up)}}
