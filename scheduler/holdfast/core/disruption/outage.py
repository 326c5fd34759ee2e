"""Predicts what the clients of a service lose while some of its pod instances are down.

This is about availability, not about data. For example, stopping two of three etcd instances loses
no data, but loses the majority, so the service is down. The API uses the predictions to advise on
the maintenance of hosts, and failure drills use them to warn. The same rules rate an actual outage.

Two settings of a pod type in svc.yml matter. `min-serving-copies` is the number of instances that
must serve to be sure of a copy of all data. `lost-majority` marks a type that needs a quorum.
"""

from collections.abc import Collection, Iterable, Iterator, Mapping
from dataclasses import dataclass, replace
from enum import StrEnum

from holdfast.core.disruption.disruption_budget import wanted_by_type
from holdfast.core.records.pods import Pod
from holdfast.core.roles.status import RoleStatus
from holdfast.service.model import PodSpec, ServiceSpec


class LossKind(StrEnum):
    """The kinds of loss."""

    LAST_INSTANCE = "last-instance"
    """No instance of a pod type serves."""
    MAJORITY = "majority"
    """A pod type that needs a majority of its instances has none."""
    COPIES = "copies"
    """Fewer instances than `min-serving-copies` serve."""
    LEADER = "leader"
    """The instance that accepts the writes is down, so clients wait for a new leader."""


@dataclass(frozen=True, slots=True)
class Outage:
    """One predicted loss."""

    code: LossKind
    """The kind of the loss."""
    service_down: bool
    """Whether clients are not served until an instance is back."""
    text: str
    """The description for operators."""


def worst_loss(spec: PodSpec, serving_count: int) -> LossKind | None:
    """Return the worst loss of a pod type of which only that many instances serve; None if none."""
    if serving_count == 0:
        return LossKind.LAST_INSTANCE
    min_copies = spec.min_serving_copies or 0
    majority = _majority_of(spec.count)
    # A type that needs a majority of copies is treated like a type that needs a quorum.
    needs_majority = bool(spec.lost_majority) or min_copies >= majority
    if needs_majority and serving_count < majority:
        return LossKind.MAJORITY
    if serving_count < min_copies:
        return LossKind.COPIES
    return None


def with_present_members(
    spec: PodSpec, deployed: ServiceSpec | None, pods: Mapping[str, Pod]
) -> PodSpec:
    """Return the pod type without the instances that an update has yet to add.

    No quorum counts those instances. While a type grows from 3 to 5 instances, 2 are still a
    majority at first. `deployed` is the last version of svc.yml that was deployed completely.
    """
    if deployed is None:
        return spec
    deployed_count = next((old.count for old in deployed.pods if old.type == spec.type), 0)
    member_count = deployed_count
    for index in range(deployed_count, spec.count):
        pod = pods.get(f"{spec.type}-{index}")
        if pod is not None and pod.was_installed:
            member_count = index + 1
    if member_count >= spec.count:
        return spec
    min_copies = spec.min_serving_copies
    if min_copies == _majority_of(spec.count):  # then it means "a majority", of whatever count
        min_copies = _majority_of(member_count)
    return replace(spec, count=member_count, min_serving_copies=min_copies)


class ServingInstances:
    """The instances of a service that serve at one moment, as the basis for predictions."""

    def __init__(
        self,
        service: ServiceSpec,
        pods: Mapping[str, Pod],
        down: Mapping[str, bool],
        unreliable: Collection[str],
        roles: Mapping[str, RoleStatus],
    ) -> None:
        """Take the state of the service.

        `down` has the instances that count as down for `max-unavailable`. Its value says whether
        the instance serves all the same, as it does just after a restart. So an instance serves if
        it is missing from `down`, or has the value True.

        The `unreliable` instances may serve now, but are about to stop, are not ready, or have an
        executor that is silent.
        """
        self._service = service
        self._roles = roles
        """The state of each endpoint that points at a leader, by the endpoint's name."""
        self._serving = {name for name, pod in pods.items() if pod.tasks and down.get(name, True)}
        """The names of the instances that serve."""
        reliable = wanted_by_type(service, self._serving.difference(unreliable))
        self._reliable = {pod_type: frozenset(names) for pod_type, names in reliable.items()}
        """The names of the instances that can be expected to keep serving, by pod type."""

    def serving_among(self, names: Iterable[str]) -> dict[str, list[str]]:
        """Return the serving instances out of `names`, by pod type.

        Pod types without a task that must keep running are left out.
        """
        by_type = wanted_by_type(self._service, (name for name in names if name in self._serving))
        return {
            pod_type: names_of_type
            for pod_type, names_of_type in by_type.items()
            if self._service.pod(pod_type).vital_tasks
        }

    def outages_without(self, names: Iterable[str]) -> list[Outage]:
        """Return the losses that occur if these instances go down now."""
        outages: list[Outage] = []
        for pod_type, stopping in self.serving_among(names).items():
            outages += self._outages_of_type(self._service.pod(pod_type), stopping)
        return outages

    def _outages_of_type(self, spec: PodSpec, stopping: list[str]) -> Iterator[Outage]:
        """Yield the losses of one pod type.

        The loss of the last instance or of the majority hides all others. A lack of copies and the
        loss of leaders can occur together.
        """
        reliable = self._reliable.get(spec.type, frozenset())
        remaining = len(reliable) - sum(name in reliable for name in stopping)
        loss = worst_loss(spec, remaining)
        if loss is LossKind.LAST_INSTANCE:
            if spec.count == 1:
                text = f"{stopping[0]} is the only instance of {spec.type}"
            else:
                text = f"no instance of {spec.type} would serve"
            yield Outage(LossKind.LAST_INSTANCE, is_needed_by_clients(self._service, spec), text)
            return
        would_serve = f"{remaining} of {spec.count} instances of {spec.type} would serve"
        if loss is LossKind.MAJORITY:
            yield Outage(LossKind.MAJORITY, True, f"{would_serve}, which is no majority")
            return
        if loss is LossKind.COPIES:
            text = f"{would_serve}; min-serving-copies is {spec.min_serving_copies}"
            at_most_half_remain = 2 * remaining <= spec.count
            yield Outage(LossKind.COPIES, service_down=at_most_half_remain, text=text)
        for endpoint, role in self._roles.items():
            if role.leader in stopping:
                leads = "leads" if endpoint == "leader" else f"leads {endpoint}"
                text = f"{role.leader} {leads}: its clients wait until another one leads"
                yield Outage(LossKind.LEADER, False, text)


def is_needed_by_clients(service: ServiceSpec, spec: PodSpec) -> bool:
    """Return whether clients need this pod type.

    Clients do not need a pod of tools: a type with neither data nor ports, in a service in which
    another type has data or ports.
    """
    if _has_data_or_ports(spec):
        return True
    return not any(_has_data_or_ports(other) for other in service.pods)


def _has_data_or_ports(spec: PodSpec) -> bool:
    return spec.keeps_data or any(resources.ports for resources in spec.reserved_sets)


def _majority_of(count: int) -> int:
    return count // 2 + 1
