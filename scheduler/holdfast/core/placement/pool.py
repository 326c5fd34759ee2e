"""Combines the offers of one agent to one role into a *pool*, and tracks what is still free.

Mesos can send several offers for one agent, and one ACCEPT can use them together. Several pod
instances may be placed on the same offers, so each placement subtracts what it takes from the pool.
A placement works on a copy of the free resources, and stores the copy only if it succeeds.

Holdfast labels its reservations with a `resource_id`, and the pool sorts reserved resources by that
id. The label has a *new key*, or an old key if a release before 0.17.0 wrote it.
"""

from collections.abc import Collection, Iterable, Mapping, Sequence
from dataclasses import replace
from math import inf
from typing import NamedTuple, TypeVar

from holdfast.core.placement.constraints import Refusal
from holdfast.core.placement.owner import RESOURCE_ID
from holdfast.core.records.reservations import ExistingResources, Reservation, Volume
from holdfast.mesos.messages import Offer, Resource
from holdfast.mesos.scalars import scalar_text
from holdfast.service.model import ANY_ROLE

SCALAR_RESOURCES = ("cpus", "mem", "gpus", "disk")
"""The names of the scalar resources that pods use. `disk` is the agent's root disk."""

LabelledRecord = TypeVar("LabelledRecord", Reservation, Volume)
"""A record of reserved resources that have their own `resource_id` label."""


class FreeResources:
    """The resources of one agent that a pod can still reserve. The object is mutable."""

    def __init__(self, role: str = ANY_ROLE) -> None:
        self.role = role
        """`*` for unreserved resources, or else the role of their static reservation."""
        self.amounts = dict.fromkeys(SCALAR_RESOURCES, 0.0)
        """The free amount of each scalar resource, by its name."""
        self.ports: list[tuple[int, int]] = []
        """The ranges of free ports, each with its first and its last port."""
        self.disks: list[Resource] = []
        """The disks other than the root disk. The `amount` of each is its free space."""

    def copy(self) -> FreeResources:
        other = FreeResources(self.role)
        other.amounts = self.amounts.copy()
        other.ports = self.ports.copy()
        other.disks = self.disks.copy()
        return other

    def add(self, resource: Resource) -> None:
        """Add an offered resource. Ignore it if pods cannot use it, as with a shared disk."""
        if resource.name == "ports":
            self.ports.extend(resource.ranges)
        elif resource.name != "disk" or resource.is_root_disk:
            if resource.name in self.amounts:
                self.amounts[resource.name] += resource.amount
        elif resource.source is not None and not resource.is_shared:
            self.disks.append(resource)

    def take(
        self,
        amounts: Mapping[str, float],
        ports: Iterable[int] = (),
        already_held: Collection[str] = (),
    ) -> Refusal | None:
        """Subtract the ports and the amounts, or return a refusal for the first that is short.

        A refusal does not undo the earlier subtractions. `already_held` only changes the message:
        for the resources that it names, the message is "needs 2 more" instead of "needs 2".
        """
        for port in sorted(ports):
            if not self.has_port(port):
                return Refusal("ports", f"port {port} is not offered")
            self._take_port(port)
        for name, amount in amounts.items():
            available = self.amounts[name]
            if amount > available:
                needs = f"needs {scalar_text(amount)}{' more' if name in already_held else ''}"
                offers = "none" if name == "gpus" and not available else scalar_text(available)
                pre_reserved = f" reserved for {self.role}" if self.role != ANY_ROLE else ""
                return Refusal(name, f"{needs}, the agent offers {offers}{pre_reserved}")
            self.amounts[name] = round(available - amount, 3)  # Mesos keeps three decimals
        return None

    def add_as_unreserved(self, parts: ExistingResources) -> None:
        """Add the cpus, memory, gpus and ports of a reservation, as if they were unreserved.

        The disk space of the volumes is not added.
        """
        self.ports += [(port, port) for port in parts.ports]
        for name, amount in (("cpus", parts.cpus), ("mem", parts.memory_mb), ("gpus", parts.gpus)):
            self.amounts[name] = round(self.amounts[name] + amount, 3)

    def take_disk(self, disk: Resource, amount: float) -> None:
        """Subtract `amount` MB from one of `disks`. Remove the disk if no space remains."""
        position = self.disks.index(disk)
        remaining = round(disk.amount - amount, 3)
        if remaining > 0:
            self.disks[position] = replace(disk, amount=remaining)
        else:
            del self.disks[position]

    def has_port(self, port: int) -> bool:
        return any(begin <= port <= end for begin, end in self.ports)

    def _take_port(self, port: int) -> None:
        """Remove the port, which splits its range into the parts before and after it."""
        remaining: list[tuple[int, int]] = []
        for begin, end in self.ports:
            if not begin <= port <= end:
                remaining.append((begin, end))
                continue
            if begin < port:
                remaining.append((begin, port - 1))
            if port < end:
                remaining.append((port + 1, end))
        self.ports = remaining


class PoolKey(NamedTuple):
    """The identity of a pool. One ACCEPT can only use offers of one agent to one role."""

    agent_id: str
    """The agent that makes the offers."""
    role: str
    """The role to which the offers are allocated."""


class AgentPool:
    """The combined offers of one agent to one role. It is mutable, and lives for one evaluation."""

    def __init__(self, offers: Sequence[Offer]) -> None:
        first = offers[0]
        self.key = PoolKey(first.agent_id, first.role)

        # These properties of the agent are equal in all its offers.
        self.agent_id = first.agent_id
        self.hostname = first.hostname
        self.ip = first.ip
        self.agent_url = first.agent_url
        self.unavailability = first.unavailability
        self.region = first.region
        self.zone = first.zone
        self.attributes: Mapping[str, tuple[str, ...]] = first.attributes

        self.role = first.role
        """The role to which the offers are allocated."""
        self.offer_ids = tuple(offer.id for offer in offers)
        """The offers that an ACCEPT or a DECLINE of this pool must name."""
        self.has_gpus = False
        """Whether the offers contain gpus, free or reserved."""
        self.made_after = inf
        """When the oldest offer arrived, or infinity if that is not tracked. Offers can wait before
        they are used, so a resource that they lack is only known to be missing at this time."""
        self.reserved: dict[str, list[Resource]] = {}
        """The resources that are reserved for the role, by `resource_id`, or by "" without one."""
        self._free_by_role: dict[str, FreeResources] = {}
        """The free resources, by the role of their static reservation, or by `*` without one."""
        for offer in offers:
            for resource in offer.resources:
                self._add(resource)

    def _add(self, resource: Resource) -> None:
        self.has_gpus |= resource.name == "gpus"
        if resource.role == self.role:
            resource_id = resource.labels.get(RESOURCE_ID, "")
            self.reserved.setdefault(resource_id, []).append(resource)
        elif resource.role is None or resource.is_static:
            role = resource.role or ANY_ROLE
            if role not in self._free_by_role:
                self._free_by_role[role] = FreeResources(role)
            self._free_by_role[role].add(resource)
        # Any other resource is reserved dynamically for a parent role, by another framework.

    def copy_of_free(self, pre_reserved_role: str = ANY_ROLE) -> FreeResources:
        """Return a copy of the unreserved resources, or of those statically reserved for a role."""
        free = self._free_by_role.get(pre_reserved_role)
        return FreeResources(pre_reserved_role) if free is None else free.copy()

    def set_free(self, free: FreeResources) -> None:
        """Replace the free resources with a copy from which a placement has taken its part."""
        self._free_by_role[free.role] = free

    def main_resource(self, resource_id: str) -> Resource | None:
        """Return the offered resource whose labels count for this id. None if none has the id.

        Resources with one id can have different labels, for example some with the old key and some
        with the new key. A persistent volume is preferred, and then a resource with the new key.
        """
        parts = self.reserved.get(resource_id, ())
        return max(parts, key=lambda part: (bool(part.persistence_id), part.new_key), default=None)

    def with_offered_keys(self, reservation: Reservation) -> Reservation:
        """Return the record, with `new_key` of it and of its volumes as the offer shows them.

        `new_key` says whether the id label has the new key. The record may be wrong about that,
        because Mesos may or may not have applied a call that changes the key.
        """
        volumes = tuple(map(self._with_offered_key, reservation.volumes))
        reservation = self._with_offered_key(reservation)
        if volumes == reservation.volumes:
            return reservation
        return replace(reservation, volumes=volumes)

    def _with_offered_key(self, record: LabelledRecord) -> LabelledRecord:
        offered = self.main_resource(record.resource_id)
        if offered is None or offered.new_key == record.new_key:
            return record
        return replace(record, new_key=offered.new_key)

    def offered_parts(
        self, reservation: Reservation, without: Collection[Resource] = ()
    ) -> ExistingResources:
        """Return the amounts, ports and volume ids of the reservation that the pool contains.

        The cpus, memory, gpus and ports in `without` do not count.
        """
        amounts = {"cpus": 0.0, "mem": 0.0, "gpus": 0.0}
        ports: set[int] = set()
        for resource in self.reserved.get(reservation.resource_id, ()):
            if resource in without:
                continue
            if resource.name in amounts:
                amounts[resource.name] += resource.amount
            for begin, end in resource.ranges:
                ports.update(range(begin, end + 1))
        volume_ids = []
        for volume in reservation.volumes:
            for disk in self.reserved.get(volume.resource_id, ()):
                if disk.persistence_id == volume.id:
                    volume_ids.append(volume.id)
        return ExistingResources(
            cpus=round(amounts["cpus"], 3),
            memory_mb=round(amounts["mem"], 3),
            gpus=round(amounts["gpus"], 3),
            ports=frozenset(ports),
            volumes=frozenset(volume_ids),
        )


def group_into_pools(offers: Iterable[Offer]) -> dict[PoolKey, AgentPool]:
    """Return one pool for each agent and role, in the order of their first offers."""
    offers_by_key: dict[PoolKey, list[Offer]] = {}
    for offer in offers:
        offers_by_key.setdefault(PoolKey(offer.agent_id, offer.role), []).append(offer)
    return {key: AgentPool(offers_of_key) for key, offers_of_key in offers_by_key.items()}
