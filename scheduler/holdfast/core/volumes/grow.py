"""Has volumes grow where they are, by an operator's order."""

from collections.abc import Iterator
from dataclasses import replace

from holdfast.core.errors import Conflict
from holdfast.core.instances.activity import activities
from holdfast.core.instances.activity_table import Activity
from holdfast.core.records.causes import Cause, CauseCode
from holdfast.core.records.ledger import Ledger
from holdfast.core.records.pods import Pod
from holdfast.core.records.sizes import OrderedSize, order_of, size_key
from holdfast.core.replicated import orders as replicated
from holdfast.core.volumes.limit import require_disk
from holdfast.core.volumes.named import Named, find_volumes, specs_of
from holdfast.mesos.scalars import scalar_text


def grow_volumes(ledger: Ledger, target: str, path: str, size_mb: int, now: float) -> str:
    """Have the volume at `path` grow to that size, and return the answer.

    `target` is the id of a volume, a pod instance, or a pod type for all of its instances. The size
    holds for those that are replaced or added later, too.
    """
    named = find_volumes(ledger, target, path)
    require_disk(ledger, named, size_mb)
    return grow(ledger, named, size_mb, now)


def grow(ledger: Ledger, named: Named, size_mb: int, now: float) -> str:
    """Store the order, and return the answer. A partly converted type has volumes of both kinds."""
    path, held = named.path, named.volumes
    small = {name: volume for name, volume in held.items() if volume.size_mb < size_mb}
    if held and not small:
        return take_back(ledger, named, size_mb, now)
    outdated = {
        size_key(name, path): None
        for name, volume in held.items()
        if volume.grows_in_use or ledger.ordered_size(name, path) < size_mb
    }
    ledger.put_sizes({**outdated, size_key(named.owner, path): OrderedSize(size_mb, now)})
    told = []
    if stopping := [name for name, volume in small.items() if not volume.grows_in_use]:
        for name in stopping:
            have_grown(ledger, ledger.pods[name])
        told.append(
            f"volume {path} of {', '.join(stopping)} grows to {size_mb} MB with its data. Each"
            " instance restarts for that when its agent has the room, one after the other; those"
            " that are down are first"
        )
    else:  # those that are not converted yet may have waited for a larger size
        for name in held:
            stop_growing(ledger, name)
    if online := {name: volume.storage for name, volume in small.items() if volume.grows_in_use}:
        told.append(
            f"volume {path} of {', '.join(online)} grows to {size_mb} MB with its data, without a"
            " restart. That cannot be undone: a replicated volume never shrinks"
            + replicated.lack_of_room(ledger, online.values(), size_mb)
        )
    return ". The ".join(told) or f"volume {path} of {named.owner} will have at least {size_mb} MB"


def take_back(ledger: Ledger, named: Named, size_mb: int, now: float) -> str:
    """Take back orders to grow that could not be carried out yet, and return the answer.

    Too large a size by mistake must not stay a wish for ever. Raises CommandRefused without any.
    """
    owner, path, held = named.owner, named.path, named.volumes
    waiting = [n for n, volume in held.items() if ledger.ordered_size(n, path) > volume.size_mb]
    if not waiting:
        raise Conflict(f"volume {path} of {owner} {_why_unchanged(ledger, named)}")
    ledger.put_sizes({size_key(n, path): OrderedSize(size_mb, now) for n in (owner, *waiting)})
    for name in waiting:
        stop_growing(ledger, name)
    return f"volume {path} of {', '.join(waiting)} no longer waits to grow"


def _why_unchanged(ledger: Ledger, named: Named) -> str:
    least = min(volume.size_mb for volume in named.volumes.values())
    spec = specs_of(ledger, named.owner).get(named.path)
    online = all(volume.grows_in_use for volume in named.volumes.values())
    if spec is None or spec.size_mb <= least or not online:
        return f"has {scalar_text(least)} MB already. Nothing was changed"
    return (
        f"grows to {spec.size_mb} MB, as svc.yml asks. Nothing was changed. To take it back, set"
        f" `size` to {scalar_text(least)} there"
    )


def stop_growing(ledger: Ledger, name: str) -> None:
    """Cancel the restart of an instance for the size of a volume, unless it is still needed."""
    if activities(ledger, name, [Activity.RESIZE]):
        follow_sizes(ledger, ledger.pods[name])


def have_grown(ledger: Ledger, pod: Pod) -> None:
    """Have an instance restart for its larger volume when its turn comes. One that is down starts
    without a further pause: perhaps it failed because the volume is full.
    """
    tasks = tuple(replace(task, failures=0, not_before=0.0) for task in pod.tasks)
    follow_sizes(ledger, replace(pod, tasks=tasks))


def follow_sizes(ledger: Ledger, pod: Pod) -> None:
    """Store the instance, with a pending restart if its volumes differ from the ordered sizes.

    An instance that is down, or owes another restart, needs none: each start resizes volumes. The
    restart is stored so that it happens only once if Mesos does not change the size.
    """
    if not activities(ledger, pod.name, [Activity.OWED_RESTART]):
        is_down = all(task.dead for task in pod.tasks)
        pod = replace(pod, restart=None if is_down else next(_resizes(ledger, pod), None))
    ledger.put_pod(pod)


def _resizes(ledger: Ledger, pod: Pod) -> Iterator[Cause]:
    for volume in pod.local_volumes:
        path, order = volume.path, order_of(ledger.sizes, pod.name, volume.path)
        if order and order.size_mb > volume.size_mb:
            text = f"its volume {path} grows to {order.size_mb} MB"
            yield Cause(CauseCode.VOLUME_GROWS, text, path)
        elif order and order.shrinks:
            text = f"its volume {path} shrinks to {order.size_mb} MB"
            yield Cause(CauseCode.VOLUME_SHRINKS, text, path)
