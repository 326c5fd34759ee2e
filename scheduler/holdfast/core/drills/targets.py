"""Chooses what a drill hits. The same state gives the same choice, so a dry run shows it."""

from collections import Counter
from collections.abc import Iterable, Sequence
from typing import NamedTuple

from holdfast.core.drills.kinds import reach
from holdfast.core.records.drills import Place
from holdfast.core.records.pods import Pod
from holdfast.core.view import View
from holdfast.mesos.messages import TaskState
from holdfast.service.instance_names import type_of
from holdfast.service.model import DrillSpec, Fault, Goal, Hits

LEADER, FOLLOWER = "leader", "follower"

_OF_FOLLOWERS = (
    *(Fault.KILL_TASK, Fault.KILL_EXECUTOR, Fault.FILL_VOLUME),
    *(Fault.MOVE_INSTANCE, Fault.LOSE_DISK),
)
"""Without a `target` these hit a follower, and the others the leader, which is the harder case."""


class NoTarget(Exception):
    """Nothing fits. That is `for_now`, or by the definition of the service."""

    def __init__(self, text: str, for_now: bool = False) -> None:
        super().__init__(text)
        self.for_now = for_now


class Targets(NamedTuple):
    """The `places` of the chosen instances, and of all that go down with them."""

    places: tuple[Place, ...] = ()
    hosts: tuple[str, ...] = ()
    zone: str = ""


def place_of(view: View, pod: Pod, task: str = "") -> Place | None:
    """Return where the servers of an instance run, or that one; None if none does."""
    ids = tuple(
        each.id
        for each in pod.tasks
        if each.state is TaskState.RUNNING and task in ("", each.name) and not each.paused
        if view.launched_as(pod, each).task(each.name).goal is Goal.RUNNING
    )
    if not ids or pod.reservation is None or pod.executor_id is None:
        return None
    held = pod.reservation
    return Place(pod.name, held.hostname, held.agent_id, pod.executor_id, ids)


def leaders(view: View, pod_type: str) -> list[str] | None:
    """Return those of the type that lead an endpoint; None if it has no endpoint with a role."""
    names = [each.name for each in view.service.endpoints if each.role and each.pod == pod_type]
    found = (view.roles[name].leader for name in names if name in view.roles)
    return list(dict.fromkeys(filter(None, found))) if names else None


def on_hosts(view: View, hosts: Iterable[str]) -> list[Pod]:
    """Return the instances that have their place on these hosts."""
    wanted = set(hosts)
    return [p for p in _placed(view) if p.reservation and p.reservation.hostname in wanted]


def in_zone(view: View, zone: str) -> list[Pod]:
    """Return the instances that have their place in the zone."""
    return [p for p in _placed(view) if p.reservation and p.reservation.zone == zone]


def choose(view: View, spec: DrillSpec) -> Targets:
    """Return what the drill would hit now. Raises NoTarget."""
    hits = reach(spec)
    if hits is Hits.NOTHING:
        return Targets()
    order = _candidates(view, spec)
    if hits is Hits.INSTANCE:
        chosen = order[: spec.count]
        if len(chosen) < spec.count:
            raise NoTarget(f"it hits {spec.count} instances, and only {len(chosen)} fit")
        task = "" if spec.fault is Fault.KILL_EXECUTOR else spec.task
        return _with_places(view, chosen, chosen, task)
    if hits is Hits.HOST:
        by_host = {_host(pod): pod for pod in reversed(order)}
        hosts = list(dict.fromkeys(map(_host, _crowded_first(view, spec, order))))[: spec.count]
        if len(hosts) < spec.count:
            raise NoTarget(f"it hits {spec.count} hosts, and {spec.pod} is on {len(hosts)}")
        return _with_places(view, [by_host[host] for host in hosts], on_hosts(view, hosts))
    first = _crowded_first(view, spec, order)[0]
    if not (zone := _zone(first)):
        raise NoTarget(f"the agent of {first.name} is in no zone")
    return _with_places(view, [first], in_zone(view, zone))._replace(zone=zone)


def _with_places(view: View, chosen: Sequence[Pod], hit: Sequence[Pod], task: str = "") -> Targets:
    places = {pod.name: place_of(view, pod, task) for pod in hit}
    if idle := [pod.name for pod in chosen if places[pod.name] is None]:
        raise NoTarget(f"{task or 'a server'} does not run in {', '.join(idle)}", for_now=True)
    hosts = tuple(dict.fromkeys(map(_host, hit)))
    return Targets(tuple(filter(None, places.values())), hosts)


def _candidates(view: View, spec: DrillSpec) -> list[Pod]:
    """Return the instances that fit `target`, the one whose turn it is first."""
    pods = [pod for pod in _placed(view) if pod.type == spec.pod]
    if not pods:
        raise NoTarget(f"no instance of {spec.pod} has an agent", for_now=True)
    turn = {name: n for n, run in enumerate(view.drills) for name in run.instances}
    pods.sort(key=lambda pod: (turn.get(pod.name, -1), pod.index))
    target, leading = spec.target, leaders(view, spec.pod)
    if target not in ("", LEADER, FOLLOWER):
        if spec.fault is Fault.KILL_LEADER and target not in (leading or ()):
            raise NoTarget(f"{target} does not lead")
        if target not in (pod.name for pod in pods):
            raise NoTarget(f"{target} has no agent", for_now=True)
        first = sorted(pods, key=lambda pod: pod.name != target)
        return first if spec.count > 1 else first[:1]
    target = LEADER if spec.fault is Fault.KILL_LEADER else target
    if leading is None:
        if target:
            raise NoTarget(f"no endpoint of {spec.pod} has a `role`, so its leader is not known")
        return pods
    if not leading:
        raise NoTarget(f"it is not known which instance of {spec.pod} leads", for_now=True)
    followers = [pod for pod in pods if pod.name not in leading]
    first = [pod for pod in pods if pod.name in leading]
    if target == FOLLOWER:
        if not followers:
            raise NoTarget(f"{spec.pod} has no follower")
        return followers
    if target == LEADER:
        return first + followers if spec.count > 1 else first
    return followers + first if spec.fault in _OF_FOLLOWERS else first + followers


def _crowded_first(view: View, spec: DrillSpec, order: Sequence[Pod]) -> list[Pod]:
    """Without a `target`, the host or zone with the most instances of one type is the test."""
    if spec.target:
        return list(order)
    where = _zone if reach(spec) is Hits.ZONE else _host
    counts = Counter((where(pod), pod.type) for pod in _placed(view))
    types = {type_of(name) for name in view.pods}
    return sorted(order, key=lambda pod: -max(counts[where(pod), each] for each in types))


def _placed(view: View) -> list[Pod]:
    names = (f"{spec.type}-{index}" for spec, index in view.service.instances())
    return [pod for pod in map(view.pods.get, names) if pod is not None and pod.reservation]


def _host(pod: Pod) -> str:
    return pod.reservation.hostname if pod.reservation else ""


def _zone(pod: Pod) -> str:
    return (pod.reservation and pod.reservation.zone) or ""
