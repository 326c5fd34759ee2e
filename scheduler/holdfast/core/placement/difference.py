"""Computes the UNRESERVE, RESERVE and CREATE operations that give a pod instance its reservation.

A `Reservation` is Holdfast's record of all that one pod instance has reserved on one agent. Its
cpus, memory, gpus and ports share one `resource_id` label. The disk of each volume has its own.

`evaluate.py` decides which reservation the instance should have. This module compares that *wanted*
reservation with the parts of it that the agent offers. If 3 cpus are wanted and 2 reserved cpus are
offered, it reserves 1 cpu more. For a new instance nothing is offered, so all is reserved.

The label that has the resource id has one of two keys: the *new key*, or the *old key* of earlier
releases of Holdfast. The field `new_key` of a record or a resource says which.

A *stack* is the value of Mesos' `Resource.reservations`: the role, the principal and the labels.
"""

from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass, field, replace
from operator import is_not
from typing import Any

from holdfast.core.placement.constraints import Refusal
from holdfast.core.placement.disks import choose_disks
from holdfast.core.placement.owner import ReservationOwner
from holdfast.core.placement.pool import AgentPool, FreeResources, PoolKey
from holdfast.core.records.reservations import ExistingResources, Reservation, Volume
from holdfast.mesos import operations
from holdfast.mesos.messages import Resource
from holdfast.service.model import PodSpec, VolumeSpec

Json = dict[str, Any]
"""A Mesos message in its JSON form."""


@dataclass(frozen=True, slots=True)
class ReservedResources:
    """The reserved resources of a pod instance, as the `Resource` messages that a launch names."""

    cpus: Json
    """The cpus that the launch may divide among the executor and the tasks."""
    mem: Json
    """The memory that the launch may divide likewise."""
    gpus: Json | None
    """None if the launch uses no gpus."""
    ports: Json | None
    """None if the launch uses no ports of the agent."""
    volumes: tuple[Json, ...]
    """One message for each persistent volume."""

    def portion(
        self, cpus: float, memory_mb: float, gpus: float = 0.0, ports: Collection[int] = ()
    ) -> list[Json]:
        """Return the messages for a part of the resources, such as one task's, without volumes.

        An amount of zero gets no message, because Mesos refuses an empty resource.
        """
        messages = []
        for resource, amount in ((self.cpus, cpus), (self.mem, memory_mb), (self.gpus, gpus)):
            if resource and amount > 0:
                messages.append({**resource, "scalar": {"value": round(amount, 3)}})
        if self.ports and ports:
            messages.append(operations.port_portion(self.ports, ports))
        return messages


@dataclass(frozen=True, slots=True)
class Placement:
    """The result for a pod instance that fits on an agent.

    The caller sends UNRESERVE, RESERVE and CREATE in this order, and then the launch.
    """

    pool_key: PoolKey
    """The agent and the role whose offers must be accepted."""
    reservation: Reservation
    """The record to store for the instance."""
    resources: ReservedResources
    """The resources that the launch can use after the operations."""
    reserve: Sequence[Json]
    """The resources to RESERVE."""
    create: Sequence[Json] = ()
    """The volumes to CREATE."""
    unreserve: Sequence[Json] = ()
    """The resources to UNRESERVE."""


def compute_placement(
    owner: ReservationOwner,
    name: str,
    spec: PodSpec,
    wanted: Reservation,
    pool: AgentPool,
    free: FreeResources,
    offered: ExistingResources,
) -> Placement | Refusal:
    """Return the operations that give the instance `name` the wanted reservation, or a refusal.

    `offered` has the parts of the reservation that the pool (the agent's offers) contains. Missing
    parts are subtracted from `free`, which is a copy of the pool's free resources. On success, the
    copy replaces the pool's free resources. A refusal leaves the pool unchanged.
    """
    # 1. Use the label keys that the agent offers, whatever the record says.
    wanted = pool.with_offered_keys(wanted)
    stacks = stacks_for_offer(owner, name, wanted, pool)

    # Mesos does not merge resources with different labels. So if the offer has parts with both
    # keys, those with the old key are unreserved, count as free, and are reserved again.
    offered_resources = pool.reserved.get(wanted.resource_id, ())
    with_old_key = [part for part in offered_resources if part.new_key != wanted.new_key]
    if with_old_key:
        offered = pool.offered_parts(wanted, without=with_old_key)
        for part in with_old_key:
            free.add(part)
    # 2. Collect the operations for the cpus, memory, gpus and ports, and then for the volumes.
    change = _ReservationChange(owner.service.principal, pool, free, wanted, offered, stacks)
    change.unreserve += [part.raw for part in with_old_key]

    resources = change.adjust_resources()
    if isinstance(resources, Refusal):
        return resources
    volumes_with_messages = change.provide_volumes(spec)
    if isinstance(volumes_with_messages, Refusal):
        return volumes_with_messages
    pool.set_free(free)

    # 3. Build the record to store. Its volumes get the chosen disks, and `seen`, the list of the
    # parts that are certain to exist, is computed anew. `replace` is slow, so it is skipped if
    # nothing changes, as for most new instances.
    reservation = wanted
    volumes = tuple(volume for volume, _ in volumes_with_messages)
    has_changed_volume = any(map(is_not, volumes, wanted.volumes, strict=False))
    if wanted.seen is not None or has_changed_volume:
        reservation = replace(wanted, volumes=volumes, seen=None)
    # A reservation is new if its volumes are not known to exist, and no part of it is offered.
    is_new = not reservation.confirmed and pool.reserved.keys().isdisjoint(stacks)
    if not is_new:
        reservation = _with_certain_parts(reservation, offered)
    return Placement(
        pool_key=pool.key,
        reservation=reservation,
        resources=ReservedResources(
            cpus=resources.get("cpus", {}),
            mem=resources.get("mem", {}),
            gpus=resources.get("gpus"),
            ports=resources.get("ports"),
            volumes=tuple(message for _, message in volumes_with_messages),
        ),
        reserve=change.reserve,
        create=change.create,
        unreserve=change.unreserve,
    )


def _with_certain_parts(reservation: Reservation, offered: ExistingResources) -> Reservation:
    """Return the record with the parts that are certain to exist before the operations run.

    Mesos may drop an operation without notice. If 2 cpus are offered and a third is being reserved,
    only 2 are certain. A later start must not wait for the third, which may never exist.

    The record's field `seen` has the certain parts, or None if the complete reservation is certain.
    `surely_existing` returns them in either case.
    """
    # `confirmed` means that the volumes exist and may hold data. An offer of one proves that.
    confirmed = reservation.confirmed or bool(offered.volumes)
    certain_parts = reservation.surely_existing.intersection(offered)
    is_incomplete = confirmed and certain_parts != reservation.surely_existing
    return replace(reservation, confirmed=confirmed, seen=certain_parts if is_incomplete else None)


@dataclass(slots=True)
class _ReservationChange:
    """A collector of the operations that turn the offered parts into the wanted reservation."""

    principal: str
    """The principal that creates the volumes."""
    pool: AgentPool
    """The offers of the agent."""
    free: FreeResources
    """A copy of the agent's free resources, from which the missing parts are subtracted."""
    wanted: Reservation
    """The reservation that the instance should have."""
    offered: ExistingResources
    """The parts of the reservation that the agent offers."""
    stacks: Mapping[str, list[Json]]
    """The stack for each `resource_id` of the reservation."""
    reserve: list[Json] = field(default_factory=list)
    """The resources to RESERVE."""
    create: list[Json] = field(default_factory=list)
    """The volumes to CREATE."""
    unreserve: list[Json] = field(default_factory=list)
    """The resources to UNRESERVE."""

    def adjust_resources(self) -> dict[str, Json] | Refusal:
        """Reserve the missing cpus, memory, gpus and ports, and unreserve any surplus.

        Return the message for the wanted amount of each resource, by the name of the resource.
        """
        # This runs for each agent that an instance tries, so it calls no helper methods.
        wanted, offered = self.wanted, self.offered
        wanted_amounts = {"cpus": wanted.cpus, "mem": wanted.memory_mb, "gpus": wanted.gpus}
        offered_amounts = {"cpus": offered.cpus, "mem": offered.memory_mb, "gpus": offered.gpus}
        increases = {  # negative for a surplus
            name: round(amount - offered_amounts[name], 3)
            for name, amount in wanted_amounts.items()
        }
        wanted_ports = wanted.host_ports
        missing_ports = wanted_ports - offered.ports
        refusal = self.free.take(
            {name: increase for name, increase in increases.items() if increase > 0},
            missing_ports,
            already_held=[name for name, amount in offered_amounts.items() if amount],
        )
        if refusal is not None:
            return refusal

        parts = self.pool.reserved.get(wanted.resource_id, [])
        offered_messages = {part.name: part.raw for part in parts if part.new_key == wanted.new_key}
        as_reserved = {"reservations": self.stacks[wanted.resource_id]}
        messages: dict[str, Json] = {}

        # The ports.
        if missing_ports:
            self.reserve.append(operations.ports(missing_ports) | as_reserved)
        if surplus_ports := offered.ports - wanted_ports:
            self.unreserve.append(operations.port_portion(offered_messages["ports"], surplus_ports))
        if wanted_ports and "ports" in offered_messages:
            messages["ports"] = operations.port_portion(offered_messages["ports"], wanted_ports)
        elif wanted_ports:
            messages["ports"] = self.reserve[-1]  # all ports were just reserved

        # The cpus, the memory and the gpus.
        for name, amount in wanted_amounts.items():
            increase = increases[name]
            if increase > 0:
                self.reserve.append(operations.scalar(name, increase) | as_reserved)
            elif increase < 0:
                self.unreserve.append(operations.portion(offered_messages[name], -increase))
            if amount and name in offered_messages:
                messages[name] = operations.portion(offered_messages[name], amount)
            elif amount:
                messages[name] = self.reserve[-1]  # the complete amount was just reserved
        return messages

    def provide_volumes(self, spec: PodSpec) -> list[tuple[Volume, Json]] | Refusal:
        """Return the record and the message of each wanted volume, and create the missing ones."""
        spec_by_path = {volume.path: volume for volume in spec.volumes}
        specs_without_disk = [
            spec_by_path.get(volume.path) or volume.spec
            for volume in self.wanted.volumes
            if volume.resource_id not in self.pool.reserved
        ]
        disks = choose_disks(specs_without_disk, self.free)
        if isinstance(disks, Refusal):
            return disks
        new_disks = zip(specs_without_disk, disks, strict=True)  # in the order of the loop below
        result: list[tuple[Volume, Json]] = []
        for volume in self.wanted.volumes:
            if volume.resource_id in self.pool.reserved:
                provided = self._volume_on_reserved_disk(volume)
                if isinstance(provided, Refusal):
                    return provided
            else:
                volume_spec, disk = next(new_disks)
                provided = self._volume_on_new_disk(volume, volume_spec, disk)
            result.append(provided)
        return result

    def _volume_on_new_disk(
        self, volume: Volume, spec: VolumeSpec, disk: Resource | None
    ) -> tuple[Volume, Json]:
        """Reserve space on the disk, and create the volume there. None stands for the root disk."""
        if disk is not None:
            volume = _with_disk(replace(volume, size_mb=spec.size_mb), disk)
        elif volume.source is not None or volume.size_mb != spec.size_mb:
            volume = replace(volume, size_mb=spec.size_mb, source=None, provider_id=None)
        disk_message = reserved_disk_message(volume, self.stacks)
        self.reserve.append(disk_message)
        return volume, self._create_volume(disk_message, volume)

    def _volume_on_reserved_disk(self, volume: Volume) -> tuple[Volume, Json] | Refusal:
        """Return the record and the message of a volume whose reserved disk space is offered.

        If the volume exists, it is used as it is. Reserved space beside it comes from a RESERVE
        that was sent twice, and is unreserved. If only the space exists, the volume is created.
        """
        parts = self.pool.reserved[volume.resource_id]
        existing = [part for part in parts if part.persistence_id == volume.id]
        empty_parts = [part for part in parts if part.persistence_id is None]
        if existing:
            self.unreserve += [part.raw for part in empty_parts]
            return _with_disk(with_offered_size(volume, self.pool), existing[0]), existing[0].raw
        if not empty_parts:
            others = ", ".join(str(part.persistence_id) for part in parts)
            return Refusal("disk", f"volume {others} already uses the path of volume {volume.id}")
        return self._volume_on_empty_space(volume, empty_parts)

    def _volume_on_empty_space(
        self, volume: Volume, empty_parts: Sequence[Resource]
    ) -> tuple[Volume, Json] | Refusal:
        """Create the volume on the disk of the first part, after adjusting the space to its size.

        Parts on other disks are unreserved.
        """
        disk = empty_parts[0]
        volume = _with_disk(volume, disk)
        self.unreserve += [part.raw for part in empty_parts if part.source != disk.source]
        reserved_mb = sum(part.amount for part in empty_parts if part.source == disk.source)
        missing_mb = round(volume.size_mb - reserved_mb, 3)
        if missing_mb > 0:
            # More space is only taken from the root disk, which has no `source`. For another disk,
            # an empty `FreeResources` produces the refusal.
            free = self.free if volume.source is None else FreeResources(self.free.role)
            refusal = free.take({"disk": missing_mb}, already_held=("disk",))
            if refusal is not None:
                return refusal
            addition = replace(volume, size_mb=missing_mb)
            self.reserve.append(reserved_disk_message(addition, self.stacks))
        elif missing_mb < 0:
            self.unreserve.append(operations.portion(disk.raw, -missing_mb))
        return volume, self._create_volume(operations.portion(disk.raw, volume.size_mb), volume)

    def _create_volume(self, disk_message: Json, volume: Volume) -> Json:
        """Add the volume to the CREATE operation, and return the volume's message."""
        message = volume_message(disk_message, volume, self.principal)
        self.create.append(message)
        return message


def stacks_for_offer(
    owner: ReservationOwner, name: str, reservation: Reservation, pool: AgentPool
) -> dict[str, list[Json]]:
    """Return the stack for each `resource_id` of the instance. An offered disk keeps its own stack.

    Mesos adds space to a disk only if the labels are exactly equal, and release 0.1.0 of Holdfast
    gave disks fewer labels.
    """
    stacks = owner.reservation_stacks(name, reservation)
    for volume in reservation.volumes:
        if disk := pool.main_resource(volume.resource_id):
            stacks[volume.resource_id] = disk.raw["reservations"]
    return stacks


def reserved_disk_message(volume: Volume, stacks: Mapping[str, list[Json]]) -> Json:
    """Return the `Resource` message for the reserved disk space of a volume, without the volume."""
    disk = operations.disk(volume.size_mb, volume.source, volume.provider_id)
    return disk | {"reservations": stacks[volume.resource_id]}


def volume_message(disk_message: Json, volume: Volume, principal: str) -> Json:
    """Return the `Resource` message for a persistent volume on its reserved disk space."""
    return operations.volume(
        disk_message, persistence_id=volume.id, container_path=volume.path, principal=principal
    )


def with_offered_size(volume: Volume, pool: AgentPool) -> Volume:
    """Return the volume's record with the size that the agent offers. Mesos may have resized it."""
    for disk in pool.reserved.get(volume.resource_id, ()):
        if disk.persistence_id != volume.id:
            continue
        if disk.amount == volume.size_mb:
            return volume
        return replace(volume, size_mb=_as_int_if_integral(disk.amount))
    return volume


def _with_disk(volume: Volume, disk: Resource) -> Volume:
    """Return the volume's record with the disk that it is on. The root disk needs no entry.

    A volume on a MOUNT disk gets the size of the disk, because it takes the complete disk.
    """
    if disk.source is None:
        return volume
    is_mount_disk = disk.source.kind == "MOUNT"
    return replace(
        volume,
        size_mb=_as_int_if_integral(disk.amount) if is_mount_disk else volume.size_mb,
        source=disk.source.raw,
        provider_id=disk.provider_id,
    )


def _as_int_if_integral(size_mb: float) -> float:
    """Return 100 for 100.0. Return a size with a fraction unchanged."""
    return int(size_mb) if size_mb == int(size_mb) else size_mb
