"""Computes the operations that turn an agent's offer into the required reservation."""

from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass, field, replace
from operator import is_not
from typing import Any

from holdfast.core.placement.constraints import Refusal
from holdfast.core.placement.owner import Owner
from holdfast.core.placement.pool import AgentPool, Free, PoolKey
from holdfast.core.records.pods import Reservation, Seen, Volume
from holdfast.mesos import operations
from holdfast.mesos.messages import Resource
from holdfast.mesos.scalars import scalar_text
from holdfast.service.model import PodSpec, VolumeKind, VolumeSpec

Json = dict[str, Any]


@dataclass(frozen=True, slots=True)
class ReservedResources:
    """The reserved resources of a pod instance as messages, ready to be launched on."""

    cpus: Json
    mem: Json
    gpus: Json | None
    ports: Json | None
    volumes: tuple[Json, ...]

    def share(
        self, cpus: float, memory_mb: float, gpus: float = 0.0, ports: Collection[int] = ()
    ) -> list[Json]:
        """Return so much of them, without the volumes; Mesos refuses a resource of nothing."""
        of = ((self.cpus, cpus), (self.mem, memory_mb), (self.gpus, gpus))
        parts = [
            {**resource, "scalar": {"value": round(amount, 3)}}
            for resource, amount in of
            if resource and amount > 0
        ]
        if self.ports and ports:
            parts.append(operations.port_portion(self.ports, ports))
        return parts


@dataclass(frozen=True, slots=True)
class Placement:
    """A pod instance that fits: its reservation, and the messages to get there.

    `unreserve` are the resources to UNRESERVE, `reserve` those to RESERVE and `create` the volumes
    to CREATE, in this order and before the launch. `pool` tells which offers to accept for it.
    """

    pool: PoolKey
    reservation: Reservation
    holding: ReservedResources
    reserve: Sequence[Json]
    create: Sequence[Json] = ()
    unreserve: Sequence[Json] = ()


@dataclass(slots=True)
class _Difference:
    """One reservation of one pod instance, brought from what is `seen` of it to what is wanted.

    `marks` are the reservations of each resource, by `resource_id`.
    """

    principal: str
    pool: AgentPool
    free: Free
    wanted: Reservation
    seen: Seen
    marks: Mapping[str, list[Json]]
    reserve: list[Json] = field(default_factory=list)
    create: list[Json] = field(default_factory=list)
    unreserve: list[Json] = field(default_factory=list)

    def resources(self) -> dict[str, Json] | Refusal:
        """The cpus, memory, gpus and ports as messages: what is missing is reserved, and what is
        too much not any more."""
        wanted, seen = self.wanted, self.seen
        amounts = {
            "cpus": (wanted.cpus, seen.cpus),
            "mem": (wanted.memory_mb, seen.memory_mb),
            "gpus": (wanted.gpus, seen.gpus),
        }
        lacks = {name: round(amount - have, 3) for name, (amount, have) in amounts.items()}
        numbers = wanted.host_ports
        refusal = self.free.take(
            {name: lack for name, lack in lacks.items() if lack > 0},
            numbers - seen.ports,
            more=[name for name, (_, have) in amounts.items() if have],
        )
        if refusal is not None:
            return refusal
        there = self.pool.reserved.get(wanted.resource_id, [])
        offered = {r.name: r.raw for r in there if r.new_key == wanted.new_key}
        ours = {"reservations": self.marks[wanted.resource_id]}
        found: dict[str, Json] = {}
        if numbers - seen.ports:
            self.reserve.append(operations.ports(numbers - seen.ports) | ours)
        if seen.ports - numbers:
            extra = operations.port_portion(offered["ports"], seen.ports - numbers)
            self.unreserve.append(extra)
        if numbers and "ports" in offered:
            found["ports"] = operations.port_portion(offered["ports"], numbers)
        elif numbers:
            found["ports"] = self.reserve[-1]
        for name, (amount, _) in amounts.items():
            lack = lacks[name]
            if lack > 0:
                self.reserve.append(operations.scalar(name, lack) | ours)
            elif lack < 0:
                self.unreserve.append(operations.portion(offered[name], -lack))
            if amount:
                all_new = name not in offered
                found[name] = (
                    self.reserve[-1] if all_new else operations.portion(offered[name], amount)
                )
        return found

    def volumes(self, spec: PodSpec) -> list[tuple[Volume, Json]] | Refusal:
        """Every volume with its message; those on offer as they are, the others created."""
        needs = {volume.path: volume for volume in spec.volumes}
        lacking = [
            needs.get(volume.path) or volume.spec
            for volume in self.wanted.volumes
            if volume.resource_id not in self.pool.reserved
        ]
        disks = choose_disks(lacking, self.free)
        if isinstance(disks, Refusal):
            return disks
        chosen = iter(zip(lacking, disks, strict=True))
        found: list[tuple[Volume, Json]] = []
        for volume in self.wanted.volumes:
            if volume.resource_id in self.pool.reserved:
                made = self.reserved_volume(volume)
                if isinstance(made, Refusal):
                    return made
                found.append(made)
            else:
                found.append(self.new_volume(volume, *next(chosen)))
        return found

    def new_volume(
        self, volume: Volume, need: VolumeSpec, disk: Resource | None
    ) -> tuple[Volume, Json]:
        if disk is not None:
            volume = _on(replace(volume, size_mb=need.size_mb), disk)
        elif volume.source is not None or volume.size_mb != need.size_mb:
            volume = replace(volume, size_mb=need.size_mb, source=None, provider_id=None)
        reserved = reserved_disk(volume, self.marks)
        self.reserve.append(reserved)
        return volume, self.created(reserved, volume)

    def reserved_volume(self, volume: Volume) -> tuple[Volume, Json] | Refusal:
        """Return the volume on the disk reserved for it: as it is, or made there now.

        A disk beside it is left of an attempt that was made twice, and given back.
        """
        offered = self.pool.reserved[volume.resource_id]
        there = [r for r in offered if r.persistence_id == volume.id]
        bare = [r for r in offered if r.persistence_id is None]
        if there:
            self.unreserve += [r.raw for r in bare]
            return _on(sized(volume, self.pool), there[0]), there[0].raw
        if not bare:
            others = ", ".join(str(r.persistence_id) for r in offered)
            return Refusal("disk", f"volume {others} already uses the path of volume {volume.id}")
        disk = bare[0]
        volume = _on(volume, disk)
        self.unreserve += [r.raw for r in bare if r.source != disk.source]
        have = sum(r.amount for r in bare if r.source == disk.source)
        lack = round(volume.size_mb - have, 3)
        if lack > 0:
            # A disk of its own does not grow.
            free = self.free if volume.source is None else Free(self.free.role)
            refusal = free.take({"disk": lack}, more=("disk",))
            if refusal is not None:
                return refusal
            more = replace(volume, size_mb=lack)
            self.reserve.append(reserved_disk(more, self.marks))
        elif lack < 0:
            self.unreserve.append(operations.portion(disk.raw, -lack))
        return volume, self.created(operations.portion(disk.raw, volume.size_mb), volume)

    def created(self, disk: Json, volume: Volume) -> Json:
        message = made_on(disk, volume, self.principal)
        self.create.append(message)
        return message


def marks_on_offer(
    owner: Owner, name: str, held: Reservation, pool: AgentPool
) -> dict[str, list[Json]]:
    """Return the reservations of an instance by `resource_id`; those of its disks as offered.

    Mesos adds to a disk only what has exactly its labels, and release 0.1.0 gave disks fewer.
    """
    marks = owner.reservations(name, held)
    for volume in held.volumes:
        if disk := pool.leading(volume.resource_id):
            marks[volume.resource_id] = disk.raw["reservations"]
    return marks


def reserved_disk(volume: Volume, marks: Mapping[str, list[Json]]) -> Json:
    """Return the reserved disk under a volume of a pod instance; `marks` are its reservations."""
    disk = operations.disk(volume.size_mb, volume.source, volume.provider_id)
    return disk | {"reservations": marks[volume.resource_id]}


def made_on(disk: Json, volume: Volume, principal: str) -> Json:
    """Return the volume on its reserved disk."""
    return operations.volume(
        disk, persistence_id=volume.id, container_path=volume.path, principal=principal
    )


def sized(volume: Volume, pool: AgentPool) -> Volume:
    """Return the volume in the size that the agent offers it; it may have grown."""
    offered = pool.reserved.get(volume.resource_id, ())
    size = next((disk.amount for disk in offered if disk.persistence_id == volume.id), None)
    if size is None or size == volume.size_mb:
        return volume
    return replace(volume, size_mb=int(size) if size == int(size) else size)


def _on(volume: Volume, disk: Resource) -> Volume:
    """Return the volume with what the offer tells of its disk; a whole disk has the size it has."""
    if disk.source is None:
        return volume
    whole = disk.source.kind == "MOUNT"
    size = int(disk.amount) if disk.amount == int(disk.amount) else disk.amount
    return replace(
        volume,
        size_mb=size if whole else volume.size_mb,
        source=disk.source.raw,
        provider_id=disk.provider_id,
    )


def placement(
    owner: Owner,
    name: str,
    spec: PodSpec,
    wanted: Reservation,
    pool: AgentPool,
    free: Free,
    seen: Seen,
) -> Placement | Refusal:
    """Return the way to `wanted`, of which the agent offers what is `seen`.

    What is missing is taken from `free`, a copy of what the pool has; a refusal leaves the pool as
    it was.
    """
    wanted = pool.with_offered_keys(wanted)
    marks = marks_on_offer(owner, name, wanted, pool)
    # Mesos does not add up what has different labels, so parts with the old key are reserved anew.
    strays = [r for r in pool.reserved.get(wanted.resource_id, ()) if r.new_key != wanted.new_key]
    if strays:
        seen = pool.seen(wanted, without=strays)
        for stray in strays:
            free.add(stray)
    difference = _Difference(owner.service.principal, pool, free, wanted, seen, marks)
    difference.unreserve += [stray.raw for stray in strays]
    resources = difference.resources()
    if isinstance(resources, Refusal):
        return resources
    volumes = difference.volumes(spec)
    if isinstance(volumes, Refusal):
        return volumes
    pool.leave(free)
    held, on_disks = wanted, tuple(volume for volume, _ in volumes)
    if held.seen is not None or any(map(is_not, on_disks, held.volumes)):
        held = replace(held, volumes=on_disks, seen=None)
    is_new = not held.confirmed and pool.reserved.keys().isdisjoint(marks)
    return Placement(
        pool=pool.key,
        reservation=held if is_new else _recorded(held, seen),
        holding=ReservedResources(
            cpus=resources.get("cpus", {}),
            mem=resources.get("mem", {}),
            gpus=resources.get("gpus"),
            ports=resources.get("ports"),
            volumes=tuple(message for _, message in volumes),
        ),
        reserve=difference.reserve,
        create=difference.create,
        unreserve=difference.unreserve,
    )


def _recorded(held: Reservation, seen: Seen) -> Reservation:
    """Return the reservation with what is known of it before its operations are carried out."""
    # A volume that is already there may hold data from now on, whoever made it.
    confirmed = held.confirmed or bool(seen.volumes)
    known = held.certain.shared_with(seen)
    changing = confirmed and known != held.certain
    return replace(held, confirmed=confirmed, seen=known if changing else None)


def choose_disks(volumes: Sequence[VolumeSpec], free: Free) -> list[Resource | None] | Refusal:
    """A disk for each volume, taken from `free`; None is the root disk.

    A MOUNT volume takes a whole disk, the smallest that is large enough; a PATH volume goes to the
    disk with the most left. A disk with a profile is only for those who ask for that profile.
    """
    needed = sum(volume.size_mb for volume in volumes if volume.kind is VolumeKind.ROOT)
    if (short := free.take({"disk": needed})) is not None:
        return short
    found: list[Resource | None] = [None] * len(volumes)
    if all(volume.kind is VolumeKind.ROOT for volume in volumes):
        return found
    whole = [place for place, v in enumerate(volumes) if v.kind is VolumeKind.MOUNT]
    disks = _matched([volumes[place] for place in whole], _of_kind(VolumeKind.MOUNT, free))
    if isinstance(disks, VolumeSpec):
        return _none_fits(disks, free)
    for place, disk in zip(whole, disks, strict=True):
        found[place] = disk
        free.take_disk(disk, disk.amount)
    shares = [place for place, v in enumerate(volumes) if v.kind is VolumeKind.PATH]
    for place in sorted(shares, key=lambda place: -volumes[place].size_mb):
        volume = volumes[place]
        fitting = [disk for disk in _of_kind(VolumeKind.PATH, free) if _fits(volume, disk)]
        if not fitting:
            return _none_fits(volume, free)
        disk = max(fitting, key=lambda disk: disk.amount)
        found[place] = disk
        free.take_disk(disk, volume.size_mb)
    return found


def _of_kind(kind: VolumeKind, free: Free) -> list[Resource]:
    return [disk for disk in free.disks if disk.source and disk.source.kind == kind.value]


def _fits(volume: VolumeSpec, disk: Resource) -> bool:
    assert disk.source is not None
    profile = disk.source.profile
    suits = profile in volume.profiles if volume.profiles else profile is None
    return suits and disk.amount >= volume.size_mb


def _matched(
    volumes: Sequence[VolumeSpec], disks: Sequence[Resource]
) -> list[Resource] | VolumeSpec:
    """A disk of its own for each volume, or a volume for which there is none.

    A matching by augmenting paths (Kuhn): whoever comes later may move others to a larger disk.
    """
    by_size = sorted(range(len(disks)), key=lambda number: disks[number].amount)
    user: dict[int, int] = {}

    def give(volume: int, tried: set[int]) -> bool:
        for disk in by_size:
            if disk not in tried and _fits(volumes[volume], disks[disk]):
                tried.add(disk)
                if disk not in user or give(user[disk], tried):
                    user[disk] = volume
                    return True
        return False

    for volume in range(len(volumes)):
        if not give(volume, set()):
            return volumes[volume]
    disk_of = {volume: disk for disk, volume in user.items()}
    return [disks[disk_of[volume]] for volume in range(len(volumes))]


def _none_fits(volume: VolumeSpec, free: Free) -> Refusal:
    offered = [
        f"{scalar_text(disk.amount)} at {disk.source.root or disk.source.id or 'an unnamed root'}"
        + (f" (profile {disk.source.profile})" if disk.source.profile else "")
        for disk in _of_kind(volume.kind, free)
        if disk.source
    ]
    profile = f" of profile {' or '.join(volume.profiles)}" if volume.profiles else ""
    what = "a disk" if volume.kind is VolumeKind.MOUNT else "a share of a disk"
    return Refusal(
        "disk",
        f"volume {volume.path} needs {what} of type {volume.kind}{profile} with {volume.size_mb},"
        f" the agent offers {', '.join(offered) or 'none'}",
    )
