"""Grows the volume of a failing instance early, when an update that enlarges it is stuck.

Example: db-2 crashes because its volume is full, and the operator raises `size` in svc.yml. The
update would restart db-0 first, but db-0 may not stop, or cannot become ready, while db-2 is down.
So db-2 gets the new size at once. It keeps the rest of its previous definition until the update
reaches it.
"""

from collections.abc import Callable, Iterable, Iterator

from holdfast.core.instances.activity import why_blocked
from holdfast.core.instances.activity_table import Activity
from holdfast.core.instances.availability import fails_to_start
from holdfast.core.records.ledger import Ledger
from holdfast.core.records.pods import Pod
from holdfast.core.records.sizes import SizeRequest, size_key
from holdfast.core.volumes.grow import restart_to_grow


def grow_ahead_of_update(
    ledger: Ledger, down: Iterable[str], update_waits: Callable[[str], bool], now: float
) -> Iterator[str]:
    """Request the new sizes for the instances that need them early. Yield a log line for each.

    `down` are the names of the instances that do not serve. `update_waits` takes such a name, and
    returns whether other instances keep the update from reaching that instance.
    """
    for name in sorted(down):
        pod = ledger.pods.get(name)
        is_in_definition = ledger.position_if_wanted(name) is not None
        if pod is None or not is_in_definition or not fails_to_start(ledger, pod, now):
            continue
        new_sizes = _larger_sizes(ledger, pod)
        if not new_sizes or not update_waits(name):
            continue
        if why_blocked(ledger, Activity.GROWTH_RULE, name, instance_fails=True):
            continue  # another operation, such as a move, is working on the instance
        ledger.put_sizes(
            {size_key(name, path): SizeRequest(mb, now) for path, mb in new_sizes.items()}
        )
        restart_to_grow(ledger, pod)
        for path, size_mb in new_sizes.items():
            yield f"{name} fails, so its volume {path} grows to {size_mb} MB ahead of the update"


def _larger_sizes(ledger: Ledger, pod: Pod) -> dict[str, int]:
    """Return by path the sizes in svc.yml that exceed both the present and the requested size."""
    in_definition = {volume.path: volume.size_mb for volume in ledger.service.pod(pod.type).volumes}
    larger = {}
    for volume in pod.local_volumes:
        present_mb = max(volume.size_mb, ledger.requested_size(pod.name, volume.path))
        if volume.can_grow and in_definition.get(volume.path, 0) > present_mb:
            larger[volume.path] = in_definition[volume.path]
    return larger
