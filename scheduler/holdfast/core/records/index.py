"""Finds pod instances and what they left behind without looking at all of them."""

import itertools
from collections import Counter, defaultdict
from collections.abc import Iterable, Mapping
from typing import Any, Protocol

from immutables import Map

from holdfast.core.records.causes import CauseCode
from holdfast.core.records.moves import Move
from holdfast.core.records.pods import BackupSource, Pod, Reservation, Retired
from holdfast.service.instance_names import type_of


class Place(Protocol):
    """Where something is or could go: an agent on offer, or a reservation held."""

    @property
    def hostname(self) -> str: ...
    @property
    def region(self) -> str | None: ...
    @property
    def zone(self) -> str | None: ...
    @property
    def attributes(self) -> Mapping[str, tuple[str, ...]]: ...


def values_at(place: Place, field: str) -> tuple[str, ...]:
    """Return what `field` (`hostname`, `@zone`, `@region`, or an attribute) is at that place.

    An agent may have several values of an attribute.
    """
    match field:
        case "hostname":
            return (place.hostname,)
        case "@zone":
            return (place.zone,) if place.zone is not None else ()
        case "@region":
            return (place.region,) if place.region is not None else ()
        case _:
            return place.attributes.get(field, ())


class Peers:
    """The places of instances by their owners, and how many there are of each value of a field.

    A field is counted from the first question about it on, and with every change from then on.
    """

    def __init__(self, places: Mapping[str, Place] | None = None) -> None:
        self._places = dict(places or {})
        self._counts: dict[str, Counter[str]] = {}

    def add(self, owner: str, place: Place) -> None:
        self._places[owner] = place
        for field, counts in self._counts.items():
            for value in values_at(place, field):
                counts[value] = counts.get(value, 0) + 1

    def remove(self, owner: str) -> None:
        place = self._places.pop(owner)
        for field, counts in self._counts.items():
            for value in values_at(place, field):
                counts[value] -= 1
                if not counts[value]:
                    del counts[value]

    def counts(self, field: str) -> Counter[str]:
        """Return how many instances are at each value of the field, of those that have any."""
        if field not in self._counts:
            places = self._places.values()
            self._counts[field] = Counter(v for place in places for v in values_at(place, field))
        return self._counts[field]

    def without(self, *owners: str) -> "Peers":
        """Return the others; itself when none of the owners has a place."""
        if self._places.keys().isdisjoint(owners):
            return self
        return Peers({owner: at for owner, at in self._places.items() if owner not in owners})


class Index:
    """What belongs to whom, kept up to date with every change of a record by the ledger.

    A task moves from a pod instance to the reservation that it leaves behind: the last one to name
    it has it.
    """

    def __init__(self) -> None:
        self.snapshot: Map[str, Pod] = Map()
        """All pod records as they are now. It is replaced, never changed."""
        self.restoring: dict[str, BackupSource] = {}
        """By pod instance the backup that it is to get."""
        self.owners: dict[str, str] = {}
        """By task id the name of the pod instance or the id of the retired reservation."""
        self.holders: dict[str, str] = {}
        """By resource id the pod instance."""
        self.volumes: dict[str, str] = {}
        """By persistence id the pod instance."""
        self.left: dict[str, str] = {}
        """By resource id the retired reservation."""
        self.targets: dict[str, str] = {}
        """By resource id the pod instance whose move has reserved it."""
        self.asked_for: Counter[str] = Counter()
        """By host, how many moves an operator has sent there."""
        self.transfers: dict[str, str] = {}
        """By task id the pod instance whose volumes the task copies."""
        self.reached: dict[str, None] = {}
        """The pod instances in which a task has reached its goal."""
        self.uncertain: dict[str, None] = {}
        """Those with a task that may run where the master cannot see it."""
        self.counts: Counter[str] = Counter()
        """By agent id how many pod instances hold a reservation there."""
        self.left_roles: Counter[str | None] = Counter()
        """By pre-reserved role how many retired reservations there are."""
        self._on_agent: dict[str, dict[str, None]] = {}
        self._left_on: dict[str, dict[str, None]] = {}
        self._peers: dict[str, Peers] = defaultdict(Peers)
        """By pod type where its instances are, and where former ones still may run."""
        self._stopping: set[str] = set()
        self._alive: dict[str, int] = {}
        self.superseded: dict[str, dict[str, None]] = defaultdict(dict)
        """By pod type those of them whose instances have returned to former data together."""
        self._left_by: dict[str, dict[str, int]] = {}
        self._numbers: dict[str, int] = {}
        self._next_number = itertools.count()

    def add_pod(self, pod: Pod, before: Pod | None = None) -> None:
        """`before` is the record that it replaces. Most changes leave the reservation as it is."""
        name, held = pod.name, pod.reservation
        self.snapshot = self.snapshot.set(name, pod)
        if pod.source is not None:
            self.restoring[name] = pod.source
        else:
            self.restoring.pop(name, None)
        former = before.reservation if before is not None else None
        if before is None:
            self._numbers[name] = next(self._next_number)
        else:
            self._remove_tasks(name, before)
        for task in pod.tasks:
            self.owners[task.id] = name
            if task.reached:
                self.reached[name] = None
            if task.uncertain:
                self.uncertain[name] = None
            if task.stopping and task.live:
                self._stopping.add(name)
        if former is not None and former is not held:
            self._remove_place(name, former)
        if held is not None and former is not held:
            self._add_place(name, held)

    def remove_pod(self, pod: Pod) -> None:
        self._remove_tasks(pod.name, pod)
        if pod.reservation is not None:
            self._remove_place(pod.name, pod.reservation)
        del self._numbers[pod.name]
        self.snapshot = self.snapshot.delete(pod.name)
        self.restoring.pop(pod.name, None)

    def _remove_tasks(self, name: str, pod: Pod) -> None:
        _forget(self.owners, [task.id for task in pod.tasks], name)
        self._stopping.discard(name)
        self.reached.pop(name, None)
        self.uncertain.pop(name, None)

    def _add_place(self, name: str, held: Reservation) -> None:
        self.holders[held.resource_id] = name
        for volume in held.volumes:
            self.holders[volume.resource_id] = self.volumes[volume.id] = name
        self.counts[held.agent_id] += 1
        self._on_agent.setdefault(held.agent_id, {})[name] = None
        self._peers[type_of(name)].add(name, held)

    def _remove_place(self, name: str, held: Reservation) -> None:
        _forget(self.holders, held.resource_ids, name)
        _forget(self.volumes, (volume.id for volume in held.volumes), name)
        self._peers[type_of(name)].remove(name)
        _discard(self._on_agent, held.agent_id, name)
        self.counts[held.agent_id] -= 1
        if not self.counts[held.agent_id]:
            del self.counts[held.agent_id]

    def add_retired(self, retired: Retired) -> None:
        number = self._numbers.setdefault(retired.id, next(self._next_number))
        self._left_by.setdefault(retired.pod, {})[retired.id] = number
        self.owners.update((task.id, retired.id) for task in retired.tasks)
        self.left.update((id_, retired.id) for id_ in retired.reservation.resource_ids)
        self.left_roles[retired.reservation.pre_reserved_role] += 1
        self._left_on.setdefault(retired.reservation.agent_id, {})[retired.id] = None
        if any(task.live for task in retired.tasks):
            self._alive[retired.id] = number
            former = retired.former
            self._peers[former.type].add(retired.id, retired.reservation)
            if retired.reason.code is CauseCode.ALL_RETURNED:
                self.superseded[former.type][retired.id] = None

    def remove_retired(self, retired: Retired, for_good: bool = False) -> None:
        _forget(self.owners, (task.id for task in retired.tasks), retired.id)
        _forget(self.left, retired.reservation.resource_ids, retired.id)
        if self._alive.pop(retired.id, None) is not None:
            self._peers[retired.former.type].remove(retired.id)
            self.superseded[retired.former.type].pop(retired.id, None)
        self.left_roles -= Counter((retired.reservation.pre_reserved_role,))
        _discard(self._left_on, retired.reservation.agent_id, retired.id)
        _discard(self._left_by, retired.pod, retired.id)
        if for_good:
            del self._numbers[retired.id]

    def add_move(self, move: Move) -> None:
        self.asked_for[move.to] += 1
        self.transfers.update((task.id, move.pod) for task in move.tasks)
        if move.target is not None:
            self.targets.update((id_, move.pod) for id_ in move.target.resource_ids)
            if move.copies:
                self._peers[type_of(move.pod)].add(_target_of(move.pod), move.target)

    def remove_move(self, move: Move) -> None:
        self.asked_for -= Counter([move.to])
        _forget(self.transfers, (task.id for task in move.tasks), move.pod)
        if move.target is not None:
            _forget(self.targets, move.target.resource_ids, move.pod)
            if move.copies:
                self._peers[type_of(move.pod)].remove(_target_of(move.pod))

    def has_resource(self, resource_id: str) -> bool:
        """Return whether any record has that reservation or disk."""
        return (
            resource_id in self.holders or resource_id in self.left or resource_id in self.targets
        )

    def on_agent(self, agent_id: str) -> tuple[str, ...]:
        """Return the pod instances that hold a reservation there."""
        return tuple(self._on_agent.get(agent_id, ()))

    def left_on(self, agent_id: str) -> tuple[str, ...]:
        """Return the retired reservations there, by id."""
        return tuple(self._left_on.get(agent_id, ()))

    def agents(self) -> set[str]:
        """Return the ids of the agents of which `has_any_on` holds."""
        return self._on_agent.keys() | self._left_on.keys()

    def has_any_on(self, agent_id: str) -> bool:
        """Return whether a pod instance holds a reservation there, or has left one."""
        return agent_id in self._on_agent or agent_id in self._left_on

    def left_by(self, name: str) -> tuple[str, ...]:
        """Return the retired reservations that the pod instance left behind, by id."""
        return tuple(self._left_by.get(name, ()))

    def peers_of(self, name: str, pod_type: str) -> Peers:
        """Return where the other instances of the type are or are moving to, and where former ones
        still may run."""
        return self._peers[pod_type].without(name, _target_of(name), *self.alive_of(name))

    def in_order(self, owners: Iterable[str]) -> list[str]:
        """Return these pod instances or retired reservations in the order they came."""
        return sorted(owners, key=self._numbers.__getitem__)

    def has_to_kill(self, name: str) -> bool:
        """Return whether a live task of the instance is stopping, or it has left a reservation."""
        return name in self._stopping or name in self._left_by

    def alive(self) -> list[str]:
        """Return the retired reservations on which a task is live, in the order they came."""
        return sorted(self._alive, key=self._alive.__getitem__)

    def alive_of(self, name: str) -> list[str]:
        """Those of them that the pod instance left behind."""
        left = self._left_by.get(name, {})
        return sorted(left.keys() & self._alive.keys(), key=left.__getitem__)


def _target_of(name: str) -> str:
    return f"{name}/target"


def _discard(groups: dict[str, dict[str, Any]], group: str, member: str) -> None:
    """Take the member out of its group, which goes with the last one."""
    del groups[group][member]
    if not groups[group]:
        del groups[group]


def _forget(owners: dict[str, str], keys: Iterable[str], owner: str) -> None:
    """Drop the keys that are the owner's; some may have passed to another."""
    for key in list(keys):
        if owners.get(key) == owner:
            del owners[key]
