"""Computes the calls that give the reservations of an instance to Holdfast, or back.

Each call follows from what the agent has now, so a crash between any two calls is harmless.
"""

from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass, replace

from holdfast.core.placement.owner import RESOURCE_ID, Owner
from holdfast.core.records.pods import Pod, Reservation, Seen
from holdfast.core.records.survey import OldAgent, OldInstance, OldTask
from holdfast.mesos import operations
from holdfast.mesos.messages import Json, Resource
from holdfast.mesos.parse import parse_resource


@dataclass(frozen=True, slots=True)
class Holding:
    """What an agent has of an instance: resources with the `old` labels, and with `ours`.

    `original` is what the old scheduler had reserved, and `tasks` are its tasks that use it.
    """

    held: Reservation
    original: Sequence[Resource]
    old: Sequence[Resource]
    ours: Sequence[Resource]
    tasks: Sequence[OldTask]

    def volumes_in(self, resources: Iterable[Resource]) -> set[str]:
        return {each.persistence_id for each in resources if each.persistence_id}

    @property
    def missing(self) -> list[str]:
        """The volumes that the agent has with neither set of labels."""
        there = self.volumes_in((*self.old, *self.ours))
        return [volume.id for volume in self.held.volumes if volume.id not in there]

    @property
    def as_given_back(self) -> Reservation:
        """The reservation without the ports that Holdfast has added."""
        had = ports_of(self.original)
        ports = tuple(port for port in self.held.ports if port.number in had or not port.on_host)
        return replace(self.held, ports=ports)

    @property
    def seen(self) -> Seen:
        """What Holdfast has."""
        cpus, memory, gpus = (amount_of(self.ours, name) for name in ("cpus", "mem", "gpus"))
        volumes = frozenset(self.volumes_in(self.ours))
        return Seen(cpus, memory, gpus, frozenset(ports_of(self.ours)), volumes)


def holding_of(pod: Pod, agent: OldAgent) -> Holding | None:
    """Return None while the master and the agent disagree: a call has yet to reach the agent, and
    is lost if the agent restarts."""
    assert pod.adoption is not None
    assert pod.reservation is not None
    original = [parse_resource(dict(each)) for each in pod.adoption.resources]
    labels, ids = [each.labels for each in original], pod.reservation.resource_ids

    def parts(resources: Sequence[Resource]) -> tuple[list[Resource], list[Resource]]:
        old = [each for each in resources if each.labels in labels]
        return old, [each for each in resources if each.labels.get(RESOURCE_ID) in ids]

    there = parts(agent.resources)
    if list(map(_summary, there)) != list(map(_summary, parts(agent.at_master))):
        return None
    tasks = [task for task in agent.tasks if any(each in labels for each in task.labels)]
    return Holding(pod.reservation, original, *there, tasks)


def reserved_for(instance: OldInstance, agent: OldAgent) -> list[Resource]:
    """Return what the agent has of the instance as its old scheduler describes it."""
    of_volumes = [r.labels for r in agent.resources if r.persistence_id in instance.volumes]
    return [
        each
        for each in agent.resources
        if each.labels.get(RESOURCE_ID) in instance.resource_ids
        or (each.labels and each.labels in of_volumes)
    ]


def is_on(pod: Pod, resources: Iterable[Resource]) -> bool:
    """Return whether any of the resources belongs to the instance, with either set of labels."""
    assert pod.adoption is not None
    assert pod.reservation is not None
    labels = [parse_resource(dict(each)).labels for each in pod.adoption.resources]
    ids = pod.reservation.resource_ids
    return any(each.labels in labels or each.labels.get(RESOURCE_ID) in ids for each in resources)


def _summary(resources: Iterable[Resource]) -> list[tuple[object, ...]]:
    return sorted(
        (r.name, r.persistence_id or "", sorted(r.labels.items()), r.amount, sorted(ports_of([r])))
        for r in resources
    )


def amount_of(resources: Iterable[Resource], name: str) -> float:
    return round(sum(each.amount for each in resources if each.name == name), 3)


def ports_of(resources: Iterable[Resource]) -> set[int]:
    return {n for each in resources for first, last in each.ranges for n in range(first, last + 1)}


def _volumes_first(resources: Iterable[Resource]) -> list[Resource]:
    return sorted(resources, key=lambda each: each.persistence_id is None)


def calls_to_adopt(there: Holding, owner: Owner, name: str) -> Iterator[Json]:
    """Yield a call for each resource that still has old labels, the volumes first.

    A disk without a volume is that of the old executor, and stays until the adoption is finished.
    """
    held = there.held
    marks, ids = owner.reservations(name, held), {v.id: v.resource_id for v in held.volumes}
    for each in _volumes_first(there.old):
        if each.name != "disk" or each.persistence_id in ids:
            new = marks[ids.get(each.persistence_id or "", held.resource_id)][-1]
            yield operations.relabel(held.agent_id, [each.raw], new)


def calls_to_give_back(there: Holding, principal: str | None) -> Iterator[Json]:
    """Yield the calls after which the old scheduler has all that it had, and Holdfast nothing.

    The volumes come first, because Marathon would launch on a volume with any labels. What
    Holdfast has released meanwhile is reserved again. With a `principal`, the master accepts no
    other one.
    """
    agent_id = there.held.agent_id
    spare = {each.persistence_id or each.name: each for each in there.ours}
    amounts, ports = {key: each.amount for key, each in spare.items()}, ports_of(there.ours)
    is_whole = True
    for part in _volumes_first(there.original):
        key, marks = part.persistence_id or part.name, part.raw["reservations"]
        old = marks[-1] | ({"principal": principal} if principal else {})
        same = (each for each in there.old if (each.persistence_id or each.name) == key)
        has = [each for each in same if each.labels == part.labels]
        taken = new = None
        if part.persistence_id:
            taken = spare[key].raw if key in spare else None
        elif part.ranges:
            lacks = ports_of([part]) - ports_of(has)
            kept = lacks & ports
            taken = operations.port_portion(spare[key].raw, kept) if kept else None
            new = operations.port_portion(part.raw, lacks - kept) if lacks - kept else None
        elif (lack := round(part.amount - amount_of(has, part.name), 3)) > 0:
            share = min(lack, amounts.get(key, 0.0))
            amounts[key] = round(amounts.get(key, 0.0) - share, 3)
            taken = operations.portion(spare[key].raw, share) if share else None
            new = operations.portion(part.raw, lack - share) if lack > share else None
        if taken:
            yield operations.relabel(agent_id, [taken], old)
        if new:
            wanted = {**new, "reservations": [*marks[:-1], old]}
            yield operations.operator_call("RESERVE_RESOURCES", agent_id, [wanted])
        is_whole = is_whole and not (taken or new)
    if is_whole:
        yield from calls_to_release(agent_id, there.ours)


def calls_to_release(agent_id: str, resources: Iterable[Resource]) -> Iterator[Json]:
    """Yield the calls that unreserve these resources, except volumes."""
    for each in resources:
        if each.persistence_id is None:
            yield operations.operator_call("UNRESERVE_RESOURCES", agent_id, [each.raw])
