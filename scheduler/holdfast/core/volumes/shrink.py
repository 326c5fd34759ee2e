"""Has volumes shrink, by an operator's order alone, and only if their data fits well."""

from collections.abc import Iterator
from dataclasses import replace

from holdfast.core.errors import Conflict
from holdfast.core.instances.volumes import AnyVolume
from holdfast.core.placement.difference import Json, sized
from holdfast.core.placement.pool import AgentPool
from holdfast.core.records.ledger import Ledger
from holdfast.core.records.pods import Pod, Volume
from holdfast.core.records.sizes import OrderedSize, size_key
from holdfast.core.volumes.grow import follow_sizes, stop_growing, take_back
from holdfast.core.volumes.named import find_volumes, specs_of
from holdfast.mesos import operations
from holdfast.mesos.scalars import scalar_text

FITS = 0.8
"""The part of the new size that may be in use."""

PATIENCE_SECONDS = 10.0
"""The longest that an instance waits for its volumes to shrink; then it starts as they are."""


def shrink_volumes(ledger: Ledger, target: str, path: str, size_mb: int, now: float) -> str:
    """Have the volume at `path` shrink to that size, and return the answer; `target` is as in
    `grow_volumes`.
    """
    named = find_volumes(ledger, target, path)
    owner, path, held = named.owner, named.path, named.volumes
    if not all(volume.can_shrink for volume in held.values()):
        raise Conflict(f"a replicated volume cannot shrink. Nothing was changed of {target}")
    large = {name: volume for name, volume in held.items() if volume.size_mb > size_mb}
    if {volume.size_mb for volume in held.values()} == {size_mb}:
        return take_back(ledger, named, size_mb, now)
    if not large:
        most = max((volume.size_mb for volume in held.values()), default=0)
        text = f"volume {path} of {owner} has {scalar_text(most)} MB. Nothing was changed"
        raise Conflict(text)
    least = specs_of(ledger, owner)[path].size_mb
    if size_mb < least:
        raise Conflict(
            f"svc.yml asks for at least {least} MB. Nothing was changed. Set a smaller `size` there"
            " first: that alone changes no volume",
        )
    for name, volume in large.items():
        if (why := _does_not_fit(ledger, volume, size_mb)) is not None:
            raise Conflict(f"volume {path} of {name} {why}. Nothing was changed")
    orders: dict[str, OrderedSize | None] = {size_key(name, path): None for name in held}
    orders[size_key(owner, path)] = OrderedSize(size_mb, now)
    orders |= {size_key(name, path): OrderedSize(size_mb, now, shrinks=True) for name in large}
    ledger.put_sizes(orders)
    for name in held.keys() - large.keys():
        stop_growing(ledger, name)
    for name in large:
        follow_sizes(ledger, ledger.pods[name])
    return (
        f"volume {path} of {', '.join(large)} shrinks to {size_mb} MB with its data. Each instance"
        " restarts for that, one after the other"
    )


class Shrinking:
    """Makes volumes smaller before their instance starts."""

    def __init__(self, ledger: Ledger) -> None:
        self._ledger = ledger
        self._since: dict[str, float] = {}

    def operations(self, pod: Pod, pool: AgentPool, now: float) -> tuple[list[Json], list[str]]:
        """Return what makes the volumes of the instance smaller, and what was decided.

        All of them must be on offer. Their new size is used once the agent offers it. Mesos does
        not look at the data, so its use is looked at again.
        """
        found: list[Json] = []
        decisions = []
        for key, order, volume in self._ordered(pod, pool):
            surplus = round(volume.size_mb - order.size_mb, 3)
            if surplus > 0:
                why = _does_not_fit(self._ledger, volume, order.size_mb)
                if now >= self._since.setdefault(pod.name, now) + PATIENCE_SECONDS:
                    why = why or "keeps its size: Mesos has not changed it"
                if why is None:
                    offered = pool.reserved[volume.resource_id]
                    there = next(disk for disk in offered if disk.persistence_id == volume.id)
                    found.append(operations.shrink_volume(there.raw, surplus))
                    continue
                decisions.append(f"volume {volume.path} of {pod.name} {why}")
            self._ledger.put_sizes({key: replace(order, shrinks=False)})
        if not found:
            self._since.pop(pod.name, None)
        return found, decisions

    def _ordered(self, pod: Pod, pool: AgentPool) -> Iterator[tuple[str, OrderedSize, Volume]]:
        """Yield the volumes that are to shrink, in the size that the agent offers them."""
        for volume in pod.reservation.volumes if pod.reservation and self._ledger.sizes else ():
            key = size_key(pod.name, volume.path)
            order = self._ledger.sizes.get(key)
            if order is not None and order.shrinks:
                yield key, order, sized(volume, pool)


def _does_not_fit(ledger: Ledger, volume: AnyVolume, size_mb: int) -> str | None:
    """Return why the volume cannot become that small; None if its data fits well."""
    use = ledger.observed.used.get(volume.id)
    if use is None:
        return "was not measured yet: that takes up to a minute once its instance runs"
    if use.used > FITS * size_mb:
        return (
            f"uses {use.used:.0f} MB, more than {FITS:.0%} of {size_mb} MB. It needs at least"
            f" {use.used / FITS:.0f} MB"
        )
    return None
