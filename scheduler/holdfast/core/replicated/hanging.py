"""Tells whether writes to replicated volumes hang. A task that waits for one cannot be stopped."""

from holdfast.agent.ceph.rules.state import PoolState
from holdfast.core.evidence.known import Evidence
from holdfast.core.records.ledger import Ledger
from holdfast.core.records.pods import Pod, Retired
from holdfast.core.records.replicated import Replicas
from holdfast_executor.contract.replicated import mounted_epochs

STUCK_SECONDS = 120.0
"""A task hangs if it has run for so much longer than it may take to stop."""


def is_full(pool: PoolState) -> bool:
    """Ceph can stop writes before it marks the pool as full."""
    return pool.full or pool.used >= 1


def hangs_since(evidence: Evidence, pod: Pod, id_: str) -> float | None:
    """Return since when a write of the instance's executor to that volume hangs."""
    known = evidence.volumes.get(id_)
    if known is None or known.hangs is None or not pod.has_live_tasks:
        return None
    return known.hangs if known.epoch == mounted_epochs(pod.executor or {}).get(id_) else None


def why_unstoppable(known: Replicas, evidence: Evidence, pod: Pod) -> str | None:
    """Return why a stop of the instance would not end; None if nothing says so."""
    for volume in filter(None, map(known.volumes.get, pod.replicated)):
        if why := known.why_away(volume.storage):
            return why
        if (pool := known.storages[volume.storage].pool) is not None and is_full(pool):
            return f"storage {volume.storage} is full, so its writes and its stop would hang"
        if hangs_since(evidence, pod, volume.id) is not None:
            return (
                f"writes to its volume {volume.path} hang, and so would its stop. `holdfast pod"
                f" failover {pod.name} --force` needs no stop"
            )
    return None


def is_stuck(ledger: Ledger, left: Retired, since: float, now: float) -> bool:
    """Return whether a task that its instance has left does not end. It is killed `since` then."""
    if not left.former.has_live_tasks:
        return False
    tasks = (task for pod in ledger.service.pods for task in pod.tasks)
    grace = max((task.kill_grace_period for task in tasks), default=0)
    may_take = ledger.shutdown_delay(left.former.type) + grace
    return now - max(left.at, since) >= may_take + STUCK_SECONDS
