"""Groups the reserved resources of a pod instance into reservations.

A volume names its reservation in a label. Those that release 0.1.0 made do not: they are `loose`
until something else shows where they belong.
"""

import hashlib
from collections import Counter, defaultdict
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass, replace

from holdfast.core.placement.owner import FRAMEWORK_ID_LABEL, RESERVATION_LABEL, RESOURCE_ID
from holdfast.core.records.half_restored import REPLACES_LABEL, RESTORE_LABEL
from holdfast.core.records.moves import RECEIVER
from holdfast.mesos.messages import Resource, TaskState
from holdfast.rebuild.cluster import SeenAgent, SeenTask
from holdfast.rebuild.instances import Instance


@dataclass(frozen=True, slots=True)
class Holding:
    """What one reservation of a pod instance has on an agent; or one `loose` volume."""

    id: str
    agent: SeenAgent
    resources: tuple[Resource, ...]
    loose: bool = False

    @property
    def is_whole(self) -> bool:
        """Whether it has more than volumes, which alone are what an instance has left behind."""
        return any(resource.name != "disk" for resource in self.resources)

    @property
    def framework_id(self) -> str:
        return self.resources[0].labels[FRAMEWORK_ID_LABEL]

    @property
    def volumes(self) -> dict[str, str]:
        """The path of each volume, by its id."""
        return {
            r.persistence_id: r.container_path or "" for r in self.resources if r.persistence_id
        }

    @property
    def paths(self) -> frozenset[str]:
        return frozenset(self.volumes.values())

    @property
    def names(self) -> frozenset[str]:
        """The ids by which an operator can name it."""
        return frozenset({self.id, *self.volumes})

    @property
    def made_for(self) -> str:
        """The backup that its volumes were created for, as JSON; "" if they began empty."""
        return max(resource.labels.get(RESTORE_LABEL, "") for resource in self.resources)

    @property
    def replaces(self) -> list[str]:
        """Volumes with the data from before that restore."""
        ids = max(resource.labels.get(REPLACES_LABEL, "") for resource in self.resources)
        return ids.split(",") if ids else []

    @property
    def option(self) -> str:
        """The option that makes its instance continue with it."""
        return f"--rebuild-use {min(self.volumes, default=self.id)}"

    def is_beside(self, other: Holding) -> bool:
        """Return whether both can be parts of one reservation."""
        return (self.agent.id, self.framework_id) == (other.agent.id, other.framework_id)

    def has_run(self, task: SeenTask) -> bool:
        """Return whether the task was launched on it, and not on another host that has its id."""
        if task.labels.get("offer_hostname", self.agent.hostname) != self.agent.hostname:
            return False
        if task.reservations:
            return self.id in task.reservations
        return self.is_whole and task.agent_id == self.agent.id

    def with_volumes(self, others: Iterable[Holding]) -> Holding:
        """Return the reservation with these loose volumes as parts of it."""
        more = tuple(resource for other in others for resource in other.resources)
        return replace(self, resources=(*self.resources, *more), loose=False)


def holdings_of(instance: Instance) -> list[Holding]:
    """Return the reservations of the instance as the labels tell them, and its loose volumes.

    A reserved disk without a volume has no data, and is left out: the scheduler quarantines it.
    """
    grouped: dict[tuple[str, str], list[Resource]] = defaultdict(list)
    agents = {agent.id: agent for agent, _ in instance.reserved}
    loose = []
    for agent, resource in instance.reserved:
        labels = resource.labels
        if resource.name != "disk":
            grouped[agent.id, labels[RESOURCE_ID]].append(resource)
        elif resource.persistence_id and RESERVATION_LABEL in labels:
            grouped[agent.id, labels[RESERVATION_LABEL]].append(resource)
        elif resource.persistence_id:
            loose.append(Holding(_new_id(resource.persistence_id), agent, (resource,), loose=True))
    found = [Holding(id_, agents[at], tuple(parts)) for (at, id_), parts in grouped.items()]
    return sorted(found + loose, key=lambda holding: (holding.agent.hostname, holding.id))


def is_half_copy(instance: Instance, holding: Holding) -> bool:
    """Return whether Mesos shows that a move has copied into the reservation, without success."""
    if any(holding.id in task.reservations for task in (*instance.tasks, *instance.away)):
        return False
    receivers = [
        task
        for task in instance.transfers
        if task.name.endswith(f"-{RECEIVER}") and holding.id in task.reservations
    ]
    return bool(receivers) and all(task.state is not TaskState.FINISHED for task in receivers)


def _new_id(volume_id: str) -> str:
    """Return the id for a reservation of which only this volume is left."""
    return hashlib.sha256(f"reservation of {volume_id}".encode()).hexdigest()[:32]


def left_behind(holdings: Sequence[Holding], present: Holding | None) -> Iterator[Holding]:
    """Yield the reservations other than the `present` one.

    The loose volumes on an agent are one reservation if there is only one for each path. Otherwise
    each stays by itself.
    """
    rest = [each for each in holdings if present is None or present.names.isdisjoint(each.names)]
    yield from (each for each in rest if not each.loose)
    places: dict[tuple[str, str], list[Holding]] = defaultdict(list)
    for each in rest:
        if each.loose:
            places[each.agent.id, each.framework_id].append(each)
    for there in places.values():
        if max(Counter(path for each in there for path in each.paths).values()) == 1:
            yield there[0].with_volumes(there[1:])
        else:
            yield from there
