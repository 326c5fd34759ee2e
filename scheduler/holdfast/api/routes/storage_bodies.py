"""Builds the JSON of storage classes, and of what is special about a replicated volume."""

from enum import StrEnum
from typing import Annotated, TypedDict

from holdfast.agent.ceph.rules.state import PoolState, why_unfit
from holdfast.api.answers import Example
from holdfast.core.conditions.missing_reports import running_since
from holdfast.core.progress import replicated as work
from holdfast.core.records.replicated import ReplicatedVolume
from holdfast.core.replicated.hanging_writes import is_pool_full, write_hangs_since
from holdfast.core.replicated.near_copy import describe_nearest_copy
from holdfast.core.view import View


class StorageHealth(StrEnum):
    """The worst that is known of a class. UNKNOWN: it has not answered within a minute."""

    HEALTHY = "healthy"
    UNSAFE = "unsafe"
    DEGRADED = "degraded"
    FULL = "full"
    INACTIVE = "inactive"
    UNAVAILABLE = "unavailable"
    UNKNOWN = "unknown"


class StorageBody(TypedDict):
    """A storage class. `health` is `healthy`, `unsafe`, `degraded`, `full`, `inactive`,
    `unavailable` or `unknown`. The worst part of the pool has `copies` of `copies_wanted`. `zones`
    and `hosts` have the share of the pool, from 0 to 1, of which each has a current copy. `used` is
    a share, too. Without an answer within the last minute these are null or empty. `as_of` is the
    time of the last answer, in seconds since the epoch.
    """

    name: Annotated[str, Example("fast")]
    health: Annotated[str, Example("healthy")]
    copies: Annotated[int | None, Example(3)]
    copies_wanted: Annotated[int | None, Example(3)]
    zones: Annotated[dict[str, float], Example({"a": 1.0, "b": 1.0, "c": 1.0})]
    hosts: Annotated[dict[str, float], Example({"node1": 1.0, "node2": 1.0, "node3": 1.0})]
    used: Annotated[float | None, Example(0.25)]
    free_mb: Annotated[int | None, Example(76800)]
    as_of: Annotated[float | None, Example(1700000000.0)]


class ReplicatedBody(TypedDict):
    """By its claim, the host `holder` has the volume attached with that `epoch`; null if none has,
    or if that is not known. `nearest_copy` says where its instance reads from. `growing_to` is the
    size in MB that it is yet to get. `snapshots` is their number. `change_fails` says why the
    storage does not create, grow, snapshot or destroy it. `fault` is `hanging` while writes to it
    hang, `damaged` if it cannot be mounted, `unsafe` if its image has a feature that weakens the
    fence, and else null.
    """

    storage: StorageBody
    holder: Annotated[str | None, Example("node1")]
    epoch: Annotated[int, Example(4)]
    nearest_copy: Annotated[str | None, Example("zone a has a whole copy")]
    growing_to: Annotated[int | None, Example(2000)]
    snapshots: Annotated[int | None, Example(7)]
    change_fails: Annotated[str | None, Example("the pool is full")]
    fault: Annotated[str | None, Example("hanging")]


def storage_bodies(view: View) -> list[StorageBody]:
    """Return the classes that the service uses."""
    return [storage_body(view, name) for name in work.storage_states(view)]


def storage_body(view: View, name: str) -> StorageBody:
    seen, pool = view.replicas.storages.get(name), work.fresh_pool(view, name)
    return {
        "name": name,
        "health": _health(view, name, pool).value,
        "copies": pool.fewest_copies if pool else None,
        "copies_wanted": pool.copies if pool else None,
        "zones": dict(sorted(pool.zones.items())) if pool else {},
        "hosts": {host.name: host.share for host in pool.hosts} if pool else {},
        "used": pool.used if pool else None,
        "free_mb": pool.free_mb if pool else None,
        "as_of": seen.at if seen and seen.at else None,
    }


def _health(view: View, name: str, pool: PoolState | None) -> StorageHealth:
    seen = view.replicas.storages.get(name)
    if pool is not None and pool.inactive:
        return StorageHealth.INACTIVE
    if seen is not None and seen.failure is not None:
        return StorageHealth.UNAVAILABLE
    if pool is None:
        return StorageHealth.UNKNOWN
    if is_pool_full(pool):
        return StorageHealth.FULL
    if pool.degraded or pool.unfound or pool.inconsistent:
        return StorageHealth.DEGRADED
    return StorageHealth.UNSAFE if why_unfit(pool) else StorageHealth.HEALTHY


def replicated_body(view: View, volume: ReplicatedVolume) -> ReplicatedBody:
    image, claim = view.replicas.image_of(volume), work.claim_of(view, volume)
    trouble = view.replicas.failures.get(volume.id)
    return {
        "storage": storage_body(view, volume.storage),
        "holder": _holder(view, volume),
        "epoch": claim.epoch if claim else volume.epoch,
        "nearest_copy": nearest_copy(view, volume),
        "growing_to": work.pending_size_mb(view, volume),
        "snapshots": len(image.snapshots) if image else None,
        "change_fails": trouble.text if trouble else None,
        "fault": _fault(view, volume),
    }


def _fault(view: View, volume: ReplicatedVolume) -> str | None:
    pod = view.pods.get(volume.pod) if volume.left is None else None
    if pod is not None and write_hangs_since(view.evidence, pod, volume.id) is not None:
        return "hanging"
    if work.find_damage(view, volume):
        return "damaged"
    return "unsafe" if (image := view.replicas.image_of(volume)) and image.flaw else None


def _holder(view: View, volume: ReplicatedVolume) -> str | None:
    claim, pod = work.claim_of(view, volume), view.pods.get(volume.pod)
    if claim is None or not claim.clients or view.replicas.why_unavailable(volume.storage):
        return None
    if pod is not None and running_since(pod) is not None:
        is_outdated = claim.epoch < work.mounted_epochs(pod).get(volume.id, 0)
        return None if is_outdated else claim.host or None  # it was read before the mount
    return claim.host or None


def nearest_copy(view: View, volume: ReplicatedVolume) -> str | None:
    """Return where the instance of a volume reads from; None if it has no agent."""
    pod = view.pods.get(volume.pod) if volume.left is None else None
    if pod is None or pod.reservation is None:
        return None
    if view.replicas.with_missing_image([volume.id]):
        return "it is missing there"
    if work.fresh_pool(view, volume.storage) is None:
        return f"it is not known where storage {volume.storage} has its copies"
    return describe_nearest_copy(view.replicas, volume.storage, pod.reservation)
