"""Follows the containers of ended tasks until their external volumes are unmounted.

An agent unmounts when it destroys the container, after the executor has reported the task's end and
exited. Only then does it tell the master that the executor has exited (slave.cpp,
executorTerminated). The master passes that on once, as FAILURE, and offers the executor's resources
again, which a scheduler still sees after a restart.
"""

from collections.abc import Collection, Iterator
from dataclasses import replace

from holdfast.core.events import AgentFailed
from holdfast.core.placement.evaluate import has_volumes, missing_parts
from holdfast.core.placement.pool import AgentPool, pools
from holdfast.core.records.ledger import Ledger
from holdfast.core.records.pods import Mount, Pod, Retired, Task
from holdfast.core.records.writers import awaits_unmount, has_external_volumes
from holdfast.core.tasks.status import ended_by_agent
from holdfast.mesos.messages import Offer, TaskState

UNMOUNT_SECONDS = 120.0
"""How long a subscribed scheduler waits for the evidence before it asks the operator."""


class Unmounts:
    """Keeps `Task.mount` up to date in the records of one ledger."""

    def __init__(self, ledger: Ledger) -> None:
        self._ledger = ledger
        self._changes = ledger.changes.follow()
        self._changes.update(dict.fromkeys(left.pod for left in ledger.retired.values()))
        self._awaited: dict[str, None] = {}
        """The instances that have such a container, or have left one."""

    def executor_exited(self, event: AgentFailed) -> None:
        """Take in whether the agent could destroy the executor's container."""
        if event.destroyed is None or not has_external_volumes(self._ledger):
            return
        ledger, index = self._ledger, self._ledger.index
        records: list[Pod | Retired] = [ledger.pods[n] for n in index.on_agent(event.agent_id)]
        records += [ledger.retired[id_] for id_ in index.left_on(event.agent_id)]
        for record in records:
            pod = _pod(record)
            if pod.executor_id != event.executor_id or not pod.tasks:
                continue
            if ledger.spec_of(pod).external_volumes:
                self._put(record, [_after_exit(task, event.destroyed) for task in pod.tasks])

    def look(self, offers: Collection[Offer], subscribed: float | None, now: float) -> None:
        """Take in what the offers prove, and note what is overdue."""
        records = list(self._records())
        offered = pools(offers).values() if records else ()
        for record in records:
            pod = _pod(record)
            ended = max(task.since for task in pod.tasks)
            if any(is_vacated(pod, pool) for pool in offered):
                mount = None
            elif subscribed is not None and now >= max(ended, subscribed) + UNMOUNT_SECONDS:
                mount = Mount.OVERDUE
            else:
                continue
            self._put(record, [replace(t, mount=mount) if t.unmounting else t for t in pod.tasks])

    def needs(self, overdue_too: bool) -> Iterator[str]:
        """Yield what offers are wanted for."""
        for record in self._records():
            for task in record.tasks:
                if task.mount is Mount.HELD or (overdue_too and task.mount is Mount.OVERDUE):
                    yield f"the container of {task.id} is gone"

    def _records(self) -> Iterator[Pod | Retired]:
        """Yield the records whose tasks have all ended, in a container that may still be there."""
        ledger = self._ledger
        if self._changes and has_external_volumes(ledger):
            self._awaited.update(self._changes)
        self._changes.clear()
        for name in list(self._awaited):
            records: list[Pod | Retired] = [ledger.retired[i] for i in ledger.index.left_by(name)]
            records += [ledger.pods[name]] if name in ledger.pods else []
            found = [
                record
                for record in records
                if all(task.dead for task in record.tasks) and awaits_unmount(ledger, _pod(record))
            ]
            if not found:
                del self._awaited[name]
            yield from found

    def _put(self, record: Pod | Retired, tasks: list[Task]) -> None:
        if tuple(tasks) == record.tasks:
            return
        pod = replace(_pod(record), tasks=tuple(tasks))
        if isinstance(record, Retired):
            self._ledger.put_retired(replace(record, former=pod))
        else:
            self._ledger.put_pod(pod)


def is_vacated(pod: Pod, pool: AgentPool) -> bool:
    """Return whether the agent offers what the executor had: all volumes, or else everything.

    What the tasks had is offered as soon as they end. Under another id the agent does not know the
    container.
    """
    held = pod.reservation
    if held is None or held.agent_id != pool.agent_id:
        return False
    seen = pool.seen(held)
    return has_volumes(held, seen) if held.volumes else not missing_parts(held.settled(), seen)


def _after_exit(task: Task, destroyed: bool) -> Task:
    """Return the task once its executor has exited, which may be known before its own end."""
    if task.mount is Mount.FAILED or (task.dead and not task.unmounting):
        return task
    if destroyed:
        return replace(task, mount=None if task.dead else Mount.RELEASED)
    if task.state is TaskState.STAGING or ended_by_agent(task):
        return task  # a failed launch has no exit status either; the agent's update tells which
    return replace(task, mount=Mount.FAILED)


def _pod(record: Pod | Retired) -> Pod:
    return record.former if isinstance(record, Retired) else record
