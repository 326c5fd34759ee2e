"""Finds the address and the volumes that a pod instance had before a restore from a backup.

A restore gives the instance new volumes, so the instance must be placed again. Its *home* is the
host, IP address and ports at which it served before. The instance prefers to return there, because
clients know that address.

The volumes from before the restore are *retired*: they are kept until an operator destroys them.
Messages name these volumes, so that the operator can undo the restore.
"""

from collections.abc import Container, Iterable
from math import inf

from holdfast.core.records.causes import CauseCode
from holdfast.core.records.pods import HomeAddress, Pod, Retired
from holdfast.core.records.replicated import ReplicatedVolume
from holdfast.mesos.messages import TaskState


def home_of(pod: Pod) -> HomeAddress | None:
    """Return where the instance served last; None if it has neither a home nor a reservation.

    During a restore, the result stays the home from before that restore.
    """
    reservation = pod.reservation
    if pod.address_before_restore is not None or reservation is None:
        return pod.address_before_restore
    is_agent_lost = any(
        task.uncertain or task.state is TaskState.GONE_BY_OPERATOR for task in pod.tasks
    )
    # On a container network, tasks have an address of their own. The latest launch counts.
    task_ips = [task.ip for task in sorted(pod.tasks, key=lambda task: task.launched_at) if task.ip]
    ip = task_ips[-1] if task_ips else reservation.ip
    # `awaited` makes the instance wait a while for an offer of that agent, unless the agent is
    # lost.
    return HomeAddress(reservation.hostname, ip, reservation.ports, awaited=not is_agent_lost)


def addresses(home: HomeAddress) -> list[str]:
    """Return `IP:PORT` for each port, or the IP address alone if there is no port."""
    host = f"[{home.ip}]" if ":" in home.ip else home.ip
    port_numbers = sorted({port.number for port in home.ports})
    return [f"{host}:{number}" for number in port_numbers] or [host]


def describe_restored_address(name: str, before: HomeAddress, after: HomeAddress) -> str:
    """Return the message that an instance is restored, and whether its address has changed."""
    old = ", ".join(addresses(before))
    new = ", ".join(addresses(after))
    if old == new:
        return f"{name} is restored, and has its former address {new}"
    return f"{name} is restored. Its address has CHANGED from {old} to {new} on {after.hostname}"


def retired_before_restore(
    all_retired: Iterable[Retired], ids_to_destroy: Container[str], name: str
) -> Retired | None:
    """Return the reservation with the volumes that the instance had before its current restore.

    Return None if there are no such volumes, or if one of them is about to be destroyed.
    """
    candidates = []
    for retired in all_retired:
        if retired.pod != name or retired.reason.code is not CauseCode.FROM_BACKUP:
            continue
        # Skip the volumes that the instance has left in the middle of an earlier restore.
        # `former_record` is the instance's record at the time when it left them.
        if (
            retired.former_record.restore_source is None
            and retired.former_record.address_before_restore is None
        ):
            candidates.append(retired)
    if not candidates:
        return None
    latest = max(candidates, key=lambda retired: retired.at)
    volumes = latest.reservation.volumes
    if not volumes or any(volume.id in ids_to_destroy for volume in volumes):
        return None
    return latest


def replicated_before_restore(
    volumes: Iterable[ReplicatedVolume], name: str
) -> ReplicatedVolume | None:
    """Return one of the replicated volumes (Ceph images) that the instance had before its restore.

    Return None if there are no such volumes, or if one of them is about to be destroyed.
    """
    volumes_by_retirement_time: dict[float, list[ReplicatedVolume]] = {}
    for volume in volumes:
        retirement = volume.left  # None while the volume is in use
        # `interim` marks a volume that was left in the middle of a restore.
        if volume.pod != name or retirement is None or retirement.interim:
            continue
        if retirement.reason.code is CauseCode.FROM_BACKUP:
            # A volume that was retired just now gets its time only at the end of the core's step.
            retired_at = retirement.at or inf
            volumes_by_retirement_time.setdefault(retired_at, []).append(volume)
    if not volumes_by_retirement_time:
        return None
    latest_volumes = volumes_by_retirement_time[max(volumes_by_retirement_time)]
    if any(volume.destroy for volume in latest_volumes):
        return None
    return min(latest_volumes, key=lambda volume: volume.id)
