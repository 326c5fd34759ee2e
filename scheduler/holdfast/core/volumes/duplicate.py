"""Describes a *duplicate*: a recorded reservation that a host other than the recorded one offers.

This happens when a machine is cloned with its agent's work directory, when it returns under a new
name or address, or when its disk is put into another machine. Mesos does not say which. The data of
a clone is outdated, so the scheduler neither uses nor destroys a duplicate until an operator says
so. This module also has the rule for when two agents count as the same host.
"""

from collections.abc import Container, Iterable, Mapping
from dataclasses import dataclass
from typing import NamedTuple, Protocol, Self

from holdfast.core.placement.owner import SERVICE_LABEL
from holdfast.core.records.index import AgentLocation
from holdfast.core.records.pods import Pod
from holdfast.core.records.reservations import Reservation
from holdfast.mesos.messages import Resource

ID_PREFIX = "duplicate-"
"""The ids of duplicates begin with this, so that a stored intent to destroy one is recognized."""


class OnAgent(Protocol):
    """An offer, a reservation, or anything else that is on an agent."""

    @property
    def agent_id(self) -> str: ...
    @property
    def hostname(self) -> str: ...
    @property
    def ip(self) -> str: ...


class Host(NamedTuple):
    """An agent, with the name and the address of its machine."""

    agent_id: str
    hostname: str
    ip: str

    @classmethod
    def of(cls, place: OnAgent) -> Self:
        """Return the host of an offer or a reservation."""
        return cls(place.agent_id, place.hostname, place.ip)

    def label(self, other: Host) -> str:
        """Return the host name, with the address if the other host has the same name."""
        return f"{self.hostname} ({self.ip})" if self.hostname == other.hostname else self.hostname


def is_same_host(recorded: OnAgent, other: OnAgent) -> bool:
    """Return whether the other agent runs on the recorded machine.

    An agent that keeps its id may change its address. An agent with a new id must have both the
    recorded name and the recorded address, because a clone often keeps the name of its original.
    """
    if recorded.agent_id == other.agent_id:
        return True
    return recorded.hostname == other.hostname and recorded.ip == other.ip


@dataclass(frozen=True, slots=True)
class Duplicate:
    """The parts of one reservation that a host other than the recorded one offers."""

    id: str
    """Its name in commands. The volumes' ids would not do: both hosts have them."""
    pod: str
    """The pod instance that has the reservation, or had it."""
    host: Host
    """The host that offers the duplicate."""
    location: AgentLocation
    """What placement constraints read of that host."""
    recorded: Host
    """The host that the scheduler's record names for the reservation."""
    role: str
    """The Mesos role of the reservation."""
    resource_ids: frozenset[str]
    """The `resource_id` labels of the parts that the host has offered."""
    volumes: Mapping[str, Resource]
    """The volumes that the host has offered, by persistence id."""
    since: float
    """When this scheduler first saw the duplicate, in seconds since the epoch."""
    had_wrong_data: bool = False
    """Whether the instance has left this host because its executor found other or older data
    there. This is not stored, so a restarted scheduler does not know it."""
    has_other_ids: bool = False
    """Whether a volume has another `resource_id` than the record. When Holdfast *adopts* an
    instance, which means taking it over from another scheduler, its resources get new ids and
    labels. A clone from before the adoption still has the old ones, and cannot be used."""

    @property
    def host_label(self) -> str:
        """The name of the host that offers the duplicate, for messages."""
        return self.host.label(self.recorded)

    @property
    def recorded_host_label(self) -> str:
        """The name of the recorded host, for messages."""
        return self.recorded.label(self.host)

    @property
    def description(self) -> str:
        """A description of the duplicated volumes or reservation, for messages."""
        if not self.volumes:
            return f"the reservation of {self.pod}"
        return f"volume {', '.join(self.volumes)} of {self.pod}"

    @property
    def has_old_labels(self) -> bool:
        """Whether a volume has labels from before the instance was last adopted."""
        volumes = self.volumes.values()
        return self.has_other_ids or any(SERVICE_LABEL not in volume.labels for volume in volumes)

    @property
    def is_worth_trying(self) -> bool:
        """Whether the instance could start on the duplicate, as far as the scheduler knows."""
        return not (self.had_wrong_data or self.has_old_labels)

    def duplicates_part_of(self, reservation: Reservation | None) -> bool:
        """Return whether this duplicates a part of that reservation."""
        if reservation is None:
            return False
        shares_a_volume = any(volume.id in self.volumes for volume in reservation.volumes)
        return shares_a_volume or not reservation.resource_ids.isdisjoint(self.resource_ids)

    def may_replace_agent_of(self, pod: Pod) -> bool:
        """Return whether the instance depends on the reservation that this duplicates.

        An instance with replicated volumes does not: its data is in Ceph, so any agent will do.
        """
        return not pod.data_outlives_agent and self.duplicates_part_of(pod.reservation)

    def may_be_the_original(self, pods: Mapping[str, Pod]) -> bool:
        """Return whether the recorded host has the wrong data for one of these volumes.

        While an agent is unreachable, Mesos admits a clone that has its id. The clone then is the
        recorded host, and the original can only return with a new id, as the duplicate.
        `wrong_volumes` are those in which the executor has found other or older data than it
        expected.
        """
        pod = pods.get(self.pod)
        return pod is not None and any(volume.id in self.volumes for volume in pod.wrong_volumes)


def advice_on_duplicates(
    duplicates: Iterable[Duplicate], pods: Mapping[str, Pod], to_destroy: Container[str]
) -> dict[str, str]:
    """Return for each instance whose volumes another host offers how to use those volumes.

    The scheduler never replaces such an instance with empty volumes by itself, and an operator who
    wants to replace it is shown this advice first. `to_destroy` has the ids of the duplicates that
    are marked for destruction, which are left out.
    """
    advice: dict[str, list[str]] = {}
    for duplicate in sorted(duplicates, key=lambda duplicate: duplicate.id):
        pod = pods.get(duplicate.pod)
        if pod is None or duplicate.id in to_destroy:
            continue
        if duplicate.volumes and duplicate.may_replace_agent_of(pod):
            advice.setdefault(pod.name, []).append(
                f"Host {duplicate.host_label} offers the volumes of {pod.name} as"
                f" {duplicate.id}. If it"
                f" is {duplicate.recorded_host_label} under a new name or address, or has its disk,"
                f" `holdfast volumes restore {duplicate.id}` keeps the data"
            )
    return {name: ". ".join(sentences) for name, sentences in advice.items()}
