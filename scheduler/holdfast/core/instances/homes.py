"""What an instance had before a restore: its addresses, and its volumes."""

from collections.abc import Container, Iterable
from math import inf

from holdfast.core.records.causes import CauseCode
from holdfast.core.records.pods import Home, Pod, Retired
from holdfast.core.records.replicated import ReplicatedVolume
from holdfast.mesos.messages import TaskState


def home_of(pod: Pod) -> Home | None:
    """Return where the instance served last; None if it has no place, and had none."""
    held = pod.reservation
    if pod.home is not None or held is None:
        return pod.home
    lost = any(task.uncertain or task.state is TaskState.GONE_BY_OPERATOR for task in pod.tasks)
    own = [task.ip for task in sorted(pod.tasks, key=lambda task: task.launched) if task.ip]
    return Home(held.hostname, own[-1] if own else held.ip, held.ports, awaited=not lost)


def addresses(home: Home) -> list[str]:
    """Return `IP:PORT` for each port, or the IP address alone."""
    host = f"[{home.ip}]" if ":" in home.ip else home.ip
    return [f"{host}:{number}" for number in sorted({p.number for p in home.ports})] or [host]


def restored_words(name: str, before: Home, after: Home) -> str:
    """Say that an instance is restored, and whether its clients find it where it was."""
    old, new = (", ".join(addresses(each)) for each in (before, after))
    if old == new:
        return f"{name} is restored, and has its former address {new}"
    return f"{name} is restored. Its address has CHANGED from {old} to {new} on {after.hostname}"


def former_data(retired: Iterable[Retired], destroyed: Container[str], name: str) -> Retired | None:
    """Return what the instance had before the restore that is under way; None if that is gone.

    What an unfinished restore has left is passed over.
    """
    had = [
        left
        for left in retired
        if left.pod == name and left.reason.code is CauseCode.FROM_BACKUP
        if left.former.source is None and left.former.home is None
    ]
    last = max(had, key=lambda left: left.at, default=None)
    volumes = last.reservation.volumes if last is not None else ()
    return last if volumes and not any(volume.id in destroyed for volume in volumes) else None


def former_replicated(volumes: Iterable[ReplicatedVolume], name: str) -> ReplicatedVolume | None:
    """Return the same for an instance with replicated volumes: one of those that it had."""
    had = [
        (each.left.at or inf, each.id, each)  # the time is added at the end of this step
        for each in volumes
        if each.pod == name and each.left is not None and not each.left.interim
        if each.left.reason.code is CauseCode.FROM_BACKUP
    ]
    latest = max((at for at, _, _ in had), default=None)
    last = [each for at, _, each in sorted(had) if at == latest]
    return last[0] if last and not any(each.destroy for each in last) else None
