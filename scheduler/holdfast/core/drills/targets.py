"""Chooses the pod instances, hosts or zone that a drill hits.

A *drill* causes a fault on purpose. Its definition (`DrillSpec`) names a pod type, a `count`, and
optionally a `target`: "leader", "follower" or the name of an instance. The *leader* is the instance
that accepts the service's writes. The scheduler knows the leader only if an endpoint of the pod
type has a `role` in svc.yml. (This is no Mesos role.)

Among equal candidates, the instance that was hit longest ago is chosen. The choice depends only on
the `View`, an immutable snapshot of the service, so a dry run shows the same targets as a real run.
"""

from collections import Counter
from collections.abc import Iterable, Sequence
from typing import NamedTuple

from holdfast.core.drills.kinds import scope_of
from holdfast.core.records.drills import DrillExecutor
from holdfast.core.records.pods import Pod
from holdfast.core.view import View
from holdfast.mesos.messages import TaskState
from holdfast.service.instance_names import type_of
from holdfast.service.model import DrillSpec, Fault, Goal, Hits

LEADER = "leader"
"""The `target` that asks for the leader."""
FOLLOWER = "follower"
"""The `target` that asks for any instance but the leader."""

_FAULTS_PREFERRING_FOLLOWERS = (
    Fault.KILL_TASK,
    Fault.KILL_EXECUTOR,
    Fault.FILL_VOLUME,
    Fault.MOVE_INSTANCE,
    Fault.LOSE_DISK,
)
"""The faults that hit a follower if no `target` is set. All other faults then hit the leader, which
is the harder test."""


class NoTarget(Exception):
    """The error that no instance, host or zone fits the drill."""

    def __init__(self, text: str, is_temporary: bool = False) -> None:
        super().__init__(text)
        self.is_temporary = is_temporary
        """Whether waiting may help, for example because the leader is not known yet."""


class DrillTargets(NamedTuple):
    """Everything that one drill hits."""

    executors: tuple[DrillExecutor, ...] = ()
    """The executors of the chosen instances, and of the service's other running instances that go
    down with the same hosts or zone."""
    hosts: tuple[str, ...] = ()
    """The hostnames of the instances that are hit."""
    zone: str = ""
    """The zone that is hit, or "" if the drill hits no zone."""


def running_executor(view: View, pod: Pod, task_name: str = "") -> DrillExecutor | None:
    """Return the instance's executor with the ids of its running servers, or None if none runs.

    A server is a task with the goal RUNNING that is not paused. If `task_name` is given, only that
    task counts.
    """
    task_ids = []
    for task in pod.tasks:
        if task.state is not TaskState.RUNNING or task.paused:
            continue
        if task_name and task.name != task_name:
            continue
        task_spec = view.spec_at_launch(pod, task).task(task.name)
        if task_spec.goal is Goal.RUNNING:
            task_ids.append(task.id)
    reservation = pod.reservation
    if not task_ids or reservation is None or pod.executor_id is None:
        return None
    return DrillExecutor(
        pod.name, reservation.hostname, reservation.agent_id, pod.executor_id, tuple(task_ids)
    )


def leader_names(view: View, pod_type: str) -> list[str] | None:
    """Return the instances of the pod type that lead an endpoint.

    An empty list means that no leader is known now. None means that the pod type has no endpoint
    with a `role`, so a leader is never known.
    """
    endpoint_names = [
        endpoint.name
        for endpoint in view.service.endpoints
        if endpoint.role and endpoint.pod == pod_type
    ]
    if not endpoint_names:
        return None
    leaders: list[str] = []
    for endpoint_name in endpoint_names:
        role = view.endpoint_roles.get(endpoint_name)
        if role is not None and role.leader and role.leader not in leaders:
            leaders.append(role.leader)
    return leaders


def pods_on_hosts(view: View, hosts: Iterable[str]) -> list[Pod]:
    """Return the instances whose reservation is on one of these hosts."""
    hostnames = set(hosts)
    placed = _placed_pods(view)
    return [pod for pod in placed if pod.reservation and pod.reservation.hostname in hostnames]


def pods_in_zone(view: View, zone: str) -> list[Pod]:
    """Return the instances whose reservation is in the zone."""
    return [pod for pod in _placed_pods(view) if pod.reservation and pod.reservation.zone == zone]


def choose_targets(view: View, spec: DrillSpec) -> DrillTargets:
    """Return what the drill would hit now. Raises NoTarget if nothing fits."""
    scope = scope_of(spec)
    if scope is Hits.NOTHING:
        return DrillTargets()
    candidates = _candidates(view, spec)
    if scope is Hits.INSTANCE:
        return _choose_instances(view, spec, candidates)
    if scope is Hits.HOST:
        return _choose_hosts(view, spec, candidates)
    return _choose_zone(view, spec, candidates)


def _choose_instances(view: View, spec: DrillSpec, candidates: Sequence[Pod]) -> DrillTargets:
    chosen = candidates[: spec.count]
    if len(chosen) < spec.count:
        raise NoTarget(f"it hits {spec.count} instances, and only {len(chosen)} fit")
    # The end of an executor takes all of its tasks down.
    task_name = "" if spec.fault is Fault.KILL_EXECUTOR else spec.task
    return _build_targets(view, chosen, hit_pods=chosen, task_name=task_name)


def _choose_hosts(view: View, spec: DrillSpec, candidates: Sequence[Pod]) -> DrillTargets:
    # The best candidate comes first. In reverse order it is written last, so it stays in the dict.
    best_candidate_on_host = {_host_of(pod): pod for pod in reversed(candidates)}
    ranked = _most_crowded_first(view, spec, candidates)
    hosts = _distinct_hosts(ranked)[: spec.count]
    if len(hosts) < spec.count:
        raise NoTarget(f"it hits {spec.count} hosts, and {spec.pod} is on {len(hosts)}")
    chosen = [best_candidate_on_host[host] for host in hosts]
    return _build_targets(view, chosen, hit_pods=pods_on_hosts(view, hosts))


def _choose_zone(view: View, spec: DrillSpec, candidates: Sequence[Pod]) -> DrillTargets:
    chosen = _most_crowded_first(view, spec, candidates)[0]
    zone = _zone_of(chosen)
    if not zone:
        raise NoTarget(f"the agent of {chosen.name} is in no zone")
    targets = _build_targets(view, [chosen], hit_pods=pods_in_zone(view, zone))
    return targets._replace(zone=zone)


def _build_targets(
    view: View, chosen: Sequence[Pod], hit_pods: Sequence[Pod], task_name: str = ""
) -> DrillTargets:
    """Return the executors and hosts of `hit_pods`, which include the `chosen` instances.

    Raises NoTarget if a chosen instance does not run. The other instances need not run.
    """
    executors = {pod.name: running_executor(view, pod, task_name) for pod in hit_pods}
    idle_names = [pod.name for pod in chosen if executors[pod.name] is None]
    if idle_names:
        text = f"{task_name or 'a server'} does not run in {', '.join(idle_names)}"
        raise NoTarget(text, is_temporary=True)
    running = tuple(executor for executor in executors.values() if executor is not None)
    return DrillTargets(running, _distinct_hosts(hit_pods))


def _candidates(view: View, spec: DrillSpec) -> list[Pod]:
    """Return the instances that fit the drill's `target`, with the best choice first."""
    pods = [pod for pod in _placed_pods(view) if pod.type == spec.pod]
    if not pods:
        raise NoTarget(f"no instance of {spec.pod} has an agent", is_temporary=True)

    # For each instance, the position of the last drill run that has hit it. The oldest run is
    # first.
    last_hit_by_run: dict[str, int] = {}
    for position, run in enumerate(view.drill_runs):
        for name in run.instances:
            last_hit_by_run[name] = position
    pods.sort(key=lambda pod: (last_hit_by_run.get(pod.name, -1), pod.index))

    leaders = leader_names(view, spec.pod)
    if spec.target in ("", LEADER, FOLLOWER):
        return _candidates_by_role(spec, pods, leaders)
    return _candidates_by_name(spec, pods, leaders)


def _candidates_by_name(spec: DrillSpec, pods: list[Pod], leaders: list[str] | None) -> list[Pod]:
    """Return the instance that `target` names. The others follow if the drill hits several."""
    name = spec.target
    if spec.fault is Fault.KILL_LEADER and name not in (leaders or ()):
        raise NoTarget(f"{name} does not lead")
    if not any(pod.name == name for pod in pods):
        raise NoTarget(f"{name} has no agent", is_temporary=True)
    named_first = sorted(pods, key=lambda pod: pod.name != name)
    return named_first if spec.count > 1 else named_first[:1]


def _candidates_by_role(spec: DrillSpec, pods: list[Pod], leaders: list[str] | None) -> list[Pod]:
    """Return the candidates for the `target` "leader" or "follower", or for no `target`."""
    wanted_role = LEADER if spec.fault is Fault.KILL_LEADER else spec.target
    if leaders is None:
        if wanted_role:
            raise NoTarget(f"no endpoint of {spec.pod} has a `role`, so its leader is not known")
        return pods
    if not leaders:
        raise NoTarget(f"it is not known which instance of {spec.pod} leads", is_temporary=True)

    follower_pods = [pod for pod in pods if pod.name not in leaders]
    leader_pods = [pod for pod in pods if pod.name in leaders]
    if wanted_role == FOLLOWER:
        if not follower_pods:
            raise NoTarget(f"{spec.pod} has no follower")
        return follower_pods
    if wanted_role == LEADER:
        return leader_pods + follower_pods if spec.count > 1 else leader_pods
    if spec.fault in _FAULTS_PREFERRING_FOLLOWERS:
        return follower_pods + leader_pods
    return leader_pods + follower_pods


def _most_crowded_first(view: View, spec: DrillSpec, candidates: Sequence[Pod]) -> list[Pod]:
    """Sort the candidates so that the host or zone with most instances of one pod type is first.

    The loss of that host or zone is the hardest test. An explicit `target` keeps the given order.
    """
    if spec.target:
        return list(candidates)
    location_of = _zone_of if scope_of(spec) is Hits.ZONE else _host_of
    instance_counts = Counter((location_of(pod), pod.type) for pod in _placed_pods(view))
    pod_types = {type_of(name) for name in view.pods}

    def crowding(pod: Pod) -> int:
        return max(instance_counts[location_of(pod), pod_type] for pod_type in pod_types)

    return sorted(candidates, key=lambda pod: -crowding(pod))


def _placed_pods(view: View) -> list[Pod]:
    """Return the instances that the service defines and that have a reservation on an agent."""
    placed = []
    for pod_spec, index in view.service.instances():
        pod = view.pods.get(f"{pod_spec.type}-{index}")
        if pod is not None and pod.reservation:
            placed.append(pod)
    return placed


def _distinct_hosts(pods: Iterable[Pod]) -> tuple[str, ...]:
    """Return the hosts of the instances without duplicates, in the order of the instances."""
    return tuple(dict.fromkeys(_host_of(pod) for pod in pods))


def _host_of(pod: Pod) -> str:
    return pod.reservation.hostname if pod.reservation else ""


def _zone_of(pod: Pod) -> str:
    if pod.reservation is None:
        return ""
    return pod.reservation.zone or ""
