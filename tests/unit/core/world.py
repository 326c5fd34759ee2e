"""A core with a store and a few agents behind it: they keep to the rules of Mesos.

Resources are offered while nothing uses them; a task joins a running executor only with exactly
its ExecutorInfo; an executor ends with its last task. Each task does what its `behaviour` says.
"""

import itertools
import pickle
from collections import Counter
from collections.abc import Callable, Iterable, Mapping
from dataclasses import dataclass, field, replace
from typing import Any

from holdfast.core import effects as ef
from holdfast.core import events as ev
from holdfast.core import operator_commands as od
from holdfast.core.core import Core
from holdfast.core.effects import launched_task_ids
from holdfast.core.framework.config import framework_of
from holdfast.core.framework.scheduler import FrameworkScheduler
from holdfast.core.launch.inputs import LaunchSettings
from holdfast.core.records.plan import Plan, PlanStatus
from holdfast.core.records.pods import NO_SOURCES, BackupSource, Pod
from holdfast.core.records.reservations import Volume
from holdfast.core.records.scheduler_starts import SchedulerStart
from holdfast.core.records.task_records import Task
from holdfast.core.records.unrecorded import MADE_UP_AGENT_ID
from holdfast.core.settings import DEFAULT_CORE_SETTINGS
from holdfast.mesos.messages import MasterInfo, Offer, TaskState, TaskStatus, Unavailability
from holdfast.mesos.status_signs import signs_in
from holdfast.service.hosted import split_path
from holdfast.service.model import ServiceSpec
from holdfast.state.memory import MemoryStore
from holdfast.state.seal import Handover
from holdfast_executor.contract.launch import TaskLaunch
from holdfast_executor.contract.report import READINESS
from tests.commands import command_for, status_of
from tests.made_up_master import step_with_echo
from tests.made_up_reports import Reports
from tests.unit.core.made_up_offers import offer
from tests.unstamped import unstamped

SETTINGS = LaunchSettings("http://scheduler/executor.pyz", "scheduler", 8080, "0" * 64)
MASTER = MasterInfo("master", "http://master:5050", "1.11.0", region="here")

RUNS = (TaskState.RUNNING,)
ENDS = (TaskState.RUNNING, TaskState.FINISHED)
FAILS = (TaskState.RUNNING, TaskState.FAILED)
CRASHES = (TaskState.FAILED,)
STARTS = (TaskState.STARTING,)
"""What a task reports by itself after its launch."""

Json = dict[str, Any]


def label(resource: Json, key: str = "resource_id") -> str:
    labels = resource["reservations"][-1]["labels"]["labels"]
    return next(str(each["value"]) for each in labels if each["key"] in (key, f"holdfast_{key}"))


def numbers(resource: Json) -> set[int]:
    ranges = resource["ranges"]["range"]
    return {n for each in ranges for n in range(each["begin"], each["end"] + 1)}


@dataclass
class Running:
    """A task on an agent, and what it has still to report."""

    info: Json
    to_report: list[TaskState]
    state: TaskState = TaskState.STAGING

    @property
    def executor_id(self) -> str:
        return str(self.info["executor"]["executor_id"]["value"])


@dataclass
class Agent:
    number: int
    reserved: dict[tuple[str, str], Json] = field(default_factory=dict)
    tasks: dict[str, Running] = field(default_factory=dict)
    reachable: bool = True
    drops: bool = False
    """Whether a RESERVE comes to nothing."""
    deaf: bool = False
    """Whether nothing arrives that is sent to it; `unheard` are the tasks of launches."""
    unheard: list[str] = field(default_factory=list)
    unavailability: Unavailability | None = None
    hostname: str = ""
    gpus: int = 0
    free_disk: float = 10_000.0
    _last_offer: tuple[Any, Any] = (None, None)

    def executors(self) -> dict[str, Json]:
        return {t.executor_id: t.info["executor"] for t in self.tasks.values()}

    def offer(self, id_: str, free_cpus: float) -> Offer:
        """Most rounds change nothing on an agent, so its last offer is used again."""
        infos = [task.info for task in self.tasks.values()]
        state = pickle.dumps(
            (self.number, self.reserved, infos, free_cpus, self.free_disk, self.gpus)
        )
        if self._last_offer[0] != state:
            self._last_offer = state, self._new_offer(free_cpus)
        made = self._last_offer[1]
        host = self.hostname or made.hostname
        ip = host.replace("host-", "10.0.0.")  # a machine keeps its address under a new agent id
        return replace(made, id=id_, unavailability=self.unavailability, hostname=host, ip=ip)

    def _new_offer(self, free_cpus: float) -> Offer:
        holders = [*(t.info for t in self.tasks.values()), *self.executors().values()]
        used = [resource for holder in holders for resource in holder["resources"]]
        used = [resource for resource in used if "reservations" in resource]
        amounts: Counter[tuple[str, str]] = Counter()
        ports: set[int] = set()
        for resource in used:
            if resource["name"] == "ports":
                ports |= numbers(resource)
            else:
                amounts[label(resource), resource["name"]] += round(
                    resource["scalar"]["value"] * 1000
                )
        offered = []
        for key, resource in self.reserved.items():
            if key[1] == "ports":
                left = sorted(numbers(resource) - ports)
                if left:
                    ranges = [{"begin": n, "end": n} for n in left]
                    offered.append({**resource, "ranges": {"range": ranges}})
                continue
            amount = round(resource["scalar"]["value"] * 1000) - amounts[key]
            assert amount >= 0, f"{key} is used more than it is reserved"
            if amount:
                offered.append({**resource, "scalar": {"value": amount / 1000}})
        return offer(
            self.number, reserved=offered, cpus=free_cpus, disk=self.free_disk, gpus=self.gpus
        )

    def apply(self, operation: Json) -> None:
        kind = operation["type"]
        part = operation[kind.lower()]
        if kind == "LAUNCH" or (kind in ("RESERVE", "GROW_VOLUME", "SHRINK_VOLUME") and self.drops):
            return
        if kind == "GROW_VOLUME":
            self._grow(part["volume"], part["addition"])
            return
        if kind == "SHRINK_VOLUME":
            self._shrink(part["volume"], part["subtract"]["value"])
            return
        for resource in part.get("resources", part.get("volumes", ())):
            key = label(resource), resource["name"]
            if kind == "DESTROY":
                self.reserved[key] = {k: v for k, v in resource.items() if k != "disk"}
            elif kind == "CREATE":
                assert self.reserved[key]["scalar"] == resource["scalar"]
                self.reserved[key] = resource
            elif resource["name"] == "ports":
                have = numbers(self.reserved[key]) if key in self.reserved else set()
                change = numbers(resource)
                have = have | change if kind == "RESERVE" else have - change
                self._put(key, resource, {"ranges": {"range": _each(have)}} if have else None)
            else:
                before = self.reserved[key]["scalar"]["value"] if key in self.reserved else 0.0
                sign = 1 if kind == "RESERVE" else -1
                now = round(before + sign * resource["scalar"]["value"], 3)
                assert now >= 0
                self._put(key, resource, {"scalar": {"value": now}} if now else None)

    def _grow(self, volume: Json, addition: Json) -> None:
        """The disk that was reserved for it has the volume's key, too."""
        before = volume["scalar"]["value"]
        assert self.reserved[label(volume), "disk"]["scalar"]["value"] == round(
            before + addition["scalar"]["value"], 3
        )
        self.reserved[label(volume), "disk"] = {
            **volume,
            "scalar": {"value": before + addition["scalar"]["value"]},
        }

    def _shrink(self, volume: Json, less: float) -> None:
        """The rest stays reserved beside it; here it is taken for given back at once."""
        size = volume["scalar"]["value"] - less
        self.reserved[label(volume), "disk"] = {**volume, "scalar": {"value": size}}

    def _put(self, key: tuple[str, str], resource: Json, amount: Json | None) -> None:
        if amount is None:
            del self.reserved[key]
        else:
            self.reserved[key] = {**resource, **amount}


def _each(ports: set[int]) -> list[Json]:
    return [{"begin": n, "end": n} for n in sorted(ports)]


def scheduler_of(
    spec: ServiceSpec,
    store: MemoryStore,
    now: float,
    settings: LaunchSettings = SETTINGS,
    **how: Any,
) -> FrameworkScheduler:
    """A process that is started for the service, and leads it with these records from now on."""
    ids = (f"id{n}" for n in itertools.count((store.commits + 1) * 1000))
    return FrameworkScheduler(
        *(store.load(), framework_of(spec), settings, lambda: next(ids), now),
        scheduler="ours",
        start=SchedulerStart("ours", spec, since=now),
        **how,
    )


class Process:
    """A scheduler of one service with a store behind it, and a clock moved by hand."""

    scheduler: FrameworkScheduler
    store: MemoryStore
    now: float
    echoes_at_once = True

    @property
    def core(self) -> Core:
        """That of the only service."""
        (service,) = self.scheduler._services.values()
        return service.core

    def records(self) -> dict[str, Any]:
        """What is stored of the service."""
        found = ((split_path(path), data) for path, data in self.store.load().items())
        return {path: data for (key, path), data in found if key}

    @property
    def errors(self) -> list[str]:
        """Why the definition of a start was refused."""
        starts = self.core.ledger.scheduler_starts.values()
        return [text for start in starts for text in start.refused]

    def step(self, *events: ev.Event, after: float = 0.0) -> list[ef.Effect]:
        """Take the events in, and store what comes of them."""
        self.now += after
        step = step_with_echo if self.echoes_at_once else FrameworkScheduler.step
        effects = step(self.scheduler, [self._addressed(event) for event in events], self.now)
        writes = [(e.path, e.data) for e in effects if isinstance(e, ef.Write)]
        if writes:
            self.store.commit(writes)
        return effects

    def _addressed(self, event: ev.Event) -> ev.Event:
        """An order without an address is for the only service."""
        if isinstance(event, od.Command) and not event.service:
            return replace(event, service=self.core.ledger.service.name)
        return event


class World(Process):
    """One scheduler and its agents. Every call is made as Mesos would make it."""

    handover: Handover | None = None
    """What the next scheduler is given."""

    def __init__(
        self, spec: ServiceSpec, agents: int = 1, sources: Mapping[str, BackupSource] = NO_SOURCES
    ) -> None:
        self.store = MemoryStore()
        self.agents = {f"agent-{n}": Agent(n) for n in range(1, agents + 1)}
        self.now = 1_000_000.0
        self.behaviour: dict[str, tuple[TaskState, ...]] = {}
        """By the name of a task, or only its last part."""
        self.reports: dict[str, str] = {}
        """What tasks say once they have finished, by name."""
        self.launched: list[tuple[str, str]] = []
        self.killed: list[str] = []
        self.calls: list[ef.Effect] = []
        self.decisions: list[str] = []
        self.warnings: list[str] = []
        self.free_cpus = 8.0
        self.ready = True
        self.healthy: dict[str, bool | None] = {}
        """The result of the health check by task id; it passes unless this says otherwise."""
        self.container_ips: dict[str, str] = {}
        self.torn_down = 0
        self.replied: dict[str, ef.Reply] = {}
        self.settings, self.core_settings = SETTINGS, DEFAULT_CORE_SETTINGS
        self.executors = Reports()
        """What executors report of volumes and checks."""
        self._offer_numbers = itertools.count()
        self._sources = sources
        self.start(spec)
        self._sources = NO_SOURCES

    # -- the scheduler ------------------------------------------------------------------------

    def start(self, spec: ServiceSpec, *known: ev.Event) -> None:
        """A new scheduler process on the same records; the service is to be `spec` from now on.

        `known` is what it hears before the master.
        """
        self._lead(spec, *known)

    def start_uninstall(self, spec: ServiceSpec) -> None:
        """A new scheduler process with SDK_UNINSTALL in its environment."""
        self._lead(spec, uninstall=True)

    def _lead(self, spec: ServiceSpec, *known: ev.Event, uninstall: bool = False) -> None:
        self.scheduler = scheduler_of(
            *(spec, self.store, self.now),
            settings=self.settings,
            core_settings=self.core_settings,
            uninstall=uninstall,
            sources=self._sources,
            handover=self.handover,
        )
        if self.scheduler.has_ended:
            return
        self.executors.all_soon(self.now)
        self.step(*known, ev.Subscribed("framework", MASTER))
        for agent in self.agents.values():
            if agent.reachable:
                self._reconcile(agent)

    def step(self, *events: ev.Event, after: float = 0.0) -> list[ef.Effect]:
        self.executors.keep(events)
        reachable = (agent for agent in self.agents.values() if agent.reachable)
        running = (task.info for agent in reachable for task in agent.tasks.values())
        effects = super().step(*self.executors.due(running, self.now + after), *events, after=after)
        decisions = [effect for effect in effects if isinstance(effect, ef.Log)]
        self.decisions += [each.text for each in decisions]
        self.warnings += [each.text for each in decisions if each.warning]
        for effect in effects:
            match effect:
                case ef.Accept():
                    self._accept(effect)
                case ef.Kill(task_id):
                    self._kill(task_id)
                case ef.Wipe():
                    self.store.wipe()
                case ef.Teardown():
                    self.torn_down += 1
                case ef.Reply():
                    self.replied[effect.id] = effect
                case ef.Reconcile(tasks):
                    self._answer([task_id for task_id, _ in tasks])
                    self._call_the_roll(
                        id_ for id_, agent_id in tasks if agent_id == MADE_UP_AGENT_ID
                    )
        return effects

    def order(self, verb: od.CommandVerb, target: str, **parts: Any) -> int:
        """The HTTP status of an operator's command."""
        effects = self.step(command_for(verb, target, id="c", **parts))
        (reply,) = [e for e in effects if isinstance(e, ef.Reply)]
        self.answer = str(reply.body["message"])
        return status_of(reply)

    # -- the agents ---------------------------------------------------------------------------

    def round(self, after: float = 1.0) -> None:
        """Every agent offers what it has, every task reports one thing."""
        live = [agent for agent in self.agents.values() if agent.reachable]
        number = next(self._offer_numbers)
        offers = [a.offer(f"{n}/agent-{a.number}", self.free_cpus) for n, a in
                  zip(itertools.repeat(number), live)]  # fmt: skip
        self.step(ev.OffersReceived(tuple(offers)), after=after)
        for agent in live:
            for running in list(agent.tasks.values()):
                if running.to_report and running.info["task_id"]["value"] in agent.tasks:
                    self._report(agent, running, running.to_report.pop(0))

    def settle(self, rounds: int = 12, after: float = 1.0) -> World:
        """Enough rounds for everything to come to rest that can."""
        for _ in range(rounds):
            self.round(after)
        return self

    def until(self, true: Callable[[], bool], rounds: int = 200) -> None:
        """As many rounds as it takes."""
        for _ in range(rounds):
            if true():
                return
            self.round()
        raise AssertionError(f"not within {rounds} rounds; {self.decisions[-5:]}")

    def end(self, task: str, state: TaskState = TaskState.FAILED) -> None:
        """The task of that name, as `db-0-node`, ends by itself."""
        agent, running = self._find(task)
        self._report(agent, running, state)

    def lose(self, number: int) -> None:
        """The agent cannot be reached any more; its tasks run on."""
        agent = self.agents[f"agent-{number}"]
        agent.reachable = False
        for task_id in (*agent.tasks, *agent.unheard):
            self._status(agent, task_id, TaskState.UNREACHABLE, "SOURCE_MASTER")

    def find(self, number: int) -> None:
        """The agent is back, with its tasks."""
        agent = self.agents[f"agent-{number}"]
        agent.reachable = True
        self._reconcile(agent)

    def executor(self, task: str) -> str:
        """The id of the executor that runs the task."""
        return self._find(task)[1].executor_id

    def environment(self, task: str) -> dict[str, str]:
        return dict(self.launch_of(task).environment)

    def launch_of(self, task: str) -> TaskLaunch:
        return TaskLaunch.decode(self._find(task)[1].info["data"])

    def agent_of(self, task: str) -> Agent:
        return self._find(task)[0]

    def running(self) -> set[str]:
        return {t.info["name"] for agent in self.agents.values() for t in agent.tasks.values()}

    def _find(self, task: str) -> tuple[Agent, Running]:
        for agent in self.agents.values():
            for running in agent.tasks.values():
                if running.info["name"] == task:
                    return agent, running
        raise AssertionError(f"{task} does not run; there are {self.running()}")

    def _accept(self, accept: ef.Accept) -> None:
        agent = self.agents[accept.offer_ids[0].split("/")[1]]
        self.calls.append(accept)
        if agent.deaf:
            agent.unheard += launched_task_ids(accept)
            return
        for operation in accept.operations:
            agent.apply(dict(operation))
            if operation["type"] == "LAUNCH":
                for info in operation["launch"]["task_infos"]:
                    self._launch(agent, info)

    def _launch(self, agent: Agent, info: Json) -> None:
        id_ = info["executor"]["executor_id"]["value"]
        running = agent.executors().get(id_)
        assert running is None or running == info["executor"], "Mesos would refuse to join"
        usual = self.behaviour.get(info["name"].split("-")[-1], RUNS)
        doing = self.behaviour.get(info["name"], usual)
        agent.tasks[info["task_id"]["value"]] = Running(info, list(doing))
        self.executors.failing.pop((info["name"], READINESS), None)
        self.launched.append((info["name"], id_))
        agent.offer("check", 0)

    def _kill(self, task_id: str) -> None:
        for agent in self.agents.values():
            if task_id in agent.tasks and agent.reachable:
                name = agent.tasks[task_id].info["name"]
                self.killed.append(name)
                agent.tasks[task_id].to_report = [TaskState.KILLED]

    def _answer(self, asked: Iterable[str]) -> None:
        """The master tells of those that run on agents it reaches."""
        for agent in self.agents.values():
            for task_id in set(asked) & agent.tasks.keys() if agent.reachable else ():
                self._status(agent, task_id, agent.tasks[task_id].state, "SOURCE_MASTER")

    def _call_the_roll(self, task_ids: Iterable[str]) -> None:
        """Mesos knows no such task, and has told of all others by now."""
        for id_ in task_ids:
            unknown = TaskStatus(
                id_, TaskState.UNKNOWN, agent_id=MADE_UP_AGENT_ID, source="SOURCE_MASTER"
            )
            self.step(ev.StatusReceived(unknown))

    def _reconcile(self, agent: Agent) -> None:
        for task_id, running in list(agent.tasks.items()):
            self._status(agent, task_id, running.state, "SOURCE_MASTER")

    def _report(self, agent: Agent, running: Running, state: TaskState) -> None:
        task_id = running.info["task_id"]["value"]
        running.state = state
        message = self.reports.get(running.info["name"], "") if state is TaskState.FINISHED else ""
        if state not in (TaskState.RUNNING, TaskState.STARTING, TaskState.STAGING):
            del agent.tasks[task_id]
        self._status(agent, task_id, state, message=message)

    def _status(
        self,
        agent: Agent,
        task_id: str,
        state: TaskState,
        source: str = "SOURCE_EXECUTOR",
        message: str = "",
    ) -> None:
        running = agent.tasks.get(task_id)
        if running is not None and state is TaskState.RUNNING and source == "SOURCE_EXECUTOR":
            self.executors.soon(running.info)
        checked = running is not None and "check" in running.info
        has_health = running is not None and "health_check" in running.info
        fails = running is not None and (running.info["name"], READINESS) in self.executors.failing
        self.step(
            ev.StatusReceived(
                TaskStatus(
                    task_id,
                    state,
                    agent_id=f"agent-{agent.number}",
                    uuid="uuid",
                    source=source,
                    message=message,
                    signs=signs_in(message),
                    healthy=self.healthy.get(task_id, True) if has_health else None,
                    has_check=checked,
                    check_exit_code=int(fails) if checked and self.ready else None,
                    container_ip=self.container_ips.get(task_id),
                )
            )
        )

    # -- what is known ------------------------------------------------------------------------

    def plan(self, name: str = "deploy") -> Plan:
        return next(p for p in self.core.view(self.now).plans if p.name == name)

    def status(self, name: str = "deploy") -> PlanStatus:
        return self.plan(name).status

    def steps(self, name: str = "deploy") -> dict[str, PlanStatus]:
        return {step.name: step.status for step in self.plan(name).steps()}

    def plans(self) -> set[str]:
        return {plan.name for plan in self.core.view(self.now).plans}

    def pod(self, name: str) -> Pod:
        return self.core.ledger.pods[name]

    def volumes(self, name: str) -> tuple[Volume, ...]:
        """Those that the pod instance has."""
        held = self.pod(name).reservation
        assert held is not None
        return unstamped(held.volumes)

    def task(self, pod: str, name: str) -> Task:
        task = self.pod(pod).task(name)
        assert task is not None
        return task

    def forget(self) -> None:
        """Count launches, kills, calls and decisions from now on."""
        for log in (self.launched, self.killed, self.calls, self.decisions):
            log.clear()

    def names_launched(self) -> list[str]:
        return [name for name, _ in self.launched]

    def operations(self) -> list[str]:
        return [op["type"] for call in self.calls if isinstance(call, ef.Accept)
                for op in call.operations]  # fmt: skip


def names(tasks: Iterable[Task]) -> list[str]:
    return [task.name for task in tasks]
