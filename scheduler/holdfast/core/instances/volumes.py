"""The volumes of an instance, whatever their kind.

A local volume is part of a reservation, and a replicated one has a record of its own. Both records
answer the same questions, so most code needs neither their kind nor a copy of them:

- what it is: `id`, `path`, `size_mb`, `encryption`;
- its state and place: `created`, `vanished`, `fault`, `storage`;
- what it can do: `outlives_agent`, `can_grow`, `grows_in_use`, `can_shrink`, `has_own_file_system`.

The volumes that an instance uses are all of one kind.
"""

from collections.abc import Iterator, Mapping
from typing import NamedTuple, Protocol

from holdfast.core.records.causes import Cause, CauseCode
from holdfast.core.records.pods import DestroyIntent, Pod, Retired, Volume
from holdfast.core.records.replicated import Replicas, ReplicatedVolume

AnyVolume = Volume | ReplicatedVolume


class KnowsVolumes(Protocol):
    """The ledger, or a view."""

    @property
    def replicas(self) -> Replicas: ...
    @property
    def retired(self) -> Mapping[str, Retired]: ...
    @property
    def intents(self) -> Mapping[str, DestroyIntent]: ...


def volumes_of(known: KnowsVolumes, pod: Pod | None) -> tuple[AnyVolume, ...]:
    """Return the volumes that the instance uses.

    Just after `--rebuild`, a replicated volume has no record until its storage has answered. It is
    left out here, but `Pod.volume_ids` has it.
    """
    if pod is None:
        return ()
    if pod.replicated:
        return (*pod.local_volumes, *filter(None, map(known.replicas.volumes.get, pod.replicated)))
    return pod.local_volumes


class RetiredVolume(NamedTuple):
    """It was `used` if a task has run on it. `destroy` says that its destruction is ordered."""

    pod: str
    volume: AnyVolume
    reason: Cause
    used: bool
    destroy: bool


def retired_volumes(known: KnowsVolumes) -> Iterator[RetiredVolume]:
    """Yield the volumes that instances have left, and that are not forgotten."""
    for left in known.retired.values():
        used = left.reason.code is not CauseCode.NEVER_STARTED
        for volume in left.reservation.volumes:
            yield RetiredVolume(left.pod, volume, left.reason, used, volume.id in known.intents)
    for each in sorted(known.replicas.volumes.values(), key=lambda each: (each.pod, each.id)):
        if each.left is not None and not each.foreign:
            yield RetiredVolume(each.pod, each, each.left.reason, each.used, each.destroy)
