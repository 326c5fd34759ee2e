"""Large services in memory, well and in trouble, for those who read them."""

from collections.abc import Callable
from dataclasses import replace

from benchmarks.in_memory import MASTER, NOW, connected, raw_offer, scheduler_of, stored
from benchmarks.rig import Failed
from holdfast.core import events as ev
from holdfast.core.conditions.codes import Code
from holdfast.core.conditions.summary import of_service
from holdfast.core.effects import Reconcile
from holdfast.core.framework.scheduler import FrameworkScheduler
from holdfast.core.framework.view import FrameworkView
from holdfast.core.records.load import open_ledger
from holdfast.core.records.pods import Pod
from holdfast.mesos.messages import Offer, TaskState, TaskStatus
from holdfast.mesos.parse import parse_offers
from holdfast.service.hosted import Hosted
from holdfast.service.model import ServiceSpec
from holdfast_executor.contract.volume_use import VolumeState, VolumeUse

LATER = NOW + 150.0
"""When the views are made: by then an instance that waits counts as stalled."""

_SVC_YML = """\
name: {name}
scheduler: {{user: root}}
pods:
  node:
    count: {count}
    placement: '[["hostname", "UNIQUE"]]'
    volume: {{path: data, type: ROOT, size: 25}}
    tasks:
      server:
        goal: RUNNING
        cmd: exec sleep 1000000
        cpus: 0.1
        memory: 32
        ports: {{client: {{port: 0, advertise: true}}}}
{others}
plans:
  deploy:
    strategy: parallel
    phases:
      node-deploy: {{strategy: parallel, pod: node}}
"""
_OTHER = "      side{}: {{goal: RUNNING, cmd: exec sleep 1000000, cpus: 0.1, memory: 32}}"
TASKS = 5


def well(count: int) -> FrameworkScheduler:
    """Return a scheduler whose instances all run, one on each agent."""
    return _checked(_running(_service(count), count), None, 0)


def unreachable(count: int) -> FrameworkScheduler:
    """The same after Mesos has lost a third of the agents."""
    scheduler = well(count)
    lost = _pods(scheduler)[::3]
    _settle(scheduler, [e for pod in lost for e in _statuses(pod, TaskState.UNREACHABLE)], LATER)
    return _checked(scheduler, Code.AGENT_UNREACHABLE, len(lost))


def waiting(count: int) -> FrameworkScheduler:
    """The same with a third of the instances unplaced, which each other agent has refused."""
    placed = count - count // 3
    spec = _service(count)
    scheduler = _running(spec, placed)
    _settle(scheduler, [ev.OffersReceived(_offers(placed, spec.role))], LATER)
    return _checked(scheduler, Code.INSTANCE_STALLED, count - placed)


def many(services: int, count: int) -> Callable[[], FrameworkView]:
    """Return what makes views of so many services that are well, with so many instances each."""
    schedulers = [_running(_service(count, f"service{n}"), count) for n in range(services)]

    def view() -> FrameworkView:
        views = {name: v for each in schedulers for name, v in each.view(LATER).services.items()}
        return FrameworkView("framework", True, views, {}, frozenset())

    return view


OF_ONE_SERVICE: dict[str, Callable[[int], FrameworkScheduler]] = {
    "all run": well,
    "a third is unreachable": unreachable,
    "a third waits": waiting,
}


def _checked(scheduler: FrameworkScheduler, code: Code | None, count: int) -> FrameworkScheduler:
    """Raise Failed unless there are so many conditions with that code, or with any for None."""
    (view,) = scheduler.view(LATER).services.values()
    found = [each for each in of_service(view) if code in (None, each.code)]
    if len(found) != count:
        raise Failed(f"expected {count} conditions, but there are {len(found)}: {found[:1]}")
    return scheduler


def _service(count: int, name: str = "bench") -> ServiceSpec:
    others = "\n".join(_OTHER.format(number) for number in range(1, TASKS))
    return Hosted(name, _SVC_YML.format(name=name, count=count, others=others), {}, {}).read()


def _offers(count: int, role: str) -> tuple[Offer, ...]:
    ports = {"name": "ports", "type": "RANGES", "ranges": {"range": [{"begin": 1025, "end": 1099}]}}
    raw = [raw_offer(number, role) for number in range(count)]
    for offer in raw:
        offer["resources"].append(ports)
    return parse_offers({"offers": {"offers": raw}})


def _running(spec: ServiceSpec, placed: int) -> FrameworkScheduler:
    """Launch one instance, and start a scheduler on so many copies of its record."""
    ledger = open_ledger({}, spec)
    connected(ledger).step([ev.OffersReceived(_offers(1, spec.role))], NOW)
    (first,) = (pod for pod in ledger.pods.values() if pod.tasks)
    for number in range(placed):
        ledger.put_pod(_copy(first, number))
    scheduler = scheduler_of(spec, stored(ledger))
    _settle(scheduler, [ev.Subscribed("framework", MASTER)], NOW)
    pods = _pods(scheduler)
    _settle(scheduler, [e for pod in pods for e in _statuses(pod, TaskState.RUNNING)], NOW)
    volumes = [volume.id for pod in pods if pod.reservation for volume in pod.reservation.volumes]
    state = VolumeState(disk=10240.0, free=9000.0, counted_ago=0.0)
    use = dict.fromkeys(volumes, VolumeUse(5.0, 10240.0, 9000.0))
    _settle(scheduler, [ev.VolumesMeasured(use, dict.fromkeys(volumes, state))], LATER)
    return scheduler


def _copy(pod: Pod, number: int) -> Pod:
    held = pod.reservation
    assert held is not None
    place = replace(
        held,
        agent_id=f"agent-{number}",
        hostname=f"host-{number}",
        resource_id=f"own-{number}",
        volumes=tuple(replace(each, id=f"volume-{number}") for each in held.volumes),
    )
    tasks = tuple(replace(task, id=f"{task.name}-{number}") for task in pod.tasks)
    return replace(pod, index=number, tasks=tasks, reservation=place)


def _pods(scheduler: FrameworkScheduler) -> list[Pod]:
    (view,) = scheduler.view(NOW).services.values()
    return sorted(view.pods.values(), key=lambda pod: pod.index)


def _statuses(pod: Pod, state: TaskState) -> list[ev.Event]:
    assert pod.reservation is not None
    agent = pod.reservation.agent_id
    return [ev.StatusReceived(TaskStatus(task.id, state, agent_id=agent)) for task in pod.tasks]


def _settle(scheduler: FrameworkScheduler, events: list[ev.Event], now: float) -> None:
    """Step until nothing is left to decide. The master knows no task that no record has."""
    known = {task.id for pod in _pods(scheduler) for task in pod.tasks}
    while events or scheduler.unfinished:
        calls = [each for each in scheduler.step(events, now) if isinstance(each, Reconcile)]
        unknown = (id_ for each in calls for id_, _ in each.tasks if id_ not in known)
        events = [ev.StatusReceived(TaskStatus(id_, TaskState.UNKNOWN)) for id_ in unknown]
