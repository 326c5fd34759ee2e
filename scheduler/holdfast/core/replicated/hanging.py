"""Tells whether writes to replicated volumes hang. A task that waits for one cannot be stopped."""

from holdfast.core.evidence.known import Evidence
from holdfast.core.records.pods import Pod
from holdfast.core.records.replicated import Replicas
from holdfast.core.storage.state import PoolState
from holdfast_executor.contract.replicated import mounted_epochs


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
        seen = known.storages.get(volume.storage)
        if seen is not None and seen.pool is not None and is_full(seen.pool):
            return f"storage {volume.storage} is full, so its writes and its stop would hang"
        if hangs_since(evidence, pod, volume.id) is not None:
            return (
                f"writes to its volume {volume.path} hang, and so would its stop. `holdfast pod"
                f" failover {pod.name} --force` needs no stop"
            )
    return None
