"""Gives uniform access to the volumes of pod instances, whatever their kind.

A *local* volume is a persistent volume on one agent, and its record is part of a reservation. A
*replicated* volume is an image in a storage such as Ceph, and has a record of its own. The volumes
that one instance uses are all of one kind. A *retired* volume is one that its instance has left,
for example in a replacement. It is kept until an operator destroys it.

Both kinds of record have the following members, so most code need not know the kind:

- identity: `id`, `path`, `size_mb`, `encryption`;
- state and location: `created`, `vanished`, `fault`, `storage`;
- visibility to tasks: `is_mounted_in` an instance, `is_mounted_under` a definition;
- abilities: `outlives_agent`, `can_grow`, `grows_in_use`, `can_shrink`, `has_own_file_system`.

The *ledger* has all records of the service in memory. A `StoredService` is a ledger or a snapshot.
"""

from collections.abc import Iterator
from dataclasses import replace
from typing import NamedTuple

from holdfast.core.records.causes import MOVE_CODES, Cause, CauseCode
from holdfast.core.records.ledger import Ledger
from holdfast.core.records.pods import Pod
from holdfast.core.records.replicated import ReplicatedVolume
from holdfast.core.records.reservations import Volume
from holdfast.core.records.stored_service import StoredService

AnyVolume = Volume | ReplicatedVolume
"""The record of a local or a replicated volume."""


def volumes_of(records: StoredService, pod: Pod | None) -> tuple[AnyVolume, ...]:
    """Return the volumes that the instance uses; none if `pod` is None.

    Just after `--rebuild` has reconstructed lost records, a replicated volume has no record until
    its storage has answered. Such a volume is left out here, but `Pod.volume_ids` has its id.
    """
    if pod is None:
        return ()
    if not pod.replicated_volume_ids:
        return pod.local_volumes
    replicated_by_id = records.replicas.volumes
    replicated = [
        replicated_by_id[id_] for id_ in pod.replicated_volume_ids if id_ in replicated_by_id
    ]
    return (*pod.local_volumes, *replicated)


def find_in_use(ledger: Ledger, volume_id: str) -> tuple[str, AnyVolume] | None:
    """Return the name of the instance that uses a volume, and the volume; None if it is unused."""
    name = ledger.index.instance_by_volume.get(volume_id)
    if name is not None:
        local_volumes = ledger.pods[name].local_volumes
        return name, next(volume for volume in local_volumes if volume.id == volume_id)
    replicated = ledger.replicated.volumes.get(volume_id)
    # `left` has the details of the volume's retirement, and is None while the volume is in use.
    if replicated is None or replicated.left is not None:
        return None
    return replicated.pod, replicated


def recorded_volumes(records: StoredService) -> dict[str, AnyVolume]:
    """Return by id all replicated volumes, and the local volumes that are in use or retired."""
    volumes: dict[str, AnyVolume] = dict(records.replicas.volumes)
    former_pods = (retired.former_record for retired in records.retired.values())
    for pod in (*records.pods.values(), *former_pods):
        volumes |= {volume.id: volume for volume in pod.local_volumes}
    return volumes


def put_volume(ledger: Ledger, name: str, volume: AnyVolume) -> None:
    """Store the changed record of a volume that the instance `name` uses."""
    if isinstance(volume, ReplicatedVolume):
        ledger.replicated.put(volume)
        return
    pod = ledger.pods[name]
    assert pod.reservation is not None
    volumes = tuple(volume if old.id == volume.id else old for old in pod.local_volumes)
    ledger.put_pod(replace(pod, reservation=replace(pod.reservation, volumes=volumes)))


class RetiredVolume(NamedTuple):
    """A volume of either kind that its instance has left."""

    pod: str
    """The name of the instance."""
    volume: AnyVolume
    """The record of the volume."""
    reason: Cause
    """Why the instance has left the volume."""
    used: bool
    """Whether a task has run on the volume."""
    destroy: bool
    """Whether the destruction of the volume has been requested."""


def retired_volumes(records: StoredService) -> Iterator[RetiredVolume]:
    """Yield the retired volumes that still have a record, the local volumes first."""
    for retired in records.retired.values():
        was_used = retired.reason.code is not CauseCode.NEVER_STARTED
        for local in retired.reservation.volumes:
            is_to_destroy = local.id in records.destroy_intents
            yield RetiredVolume(retired.pod, local, retired.reason, was_used, is_to_destroy)
    replicated = records.replicas.volumes.values()
    for volume in sorted(replicated, key=lambda volume: (volume.pod, volume.id)):
        # A `foreign` volume belongs to another installation of Holdfast.
        if volume.left is not None and not volume.foreign:
            yield RetiredVolume(volume.pod, volume, volume.left.reason, volume.used, volume.destroy)


class DataDeparture(NamedTuple):
    """The event that an instance has left its data, for example in a replacement or a restore."""

    pod: str
    """The name of the instance."""
    at: float
    """When the instance left the data, in seconds since the epoch."""
    code: CauseCode
    """Why the instance left the data."""
    used: bool
    """Whether the instance had run on volumes."""
    volume: str
    """The id of a retired volume that keeps the data; "" if there is none to return to."""


def data_departures(records: StoredService, now: float = 0.0) -> Iterator[DataDeparture]:
    """Yield the departures that the records of retired reservations and volumes still show.

    The first loop covers local volumes, and the second one replicated volumes. A replicated volume
    that was retired in this step of the core has no time yet. Its departure is dated `now`.
    """
    for retired in records.retired.values():
        former = retired.former_record  # the instance's record when it left the reservation
        # A move takes the data along. Replicated volumes are covered by the second loop.
        if retired.reason.code in MOVE_CODES or former.replicated_volume_ids:
            continue
        volume_ids = former.volume_ids
        # The volumes of an unfinished restore have no data to return to.
        was_being_restored = former.restore_source is not None
        kept_id = volume_ids[0] if volume_ids and not was_being_restored else ""
        was_used = bool(volume_ids and retired.tasks)
        yield DataDeparture(retired.pod, retired.at, retired.reason.code, was_used, kept_id)
    for volume_id, volume in sorted(records.replicas.volumes.items()):
        retirement = volume.left
        if retirement is None or volume.foreign:
            continue
        # `partial` marks a volume that was still being filled, and `destroy` one that is to be
        # destroyed.
        keeps_data = volume.used and not retirement.partial and not volume.destroy
        kept_id = volume_id if keeps_data else ""
        left_at = retirement.at or now
        yield DataDeparture(volume.pod, left_at, retirement.reason.code, volume.used, kept_id)
