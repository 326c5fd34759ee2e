"""Builds the Mesos volumes with which a new executor attaches its replicated volumes.

A replicated volume is an image in Ceph. The agent mounts it through Holdfast's Docker volume
driver, and all that the driver needs travels in the options of the Mesos volume.

Each new executor gets a higher *epoch* (launch number) than all earlier executors of its instance.
The driver writes the epoch into the volume's claim in Ceph, refuses a launch with an older epoch,
and fences the previous writer. If the previous executor is about to unmount the volume anyway, the
driver is asked to wait for that clean unmount first.
"""

from collections.abc import Container, Iterable
from dataclasses import replace
from typing import Any

from holdfast.agent.ceph.rules.attachment import Attachment
from holdfast.agent.ceph.rules.claim import RESTORES, image_name
from holdfast.core.placement.difference import Placement
from holdfast.core.records.causes import CauseCode
from holdfast.core.records.half_restored import is_half_restored
from holdfast.core.records.ledger import Ledger
from holdfast.core.records.pods import Pod
from holdfast.core.records.replicated import ReplicatedVolume
from holdfast.core.records.reservations import Reservation
from holdfast.core.records.task_records import NEVER_STARTED_STATES, Task
from holdfast.core.replicated.near_copy import ceph_host_of, ceph_zone_of
from holdfast.core.tasks.status import ended_by_agent
from holdfast.mesos.messages import TaskState
from holdfast.service.model import PodSpec
from holdfast_executor.contract.encryption import disk_path
from holdfast_executor.contract.replicated import DRIVER

UNMOUNT_WAIT_SECONDS = 20
"""How long the driver waits for the previous executor to unmount a volume.

The wait must be short: an agent gives a new executor a minute to register, including the mount."""

_ENDED_WITH_AGENT = (TaskState.GONE, TaskState.GONE_BY_OPERATOR)
"""The states of a task that has ended together with its agent. No unmount follows them."""


def prepare_instance_mounts(
    ledger: Ledger, pod: Pod, spec: PodSpec, placement: Placement, launch: str
) -> list[dict[str, Any]]:
    """Store a new epoch for the instance, and return its new executor's mesos.v1.Volume messages.

    `launch` is the name by which the claims identify that executor.
    """
    if not spec.replicated_volumes:
        return []
    all_volumes = [ledger.replicas.volumes[volume_id] for volume_id in pod.replicated_volume_ids]
    volumes = [volume for volume in all_volumes if volume.path in spec.volume_paths]

    executor_may_be_ending = _may_executor_be_ending(pod, placement)
    unmounting_ids = []
    for volume in volumes:
        if executor_may_be_ending or _is_being_unmounted_elsewhere(ledger, pod, volume.id):
            unmounting_ids.append(volume.id)

    if is_half_restored(pod):
        # A backup is being restored into the volumes. The prefix records that in their claims, so
        # that it is known even if the records are lost.
        launch = RESTORES + launch
    return prepare_volume_mounts(
        ledger, pod.name, volumes, placement.reservation, launch, unmounting_ids
    )


def prepare_volume_mounts(
    ledger: Ledger,
    instance: str,
    volumes: Iterable[ReplicatedVolume],
    reservation: Reservation,
    launch: str,
    unmounting_ids: Container[str],
) -> list[dict[str, Any]]:
    """Store the instance's next epoch in `volumes`, and return them as mesos.v1.Volume messages.

    The executor `launch` will run on the agent of `reservation`. `unmounting_ids` has the volumes
    that a previous executor may still be unmounting.
    """
    records = ledger.replicated
    epoch = records.next_epoch(instance)
    mounts = []
    for volume in volumes:
        # The fault of the last launch's encryption does not apply to the new launch.
        encryption = replace(volume.encryption, fault="") if volume.encryption else None
        records.put(replace(volume, epoch=epoch, encryption=encryption))

        pool = records.snapshot.storages[volume.storage].pool
        assert pool is not None, "nothing is launched before its storage has answered"
        ceph_host = ceph_host_of(pool, reservation)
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
            # The agent's host and zone as Ceph names them; "" if Ceph does not know them.
            host=ceph_host.name if ceph_host is not None else "",
            zone=ceph_zone_of(pool, reservation),
            owner=ledger.service.user,
            # A volume that a task may have written to (`used`) is never formatted.
            may_format=not volume.used,
            # The seconds that the driver waits for an unmount before it fences the previous writer.
            patience=UNMOUNT_WAIT_SECONDS if volume.id in unmounting_ids else 0,
            encrypted=volume.encryption is not None,
        )
        mounts.append(_mesos_volume(volume.path, attachment))
    return mounts


def _may_executor_be_ending(pod: Pod, placement: Placement) -> bool:
    """Return whether the instance's last executor on the same reservation may still be ending.

    Mesos offers the resources of the tasks before their executor has ended. So an unmount is
    expected, unless the agent has reported a failure in place of the executor. It does that when
    the container is gone, as after a reboot.
    """
    reservation = pod.reservation
    if reservation is None or reservation.resource_id != placement.reservation.resource_id:
        return False
    return bool(pod.tasks) and all(map(_has_ended_before_unmount, pod.tasks))


def _has_ended_before_unmount(task: Task) -> bool:
    if task.state is TaskState.FAILED:
        return not ended_by_agent(task)
    return task.state in (TaskState.FINISHED, TaskState.KILLED)


def _is_being_unmounted_elsewhere(ledger: Ledger, pod: Pod, volume_id: str) -> bool:
    """Return whether the volume's last tasks have ended on a reservation that the instance left.

    After a failover the result is False, because a failover never waits for the previous agent.
    """
    # A retired reservation is one that the instance has left. It keeps the instance's record of
    # that time, with the tasks and the mounted volumes.
    retired_reservations = [ledger.retired[id_] for id_ in ledger.index.retired_of(pod.name)]
    with_volume = [
        retired
        for retired in retired_reservations
        if volume_id in retired.former_record.mounted_replicated_ids
    ]
    # Of two reservations that were retired at the same time, the later entry counts.
    last = max(reversed(with_volume), key=lambda retired: retired.at, default=None)
    if last is None or last.reason.code is CauseCode.FAILED_OVER:
        return False
    has_run_since = any(
        task.launched_at > last.at and task.state not in NEVER_STARTED_STATES for task in pod.tasks
    )
    if has_run_since:
        return False
    return all(task.dead and task.state not in _ENDED_WITH_AGENT for task in last.tasks)


def _mesos_volume(path: str, attachment: Attachment) -> dict[str, Any]:
    """Return the mesos.v1.Volume for the volume that the tasks use at `path` in the sandbox.

    An encrypted volume is mounted at another path, from which the executor unlocks it.
    """
    options = [{"key": key, "value": value} for key, value in attachment.options().items()]
    docker = {"driver": DRIVER, "name": attachment.name, "driver_options": {"parameter": options}}
    return {
        "container_path": disk_path(path) if attachment.encrypted else path,
        "mode": "RW",
        "source": {"type": "DOCKER_VOLUME", "docker_volume": docker},
    }
