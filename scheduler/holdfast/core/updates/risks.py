"""Warns of the updates that put data at risk, by the definitions and by the service's state."""

from collections.abc import Iterator, Mapping
from typing import Protocol

from holdfast.core.records.stored_service import StoredService
from holdfast.core.records.triggers import TriggerRecord
from holdfast.core.roles.status import RoleStatus
from holdfast.core.updates.hand_over import broken_off
from holdfast.inputs.problems import Kind, Problem
from holdfast.service.instance_names import type_and_index
from holdfast.service.model import PodSpec, ServiceSpec
from holdfast.service.update_warnings import update_warnings


class Known(StoredService, Protocol):
    """The ledger, or a view of it."""

    @property
    def triggers(self) -> Mapping[str, TriggerRecord]: ...


def risks(known: Known, new: ServiceSpec, roles: Mapping[str, RoleStatus]) -> tuple[Problem, ...]:
    """Return the warnings about an update that is not refused. `roles` has the known leaders."""
    found = [*update_warnings(known.service, new, known.deployed is not None)]
    found += broken_off(known, new)
    counts = {spec.type: spec.count for spec in known.service.pods}
    for spec in new.pods:
        if spec.count < counts.get(spec.type, 0) and spec.keeps_data:
            texts = (*_unfinished_growth(known, spec), *_leaders(spec, roles), *_zero(known, spec))
            path = f"pods.{spec.type}.count"
            found += (Problem(0, path, text, kind=Kind.WARNING) for text in texts)
    return tuple(found)


def _has_data(known: Known, pod_type: str, first: int) -> bool:
    """Return whether an instance of the type with that index, or a higher one, has run."""
    return any(p.type == pod_type and p.index >= first and p.tasks for p in known.pods.values())


def _unfinished_growth(known: Known, spec: PodSpec) -> Iterator[str]:
    """Until the plan has run, instances keep outdated copies of the data that they gave away."""
    for name, record in sorted(known.triggers.items()):
        settled = record.counts.get(spec.type)
        if settled is not None and _has_data(known, spec.type, settled):
            yield (
                f"is lowered before plan {name} has finished its run after the last scale-up."
                " If that plan deletes outdated copies, DELETED DATA CAN RETURN."
                f" `holdfast plan show {name}` shows its progress"
            )


def _leaders(spec: PodSpec, roles: Mapping[str, RoleStatus]) -> Iterator[str]:
    for leader in sorted({role.leader for role in roles.values() if role.leader}):
        pod_type, index = type_and_index(leader)
        if pod_type == spec.type and 0 < spec.count <= index:
            yield (
                f"removes the leader {leader} without a switchover, so its last writes can be LOST."
                " First make an instance that stays the leader, with `holdfast switchover`"
            )


def _zero(known: Known, spec: PodSpec) -> Iterator[str]:
    if spec.count == 0 and _has_data(known, spec.type, 0):
        yield (
            "removes all instances: if you raise it again, they start EMPTY. To stop them and keep"
            " their data in place, use `holdfast pod pause` instead"
        )
