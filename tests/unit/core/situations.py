"""Builds schedulers with any number of pods, in situations such as an update or a lost zone."""

import dataclasses
import itertools
from collections.abc import Callable, Iterable, Iterator, Sequence
from dataclasses import replace

from benchmarks.in_memory import (
    MASTER,
    NOW,
    PODS_PER_AGENT,
    SETTINGS,
    connected,
    empty,
    offers,
    raw_offer,
    scheduler_of,
    stored,
)
from holdfast.core import effects as ef
from holdfast.core import events as ev
from holdfast.core import operator_commands as od
from holdfast.core.errors import CommandOutcome
from holdfast.core.framework.config import Framework
from holdfast.core.framework.scheduler import FrameworkScheduler
from holdfast.core.records.pods import Pod
from holdfast.core.roles.election import RoleAnswer
from holdfast.engine.inbox import MAX_WEIGHT_PER_STEP, STATUS_WEIGHT
from holdfast.mesos.messages import TaskState, TaskStatus
from holdfast.mesos.parse import parse_offers
from holdfast.service.hosted import Hosted
from holdfast.service.model import ServiceSpec
from holdfast_executor.contract.report import READINESS, CheckState
from holdfast_executor.contract.volume_use import VolumeState, VolumeUse
from tests.made_up_master import step_with_echo

SVC_YML = """\
name: {name}
pods:
  node:
    count: {pods}
    min-ready-secs: 0
    volume: {{path: data, type: ROOT, size: 25}}
    {pod}
    tasks:
      server:
        goal: RUNNING
        cmd: {command}
        cpus: 0.1
        memory: 32
        {task}
plans:
  deploy:
    strategy: parallel
    phases:
      node-deploy: {{strategy: {strategy}, pod: node}}
{more}
"""
NAME = "bench"
STEP_SECONDS = 0.001
"""By so much the clock goes on with each step."""

CHECK = "readiness-check: {cmd: ask, interval: 5, timeout: 5}"
POLICY = "replacement-failure-policy: {permanent-failure-timeout-secs: 1200}"
BACKUP = 'backups: {all: {pod: node, to: far, command: dump, restore: load, schedule: "7 2 * * *"}}'
DRILLS = "drills: {probe: {write: put, read: get}}"
PORT = "ports: {client: {port: 0}}"
ROLE = "endpoints: {first: {pod: node, port: client, role: {command: leads}}}"

Batch = Sequence[ev.Event]


@dataclasses.dataclass(frozen=True)
class Definition:
    """A svc.yml. `pod`, `task` and `more` are lines for the pod, its task and the service."""

    pods: int
    name: str = NAME
    command: str = "serve"
    strategy: str = "parallel"
    pod: str = ""
    task: str = ""
    more: str = ""

    @property
    def hosted(self) -> Hosted:
        return Hosted(self.name, SVC_YML.format(**dataclasses.asdict(self)), {}, {})

    @property
    def spec(self) -> ServiceSpec:
        return self.hosted.spec("ours")

    @property
    def order(self) -> od.DefineService:
        return od.DefineService("id", self.hosted, self.spec)


class Stepper:
    """Steps a scheduler as the engine does."""

    def __init__(self, scheduler: FrameworkScheduler) -> None:
        self.scheduler, self.now = scheduler, NOW

    def step(self, events: Batch) -> list[ef.Effect]:
        """Make one step and one view."""
        self.now += STEP_SECONDS
        effects = step_with_echo(self.scheduler, events, self.now)
        self.scheduler.view(self.now)
        return effects

    def tell(self, events: Iterable[ev.Event]) -> list[ef.Effect]:
        """Give it the events in batches of the engine's size, and step until it has finished."""
        left, effects = iter(events), []
        while (
            batch := list(itertools.islice(left, MAX_WEIGHT_PER_STEP // STATUS_WEIGHT))
        ) or self.scheduler.unfinished:
            effects += self.step(batch or [ev.Tick()])
        return effects

    def order(self, order: od.AnyCommand) -> list[ef.Effect]:
        """Have the order carried out. Raises AssertionError if it is refused."""
        effects = self.tell([order])
        replies = [each for each in effects if isinstance(each, ef.Reply)]
        assert [each.outcome for each in replies] == [CommandOutcome.DONE], replies
        return effects

    def wait(self, seconds: int) -> None:
        """Let that time go by, with a tick in each second."""
        for _ in range(seconds):
            self.now += 1.0
            self.tell([ev.Tick()])

    def pods(self, service: str = NAME) -> list[Pod]:
        """Return the records of the service, by index."""
        found = self.scheduler.view(self.now).services[service].pods.values()
        return sorted(found, key=lambda pod: pod.index)


def status(pod: Pod, state: TaskState = TaskState.RUNNING) -> ev.StatusReceived:
    """Return a status of the instance's server, which passes its check."""
    assert pod.reservation is not None
    told = TaskStatus(pod.tasks[0].id, state, agent_id=pod.reservation.agent_id, uuid="uuid")
    return ev.StatusReceived(replace(told, has_check=True, check_exit_code=0))


def stored_service(definition: Definition, runs: bool = True) -> Stepper:
    """Return a scheduler before its first step. All pods are launched; with `runs`, deployed."""
    alone = replace(definition, pods=1).spec
    core = connected(empty(alone))
    offer = raw_offer(0, alone.role)
    ports = {"range": [{"begin": 31000, "end": 32000}]}
    offer["resources"].append({"name": "ports", "type": "RANGES", "ranges": ports})
    core.step([ev.OffersReceived(parse_offers({"offers": {"offers": [offer]}}))], NOW)
    if runs:
        core.step([status(core.ledger.pods["node-0"])], NOW)
    ledger = empty(definition.spec)
    ledger.load_pods(
        (_like(core.ledger.pods["node-0"], n, ledger.target_id) for n in range(definition.pods)), ()
    )
    records = stored(ledger)
    if not runs:
        records = {path: data for path, data in records.items() if not path.endswith(":deployed")}
    return Stepper(scheduler_of(definition.spec, records))


def _like(pod: Pod, index: int, config_id: str) -> Pod:
    """Return the record for another index and configuration."""
    (task,), held = pod.tasks, pod.reservation
    assert held is not None
    task = replace(task, id=f"{NAME}__node-{index}-server__0", config_id=config_id)
    task = replace(task, goal_reached_under=task.goal_reached_under and config_id)
    volumes = tuple(
        replace(v, id=f"data-{index}", resource_id=f"disk-{index}") for v in held.volumes
    )
    agent = index // PODS_PER_AGENT
    held = replace(held, agent_id=f"agent-{agent}", hostname=f"host-{agent}")
    held = replace(held, resource_id=f"own-{index}", volumes=volumes)
    deployed = pod.deployed_config_id and config_id
    return replace(pod, index=index, tasks=(task,), reservation=held, deployed_config_id=deployed)


def reconcile(stepper: Stepper, state: TaskState = TaskState.RUNNING, service: str = NAME) -> None:
    """Have Mesos answer for all tasks."""
    last = TaskStatus(f"{service}__roll-call", TaskState.UNKNOWN)
    stepper.tell([*(status(pod, state) for pod in stepper.pods(service)), ev.StatusReceived(last)])


def subscribe(stepper: Stepper, state: TaskState = TaskState.RUNNING) -> Stepper:
    """Have the scheduler subscribe, and hear that all tasks are in that state."""
    stepper.tell([ev.Subscribed("framework", MASTER)])
    reconcile(stepper, state)
    stepper.wait(2)
    return stepper


def deployed(definition: Definition) -> Stepper:
    """Return a scheduler whose pods all run."""
    return subscribe(stored_service(definition))


def update(stepper: Stepper, definition: Definition) -> int:
    """Begin an update of all pods. Return how many are being stopped."""
    stepper.order(replace(definition, command="serve anew").order)
    reconcile(stepper)
    stepper.tell([ev.Tick()])  # it takes in the last stops
    return sum(bool(pod.stopping) for pod in stepper.pods())


def third(stepper: Stepper) -> list[Pod]:
    """Return the last third of the pods."""
    pods = stepper.pods()
    return pods[-(len(pods) // 3) :]


def lose_zone(stepper: Stepper, state: TaskState = TaskState.UNREACHABLE) -> None:
    """Have Mesos report a third of the agents as lost."""
    lost = third(stepper)
    agents = dict.fromkeys(pod.reservation.agent_id for pod in lost if pod.reservation)
    stepper.tell([*(status(pod, state) for pod in lost), *map(ev.AgentFailed, agents)])
    stepper.tell(status(pod, state) for pod in lost)  # it was asked about them


def reports(pods: Sequence[Pod], failing_for: float | None = None) -> list[ev.Event]:
    """Return what the executors of these pods report of volumes and checks."""
    ids = [volume.id for pod in pods if pod.reservation for volume in pod.reservation.volumes]
    use, state = VolumeUse(5.0, 1000.0, 900.0), VolumeState(disk=1000.0, free=900.0)
    checks = {pod.tasks[0].id: {READINESS: CheckState(failing_for=failing_for)} for pod in pods}
    return [
        ev.VolumesMeasured(dict.fromkeys(ids, use), dict.fromkeys(ids, state)),
        ev.ChecksReported(checks),
    ]


def report_all(stepper: Stepper, pods: Sequence[Pod], failing_for: float | None = None) -> None:
    """Have these executors report."""
    for first in range(0, len(pods), MAX_WEIGHT_PER_STEP):
        stepper.tell(reports(pods[first : first + MAX_WEIGHT_PER_STEP], failing_for))


def blinking(pods: Sequence[Pod]) -> Iterator[Batch]:
    """Yield news of one task at a time: it is unreachable, and back."""
    for pod in itertools.cycle(pods):
        yield from ([status(pod, TaskState.UNREACHABLE)], [status(pod)])


Situation = tuple[Stepper, Iterator[Batch]]
"""A scheduler, and the batches of events that are measured."""


def _with_statuses(stepper: Stepper) -> Situation:
    """The statuses are of the middle third, to which nothing else happens."""
    pods = stepper.pods()
    return stepper, blinking(pods[len(pods) // 3 + 1 : -(len(pods) // 3) - 1])


def all_run(pods: int) -> Situation:
    return _with_statuses(deployed(Definition(pods)))


def deploying(pods: int) -> Situation:
    stepper = subscribe(stored_service(Definition(pods), runs=False), TaskState.STAGING)
    return stepper, ([status(pod)] for pod in stepper.pods()[1:])


def _updating(definition: Definition, stopping: int) -> Situation:
    stepper = deployed(definition)
    assert update(stepper, definition) == stopping
    return _with_statuses(stepper)


def serial_update(pods: int) -> Situation:
    return _updating(Definition(pods, strategy="serial"), 1)


def parallel_update(pods: int) -> Situation:
    return _updating(Definition(pods), 1)


def wide_update(pods: int) -> Situation:
    return _updating(Definition(pods, pod=f"max-unavailable: {pods // 3}"), pods // 3)


def _zone_lost(definition: Definition) -> Situation:
    stepper = deployed(definition)
    lose_zone(stepper)
    assert (
        len(stepper.scheduler.view(stepper.now).services[NAME].recovery_decisions)
        == definition.pods // 3
    )
    return _with_statuses(stepper)


def zone_lost(pods: int) -> Situation:
    return _zone_lost(Definition(pods))


def zone_lost_with_policy(pods: int) -> Situation:
    return _zone_lost(Definition(pods, pod=POLICY))


def backups_scheduled(pods: int) -> Situation:
    return _with_statuses(deployed(Definition(pods, more=BACKUP)))


def backup_running(pods: int) -> Situation:
    stepper = deployed(Definition(pods, more=BACKUP))
    stepper.order(od.StartPlan("backup-all", service=NAME))
    return _with_statuses(stepper)


def moving(pods: int) -> Situation:
    stepper = deployed(Definition(pods))
    stepper.order(od.EmptyHost("host-0", service=NAME))
    assert stepper.scheduler.view(stepper.now).services[NAME].moves
    return _with_statuses(stepper)


def maintenance(pods: int) -> Situation:
    stepper = deployed(Definition(pods))
    stepper.order(od.StartMaintenance("host-0", service=NAME))
    return _with_statuses(stepper)


def _failing_checks(pods: int) -> Stepper:
    stepper = deployed(Definition(pods, task=CHECK))
    report_all(stepper, stepper.pods())
    report_all(stepper, third(stepper), failing_for=60.0)
    assert len(stepper.scheduler.view(stepper.now).services[NAME].maintenance.unready) == pods // 3
    return stepper


def failing_checks(pods: int) -> Situation:
    return _with_statuses(_failing_checks(pods))


def update_with_failing_checks(pods: int) -> Situation:
    stepper = _failing_checks(pods)
    assert update(stepper, Definition(pods, task=CHECK)) == 1
    return _with_statuses(stepper)


def _answers(pods: Iterable[Pod]) -> Iterator[ev.Event]:
    """Yield what these instances say of their role: the first of the service leads."""
    for pod in pods:
        yield ev.RoleAnswered(NAME, "first", RoleAnswer(pod.name, pod.tasks[0].id, pod.index == 0))


def _with_leader(pods: int) -> Stepper:
    stepper = deployed(Definition(pods, task=PORT, more=ROLE))
    stepper.tell(_answers(stepper.pods()))
    assert (
        stepper.scheduler.view(stepper.now).services[NAME].endpoint_roles["first"].leader
        == "node-0"
    )
    return stepper


def with_role(pods: int) -> Situation:
    return _with_statuses(_with_leader(pods))


def update_with_role(pods: int) -> Situation:
    stepper = _with_leader(pods)
    assert update(stepper, Definition(pods, task=PORT, more=ROLE)) == 1
    assert not stepper.pods()[0].stopping
    return _with_statuses(stepper)


def with_drills(pods: int) -> Situation:
    return _with_statuses(deployed(Definition(pods, more=DRILLS)))


def reporting(pods: int) -> Situation:
    stepper = deployed(Definition(pods, task=CHECK))
    report_all(stepper, stepper.pods())
    return stepper, (reports([pod]) for pod in itertools.cycle(stepper.pods()))


def idle(pods: int) -> Situation:
    return deployed(Definition(pods)), itertools.repeat([ev.Tick()])


def restarting(pods: int) -> Situation:
    stepper = deployed(Definition(pods, pod=f"max-unavailable: {pods}"))
    return stepper, ([od.RestartPod(pod.name, service=NAME)] for pod in stepper.pods()[:50])


def idle_offers(pods: int) -> Situation:
    offered = ev.OffersReceived(offers(20, Definition(pods).spec.role))
    return deployed(Definition(pods)), itertools.repeat([offered])


SITUATIONS: dict[str, Callable[[int], Situation]] = {
    "status, all runs": all_run,
    "status, deploying": deploying,
    "status, rolling update": parallel_update,
    "status, serial update": serial_update,
    "status, update of a third at once": wide_update,
    "status, zone lost": zone_lost,
    "status, zone lost, with a policy": zone_lost_with_policy,
    "status, backups scheduled": backups_scheduled,
    "status, backup running": backup_running,
    "status, moves": moving,
    "status, maintenance": maintenance,
    "status, a third fails its check": failing_checks,
    "status, update while a third fails its check": update_with_failing_checks,
    "status, drills defined": with_drills,
    "status, endpoint with a role": with_role,
    "status, update with a role": update_with_role,
    "report of an executor": reporting,
    "tick, idle": idle,
    "pod restart": restarting,
    "20 offers, idle": idle_offers,
}


def no_services() -> Stepper:
    """Return a scheduler for many services, which has none yet."""
    ids, framework = itertools.count(), Framework("many", "root", "ours", "zk")
    stepper = Stepper(
        FrameworkScheduler({}, framework, SETTINGS, lambda: f"id-{next(ids)}", NOW, scheduler="one")
    )
    stepper.tell([ev.Subscribed("framework", MASTER)])
    return stepper


def many_services(services: int) -> Situation:
    """The statuses are of the last one. Each has three pods."""
    stepper = no_services()
    orders = [Definition(3, f"s{number}").order for number in range(services)]
    for order in orders:
        stepper.order(order)
        reconcile(stepper, service=order.spec.name)
    stepper.wait(2)
    for order in orders:
        stepper.tell([ev.OffersReceived(offers(2, order.spec.role))])
        reconcile(stepper, service=order.spec.name)
    stepper.wait(15)
    views = stepper.scheduler.view(stepper.now).services
    assert all(view.deployed_config_id for view in views.values())
    return stepper, blinking(stepper.pods(f"s{services - 1}"))
