"""Warns of the updates that put data at risk, by the definitions and by the service's state."""

from collections.abc import Iterator, Mapping
from typing import Protocol

from holdfast.core.disruption.disruption_budget import MOST_NAMED
from holdfast.core.instances.availability import is_recent
from holdfast.core.instances.copies import has_copy
from holdfast.core.records.pods import Pod
from holdfast.core.records.step_status import any_plan_tasks, serves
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
            texts += tuple(_last_copies(known, spec))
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


def _last_copies(known: Known, spec: PodSpec) -> Iterator[str]:
    """Yield a warning if only the instances that are removed still serve the shared data."""
    if spec.min_serving_copies is None or spec.count == 0:
        return
    pods = [pod for pod in known.pods.values() if pod.type == spec.type]
    serving = [pod for pod in pods if _serves_its_copy(known, pod)]
    if serving and all(pod.index >= spec.count for pod in serving):
        names = ", ".join(sorted((pod.name for pod in serving), key=type_and_index)[:MOST_NAMED])
        yield (
            f"removes the ONLY instances that serve: {names}. Those that stay may lack their data."
            " First repair them: `holdfast status` shows how"
        )


def _serves_its_copy(known: Known, pod: Pod) -> bool:
    """An instance that has only just started again may crash in a moment."""
    if not pod.tasks or not has_copy(pod) or is_recent(pod):
        return False
    spec = known.configs[pod.launched_with].pod(pod.type)
    return serves(spec, pod, any_plan_tasks(known.service, pod.type, pod.index))


def _zero(known: Known, spec: PodSpec) -> Iterator[str]:
    if spec.count == 0 and _has_data(known, spec.type, 0):
        yield (
            "removes all instances: if you raise it again, they start EMPTY. To stop them and keep"
            " their data in place, use `holdfast pod pause` instead"
        )
