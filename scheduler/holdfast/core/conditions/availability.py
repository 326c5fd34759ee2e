"""Decides whether the clients of a service are served, and what the next failure would do.

The scheduler sends no requests as a client. It concludes from readiness checks, leaders and
conditions, and says "may" wherever the definition does not tell how the instances share their work.
"""

from collections import Counter
from collections.abc import Collection, Iterator, Mapping
from dataclasses import dataclass, replace
from enum import StrEnum

from holdfast.core.conditions.checks import waits_for_health_check
from holdfast.core.conditions.codes import INFO, Code
from holdfast.core.conditions.condition import About, Condition
from holdfast.core.conditions.naming import some
from holdfast.core.disruption.outage import Loss, is_needed, loss_with, members
from holdfast.core.instances.ownership import awaits_adoption, is_deployed_by_adoption
from holdfast.core.progress.replicated import is_fenced
from holdfast.core.records.pods import Pod
from holdfast.core.records.step_status import planned_tasks
from holdfast.core.view import View
from holdfast.service.model import PodSpec


class State(StrEnum):
    """The worst is first. DEGRADED serves all clients, while with IMPAIRED requests may fail."""

    OUTAGE = "outage"
    UNKNOWN = "unknown"
    IMPAIRED = "impaired"
    STARTING = "starting"
    DEGRADED = "degraded"
    SERVING = "serving"


class Next(StrEnum):
    """What the failure of the machine with the most instances does. The worst is first."""

    STOPS_SERVICE = "stops-service"
    STOPS_WRITES = "stops-writes"
    LOSES_QUORUM = "loses-quorum"
    MAY_STOP_WRITES = "may-stop-writes"
    UNKNOWN = "unknown"
    TOLERATED = "tolerated"


_OUTLOOK = {
    Next.STOPS_SERVICE: "; {failure} stops the service",
    Next.STOPS_WRITES: "; {failure} stops writes",
    Next.LOSES_QUORUM: "; {failure} loses the quorum",
    Next.MAY_STOP_WRITES: "; {failure} may stop writes",
    Next.UNKNOWN: "; {failure} may affect clients",
    Next.TOLERATED: "; tolerates {failure}",
}


@dataclass(frozen=True, slots=True)
class Availability:
    """`next_failure` is None unless clients are served. With `assumes_replicas`, the result is
    false for data with one replica, and for writes that need all replicas."""

    state: State
    reason: str
    next_failure: Next | None = None
    assumes_replicas: bool = False

    def __str__(self) -> str:
        now = f"{self.state.capitalize()}: {self.reason}"
        outlook = _OUTLOOK[self.next_failure] if self.next_failure else ""
        assumption = " if all data has spare replicas" if self.assumes_replicas else ""
        if self.state is State.DEGRADED:
            return now + assumption + outlook.format(failure="one more failure")
        return now + outlook.format(failure="one failure") + assumption


_STALE = (Code.MESOS_DISCONNECTED, Code.ZOOKEEPER_LOST, Code.SCHEDULER_STALLED)

_DOUBTS = frozenset(
    {
        *(Code.CHECKS_UNREPORTED, Code.HEALTH_CHECK_FAILING, Code.ROLE_UNANSWERED),
        *(Code.VOLUME_FULL, Code.VOLUME_READ_ONLY, Code.VOLUME_IO_ERROR, Code.VOLUME_VANISHED),
        Code.VOLUME_MISMATCH,
        *(Code.VOLUME_HANGS, Code.VOLUME_MISSING, Code.CLAIM_MISMATCH),
        *(Code.STORAGE_UNREACHABLE, Code.STORAGE_REFUSES, Code.STORAGE_INACTIVE, Code.STORAGE_FULL),
    }
)
"""With one of these, an instance may fail its clients although it counts as ready."""


def availability(view: View, found: Collection[Condition]) -> Availability | None:
    """Return the availability of the worst pod type; None if no server is meant to run. `found`
    are the conditions of the service and of its scheduler."""
    specs = list(_servers(view))
    if not specs or view.uninstalling is not None or awaits_adoption(view):
        return None
    if stale := next((each.code for each in found if each.code in _STALE), None):
        return Availability(State.UNKNOWN, f"the scheduler {stale.headline}; tasks may still serve")
    if view.link.awaits_master:
        return Availability(State.UNKNOWN, "Mesos has not yet reported which tasks run")
    doubts = _doubts(view, found)
    results = [_of_type(view, spec, doubts, len(specs) > 1) for spec in specs]
    worst = min(results, key=_rank)
    if worst.next_failure is None:
        return worst
    # The next failure can hit any pod type.
    following = next(n for n in Next if any(each.next_failure is n for each in results))
    assumes = any(
        _may_be_sharded(view, spec)
        and (each.state is State.DEGRADED or following is Next.TOLERATED)
        for spec, each in zip(specs, results, strict=True)
    )
    return replace(worst, next_failure=following, assumes_replicas=assumes)


def _rank(result: Availability) -> tuple[int, int]:
    return list(State).index(result.state), [None, *Next].index(result.next_failure)


def _servers(view: View) -> Iterator[PodSpec]:
    """Yield the pod types that clients need."""
    service = view.service
    for wanted in service.pods:
        spec = members(wanted, view.configs.get(view.deployed or ""), view.pods)
        planned = (planned_tasks(service, spec.type, index) for index in range(spec.count))
        if is_needed(service, spec) and any(map(spec.vital_tasks.intersection, planned)):
            yield spec


def _doubts(view: View, found: Collection[Condition]) -> dict[str, Code]:
    """Return the instances whose readiness proves nothing, each with the reason."""
    doubts = dict.fromkeys((*view.link.silent, *view.upkeep.overdue), Code.TASKS_UNCONFIRMED)
    for each in found:
        if each.code in _DOUBTS and (each.severity > INFO or each.code is Code.ROLE_UNANSWERED):
            replicated = (name for name, pod in view.pods.items() if pod.replicated)
            names = replicated if each.subject.about is About.STORAGE else each.instances
            doubts.update(dict.fromkeys(names, each.code))
    return doubts


def _is_ready(view: View, spec: PodSpec, pod: Pod) -> bool:
    if view.upkeep.down.get(pod.name) is False or pod.name in view.upkeep.unready:
        return False
    runs = any(
        task.running
        and (task.name in spec.vital_tasks or task.name in view.launched_as(pod, task).vital_tasks)
        for task in pod.servers
    )
    return runs and not (is_fenced(view, pod) or waits_for_health_check(view, pod))


def _of_type(view: View, spec: PodSpec, doubts: Mapping[str, Code], named: bool) -> Availability:
    """Rely on no doubted instance. If the result depends on such an instance, it is unknown."""
    pods = [pod for n in range(spec.count) if (pod := view.pods.get(f"{spec.type}-{n}"))]
    ready = {pod.name for pod in pods if _is_ready(view, spec, pod)}
    doubted = sorted(ready & doubts.keys())
    count = f"of {spec.count} {spec.type} instances" if named else f"of {spec.count}"
    result = _judged(view, spec, ready.difference(doubted), count)
    if result.next_failure is not None:
        # `holdfast status` counts these as ready, so the difference needs a reason.
        if still := [name for name in doubted if doubts[name] is not Code.TASKS_UNCONFIRMED]:
            why = f"{some(still)} in doubt: {doubts[still[0]]}"
            return replace(result, reason=f"{result.reason} ({why})")
        return result
    if view.deployed is None and not (view.updating or is_deployed_by_adoption(view)):
        return Availability(State.STARTING, f"{len(ready)} {count} ready")
    if doubted and _judged(view, spec, ready, count).state is not result.state:
        return Availability(State.UNKNOWN, f"{some(doubted)} may not serve ({doubts[doubted[0]]})")
    if result.state is State.OUTAGE and any(task.uncertain for pod in pods for task in pod.servers):
        return Availability(State.OUTAGE, f"{result.reason}, unless unreachable agents still serve")
    return result


def _judged(view: View, spec: PodSpec, ready: Collection[str], count: str) -> Availability:
    """Return the availability of a pod type of which exactly these instances serve."""
    left, share = len(ready), f"{len(ready)} {count}"
    now = _effect(view, spec, left)
    if now is Next.STOPS_SERVICE:
        return Availability(State.OUTAGE, f"{share} ready")
    if spec.lost_majority and loss_with(spec, left) is Loss.MAJORITY:
        return Availability(State.OUTAGE, f"no quorum with {share}")
    for endpoint in _leader_endpoints(view, spec):
        if problem := _leader_problem(view, endpoint, ready, share):
            return problem
    if left < spec.count and now is not Next.TOLERATED:
        return Availability(State.IMPAIRED, f"{share} ready; some requests may fail")
    hosts = Counter(held.hostname for name in ready if (held := view.pods[name].reservation))
    following = _effect(view, spec, left - max(hosts.values(), default=1))
    if left < spec.count:
        return Availability(State.DEGRADED, f"serving with {share}", following)
    is_checked = any(spec.task(name).readiness_check for name in spec.vital_tasks)
    evidence = "ready" if is_checked else "running (no readiness check)"
    return Availability(State.SERVING, f"{share} {evidence}", following)


def _leader_endpoints(view: View, spec: PodSpec) -> list[str]:
    return [each.name for each in view.service.endpoints if each.pod == spec.type and each.role]


def _may_be_sharded(view: View, spec: PodSpec) -> bool:
    return spec.keeps_data and spec.min_serving_copies != 0 and not _leader_endpoints(view, spec)


def _effect(view: View, spec: PodSpec, left: int) -> Next:
    """Return what the definition tells about the pod type while `left` instances serve."""
    loss = loss_with(spec, left)
    if loss is Loss.LAST_INSTANCE:
        return Next.STOPS_SERVICE
    if loss is Loss.MAJORITY and spec.lost_majority:
        return Next.STOPS_WRITES if _leader_endpoints(view, spec) else Next.LOSES_QUORUM
    if loss is Loss.MAJORITY:  # a primary may need fewer standbys, and a shard fewer peers
        return Next.MAY_STOP_WRITES
    least = spec.min_serving_copies
    if loss is Loss.COPIES or (spec.keeps_data and least is None and not spec.lost_majority):
        return Next.UNKNOWN
    if _may_be_sharded(view, spec) and spec.count - left > max(spec.max_unavailable, 1):
        return Next.UNKNOWN  # the lost instances may have most copies of one shard
    return Next.TOLERATED


def _leader_problem(
    view: View, endpoint: str, ready: Collection[str], share: str
) -> Availability | None:
    role = view.roles.get(endpoint)
    if role is not None and role.leader is not None:
        if role.withheld:
            return Availability(State.IMPAIRED, "several instances claim to be the leader")
        if role.leader not in ready:
            return Availability(State.IMPAIRED, f"the leader {role.leader} is not ready")
        return None
    if role is None or role.withheld or any(name in ready for name in role.silent):
        return Availability(State.UNKNOWN, f"{share} ready, but the leader is not known")
    return Availability(State.OUTAGE, f"no leader accepts writes ({share} ready)")
