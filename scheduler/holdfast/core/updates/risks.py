"""Warns of an update that is allowed, but puts data at risk.

The warnings appear in the preview of an update, and in the log when a scheduler's start causes the
update. Some follow from the two definitions alone. This module adds those that depend on the state
of the service. Most of them are about a lower `count`, which removes the instances with the highest
indexes, whatever data these have.
"""

from collections.abc import Iterator, Mapping
from typing import Protocol

from holdfast.core.disruption.disruption_budget import MAX_NAMED
from holdfast.core.instances.availability import is_recently_restarted
from holdfast.core.instances.copies import has_copy
from holdfast.core.records.pods import Pod
from holdfast.core.records.step_status import any_plan_tasks, is_instance_serving
from holdfast.core.records.stored_service import StoredService
from holdfast.core.records.triggers import TriggerRecord
from holdfast.core.roles.status import RoleStatus
from holdfast.core.updates.hand_over import hand_over_warnings
from holdfast.inputs.problems import Kind, Problem
from holdfast.service.instance_names import type_and_index
from holdfast.service.model import PodSpec, ServiceSpec
from holdfast.service.update_warnings import update_warnings


class RecordsWithTriggers(StoredService, Protocol):
    """The records of a service, either live (`Ledger`) or as a snapshot (`View`)."""

    @property
    def trigger_records(self) -> Mapping[str, TriggerRecord]:
        """The state of each plan that starts automatically, by the name of the plan."""


def data_risk_warnings(
    records: RecordsWithTriggers, new: ServiceSpec, roles: Mapping[str, RoleStatus]
) -> tuple[Problem, ...]:
    """Return the warnings about an update to the definition `new`.

    `roles` says for each endpoint which instance leads, that is, accepts the service's writes.
    """
    was_deployed = records.deployed_config_id is not None
    warnings = list(update_warnings(records.service, new, was_deployed))
    warnings += hand_over_warnings(records, new)
    old_counts = {spec.type: spec.count for spec in records.service.pods}
    for spec in new.pods:
        if spec.count < old_counts.get(spec.type, 0) and spec.keeps_data:
            for text in _scale_down_warnings(records, spec, roles):
                warnings.append(Problem(0, f"pods.{spec.type}.count", text, kind=Kind.WARNING))
    return tuple(warnings)


def _scale_down_warnings(
    records: RecordsWithTriggers, spec: PodSpec, roles: Mapping[str, RoleStatus]
) -> Iterator[str]:
    """Yield the warnings about the lower count in `spec`. Each follows "pods.TYPE.count"."""
    yield from _warn_of_pending_cleanup(records, spec)
    yield from _warn_of_removed_leaders(spec, roles)
    yield from _warn_of_removing_all(records, spec)
    yield from _warn_of_removed_last_copies(records, spec)


def _warn_of_pending_cleanup(records: RecordsWithTriggers, spec: PodSpec) -> Iterator[str]:
    """Warn of each `after-growth` plan that has not completed its run for the last scale-up.

    Until that run, the older instances keep outdated copies of the data that they gave away. After
    a scale-down they would serve these copies again.
    """
    for plan_name, record in sorted(records.trigger_records.items()):
        # The plan has run for this many instances. A launched instance beyond them awaits a run.
        covered_count = record.counts.get(spec.type)
        if covered_count is not None and _has_launched(records, spec.type, covered_count):
            yield (
                f"is lowered before plan {plan_name} has finished its run after the last scale-up."
                " If that plan deletes outdated copies, DELETED DATA CAN RETURN."
                f" `holdfast plan show {plan_name}` shows its progress"
            )


def _warn_of_removed_leaders(spec: PodSpec, roles: Mapping[str, RoleStatus]) -> Iterator[str]:
    for leader in sorted({role.leader for role in roles.values() if role.leader}):
        pod_type, index = type_and_index(leader)
        if pod_type == spec.type and 0 < spec.count <= index:
            yield (
                f"removes the leader {leader} without a switchover, so its last writes can be LOST."
                " First make an instance that stays the leader, with `holdfast switchover`"
            )


def _warn_of_removing_all(records: RecordsWithTriggers, spec: PodSpec) -> Iterator[str]:
    if spec.count == 0 and _has_launched(records, spec.type, from_index=0):
        yield (
            "removes all instances: if you raise it again, they start EMPTY. To stop them and keep"
            " their data in place, use `holdfast pod pause` instead"
        )


def _warn_of_removed_last_copies(records: RecordsWithTriggers, spec: PodSpec) -> Iterator[str]:
    """Warn if all instances hold copies of the same data, and only the removed ones serve it."""
    # svc.yml sets `min_serving_copies` if the instances replicate their data to each other.
    if spec.min_serving_copies is None or spec.count == 0:
        return
    pods = [pod for pod in records.pods.values() if pod.type == spec.type]
    serving = [pod for pod in pods if _serves_its_copy(records, pod)]
    if serving and all(pod.index >= spec.count for pod in serving):
        names = sorted((pod.name for pod in serving), key=type_and_index)
        yield (
            f"removes the ONLY instances that serve: {', '.join(names[:MAX_NAMED])}. Those that"
            " stay may lack their data. First repair them: `holdfast status` shows how"
        )


def _has_launched(records: RecordsWithTriggers, pod_type: str, from_index: int) -> bool:
    """Return whether an instance of the type with that index, or a higher one, was launched."""
    return any(
        pod.type == pod_type and pod.index >= from_index and pod.tasks
        for pod in records.pods.values()
    )


def _serves_its_copy(records: RecordsWithTriggers, pod: Pod) -> bool:
    """Return whether the instance has the data, and serves it reliably.

    An instance that has only just restarted does not count, because it may crash again.
    """
    if not pod.tasks or not has_copy(pod) or is_recently_restarted(pod):
        return False
    spec = records.configs[pod.launched_with].pod(pod.type)
    return is_instance_serving(spec, pod, any_plan_tasks(records.service, pod.type, pod.index))
