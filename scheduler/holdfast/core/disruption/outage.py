"""Tells what a service loses while some of its instances are down, also if no data is lost."""

from collections.abc import Collection, Iterable, Iterator, Mapping
from dataclasses import dataclass, replace
from enum import StrEnum

from holdfast.core.disruption.disruption_budget import wanted
from holdfast.core.records.pods import Pod
from holdfast.core.roles.status import RoleStatus
from holdfast.service.model import PodSpec, ServiceSpec


class Loss(StrEnum):
    """What is lost: all instances of a type, their majority, `min-serving-copies`, or a leader."""

    LAST_INSTANCE = "last-instance"
    MAJORITY = "majority"
    COPIES = "copies"
    LEADER = "leader"


@dataclass(frozen=True, slots=True)
class Outage:
    """One loss. With `service_down`, clients are not served until an instance is back."""

    code: Loss
    service_down: bool
    text: str


def loss_with(spec: PodSpec, left: int) -> Loss | None:
    """Return what a pod type has lost while only `left` of its instances serve."""
    least, majority = spec.min_serving_copies or 0, spec.count // 2 + 1
    if left == 0:
        return Loss.LAST_INSTANCE
    if left < majority and (spec.lost_majority or majority <= least):
        return Loss.MAJORITY
    return Loss.COPIES if left < least else None


def members(spec: PodSpec, deployed: ServiceSpec | None, pods: Mapping[str, Pod]) -> PodSpec:
    """Return the pod type without the instances that an update has yet to add: no quorum counts
    them. `deployed` is the last definition that was deployed completely."""
    if deployed is None:
        return spec
    before = next((each.count for each in deployed.pods if each.type == spec.type), 0)
    added = (pods.get(f"{spec.type}-{index}") for index in range(before, spec.count))
    count = max((pod.index + 1 for pod in added if pod and pod.was_installed), default=before)
    if count >= spec.count:
        return spec
    least = spec.min_serving_copies
    is_majority = least == spec.count // 2 + 1
    return replace(spec, count=count, min_serving_copies=count // 2 + 1 if is_majority else least)


class Serving:
    """The instances of a service that serve at one moment."""

    def __init__(
        self,
        service: ServiceSpec,
        pods: Mapping[str, Pod],
        down: Mapping[str, bool],
        doubted: Collection[str],
        roles: Mapping[str, RoleStatus],
    ) -> None:
        """`down` is that of the disruption budget. The `doubted` may serve, but nobody can rely on
        it: they are going, not ready, or not heard of."""
        self._service = service
        self._roles = roles
        self._names = {name for name, pod in pods.items() if pod.tasks and down.get(name, True)}
        staying = wanted(service, self._names.difference(doubted))
        self._staying = {type_: frozenset(names) for type_, names in staying.items()}

    def among(self, names: Iterable[str]) -> dict[str, list[str]]:
        """Return those of the instances that serve, by pod type."""
        found = wanted(self._service, (name for name in names if name in self._names))
        return {type_: of for type_, of in found.items() if self._service.pod(type_).vital_tasks}

    def without(self, names: Iterable[str]) -> list[Outage]:
        """Return what is lost if these instances go down now."""
        return [
            outage
            for type_, taken in self.among(names).items()
            for outage in self._of_type(self._service.pod(type_), taken)
        ]

    def _of_type(self, spec: PodSpec, taken: list[str]) -> Iterator[Outage]:
        staying = self._staying.get(spec.type, frozenset())
        left = len(staying) - sum(name in staying for name in taken)
        loss = loss_with(spec, left)
        serve = f"{left} of {spec.count} instances of {spec.type} would serve"
        if loss is Loss.LAST_INSTANCE:
            only = f"{taken[0]} is the only instance of {spec.type}"
            text = only if spec.count == 1 else f"no instance of {spec.type} would serve"
            yield Outage(Loss.LAST_INSTANCE, is_needed(self._service, spec), text)
            return
        if loss is Loss.MAJORITY:
            yield Outage(Loss.MAJORITY, True, f"{serve}, which is no majority")
            return
        if loss is Loss.COPIES:
            text = f"{serve}; min-serving-copies is {spec.min_serving_copies}"
            yield Outage(Loss.COPIES, 2 * left <= spec.count, text)
        for endpoint, role in self._roles.items():
            if role.leader in taken:
                leads = "leads" if endpoint == "leader" else f"leads {endpoint}"
                text = f"{role.leader} {leads}: its clients wait until another one leads"
                yield Outage(Loss.LEADER, False, text)


def is_needed(service: ServiceSpec, spec: PodSpec) -> bool:
    """Return False for a pod of tools: without data and ports, beside one that has some."""
    return _has_data_or_ports(spec) or not any(map(_has_data_or_ports, service.pods))


def _has_data_or_ports(spec: PodSpec) -> bool:
    return spec.keeps_data or any(resources.ports for resources in spec.reserved_sets)
