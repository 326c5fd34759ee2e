"""Gives a failing instance the larger `size` of an update that waits for other instances.

Those may fail only because this one is down, and its full volume may be the cause. The instance
keeps the rest of its former definition.
"""

from collections.abc import Callable, Iterable, Iterator

from holdfast.core.instances.activity import obstacle
from holdfast.core.instances.activity_table import Activity
from holdfast.core.instances.availability import fails_to_start
from holdfast.core.records.ledger import Ledger
from holdfast.core.records.sizes import OrderedSize, size_key
from holdfast.core.volumes.grow import have_grown


def grow_ahead_of_update(
    ledger: Ledger, down: Iterable[str], update_waits: Callable[[str], bool], now: float
) -> Iterator[str]:
    """Order the growth for those of the instances that need it, and yield a line for each."""
    for name in sorted(down):
        pod = ledger.pods.get(name)
        if pod is None or ledger.rank(name) is None or not fails_to_start(ledger, pod, now):
            continue
        wanted = {volume.path: volume.size_mb for volume in ledger.service.pod(pod.type).volumes}
        larger = {
            volume.path: wanted[volume.path]
            for volume in pod.local_volumes
            if volume.can_grow
            if wanted.get(volume.path, 0)
            > max(volume.size_mb, ledger.ordered_size(name, volume.path))
        }
        if not larger or not update_waits(name):
            continue
        if obstacle(ledger, Activity.GROWTH_RULE, name, stalled=True):
            continue
        ledger.put_sizes(
            {size_key(name, path): OrderedSize(mb, now) for path, mb in larger.items()}
        )
        have_grown(ledger, pod)
        for path, size_mb in larger.items():
            yield f"{name} fails, so its volume {path} grows to {size_mb} MB ahead of the update"
