"""Lookup tables over a service's records, so that no step has to scan thousands of instances.

The ledger, which holds the records in memory, updates the index with each change of a record. The
index is not stored. It covers three kinds of records:

- pod instances, by name, such as `db-0`;
- retired reservations, by id. An instance has left such a reservation, for example when it was
  replaced. Its volumes are kept, and its old tasks may still run on an unreachable agent;
- moves, by the name of the moving instance. A move reserves a target on another agent, and runs
  transfer tasks that copy the volumes there.

The index also counts where the instances of each pod type are, for placement constraints.

A *resource id* is the id in the label of a Mesos reservation. A task is *live* if it runs or is
about to, as far as the scheduler knows. A dictionary whose values are None is a set that keeps the
order of insertion. The updates run for each status update, so they do as little work as possible.
"""

import itertools
from collections import Counter, defaultdict
from collections.abc import Iterable, Mapping
from typing import Any, Protocol

from immutables import Map

from holdfast.core.records.causes import CauseCode
from holdfast.core.records.moves import Move
from holdfast.core.records.pods import BackupSource, Pod, Retired
from holdfast.core.records.reservations import Reservation
from holdfast.service.instance_names import type_of


class AgentLocation(Protocol):
    """The facts about an agent that placement constraints read. Offers and reservations fit."""

    @property
    def hostname(self) -> str: ...
    @property
    def region(self) -> str | None: ...
    @property
    def zone(self) -> str | None: ...
    @property
    def attributes(self) -> Mapping[str, tuple[str, ...]]: ...


def placement_values(location: AgentLocation, field: str) -> tuple[str, ...]:
    """Return the values that the field of a placement constraint has on an agent.

    `field` is `hostname`, `@zone`, `@region` or the name of an attribute. An agent may have no
    value, and it may have several values of an attribute.
    """
    match field:
        case "hostname":
            return (location.hostname,)
        case "@zone":
            return (location.zone,) if location.zone is not None else ()
        case "@region":
            return (location.region,) if location.region is not None else ()
        case _:
            return location.attributes.get(field, ())


class PeerLocations:
    """The locations of the instances of one pod type, counted for placement constraints.

    For example, `count_by_value("@zone")` returns how many instances each zone has. A field is
    first counted when a caller asks for it. After that, each change updates the counts.
    """

    def __init__(self, locations: Mapping[str, AgentLocation] | None = None) -> None:
        self._locations = dict(locations or {})
        """The locations by owner: an instance, a retired reservation or the target of a move."""
        self._counts: dict[str, Counter[str]] = {}
        """For each field that was asked for, the number of locations with each value."""

    def add(self, owner: str, location: AgentLocation) -> None:
        self._locations[owner] = location
        for field, counts in self._counts.items():
            for value in placement_values(location, field):
                counts[value] = counts.get(value, 0) + 1

    def remove(self, owner: str) -> None:
        location = self._locations.pop(owner)
        for field, counts in self._counts.items():
            for value in placement_values(location, field):
                counts[value] -= 1
                if not counts[value]:
                    del counts[value]

    def count_by_value(self, field: str) -> Counter[str]:
        """Return how many locations have each value of the field. Unused values are left out."""
        if field not in self._counts:
            self._counts[field] = Counter(
                value
                for location in self._locations.values()
                for value in placement_values(location, field)
            )
        return self._counts[field]

    def without(self, *owners: str) -> PeerLocations:
        """Return the locations of all other owners. That is `self` if none of `owners` has one."""
        if self._locations.keys().isdisjoint(owners):
            return self
        return PeerLocations(
            {owner: location for owner, location in self._locations.items() if owner not in owners}
        )


class LedgerIndex:
    """The lookup tables of one service.

    When an instance leaves its reservation, its tasks and resources pass to the retired
    reservation. For a moment both records may name them. The record that was added last owns them.
    """

    def __init__(self) -> None:
        # Instances.
        self.pods_snapshot: Map[str, Pod] = Map()
        """All instances by name. Each change makes a new map, so a reader may keep the old one."""
        self.restore_sources: dict[str, BackupSource] = {}
        """The backup that each instance is being restored from, by instance name."""
        self.task_owners: dict[str, str] = {}
        """By task id, the name of the task's instance or the id of its retired reservation."""
        self.instance_by_resource: dict[str, str] = {}
        """By resource id, the name of the instance that holds the reservation or the disk."""
        self.instance_by_volume: dict[str, str] = {}
        """By persistence id, the name of the instance that uses the local volume."""
        self.instances_with_goal_reached: dict[str, None] = {}
        """The instances in which a task has reached its goal: it became available, or finished."""
        self.instances_with_uncertain_tasks: dict[str, None] = {}
        """The instances with a task that may run on an agent which the master cannot reach."""
        self.instance_count_by_agent: Counter[str] = Counter()
        """By agent id, the number of instances that hold a reservation on the agent."""
        self._instances_by_agent: dict[str, dict[str, None]] = {}
        """By agent id, the names of these instances."""
        self._stopping: set[str] = set()
        """The instances with a live task that is being killed."""

        # Retired reservations.
        self.retired_by_resource: dict[str, str] = {}
        """By resource id, the id of the retired reservation that has the resource."""
        self.retired_count_by_role: Counter[str | None] = Counter()
        """By pre-reserved role, the number of retired reservations."""
        self.superseded_retired: dict[str, dict[str, None]] = defaultdict(dict)
        """By pod type, the ids of the retired reservations that still have a live task, and whose
        data is superseded: an operator has undone a restore from a backup, so that all instances of
        the type have returned to their previous volumes."""
        self._retired_by_agent: dict[str, dict[str, None]] = {}
        """By agent id, the ids of the retired reservations on the agent."""
        self._retired_by_instance: dict[str, dict[str, int]] = {}
        """By instance name, the ids of the reservations that it has left, with sequence numbers."""
        self._live_retired: dict[str, int] = {}
        """The ids of the retired reservations that have a live task, with sequence numbers."""

        # Moves.
        self.move_by_target_resource: dict[str, str] = {}
        """By resource id, the name of the instance whose move has reserved the resource."""
        self.move_count_by_named_host: Counter[str] = Counter()
        """By hostname, the number of moves for which an operator has named that host (`Move.to`).
        The key "" counts the moves whose host the scheduler chooses."""
        self.move_by_transfer_task: dict[str, str] = {}
        """By the id of a transfer task, the name of the instance whose volumes the task copies."""

        # All kinds.
        self._peers: dict[str, PeerLocations] = defaultdict(PeerLocations)
        """By pod type, the locations of its instances, of the targets of its moves, and of its
        retired reservations that have a live task."""
        self._sequence_numbers: dict[str, int] = {}
        """By instance name or retired id, a number that gives the order of their first addition."""
        self._next_sequence_number = itertools.count()

    # -- updates ----------------------------------------------------------------------------------

    def add_pod(self, pod: Pod, previous: Pod | None = None) -> None:
        """Index an instance's record. `previous` is the record that it replaces, if any."""
        name = pod.name
        self.pods_snapshot = self.pods_snapshot.set(name, pod)
        if pod.restore_source is not None:
            self.restore_sources[name] = pod.restore_source
        else:
            self.restore_sources.pop(name, None)

        if previous is None:
            self._sequence_numbers[name] = next(self._next_sequence_number)
        else:
            self._remove_tasks(name, previous)
        for task in pod.tasks:
            self.task_owners[task.id] = name
            if task.goal_reached_under:
                self.instances_with_goal_reached[name] = None
            if task.uncertain:
                self.instances_with_uncertain_tasks[name] = None
            if task.stop_cause and task.live:
                self._stopping.add(name)

        old_reservation = previous.reservation if previous is not None else None
        if old_reservation is pod.reservation:  # most changes keep the same object
            return
        if old_reservation is not None:
            self._remove_reservation(name, old_reservation)
        if pod.reservation is not None:
            self._add_reservation(name, pod.reservation)

    def remove_pod(self, pod: Pod) -> None:
        self._remove_tasks(pod.name, pod)
        if pod.reservation is not None:
            self._remove_reservation(pod.name, pod.reservation)
        del self._sequence_numbers[pod.name]
        self.pods_snapshot = self.pods_snapshot.delete(pod.name)
        self.restore_sources.pop(pod.name, None)

    def _remove_tasks(self, name: str, pod: Pod) -> None:
        _remove_if_owned(self.task_owners, [task.id for task in pod.tasks], name)
        self._stopping.discard(name)
        self.instances_with_goal_reached.pop(name, None)
        self.instances_with_uncertain_tasks.pop(name, None)

    def _add_reservation(self, name: str, reservation: Reservation) -> None:
        self.instance_by_resource[reservation.resource_id] = name
        for volume in reservation.volumes:
            self.instance_by_resource[volume.resource_id] = name
            self.instance_by_volume[volume.id] = name
        self.instance_count_by_agent[reservation.agent_id] += 1
        self._instances_by_agent.setdefault(reservation.agent_id, {})[name] = None
        self._peers[type_of(name)].add(name, reservation)

    def _remove_reservation(self, name: str, reservation: Reservation) -> None:
        _remove_if_owned(self.instance_by_resource, reservation.resource_ids, name)
        _remove_if_owned(
            self.instance_by_volume, (volume.id for volume in reservation.volumes), name
        )
        self._peers[type_of(name)].remove(name)
        _remove_from_group(self._instances_by_agent, reservation.agent_id, name)
        self.instance_count_by_agent[reservation.agent_id] -= 1
        if not self.instance_count_by_agent[reservation.agent_id]:
            del self.instance_count_by_agent[reservation.agent_id]

    def add_retired(self, retired: Retired) -> None:
        """Index a retired reservation. An older record with its id must have been removed."""
        reservation = retired.reservation
        number = self._sequence_numbers.setdefault(retired.id, next(self._next_sequence_number))
        # `retired.pod` is the name of the instance, and `former_record` its record when it left.
        self._retired_by_instance.setdefault(retired.pod, {})[retired.id] = number
        self.task_owners.update((task.id, retired.id) for task in retired.tasks)
        self.retired_by_resource.update(
            (resource_id, retired.id) for resource_id in reservation.resource_ids
        )
        self.retired_count_by_role[reservation.pre_reserved_role] += 1
        self._retired_by_agent.setdefault(reservation.agent_id, {})[retired.id] = None
        if any(task.live for task in retired.tasks):
            pod_type = retired.former_record.type
            self._live_retired[retired.id] = number
            self._peers[pod_type].add(retired.id, reservation)
            if retired.reason.code is CauseCode.ALL_RETURNED:
                self.superseded_retired[pod_type][retired.id] = None

    def remove_retired(self, retired: Retired, permanently: bool = False) -> None:
        """Remove a retired reservation from the tables.

        A record is updated by removing it and adding it again. So it keeps its sequence number,
        unless it is removed `permanently`.
        """
        reservation = retired.reservation
        _remove_if_owned(self.task_owners, (task.id for task in retired.tasks), retired.id)
        _remove_if_owned(self.retired_by_resource, reservation.resource_ids, retired.id)
        if retired.id in self._live_retired:
            del self._live_retired[retired.id]
            self._peers[retired.former_record.type].remove(retired.id)
            self.superseded_retired[retired.former_record.type].pop(retired.id, None)
        # The subtraction of a Counter also removes a key whose count becomes 0.
        self.retired_count_by_role -= Counter([reservation.pre_reserved_role])
        _remove_from_group(self._retired_by_agent, reservation.agent_id, retired.id)
        _remove_from_group(self._retired_by_instance, retired.pod, retired.id)
        if permanently:
            del self._sequence_numbers[retired.id]

    def add_move(self, move: Move) -> None:
        """Index a move. An older record of the instance's move must have been removed."""
        self.move_count_by_named_host[move.to] += 1
        self.move_by_transfer_task.update((task.id, move.pod) for task in move.tasks)
        if move.target is not None:
            self.move_by_target_resource.update(
                (resource_id, move.pod) for resource_id in move.target.resource_ids
            )
            if move.wants_target:  # the instance is still going to switch to the target
                self._peers[type_of(move.pod)].add(_move_target_owner(move.pod), move.target)

    def remove_move(self, move: Move) -> None:
        self.move_count_by_named_host -= Counter([move.to])  # this drops a count of 0
        _remove_if_owned(self.move_by_transfer_task, (task.id for task in move.tasks), move.pod)
        if move.target is not None:
            _remove_if_owned(self.move_by_target_resource, move.target.resource_ids, move.pod)
            if move.wants_target:
                self._peers[type_of(move.pod)].remove(_move_target_owner(move.pod))

    # -- lookups ----------------------------------------------------------------------------------

    def has_resource(self, resource_id: str) -> bool:
        """Return whether an instance, a retired reservation or a move has that resource."""
        return (
            resource_id in self.instance_by_resource
            or resource_id in self.retired_by_resource
            or resource_id in self.move_by_target_resource
        )

    def instances_on_agent(self, agent_id: str) -> tuple[str, ...]:
        """Return the names of the instances that hold a reservation on the agent."""
        return tuple(self._instances_by_agent.get(agent_id, ()))

    def retired_on_agent(self, agent_id: str) -> tuple[str, ...]:
        """Return the ids of the retired reservations on the agent."""
        return tuple(self._retired_by_agent.get(agent_id, ()))

    def agents_with_reservations(self) -> set[str]:
        """Return the ids of the agents that have an instance's reservation or a retired one."""
        return self._instances_by_agent.keys() | self._retired_by_agent.keys()

    def has_reservation_on(self, agent_id: str) -> bool:
        """Return whether the agent has an instance's reservation or a retired reservation."""
        return agent_id in self._instances_by_agent or agent_id in self._retired_by_agent

    def retired_of(self, name: str) -> tuple[str, ...]:
        """Return the ids of the retired reservations that the instance has left."""
        return tuple(self._retired_by_instance.get(name, ()))

    def peers_of(self, name: str, pod_type: str, cancelled: Iterable[str] = ()) -> PeerLocations:
        """Return the locations that count when the instance `name` of the pod type is placed.

        These are the reservations of the other instances, the targets of their moves, and their
        retired reservations that have a live task. The moves of the instances in `cancelled` are
        left out.
        """
        targets = map(_move_target_owner, (name, *cancelled))
        return self._peers[pod_type].without(name, *targets, *self.live_retired_of(name))

    def oldest_first(self, owners: Iterable[str]) -> list[str]:
        """Sort names of instances or ids of retired reservations by when they were first added."""
        return sorted(owners, key=self._sequence_numbers.__getitem__)

    def may_have_tasks_to_kill(self, name: str) -> bool:
        """Return whether the instance has a live task that is stopping, or has left a reservation.

        The tasks of a retired reservation are killed whenever they turn out to run.
        """
        return name in self._stopping or name in self._retired_by_instance

    def live_retired(self) -> list[str]:
        """Return the ids of the retired reservations that have a live task, the oldest first."""
        return sorted(self._live_retired, key=self._live_retired.__getitem__)

    def live_retired_of(self, name: str) -> list[str]:
        """Return the ids of the instance's retired reservations with a live task, oldest first."""
        number_by_id = self._retired_by_instance.get(name, {})
        live_ids = number_by_id.keys() & self._live_retired.keys()
        return sorted(live_ids, key=number_by_id.__getitem__)


def _move_target_owner(name: str) -> str:
    """Return the owner under which `PeerLocations` has the target of the instance's move."""
    return f"{name}/target"


def _remove_from_group(groups: dict[str, dict[str, Any]], group: str, member: str) -> None:
    """Remove the member from its group, and remove the group if it is empty then."""
    del groups[group][member]
    if not groups[group]:
        del groups[group]


def _remove_if_owned(owner_by_key: dict[str, str], keys: Iterable[str], owner: str) -> None:
    """Remove those keys that still belong to `owner`. The others have passed to another record."""
    for key in list(keys):
        if owner_by_key.get(key) == owner:
            del owner_by_key[key]
