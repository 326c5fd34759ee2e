"""Tracks the containers of ended tasks until the agent has unmounted their external volumes.

An external volume (of a Docker or CSI driver) must not be mounted on two hosts at once. A terminal
status update does not prove the unmount. The agent unmounts only when it destroys the container,
after the executor has exited (slave.cpp, `executorTerminated`). There are two proofs of that:

- The master's FAILURE event for the executor. The master sends it only once.
- An offer of the executor's resources. A scheduler also sees this proof after its own restart.

`Task.mount_state` stores the state:

- HELD: the task has ended, and the proof is missing.
- OVERDUE: that has lasted for UNMOUNT_SECONDS. `Task.unmounting` means HELD or OVERDUE.
- FAILED: the agent could not destroy the container.
- RELEASED: the proof came before the task's terminal status update.
- None: nothing remains to wait for.

The *ledger* holds the service's records. A task is in the record of a pod instance (`Pod`), or in a
`Retired` record if the instance has left that agent.
"""

from collections.abc import Collection, Iterator
from dataclasses import replace

from holdfast.core.events import AgentFailed
from holdfast.core.placement.evaluate import are_all_volumes_offered, missing_parts
from holdfast.core.placement.pool import AgentPool, group_into_pools
from holdfast.core.records.external_writers import awaits_unmount, has_external_volumes
from holdfast.core.records.ledger import Ledger
from holdfast.core.records.pods import Pod, Retired
from holdfast.core.records.task_records import MountState, Task
from holdfast.core.tasks.status import ended_by_agent
from holdfast.mesos.messages import Offer, TaskState

UNMOUNT_SECONDS = 120.0
"""How long a subscribed scheduler waits for a proof before it asks the operator."""


class UnmountTracker:
    """The tracker that keeps `Task.mount_state` up to date in the records of one service."""

    def __init__(self, ledger: Ledger) -> None:
        self._ledger = ledger
        self._changed_names = ledger.changes.follow()
        """An ordered set, to which the ledger adds each instance whose records change."""
        self._changed_names.update(dict.fromkeys(record.pod for record in ledger.retired.values()))
        self._candidates: dict[str, None] = {}
        """An ordered set of the instances that may wait for a proof, in any of their records."""

    def on_executor_exited(self, event: AgentFailed) -> None:
        """Record from a FAILURE event whether the agent has destroyed the executor's container."""
        # `destroyed` is True if the event has an exit status, which proves that the container is
        # gone. It is False if the agent has no exit status, and None if the event does not say.
        if event.destroyed is None or not has_external_volumes(self._ledger):
            return
        ledger, index = self._ledger, self._ledger.index
        records: list[Pod | Retired] = []
        records += [ledger.pods[name] for name in index.instances_on_agent(event.agent_id)]
        records += [ledger.retired[id_] for id_ in index.retired_on_agent(event.agent_id)]
        for record in records:
            pod = _pod_of(record)
            if pod.executor_id != event.executor_id or not pod.tasks:
                continue
            if ledger.spec_of(pod).external_volumes:
                tasks = [_after_executor_exit(task, event.destroyed) for task in pod.tasks]
                self._store_tasks(record, tasks)

    def update_from_offers(
        self, offers: Collection[Offer], subscribed_at: float | None, now: float
    ) -> None:
        """Record the unmounts that the offers prove, and mark the overdue ones.

        `subscribed_at` is None while the scheduler is not subscribed. Nothing becomes overdue then.
        """
        records = list(self._records_awaiting_proof())
        if not records:
            return
        offered_pools = group_into_pools(offers).values()
        for record in records:
            pod = _pod_of(record)
            ended_at = max(task.since for task in pod.tasks)
            if any(_proves_container_gone(pod, pool) for pool in offered_pools):
                mount = None
            elif (
                subscribed_at is not None and now >= max(ended_at, subscribed_at) + UNMOUNT_SECONDS
            ):
                mount = MountState.OVERDUE
            else:
                continue
            tasks = [
                replace(task, mount_state=mount) if task.unmounting else task for task in pod.tasks
            ]
            self._store_tasks(record, tasks)

    def offer_needs(self, overdue_too: bool) -> Iterator[str]:
        """Yield a reason to revive offers for each task whose unmount is not proven yet."""
        for record in self._records_awaiting_proof():
            for task in record.tasks:
                if task.mount_state is MountState.HELD or (
                    overdue_too and task.mount_state is MountState.OVERDUE
                ):
                    yield f"the container of {task.id} is gone"

    def _records_awaiting_proof(self) -> Iterator[Pod | Retired]:
        """Yield the records whose tasks have all ended, in a container that may still exist.

        Only instances whose records have changed become candidates, which avoids a scan of all.
        """
        ledger = self._ledger
        if self._changed_names and has_external_volumes(ledger):
            self._candidates.update(self._changed_names)
        self._changed_names.clear()
        for name in list(self._candidates):
            records: list[Pod | Retired] = []
            records += [ledger.retired[id_] for id_ in ledger.index.retired_of(name)]
            if name in ledger.pods:
                records.append(ledger.pods[name])
            awaiting = [record for record in records if self._awaits_proof(record)]
            if not awaiting:
                del self._candidates[name]
            yield from awaiting

    def _awaits_proof(self, record: Pod | Retired) -> bool:
        has_ended = all(task.dead for task in record.tasks)
        return has_ended and awaits_unmount(self._ledger, _pod_of(record))

    def _store_tasks(self, record: Pod | Retired, tasks: list[Task]) -> None:
        if tuple(tasks) == record.tasks:
            return
        pod = replace(_pod_of(record), tasks=tuple(tasks))
        if isinstance(record, Retired):
            self._ledger.put_retired(replace(record, former_record=pod))
        else:
            self._ledger.put_pod(pod)


def _proves_container_gone(pod: Pod, pool: AgentPool) -> bool:
    """Return whether one agent's offers (`pool`) contain resources that the executor held.

    The tasks' resources are offered as soon as the tasks end. So the proof is all persistent
    volumes, or the complete reservation if there are no such volumes. An agent with a new id proves
    nothing, because it does not know the container.
    """
    reservation = pod.reservation
    if reservation is None or reservation.agent_id != pool.agent_id:
        return False
    offered = pool.offered_parts(reservation)
    if reservation.volumes:
        return are_all_volumes_offered(reservation, offered)
    complete_reservation = reservation.with_all_existing()
    return not missing_parts(complete_reservation, offered)


def _after_executor_exit(task: Task, is_container_destroyed: bool) -> Task:
    """Return the task after the FAILURE event, which may precede its terminal status update."""
    is_already_resolved = task.dead and not task.unmounting
    if task.mount_state is MountState.FAILED or is_already_resolved:
        return task
    if is_container_destroyed:
        return replace(task, mount_state=None if task.dead else MountState.RELEASED)
    # The event has no exit status. Either the container could not be destroyed, or its launch has
    # failed. The launch may have failed if the task is still STAGING, or if the agent and not the
    # executor has reported its end. The agent's status update then decides, and not this event.
    if task.state is TaskState.STAGING or ended_by_agent(task):
        return task
    return replace(task, mount_state=MountState.FAILED)


def _pod_of(record: Pod | Retired) -> Pod:
    """Return the instance's record. A `Retired` has it as it was when the instance left."""
    return record.former_record if isinstance(record, Retired) else record
