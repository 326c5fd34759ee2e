"""Estimates whether the clients of a service are served, and what one more failure would do.

`holdfast status` shows the result in one line, for example "Degraded: serving with 2 of 3; one more
failure loses the quorum". The scheduler sends no requests as a client. It draws its conclusion
from the view (a snapshot of the service): from readiness checks, from leaders, and from the
conditions, which are the faults that operators are shown.

Each pod type is assessed by itself, and the worst pod type decides. These keys of svc.yml say how
the instances of a pod type share their work:

- `min-serving-copies`: the instances replicate their data, and an empty instance can be refilled
  while this many other instances serve.
- `lost-majority`: the instances form a quorum, and need a majority. The value is a text for
  operators. This module only tests whether the key is set.
- An endpoint with a `role`: one instance, the leader, accepts the writes.

Where svc.yml does not say enough, the result says "may".

An instance is "doubted" if it counts as ready, but a fault such as a full volume may keep it from
serving. The estimate does not rely on a doubted instance.
"""

from collections import Counter
from collections.abc import Collection, Iterable, Iterator, Mapping
from dataclasses import dataclass, replace
from enum import StrEnum

from holdfast.core.conditions.checks import waits_for_health_check
from holdfast.core.conditions.codes import INFO, ConditionCode
from holdfast.core.conditions.condition import Condition, SubjectType
from holdfast.core.conditions.instance_state import is_down_and_not_serving, recorded_instances
from holdfast.core.conditions.name_lists import join_shortened
from holdfast.core.disruption.outage import (
    LossKind,
    is_needed_by_clients,
    with_present_members,
    worst_loss,
)
from holdfast.core.instances.ownership import awaits_adoption, is_deployed_by_adoption
from holdfast.core.progress.replicated import is_fenced
from holdfast.core.records.pods import Pod
from holdfast.core.records.step_status import planned_tasks
from holdfast.core.records.task_records import Task
from holdfast.core.view import View
from holdfast.service.model import PodSpec


class AvailabilityState(StrEnum):
    """How well the clients are served now. The members are sorted from worst to best."""

    OUTAGE = "outage"
    """No instance is ready, or the quorum or the leader is missing."""
    UNKNOWN = "unknown"
    """The scheduler lacks the information to decide."""
    IMPAIRED = "impaired"
    """Some instances serve, but requests may fail."""
    STARTING = "starting"
    """The first deployment has not yet brought up enough instances."""
    DEGRADED = "degraded"
    """All clients are served, but not by all instances."""
    SERVING = "serving"
    """All instances serve."""


class NextFailureEffect(StrEnum):
    """The effect if the machine with the most instances fails. Sorted from worst to best."""

    STOPS_SERVICE = "stops-service"
    """No instance would remain."""
    STOPS_WRITES = "stops-writes"
    """The majority that the leader needs would be lost."""
    LOSES_QUORUM = "loses-quorum"
    """The majority would be lost, in a pod type without a leader."""
    MAY_STOP_WRITES = "may-stop-writes"
    """The majority would be lost, but svc.yml does not say that the service needs a majority."""
    UNKNOWN = "unknown"
    """svc.yml does not say whether the remaining instances would be enough."""
    TOLERATED = "tolerated"
    """The remaining instances would serve all clients."""


_FORECAST_FORMATS = {
    NextFailureEffect.STOPS_SERVICE: "; {failure} stops the service",
    NextFailureEffect.STOPS_WRITES: "; {failure} stops writes",
    NextFailureEffect.LOSES_QUORUM: "; {failure} loses the quorum",
    NextFailureEffect.MAY_STOP_WRITES: "; {failure} may stop writes",
    NextFailureEffect.UNKNOWN: "; {failure} may affect clients",
    NextFailureEffect.TOLERATED: "; tolerates {failure}",
}
"""The end of the line for operators, by the effect of the next failure."""


@dataclass(frozen=True, slots=True)
class Availability:
    """The availability of a pod type or of a service. `str()` returns the line for operators."""

    state: AvailabilityState
    """How well the clients are served now."""
    reason: str
    """The facts that lead to the state, such as "3 of 3 ready"."""
    next_failure: NextFailureEffect | None = None
    """The effect of the next failure. It is None unless the state is SERVING or DEGRADED."""
    assumes_replicas: bool = False
    """Whether the result assumes that all data has spare replicas. For example, Kafka serves with 2
    of 3 brokers, but not a topic that has one replica, and not writes that need all replicas."""

    def __str__(self) -> str:
        present = f"{self.state.capitalize()}: {self.reason}"
        forecast = _FORECAST_FORMATS[self.next_failure] if self.next_failure else ""
        assumption = " if all data has spare replicas" if self.assumes_replicas else ""
        if self.state is AvailabilityState.DEGRADED:
            return present + assumption + forecast.format(failure="one more failure")
        return present + forecast.format(failure="one failure") + assumption


_VIEW_OUTDATED_CODES = (
    ConditionCode.MESOS_DISCONNECTED,
    ConditionCode.ZOOKEEPER_LOST,
    ConditionCode.SCHEDULER_STALLED,
)
"""With one of these conditions, the scheduler does not know the present state of the tasks."""

_DOUBT_CODES = frozenset(
    {
        ConditionCode.CHECKS_UNREPORTED,
        ConditionCode.HEALTH_CHECK_FAILING,
        ConditionCode.ROLE_UNANSWERED,
        ConditionCode.VOLUME_FULL,
        ConditionCode.VOLUME_READ_ONLY,
        ConditionCode.VOLUME_IO_ERROR,
        ConditionCode.VOLUME_VANISHED,
        ConditionCode.VOLUME_MISMATCH,
        ConditionCode.VOLUME_HANGS,
        ConditionCode.VOLUME_MISSING,
        ConditionCode.CLAIM_MISMATCH,
        ConditionCode.STORAGE_UNREACHABLE,
        ConditionCode.STORAGE_REFUSES,
        ConditionCode.STORAGE_INACTIVE,
        ConditionCode.STORAGE_FULL,
    }
)
"""With one of these conditions, an instance is "doubted": it may fail its clients although it
counts as ready."""


def service_availability(view: View, conditions: Collection[Condition]) -> Availability | None:
    """Return the availability of the service, or None if the service should run no server.

    `conditions` are all conditions of the service and of its scheduler.

    1. If the scheduler does not know the present state of the tasks, the result is UNKNOWN.
    2. Otherwise the pod type in the worst state gives the state and the reason.
    3. If the clients are served, the forecast for the next failure is added.
    """
    specs = list(_pod_types_that_serve_clients(view))
    # A service that awaits an adoption starts nothing until it takes over the instances of
    # dcos-commons or Marathon.
    if not specs or view.uninstalling is not None or awaits_adoption(view):
        return None
    for condition in conditions:
        if condition.code in _VIEW_OUTDATED_CODES:
            reason = f"the scheduler {condition.code.headline}; tasks may still serve"
            return Availability(AvailabilityState.UNKNOWN, reason)
    if view.mesos_link.awaits_master:
        return Availability(AvailabilityState.UNKNOWN, "Mesos has not yet reported which tasks run")

    doubts = _doubted_instances(view, conditions)
    results = [_assess_pod_type(view, spec, doubts, show_type=len(specs) > 1) for spec in specs]
    worst = min(results, key=_worst_first)
    if worst.next_failure is None:
        return worst  # Not all clients are known to be served, so there is no forecast.

    # The next failure can hit any pod type, so the worst forecast of all pod types counts.
    forecasts = {result.next_failure for result in results}
    worst_forecast = next(forecast for forecast in NextFailureEffect if forecast in forecasts)
    # If each instance holds only a part of the data, then "all clients are served without that
    # instance" is only true if its part has a replica on another instance.
    assumes_replicas = False
    for spec, result in zip(specs, results, strict=True):
        counts_on_spares = (
            result.state is AvailabilityState.DEGRADED
            or worst_forecast is NextFailureEffect.TOLERATED
        )
        if counts_on_spares and _may_be_sharded(view, spec):
            assumes_replicas = True
    return replace(worst, next_failure=worst_forecast, assumes_replicas=assumes_replicas)


def _worst_first(result: Availability) -> tuple[int, int]:
    """Return the sort key that puts the worst state first, and then the worst forecast."""
    return list(AvailabilityState).index(result.state), [None, *NextFailureEffect].index(
        result.next_failure
    )


def _pod_types_that_serve_clients(view: View) -> Iterator[PodSpec]:
    """Yield the pod types that clients need, without the instances that an update has yet to add.

    Pod types of tools, and pod types in which the deployment starts no server, are left out.
    """
    service = view.service
    last_deployed = view.configs.get(view.deployed_config_id or "")
    for target_spec in service.pods:
        # While a pod type grows from 3 to 5 instances, this lowers `count` to the present members.
        spec = with_present_members(target_spec, last_deployed, view.pods)
        if not is_needed_by_clients(service, spec):
            continue
        # The `vital_tasks` are the long-running tasks without which an instance does not serve.
        tasks_by_instance = (planned_tasks(service, spec.type, i) for i in range(spec.count))
        if any(spec.vital_tasks.intersection(tasks) for tasks in tasks_by_instance):
            yield spec


def _doubted_instances(view: View, conditions: Collection[Condition]) -> dict[str, ConditionCode]:
    """Return the names of the instances whose readiness proves nothing, each with the reason."""
    # Mesos reports nothing about these instances, or their executor has missed its report.
    unconfirmed = (*view.mesos_link.silent_instances, *view.maintenance.overdue_reports)
    doubts = dict.fromkeys(unconfirmed, ConditionCode.TASKS_UNCONFIRMED)
    for condition in conditions:
        if condition.code not in _DOUBT_CODES:
            continue
        # A condition that is only INFO raises no doubt. The exception is an instance that does not
        # answer whether it leads, because its machine may be dead.
        if condition.severity <= INFO and condition.code is not ConditionCode.ROLE_UNANSWERED:
            continue
        names: Iterable[str] = condition.instances
        if condition.subject.about is SubjectType.STORAGE:
            # The condition of a Ceph storage names no instances.
            names = (name for name, pod in view.pods.items() if pod.replicated_volume_ids)
        for name in names:
            doubts[name] = condition.code
    return doubts


def _is_ready(view: View, spec: PodSpec, pod: Pod) -> bool:
    """Return whether a server of the instance runs, and has passed its checks."""
    if is_down_and_not_serving(view, pod.name) or pod.name in view.maintenance.unready:
        return False
    # `pod.servers` are its tasks, even if an old scheduler still runs them during an adoption.
    if not any(task.running and _is_vital(view, spec, pod, task) for task in pod.servers):
        return False
    if is_fenced(view, pod):
        return False  # A later launch has taken its volume in Ceph, so it cannot write.
    return not waits_for_health_check(view, pod)


def _is_vital(view: View, spec: PodSpec, pod: Pod, task: Task) -> bool:
    """Return whether the instance needs the task to serve, by `spec` or as it was launched."""
    return task.name in spec.vital_tasks or task.name in view.spec_at_launch(pod, task).vital_tasks


def _assess_pod_type(
    view: View, spec: PodSpec, doubts: Mapping[str, ConditionCode], show_type: bool
) -> Availability:
    """Return the availability of one pod type. With `show_type`, the reason names the pod type.

    The result is first computed without the doubted instances. If all clients are then served, it
    stands. Otherwise the first of these cases corrects it:

    1. The first deployment is still under way: STARTING.
    2. The state would be another one if the doubted instances did serve: UNKNOWN.
    3. There is an outage, but tasks on unreachable agents may still run: the reason says so.
    """
    pods = recorded_instances(view, spec)
    ready = {pod.name for pod in pods if _is_ready(view, spec, pod)}
    doubted = sorted(ready & doubts.keys())
    of_total = f"of {spec.count} {spec.type} instances" if show_type else f"of {spec.count}"
    result = _availability_with(view, spec, ready.difference(doubted), of_total)
    clients_are_served = result.next_failure is not None
    if clients_are_served:
        return _with_doubts_explained(result, doubted, doubts)

    is_first_deployment = view.deployed_config_id is None and not view.updating
    # An adoption takes over a service that already runs, so such a service is not STARTING.
    if is_first_deployment and not is_deployed_by_adoption(view):
        return Availability(AvailabilityState.STARTING, f"{len(ready)} {of_total} ready")
    if doubted and _availability_with(view, spec, ready, of_total).state is not result.state:
        reason = f"{join_shortened(doubted)} may not serve ({doubts[doubted[0]]})"
        return Availability(AvailabilityState.UNKNOWN, reason)
    if result.state is AvailabilityState.OUTAGE and any(_has_unreachable_task(pod) for pod in pods):
        return Availability(
            AvailabilityState.OUTAGE, f"{result.reason}, unless unreachable agents still serve"
        )
    return result


def _has_unreachable_task(pod: Pod) -> bool:
    return any(task.uncertain for task in pod.servers)


def _with_doubts_explained(
    result: Availability, doubted: list[str], doubts: Mapping[str, ConditionCode]
) -> Availability:
    """Return the result with a reason that names the doubted instances that appear to be ready.

    `holdfast status` counts a doubted instance as ready, unless its tasks are unconfirmed. So the
    lower number in this result needs an explanation.
    """
    shown_as_ready = [
        name for name in doubted if doubts[name] is not ConditionCode.TASKS_UNCONFIRMED
    ]
    if not shown_as_ready:
        return result
    explanation = f"{join_shortened(shown_as_ready)} in doubt: {doubts[shown_as_ready[0]]}"
    return replace(result, reason=f"{result.reason} ({explanation})")


def _availability_with(
    view: View, spec: PodSpec, serving: Collection[str], of_total: str
) -> Availability:
    """Return the availability of the pod type if exactly the instances in `serving` serve.

    `of_total` is the text that follows their number, such as "of 3".

    The tests go from worst to best: no instance, no quorum, no sound leader, too few instances for
    all requests, and finally DEGRADED or SERVING.
    """
    serving_count = len(serving)
    share = f"{serving_count} {of_total}"
    present_effect = _effect_if_serving(view, spec, serving_count)
    if present_effect is NextFailureEffect.STOPS_SERVICE:
        return Availability(AvailabilityState.OUTAGE, f"{share} ready")
    if spec.lost_majority and worst_loss(spec, serving_count) is LossKind.MAJORITY:
        return Availability(AvailabilityState.OUTAGE, f"no quorum with {share}")
    for endpoint in _leader_endpoints(view, spec):
        if problem := _leader_problem(view, endpoint, serving, share):
            return problem
    lacks_instances = serving_count < spec.count
    if lacks_instances and present_effect is not NextFailureEffect.TOLERATED:
        return Availability(AvailabilityState.IMPAIRED, f"{share} ready; some requests may fail")

    # The next failure is assumed to hit the host with the most serving instances.
    next_failure = _effect_if_serving(view, spec, serving_count - _most_on_one_host(view, serving))
    if lacks_instances:
        return Availability(AvailabilityState.DEGRADED, f"serving with {share}", next_failure)
    has_readiness_check = any(spec.task(name).readiness_check for name in spec.vital_tasks)
    evidence = "ready" if has_readiness_check else "running (no readiness check)"
    return Availability(AvailabilityState.SERVING, f"{share} {evidence}", next_failure)


def _most_on_one_host(view: View, names: Collection[str]) -> int:
    """Return the largest number of these instances that share a host, but at least 1."""
    reservations = (view.pods[name].reservation for name in names)
    count_by_host = Counter(reservation.hostname for reservation in reservations if reservation)
    return max(count_by_host.values(), default=1)


def _leader_endpoints(view: View, spec: PodSpec) -> list[str]:
    """Return the names of the endpoints that send clients to the leader of this pod type."""
    endpoints = view.service.endpoints
    return [endpoint.name for endpoint in endpoints if endpoint.pod == spec.type and endpoint.role]


def _may_be_sharded(view: View, spec: PodSpec) -> bool:
    """Return whether each instance may hold only a part of the data, as a Kafka broker does."""
    # With `min-serving-copies: 0`, an empty instance needs no other instance to get its data. With
    # a leader, one instance takes all writes. Neither kind of pod type counts as sharded.
    return spec.keeps_data and spec.min_serving_copies != 0 and not _leader_endpoints(view, spec)


def _effect_if_serving(view: View, spec: PodSpec, serving_count: int) -> NextFailureEffect:
    """Return the effect on clients, according to svc.yml, if only this many instances serve."""
    # The loss is, from the worst: the last instance, the majority, too many copies, or None.
    loss = worst_loss(spec, serving_count)
    if loss is LossKind.LAST_INSTANCE:
        return NextFailureEffect.STOPS_SERVICE
    if loss is LossKind.MAJORITY and spec.lost_majority:
        return (
            NextFailureEffect.STOPS_WRITES
            if _leader_endpoints(view, spec)
            else NextFailureEffect.LOSES_QUORUM
        )
    if loss is LossKind.MAJORITY:
        # svc.yml has no `lost-majority`, so the service may work with less than a majority.
        return NextFailureEffect.MAY_STOP_WRITES
    if loss is LossKind.COPIES:
        return NextFailureEffect.UNKNOWN  # Fewer instances serve than `min-serving-copies`.
    declares_replication = spec.min_serving_copies is not None or bool(spec.lost_majority)
    if spec.keeps_data and not declares_replication:
        return NextFailureEffect.UNKNOWN  # Nothing says that another instance has the same data.
    lost_count = spec.count - serving_count
    if _may_be_sharded(view, spec) and lost_count > max(spec.max_unavailable, 1):
        return NextFailureEffect.UNKNOWN  # The lost instances may have most copies of one shard.
    return NextFailureEffect.TOLERATED


def _leader_problem(
    view: View, endpoint: str, serving: Collection[str], share: str
) -> Availability | None:
    """Return the availability if the endpoint lacks one undisputed, serving leader; else None.

    `share` is a text such as "2 of 3".
    """
    leader_unknown = Availability(
        AvailabilityState.UNKNOWN, f"{share} ready, but the leader is not known"
    )
    role = view.endpoint_roles.get(endpoint)
    if role is None:  # Not all instances have been asked yet whether they lead.
        return leader_unknown
    # These instances say that they lead, but the scheduler sends them no clients.
    unconfirmed_leaders = role.withheld
    if role.leader is None:
        # A serving instance that does not answer the `role` check may be the leader.
        if unconfirmed_leaders or any(name in serving for name in role.silent):
            return leader_unknown
        return Availability(AvailabilityState.OUTAGE, f"no leader accepts writes ({share} ready)")
    if unconfirmed_leaders:
        return Availability(AvailabilityState.IMPAIRED, "several instances claim to be the leader")
    if role.leader not in serving:
        return Availability(AvailabilityState.IMPAIRED, f"the leader {role.leader} is not ready")
    return None
