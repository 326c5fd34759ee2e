"""A recorded reservation that another host offers, and the rule for what is the same host."""

from collections.abc import Container, Iterable, Mapping
from dataclasses import dataclass
from typing import NamedTuple, Protocol, Self

from holdfast.core.placement.owner import SERVICE
from holdfast.core.records.pods import Pod, Reservation
from holdfast.mesos.messages import Resource

ID_PREFIX = "duplicate-"
"""The ids of duplicates begin with this, so a stored order to destroy one is recognized."""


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
        return cls(place.agent_id, place.hostname, place.ip)

    def label(self, other: "Host") -> str:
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
    """The parts of one reservation that a host other than the recorded one offers.

    That host is a clone, or the recorded machine under a new name or address, or has its disk.
    Mesos does not tell which.
    """

    id: str
    """The name for operators. It differs from the ids of the volumes, which both hosts have."""
    pod: str
    """The pod instance that has the reservation, or had it."""
    host: Host
    recorded: Host
    role: str
    resource_ids: frozenset[str]
    """The `resource_id` labels of the parts that the host has offered."""
    volumes: Mapping[str, Resource]
    """The volumes that the host has offered, by persistence id."""
    since: float
    had_wrong_data: bool = False
    """Whether the instance has left this host for its wrong data. A takeover forgets that."""
    has_other_ids: bool = False
    """Whether a volume has another `resource_id` than the record, as after an undone adoption."""

    @property
    def where(self) -> str:
        return self.host.label(self.recorded)

    @property
    def recorded_where(self) -> str:
        return self.recorded.label(self.host)

    @property
    def what(self) -> str:
        """What both hosts have, for messages."""
        if not self.volumes:
            return f"the reservation of {self.pod}"
        return f"volume {', '.join(self.volumes)} of {self.pod}"

    @property
    def has_old_labels(self) -> bool:
        """Whether a volume has labels from before the instance was last adopted."""
        volumes = self.volumes.values()
        return self.has_other_ids or any(SERVICE not in each.labels for each in volumes)

    @property
    def is_worth_trying(self) -> bool:
        """Whether its instance could start on it, as far as the scheduler knows."""
        return not (self.had_wrong_data or self.has_old_labels)

    def is_of(self, held: Reservation | None) -> bool:
        """Return whether it duplicates a part of this reservation."""
        if held is None:
            return False
        has_volume = any(volume.id in self.volumes for volume in held.volumes)
        return has_volume or not held.resource_ids.isdisjoint(self.resource_ids)

    def may_replace_agent_of(self, pod: Pod) -> bool:
        """Return whether the instance is bound to a reservation that this one duplicates.

        An instance with replicated volumes is not bound to its reservation, because it fails over.
        """
        return not pod.data_outlives_agent and self.is_of(pod.reservation)

    def may_be_the_original(self, pods: Mapping[str, Pod]) -> bool:
        """Return whether the recorded host has the wrong data for one of these volumes.

        While an agent is unreachable, Mesos admits a clone that has its id. The clone then is the
        recorded host, and the original can only return with a new id.
        """
        pod = pods.get(self.pod)
        return pod is not None and any(each.id in self.volumes for each in pod.wrong_volumes)


def advice_on_duplicates(
    duplicates: Iterable[Duplicate], pods: Mapping[str, Pod], to_destroy: Container[str]
) -> dict[str, str]:
    """Return the instances whose volumes another host offers, each with how to use those volumes.

    Nothing starts such an instance EMPTY by itself, and an operator reads the advice first.
    """
    advice: dict[str, list[str]] = {}
    for each in sorted(duplicates, key=lambda each: each.id):
        pod = pods.get(each.pod)
        if pod is None or each.id in to_destroy:
            continue
        if each.volumes and each.may_replace_agent_of(pod):
            advice.setdefault(pod.name, []).append(
                f"Host {each.where} offers the volumes of {pod.name} as {each.id}. If it is"
                f" {each.recorded_where} under a new name or address, or has its disk,"
                f" `holdfast volumes restore {each.id}` keeps the data"
            )
    return {name: ". ".join(sentences) for name, sentences in advice.items()}
