"""Has volumes grow where they are, by an operator's order."""

from collections.abc import Mapping
from dataclasses import replace

from holdfast.core.errors import Conflict
from holdfast.core.records.causes import Cause, CauseCode, has_code
from holdfast.core.records.ledger import Ledger
from holdfast.core.records.pods import Pod
from holdfast.core.records.sizes import OrderedSize, size_key
from holdfast.core.replicated import orders as replicated
from holdfast.core.volumes.named import find_volumes, held_by
from holdfast.mesos.scalars import scalar_text


def grow_volumes(ledger: Ledger, target: str, path: str, size_mb: int, now: float) -> str:
    """Have the volume at `path` grow to that size, and return the answer.

    `target` is the id of a volume, a pod instance, or a pod type for all of its instances. The size
    holds for those that are replaced or added later, too.
    """
    volumes = replicated.resized(ledger, target, path)
    if not volumes:
        return _grow_local(ledger, target, path, size_mb, now)
    path, told = volumes[0].path, []
    local = {name: volume.size_mb for name, volume in held_by(ledger, target, path).items()}
    if _would_change(ledger, local, path, size_mb):  # of a type that is partly converted
        told.append(_grow_local(ledger, target, path, size_mb, now))
    if not told or _would_change(ledger, {v.pod: v.size_mb for v in volumes}, path, size_mb):
        told.append(replicated.grow(ledger, target, volumes, size_mb, now))
    return ". The ".join(told)


def _would_change(ledger: Ledger, sizes: Mapping[str, float], path: str, size_mb: int) -> bool:
    """Return whether one of the volumes, by instance, is smaller than that or waits to grow."""
    return any(has < max(size_mb, ledger.ordered_size(name, path)) for name, has in sizes.items())


def _grow_local(ledger: Ledger, target: str, path: str, size_mb: int, now: float) -> str:
    owner, path = find_volumes(ledger, target, path)
    held = held_by(ledger, owner, path)
    small = [name for name, volume in held.items() if volume.size_mb < size_mb]
    if held and not small:
        return take_back(ledger, owner, path, size_mb, now)
    orders: dict[str, OrderedSize | None] = {
        size_key(name, path): None
        for name in held
        if owner != name and ledger.ordered_size(name, path) < size_mb
    }
    ledger.put_sizes({**orders, size_key(owner, path): OrderedSize(size_mb, now)})
    for name in small:
        have_grown(ledger, ledger.pods[name], path, size_mb)
    if not small:
        return f"volume {path} of {owner} will have at least {size_mb} MB"
    return (
        f"volume {path} of {', '.join(small)} grows to {size_mb} MB with its data. Each instance"
        " restarts for that when its agent has the room, one after the other; those that are down"
        " are first"
    )


def take_back(ledger: Ledger, owner: str, path: str, size_mb: int, now: float) -> str:
    """Take back orders to grow that could not be carried out yet, and return the answer.

    Too large a size by mistake must not stay a wish for ever. Raises CommandRefused without any.
    """
    held = held_by(ledger, owner, path)
    waiting = [n for n, volume in held.items() if ledger.ordered_size(n, path) > volume.size_mb]
    if not waiting:
        least = min(volume.size_mb for volume in held.values())
        text = f"volume {path} of {owner} has {scalar_text(least)} MB already. Nothing was changed"
        raise Conflict(text)
    ledger.put_sizes({size_key(n, path): OrderedSize(size_mb, now) for n in (owner, *waiting)})
    for name in waiting:
        stop_growing(ledger, name)
    return f"volume {path} of {', '.join(waiting)} no longer waits to grow"


def stop_growing(ledger: Ledger, name: str) -> None:
    """Cancel the restart of an instance for the size of a volume, unless it is still needed."""
    restart = ledger.pods[name].restart
    if restart is None or restart.code not in (CauseCode.VOLUME_GROWS, CauseCode.VOLUME_SHRINKS):
        return
    order = ledger.sizes.get(size_key(name, restart.subject))
    if order is None or not order.shrinks:
        wait_to_grow(ledger, name)


def wait_to_grow(ledger: Ledger, name: str) -> None:
    """Have the instance restart once there is room, if a volume of it is smaller than ordered."""
    pod = ledger.pods[name]
    restart = None
    for volume in pod.reservation.volumes if pod.reservation else ():
        size = ledger.ordered_size(name, volume.path)
        if size > volume.size_mb:
            restart = _grows(volume.path, size)
    ledger.put_pod(replace(pod, restart=restart))


def _grows(path: str, size_mb: int) -> Cause:
    return Cause(CauseCode.VOLUME_GROWS, f"its volume {path} grows to {size_mb} MB", path)


def have_grown(ledger: Ledger, pod: Pod, path: str, size_mb: int) -> None:
    """Have an instance restart for its larger volume when its turn comes. One that is down starts
    without a further pause: perhaps it failed because the volume is full.
    """
    tasks = tuple(replace(task, failures=0, not_before=0.0) for task in pod.tasks)
    ledger.put_pod(restarting(replace(pod, tasks=tasks), _grows(path, size_mb)))


def restarting(pod: Pod, resize: Cause) -> Pod:
    """Return the instance with a pending restart, unless it is down. Any restart resizes volumes,
    so one for `after-replace` keeps its cause: it is still due if the resize is taken back."""
    if all(task.dead for task in pod.tasks) or has_code(pod.restart, CauseCode.PEER_REPLACED):
        return pod
    return replace(pod, restart=resize)
