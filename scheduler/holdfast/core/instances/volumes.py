"""The volumes of an instance, whatever their kind.

A local volume is part of a reservation, and a replicated one has a record of its own. Both records
answer the same questions, so most code needs neither their kind nor a copy of them:

- what it is: `id`, `path`, `size_mb`, `encryption`;
- its state and place: `created`, `vanished`, `storage`;
- what it can do: `outlives_agent`, `can_grow`, `grows_in_use`, `can_shrink`, `has_own_file_system`.

The volumes that an instance uses are all of one kind.
"""

from typing import Protocol

from holdfast.core.records.pods import Pod, Volume
from holdfast.core.records.replicated import Replicas, ReplicatedVolume

AnyVolume = Volume | ReplicatedVolume


class KnowsVolumes(Protocol):
    """The ledger, or a view."""

    @property
    def replicas(self) -> Replicas: ...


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
