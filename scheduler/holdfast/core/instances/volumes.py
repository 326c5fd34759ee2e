"""The volumes of an instance, whatever their kind.

A local volume is part of a reservation, and a replicated one has a record of its own. Both records
answer the same questions, so most code needs neither their kind nor a copy of them:

- what it is: `id`, `path`, `size_mb`, `encryption`;
- its state and place: `created`, `vanished`, `fault`, `storage`;
- whether tasks see it: `is_mounted_in` an instance, `is_mounted_under` a definition;
- what it can do: `outlives_agent`, `can_grow`, `grows_in_use`, `can_shrink`, `has_own_file_system`.

The volumes that an instance uses are all of one kind.
"""

from collections.abc import Iterator
from dataclasses import replace
from typing import NamedTuple

from holdfast.core.records.causes import OF_MOVES, Cause, CauseCode
from holdfast.core.records.ledger import Ledger
from holdfast.core.records.pods import Pod, Volume
from holdfast.core.records.replicated import ReplicatedVolume
from holdfast.core.records.stored_service import StoredService

AnyVolume = Volume | ReplicatedVolume


def volumes_of(known: StoredService, pod: Pod | None) -> tuple[AnyVolume, ...]:
    """Return the volumes that the instance uses.

    Just after `--rebuild`, a replicated volume has no record until its storage has answered. It is
    left out here, but `Pod.volume_ids` has it.
    """
    if pod is None:
        return ()
    if pod.replicated:
        return (*pod.local_volumes, *filter(None, map(known.replicas.volumes.get, pod.replicated)))
    return pod.local_volumes


def find_in_use(ledger: Ledger, id_: str) -> tuple[str, AnyVolume] | None:
    """Return the instance that uses a volume, and the volume."""
    if (name := ledger.index.volumes.get(id_)) is not None:
        return name, next(each for each in ledger.pods[name].local_volumes if each.id == id_)
    volume = ledger.replicated.volumes.get(id_)
    return (volume.pod, volume) if volume is not None and volume.left is None else None


def recorded_volumes(known: StoredService) -> dict[str, AnyVolume]:
    """Return by id the volumes that instances use or have left, and all other replicated ones."""
    found: dict[str, AnyVolume] = dict(known.replicas.volumes)
    for pod in (*known.pods.values(), *(left.former for left in known.retired.values())):
        found |= {volume.id: volume for volume in pod.local_volumes}
    return found


def put_volume(ledger: Ledger, name: str, volume: AnyVolume) -> None:
    """Store the changed record of a volume that the instance uses."""
    if isinstance(volume, ReplicatedVolume):
        ledger.replicated.put(volume)
        return
    pod = ledger.pods[name]
    assert pod.reservation is not None
    volumes = tuple(volume if each.id == volume.id else each for each in pod.local_volumes)
    ledger.put_pod(replace(pod, reservation=replace(pod.reservation, volumes=volumes)))


class RetiredVolume(NamedTuple):
    """It was `used` if a task has run on it. `destroy` says that its destruction is ordered."""

    pod: str
    volume: AnyVolume
    reason: Cause
    used: bool
    destroy: bool


def retired_volumes(known: StoredService) -> Iterator[RetiredVolume]:
    """Yield the volumes that instances have left, and that are not forgotten."""
    for left in known.retired.values():
        used = left.reason.code is not CauseCode.NEVER_STARTED
        for volume in left.reservation.volumes:
            yield RetiredVolume(left.pod, volume, left.reason, used, volume.id in known.intents)
    for each in sorted(known.replicas.volumes.values(), key=lambda each: (each.pod, each.id)):
        if each.left is not None and not each.foreign:
            yield RetiredVolume(each.pod, each, each.left.reason, each.used, each.destroy)


class Departure(NamedTuple):
    """An instance has left its data. `used` is whether it ran on volumes; `volume` keeps it."""

    pod: str
    at: float
    code: CauseCode
    used: bool
    volume: str


def departures(known: StoredService, now: float = 0.0) -> Iterator[Departure]:
    """Yield those that are still on record. One that has not got its time yet is dated `now`."""
    for each in known.retired.values():
        if each.reason.code not in OF_MOVES and not each.former.replicated:
            ids = each.former.volume_ids
            kept = ids[0] if ids and each.former.source is None else ""
            yield Departure(each.pod, each.at, each.reason.code, bool(ids and each.tasks), kept)
    for id_, volume in sorted(known.replicas.volumes.items()):
        if (left := volume.left) is not None and not volume.foreign:
            kept = id_ if volume.used and not (left.partial or volume.destroy) else ""
            yield Departure(volume.pod, left.at or now, left.reason.code, volume.used, kept)
