"""Carries out `holdfast volumes shrink`, which makes local volumes smaller and keeps their data.

Only this command shrinks a volume. A smaller `size` in svc.yml never does. Mesos' SHRINK_VOLUME
does not check how much data a volume has, so this module compares the new size with the last
measurement of the volume's executor.

There are two steps. `shrink_volumes` stores the requested size and a pending restart in the ledger,
which holds the service's records. When the instance has stopped and its volumes are offered,
`Shrinking` returns the offer operations.
"""

from collections.abc import Iterator
from dataclasses import replace

from holdfast.core.errors import Conflict
from holdfast.core.instances.volumes import AnyVolume
from holdfast.core.placement.difference import Json, with_offered_size
from holdfast.core.placement.pool import AgentPool
from holdfast.core.records.ledger import Ledger
from holdfast.core.records.pods import Pod
from holdfast.core.records.reservations import Volume
from holdfast.core.records.sizes import SizeRequest, size_key
from holdfast.core.volumes.grow import (
    cancel_needless_resize_restart,
    cancel_pending_growth,
    update_resize_restart,
)
from holdfast.core.volumes.named import find_volumes, volume_specs_by_path
from holdfast.mesos import operations
from holdfast.mesos.scalars import scalar_text

MAX_USED_FRACTION = 0.8
"""The data may take at most this part of the new size."""

TIMEOUT_SECONDS = 10.0
"""How long a stopped instance waits for its volumes to shrink. Then it starts with the old size."""


def shrink_volumes(ledger: Ledger, target: str, path: str, size_mb: int, now: float) -> str:
    """Request that size for the volumes at `path`, and return the reply to the operator.

    `target` is the id of a volume, an instance, or a pod type for all of its instances.
    Raises CommandRefused.
    """
    named = find_volumes(ledger, target, path)
    owner, path, volumes = named.owner, named.path, named.volumes
    if not all(volume.can_shrink for volume in volumes.values()):
        raise Conflict(f"a replicated volume cannot shrink. Nothing was changed of {target}")
    if {volume.size_mb for volume in volumes.values()} == {size_mb}:
        # The present size cancels a request to grow that is still waiting.
        return cancel_pending_growth(ledger, named, size_mb, now)

    too_large = {name: volume for name, volume in volumes.items() if volume.size_mb > size_mb}
    if not too_large:
        largest = scalar_text(max((volume.size_mb for volume in volumes.values()), default=0))
        raise Conflict(f"volume {path} of {owner} has {largest} MB. Nothing was changed")
    minimum_mb = volume_specs_by_path(ledger, owner)[path].size_mb
    if size_mb < minimum_mb:
        raise Conflict(
            f"svc.yml asks for at least {minimum_mb} MB. Nothing was changed. Set a smaller `size`"
            " there first: that alone changes no volume",
        )
    for name, volume in too_large.items():
        if why := _why_data_does_not_fit(ledger, volume, size_mb):
            raise Conflict(f"volume {path} of {name} {why}. Nothing was changed")

    # Replace all earlier requests for these volumes; None removes one. The request of the `owner`
    # (the named instance or pod type) sets the size. Each volume that is too large also gets its
    # own request with `shrinks`, which stays set until it has shrunk.
    sizes: dict[str, SizeRequest | None] = {size_key(name, path): None for name in volumes}
    sizes[size_key(owner, path)] = SizeRequest(size_mb, now)
    for name in too_large:
        sizes[size_key(name, path)] = SizeRequest(size_mb, now, shrinks=True)
    ledger.put_sizes(sizes)

    for name in volumes.keys() - too_large.keys():
        cancel_needless_resize_restart(ledger, name)
    for name in too_large:
        update_resize_restart(ledger, ledger.pods[name])
    return (
        f"volume {path} of {', '.join(too_large)} shrinks to {size_mb} MB with its data. Each"
        " instance restarts for that, one after the other"
    )


class Shrinking:
    """The step of the offer evaluator that shrinks an instance's volumes before it starts."""

    def __init__(self, ledger: Ledger) -> None:
        self._ledger = ledger
        self._first_attempt: dict[str, float] = {}
        """By instance name: when SHRINK_VOLUME was first considered for it."""

    def operations(self, pod: Pod, pool: AgentPool, now: float) -> tuple[list[Json], list[str]]:
        """Return the SHRINK_VOLUME operations for the instance, and lines for the log.

        `pool` has the offered resources of the agent, and must include all the instance's volumes.
        A request ends when an offer shows the new size, when the data no longer fits, or after
        `TIMEOUT_SECONDS`.
        """
        shrink_operations: list[Json] = []
        log_lines = []
        for key, requested, volume in self._volumes_to_shrink(pod, pool):
            surplus_mb = round(volume.size_mb - requested.size_mb, 3)
            if surplus_mb > 0:
                why_not = self._why_keeps_size(pod, volume, requested.size_mb, now)
                if why_not is None:
                    offered = pool.reserved[volume.resource_id]
                    disk = next(disk for disk in offered if disk.persistence_id == volume.id)
                    shrink_operations.append(operations.shrink_volume(disk.raw, surplus_mb))
                    continue
                log_lines.append(f"volume {volume.path} of {pod.name} {why_not}")
            # The volume has its new size, or keeps the old one. Either way the request ends.
            self._ledger.put_sizes({key: replace(requested, shrinks=False)})
        if not shrink_operations:
            self._first_attempt.pop(pod.name, None)
        return shrink_operations, log_lines

    def _why_keeps_size(self, pod: Pod, volume: Volume, size_mb: int, now: float) -> str | None:
        """Return why the request is given up, or None. The data may have grown meanwhile."""
        first_attempt = self._first_attempt.setdefault(pod.name, now)
        if why := _why_data_does_not_fit(self._ledger, volume, size_mb):
            return why
        if now >= first_attempt + TIMEOUT_SECONDS:
            return "keeps its size: Mesos has not changed it"
        return None

    def _volumes_to_shrink(
        self, pod: Pod, pool: AgentPool
    ) -> Iterator[tuple[str, SizeRequest, Volume]]:
        """Yield each request to shrink: its key, the request, and the volume as offered."""
        if pod.reservation is None or not self._ledger.sizes:
            return
        for volume in pod.reservation.volumes:
            key = size_key(pod.name, volume.path)
            requested = self._ledger.sizes.get(key)
            if requested is not None and requested.shrinks:
                yield key, requested, with_offered_size(volume, pool)


def _why_data_does_not_fit(ledger: Ledger, volume: AnyVolume, size_mb: int) -> str | None:
    """Return why the volume cannot become that small, or None if its data leaves enough space."""
    use = ledger.observed.volume_use.get(volume.id)
    if use is None:
        return "was not measured yet: that takes up to a minute once its instance runs"
    if use.used > MAX_USED_FRACTION * size_mb:
        return (
            f"uses {use.used:.0f} MB, more than {MAX_USED_FRACTION:.0%} of {size_mb} MB. It needs"
            f" at least {use.used / MAX_USED_FRACTION:.0f} MB"
        )
    return None
