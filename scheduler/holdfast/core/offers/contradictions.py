"""Finds tasks that are running according to the records, although Mesos offers their volumes.

Mesos offers no volume that an executor uses. So such a task has ended, and the scheduler has not
received its status update. The caller reconciles these tasks to get their real state.
"""

from collections.abc import Iterable

from holdfast.core.placement.pool import AgentPool, PoolKey
from holdfast.core.records.ledger import Ledger


def contradicted_tasks(ledger: Ledger, pools: Iterable[AgentPool]) -> dict[PoolKey, list[str]]:
    """Return the ids of such tasks, by the agent and the role of the offers.

    The `ledger` holds the service's records. A pool is the combined offers of one agent to a role.
    """
    return {pool.key: _contradicted_by(ledger, pool) for pool in pools if pool.reserved}


def _contradicted_by(ledger: Ledger, pool: AgentPool) -> list[str]:
    instance_by_resource_id = ledger.index.instance_by_resource
    names = [instance_by_resource_id.get(resource_id) for resource_id in pool.reserved]
    task_ids: list[str] = []
    for name in dict.fromkeys(names):  # each instance once, in order
        if name is None:
            continue
        pod = ledger.pods[name]
        if pod.reservation is None or not pod.has_live_tasks:
            continue
        offered_volumes = pool.offered_parts(pod.reservation).volumes
        if offered_volumes:
            task_ids += [task.id for task in pod.tasks if task.live]
    return task_ids
