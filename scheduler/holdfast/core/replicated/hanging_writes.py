"""Detects hanging writes to replicated volumes, which are images in Ceph.

If Ceph is full or unreachable, a write blocks in the kernel, and the writing task cannot be killed.
A planned stop of such an instance would never end, so the scheduler asks `why_stop_would_hang`
first. The destruction of a volume and an uninstall ask `is_kill_stuck`, so that they notice a kill
that does not end.
"""

from holdfast.agent.ceph.rules.state import PoolState
from holdfast.core.evidence.service_evidence import Evidence
from holdfast.core.records.ledger import Ledger
from holdfast.core.records.pods import Pod, Retired
from holdfast.core.records.replicated import Replicas
from holdfast_executor.contract.replicated import mounted_epochs

STUCK_SECONDS = 120.0
"""A killed task counts as stuck when it outlives its allowed time to stop by this long."""


def is_pool_full(pool: PoolState) -> bool:
    """Return whether the pool takes no writes for lack of space.

    Ceph can stop writes before it marks the pool as full, so the used share (0 to 1) counts too.
    """
    return pool.full or pool.used >= 1


def write_hangs_since(evidence: Evidence, pod: Pod, volume_id: str) -> float | None:
    """Return since when a write of the instance to the volume has been hanging; None if none is.

    `evidence` has the reports of the executors. Only a report of the present executor counts. That
    executor is recognized by its epoch, the number of the launch that has mounted the volume.
    """
    measurement = evidence.volumes.get(volume_id)
    if measurement is None or measurement.hangs_since is None or not pod.has_live_tasks:
        return None
    present_epoch = mounted_epochs(pod.executor or {}).get(volume_id)
    if measurement.epoch != present_epoch:
        return None
    return measurement.hangs_since


def why_stop_would_hang(replicas: Replicas, evidence: Evidence, pod: Pod) -> str | None:
    """Return why a stop of the instance would not end; None if nothing suggests that."""
    for volume_id in pod.replicated_volume_ids:
        volume = replicas.volumes.get(volume_id)
        if volume is None:
            continue
        if why := replicas.why_unavailable(volume.storage):
            return why
        pool = replicas.storages[volume.storage].pool
        if pool is not None and is_pool_full(pool):
            return f"storage {volume.storage} is full, so its writes and its stop would hang"
        if write_hangs_since(evidence, pod, volume.id) is not None:
            return (
                f"writes to its volume {volume.path} hang, and so would its stop. `holdfast pod"
                f" failover {pod.name} --force` needs no stop"
            )
    return None


def is_kill_stuck(ledger: Ledger, retired: Retired, killable_since: float, now: float) -> bool:
    """Return whether a task on a retired reservation still runs long after it should have ended.

    `retired` is a reservation that its instance has left, so its tasks are being killed. The time
    counts from the retirement or from `killable_since`, whichever is later.
    """
    # `former_record` is the instance's record from that reservation, with the tasks there.
    if not retired.former_record.has_live_tasks:
        return False
    grace_periods: list[float] = []
    for pod_spec in ledger.service.pods:
        grace_periods.extend(task.kill_grace_period for task in pod_spec.tasks)
    allowed_seconds = ledger.shutdown_delay(retired.former_record.type) + max(
        grace_periods, default=0
    )
    stopping_since = max(retired.at, killable_since)
    return now - stopping_since >= allowed_seconds + STUCK_SECONDS
