"""Gives each new executor an epoch of its own, and the mounts that carry it to the agent."""

from collections.abc import Container, Iterable
from dataclasses import replace
from typing import Any

from holdfast.agent.ceph.rules.attachment import Attachment
from holdfast.agent.ceph.rules.claim import RESTORES, image_name
from holdfast.core.placement.difference import Placement
from holdfast.core.records.causes import CauseCode
from holdfast.core.records.half_restored import is_half_restored
from holdfast.core.records.ledger import Ledger
from holdfast.core.records.pods import NEVER_STARTED, Pod, Reservation
from holdfast.core.records.replicated import ReplicatedVolume
from holdfast.core.replicated.near_copy import host_of, zone_of
from holdfast.mesos.messages import TaskState
from holdfast.service.model import PodSpec
from holdfast_executor.contract.encryption import disk_path
from holdfast_executor.contract.replicated import DRIVER

PATIENCE_SECONDS = 20
"""An agent gives a new executor a minute to register, and that includes the mount."""


def mounts_for(
    ledger: Ledger, pod: Pod, spec: PodSpec, placement: Placement, launch: str
) -> list[dict[str, Any]]:
    """Raise the epoch in the records, and return that executor's volumes as mesos.v1.Volume."""
    if not spec.replicated_volumes:
        return []
    volumes = map(ledger.replicas.volumes.__getitem__, pod.replicated)
    asked = [volume for volume in volumes if volume.path in spec.volume_paths]
    lingers = _may_linger(pod, placement)
    busy = [v.id for v in asked if lingers or _is_being_unmounted(ledger, pod, v.id)]
    launch = RESTORES + launch if is_half_restored(pod) else launch
    return mounts_of(ledger, pod.name, asked, placement.reservation, launch, busy)


def mounts_of(
    ledger: Ledger,
    name: str,
    volumes: Iterable[ReplicatedVolume],
    place: Reservation,
    launch: str,
    busy: Container[str],
) -> list[dict[str, Any]]:
    """Do the same for these volumes. A former executor may still be leaving those `busy`."""
    records, mounts = ledger.replicated, []
    epoch = records.next_epoch(name)
    for volume in volumes:
        untried = replace(volume.encryption, fault="") if volume.encryption else None
        records.put(replace(volume, epoch=epoch, encryption=untried))
        pool = records.now.storages[volume.storage].pool
        assert pool is not None, "nothing is launched before its storage has answered"
        host = host_of(pool, place)
        attachment = Attachment(
            volume_id=volume.id,
            epoch=epoch,
            image=image_name(ledger.service.name, volume.id),
            launch=launch,
            storage=volume.storage,
            cluster=pool.cluster,
            monitors=" ".join(pool.monitors),
            pool=pool.pool,
            user=pool.user,
            host=host.name if host is not None else "",
            zone=zone_of(pool, place),
            owner=ledger.service.user,
            may_format=not volume.used,
            patience=PATIENCE_SECONDS if volume.id in busy else 0,
            encrypted=volume.encryption is not None,
        )
        mounts.append(_mount(volume.path, attachment))
    return mounts


def _may_linger(pod: Pod, placement: Placement) -> bool:
    """Return whether its last executor on this place may still be ending.

    Mesos offers what the tasks had before that. The executor's share is then reserved again. Tasks
    also fail by a reboot, after which nobody leaves the claim.
    """
    held = pod.reservation
    if held is None or held.resource_id != placement.reservation.resource_id or not pod.tasks:
        return False
    clean = (TaskState.FINISHED, TaskState.KILLED)
    ends = (*clean, TaskState.FAILED) if placement.reserve else clean
    return all(task.state in ends for task in pod.tasks)


def _is_being_unmounted(ledger: Ledger, pod: Pod, volume_id: str) -> bool:
    """Return whether its last tasks on the volume were stopped on another place, and have ended.

    After a failover nobody waits for the former agent.
    """
    places = (ledger.retired[id_] for id_ in ledger.index.left_by(pod.name))
    had_it = [left for left in places if volume_id in left.former.mounted]
    last = max(reversed(had_it), key=lambda left: left.at, default=None)
    if last is None or last.reason.code is CauseCode.FAILED_OVER:
        return False
    has_run_since = any(t.launched > last.at and t.state not in NEVER_STARTED for t in pod.tasks)
    return not has_run_since and all(t.dead and t.state not in _WITH_THE_AGENT for t in last.tasks)


_WITH_THE_AGENT = (TaskState.GONE, TaskState.GONE_BY_OPERATOR)


def _mount(path: str, attachment: Attachment) -> dict[str, Any]:
    options = [{"key": key, "value": value} for key, value in attachment.options().items()]
    docker = {"driver": DRIVER, "name": attachment.name, "driver_options": {"parameter": options}}
    return {
        "container_path": disk_path(path) if attachment.encrypted else path,
        "mode": "RW",
        "source": {"type": "DOCKER_VOLUME", "docker_volume": docker},
    }
