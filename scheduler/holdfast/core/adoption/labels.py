"""Computes the operator API calls that hand an instance's reservations to Holdfast, or back.

In an adoption, Holdfast takes over an instance of an *old scheduler* (dcos-commons or Marathon) in
place. Each scheduler knows its reservations by their labels, so a handover only changes labels.
Mesos 1.10 does that with a RESERVE_RESOURCES call that has a `source`, and keeps the volume's data.

The calls are computed from what the agent has at present, never from what was sent before. So a
crash between any two calls is harmless: the next scheduler computes the remaining calls.
"""

from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass, replace
from typing import NamedTuple

from holdfast.core.placement.owner import RESOURCE_ID, ReservationOwner
from holdfast.core.records.pods import Pod
from holdfast.core.records.reservations import ExistingResources, Reservation
from holdfast.core.records.survey import OldAgent, OldInstance, OldTask
from holdfast.mesos import operations
from holdfast.mesos.messages import Json, Resource
from holdfast.mesos.parse import parse_resource


@dataclass(frozen=True, slots=True)
class Holding:
    """The resources that an agent has for one instance of an adoption, divided by their labels."""

    reservation: Reservation
    """Holdfast's record of the instance's reservation."""
    original: Sequence[Resource]
    """What the old scheduler had reserved when the adoption began."""
    with_old_labels: Sequence[Resource]
    """The resources that have the old scheduler's labels at present."""
    with_our_labels: Sequence[Resource]
    """The resources that have Holdfast's labels at present."""
    old_tasks: Sequence[OldTask]
    """The old scheduler's live tasks that use the instance's resources."""

    @property
    def missing_volumes(self) -> list[str]:
        """The ids of the recorded volumes that the agent has with neither set of labels."""
        present = volume_ids_of((*self.with_old_labels, *self.with_our_labels))
        return [volume.id for volume in self.reservation.volumes if volume.id not in present]

    @property
    def reservation_as_given_back(self) -> Reservation:
        """The recorded reservation without the host ports that Holdfast has added to it."""
        original_ports = ports_of(self.original)
        ports = tuple(
            port
            for port in self.reservation.ports
            if port.number in original_ports or not port.on_host
        )
        return replace(self.reservation, ports=ports)

    @property
    def our_amounts(self) -> ExistingResources:
        """The CPUs, memory, GPUs, ports and volumes that have Holdfast's labels."""
        ours = self.with_our_labels
        return ExistingResources(
            amount_of(ours, "cpus"),
            amount_of(ours, "mem"),
            amount_of(ours, "gpus"),
            frozenset(ports_of(ours)),
            frozenset(volume_ids_of(ours)),
        )


def holding_of(pod: Pod, agent: OldAgent) -> Holding | None:
    """Return what the agent has for the instance, or None while it disagrees with the master.

    The master applies a call before the agent does. If the agent restarts before the call reaches
    it, the change is lost. So only labels on which both agree count.
    """
    assert pod.reservation is not None
    original = _original_resources(pod)
    old_labels = [resource.labels for resource in original]
    our_ids = pod.reservation.resource_ids

    def old_part(resources: Sequence[Resource]) -> list[Resource]:
        return [resource for resource in resources if resource.labels in old_labels]

    def our_part(resources: Sequence[Resource]) -> list[Resource]:
        return [resource for resource in resources if resource.labels.get(RESOURCE_ID) in our_ids]

    for part in (old_part, our_part):
        if _comparable(part(agent.resources)) != _comparable(part(agent.at_master)):
            return None
    tasks = [task for task in agent.tasks if any(labels in old_labels for labels in task.labels)]
    return Holding(
        pod.reservation, original, old_part(agent.resources), our_part(agent.resources), tasks
    )


def reserved_for(instance: OldInstance, agent: OldAgent) -> list[Resource]:
    """Return the agent's resources that belong to an instance, as its old scheduler describes it.

    dcos-commons gives each resource an id in a label. Marathon gives all resources of an instance
    the same labels as its volumes.
    """
    volume_labels = [
        resource.labels
        for resource in agent.resources
        if resource.persistence_id in instance.volumes
    ]
    return [
        resource
        for resource in agent.resources
        if resource.labels.get(RESOURCE_ID) in instance.resource_ids
        or (resource.labels and resource.labels in volume_labels)
    ]


def has_resources_among(pod: Pod, resources: Iterable[Resource]) -> bool:
    """Return whether any of the resources belongs to the instance, with either set of labels."""
    assert pod.reservation is not None
    old_labels = [resource.labels for resource in _original_resources(pod)]
    our_ids = pod.reservation.resource_ids
    return any(
        resource.labels in old_labels or resource.labels.get(RESOURCE_ID) in our_ids
        for resource in resources
    )


def _original_resources(pod: Pod) -> list[Resource]:
    """Return what the old scheduler had reserved for the instance, from the instance's record."""
    assert pod.adoption is not None
    return [parse_resource(dict(message)) for message in pod.adoption.resources]


def _comparable(resources: Iterable[Resource]) -> list[tuple[object, ...]]:
    """Return a value that is equal for equal resources, whatever their order."""
    return sorted(
        (
            resource.name,
            resource.persistence_id or "",
            sorted(resource.labels.items()),
            resource.amount,
            sorted(ports_of([resource])),
        )
        for resource in resources
    )


def amount_of(resources: Iterable[Resource], name: str) -> float:
    """Return the sum of the scalar resources of that name, to Mesos' three decimals."""
    return round(sum(resource.amount for resource in resources if resource.name == name), 3)


def ports_of(resources: Iterable[Resource]) -> set[int]:
    """Return every number in the ranges of the resources."""
    ports: set[int] = set()
    for resource in resources:
        for first, last in resource.ranges:
            ports.update(range(first, last + 1))
    return ports


def volume_ids_of(resources: Iterable[Resource]) -> set[str]:
    """Return the ids of the persistent volumes among the resources."""
    return {resource.persistence_id for resource in resources if resource.persistence_id}


def _volumes_first(resources: Iterable[Resource]) -> list[Resource]:
    return sorted(resources, key=lambda resource: resource.persistence_id is None)


def calls_to_adopt(holding: Holding, owner: ReservationOwner, name: str) -> Iterator[Json]:
    """Yield a call for each resource of the instance `name` that still has the old labels.

    The volumes come first. Disk without a volume belongs to the old executor. Holdfast does not
    need that disk, and leaves it alone until the adoption is finished.
    """
    reservation = holding.reservation
    our_reservation_infos = owner.reservation_stacks(name, reservation)
    resource_id_of_volume = {volume.id: volume.resource_id for volume in reservation.volumes}
    for resource in _volumes_first(holding.with_old_labels):
        if resource.name == "disk" and resource.persistence_id not in resource_id_of_volume:
            continue
        # Each volume has a resource id of its own. All other resources share one.
        resource_id = resource_id_of_volume.get(
            resource.persistence_id or "", reservation.resource_id
        )
        innermost = our_reservation_infos[resource_id][-1]
        yield operations.relabel(reservation.agent_id, [resource.raw], innermost)


def calls_to_give_back(holding: Holding, principal: str | None) -> Iterator[Json]:
    """Yield the next calls towards the state in which the old scheduler has all that it had.

    The volumes come first, because Marathon would launch on a volume with any labels. If Holdfast
    has released a resource meanwhile, it is reserved again. Only when the old scheduler lacks
    nothing do the calls unreserve what Holdfast has added. No calls means that all is given back.

    If this scheduler logs in as `principal`, the reservations must name that principal, because
    the master accepts no other.
    """
    agent_id = holding.reservation.agent_id
    ours = _OurResources(holding.with_our_labels)
    lacks_nothing = True
    for original in _volumes_first(holding.original):
        *outer_infos, old_info = original.raw["reservations"]
        if principal:
            old_info = old_info | {"principal": principal}
        returned = [
            resource
            for resource in holding.with_old_labels
            if _key(resource) == _key(original) and resource.labels == original.labels
        ]
        to_relabel, to_reserve = ours.take_for(original, returned)
        if to_relabel:
            yield operations.relabel(agent_id, [to_relabel], old_info)
        if to_reserve:
            resource = {**to_reserve, "reservations": [*outer_infos, old_info]}
            yield operations.operator_call("RESERVE_RESOURCES", agent_id, [resource])
        if to_relabel or to_reserve:
            lacks_nothing = False
    if lacks_nothing:
        yield from calls_to_release(agent_id, holding.with_our_labels)


def _key(resource: Resource) -> str:
    """Return what identifies a resource within one instance: a volume's id, otherwise its name."""
    return resource.persistence_id or resource.name


class _Refill(NamedTuple):
    """Where the missing part of one of the old scheduler's resources comes from."""

    to_relabel: Json | None = None
    """The part that Holdfast has."""
    to_reserve: Json | None = None
    """The part that must be reserved from the agent's free resources."""


class _OurResources:
    """Holdfast's resources of one instance, from which the old scheduler's are refilled."""

    def __init__(self, resources: Sequence[Resource]) -> None:
        self._by_key = {_key(resource): resource for resource in resources}
        self._ports = ports_of(resources)
        self._remaining = {key: resource.amount for key, resource in self._by_key.items()}
        """The amounts that are not given away yet. dcos-commons reserves CPUs in several parts."""

    def take_for(self, original: Resource, returned: Sequence[Resource]) -> _Refill:
        """Return how to complete `original`, of which the old scheduler has `returned` already."""
        if original.persistence_id:
            volume = self._by_key.get(original.persistence_id)
            return _Refill(to_relabel=volume.raw if volume is not None else None)
        if original.ranges:
            return self._take_ports(original, returned)
        return self._take_scalar(original, returned)

    def _take_ports(self, original: Resource, returned: Sequence[Resource]) -> _Refill:
        missing = ports_of([original]) - ports_of(returned)
        from_us, from_agent = missing & self._ports, missing - self._ports
        to_relabel = to_reserve = None
        if from_us:
            to_relabel = operations.port_portion(self._by_key[original.name].raw, from_us)
        if from_agent:
            to_reserve = operations.port_portion(original.raw, from_agent)
        return _Refill(to_relabel, to_reserve)

    def _take_scalar(self, original: Resource, returned: Sequence[Resource]) -> _Refill:
        name = original.name
        missing = round(original.amount - amount_of(returned, name), 3)
        if missing <= 0:
            return _Refill()
        available = self._remaining.get(name, 0.0)
        from_us = min(missing, available)
        self._remaining[name] = round(available - from_us, 3)
        to_relabel = to_reserve = None
        if from_us:
            to_relabel = operations.portion(self._by_key[name].raw, from_us)
        if missing > from_us:
            to_reserve = operations.portion(original.raw, missing - from_us)
        return _Refill(to_relabel, to_reserve)


def calls_to_release(agent_id: str, resources: Iterable[Resource]) -> Iterator[Json]:
    """Yield the calls that unreserve these resources. Volumes are never released."""
    for resource in resources:
        if resource.persistence_id is None:
            yield operations.operator_call("UNRESERVE_RESOURCES", agent_id, [resource.raw])
