"""Finds the guarantees that do not hold for a service, by what is on the simulated machines."""

from collections import Counter
from collections.abc import Iterator
from typing import NamedTuple

from holdfast.core.conditions.codes import INFO, WARNING, Severity
from holdfast.core.records.moves import MovePhase
from holdfast.core.records.pods import Pod
from holdfast.core.records.step_status import planned_tasks
from holdfast.service.model import Goal, Operator, PodSpec, ServiceSpec, TaskSpec
from holdfast_executor.contract.report import EVERY_SECONDS, READINESS
from tests.simulation.agent import PING_TIMEOUT, Agent
from tests.simulation.machine import CRASHES_AFTER, VERSION, Executor, Task
from tests.simulation.world import World

NEWS_SECONDS = 20.0
"""What the master tells once, without an acknowledgement, has reached the scheduler by then."""

REPORT_SECONDS = EVERY_SECONDS + NEWS_SECONDS
"""By then each executor has reported its volumes and checks."""

FULL = 0.9


class Broken(NamedTuple):
    """A guarantee that does not hold, the `least` severity that a condition must have for it, and
    for how many `seconds` it may go unnoticed although every status was acknowledged. `down` is
    the instance that does not serve because of it."""

    text: str
    least: Severity = INFO
    seconds: float = 0.0
    down: str = ""


class Machines:
    """What runs of one service, and what has run."""

    def __init__(self, world: World) -> None:
        self._world = world
        self._seen: dict[str, Task] = {}
        self._planned: dict[tuple[int, str, int], list[TaskSpec]] = {}
        self._sorted = 0
        self._orders, self._ordered_at = (0, 0), 0.0
        self._history: dict[str, list[Task]] = {}

    def note(self) -> None:
        """Remember the tasks: an agent forgets one when its end is acknowledged."""
        world = self._world
        for agent in world.agents:
            self._seen.update(agent.tasks)
        if self._orders != (world._orders, world._updates):
            self._orders, self._ordered_at = (world._orders, world._updates), world.clock.now

    def history(self) -> dict[str, list[Task]]:
        """Return all tasks that the service has had by their names, the oldest first."""
        if self._sorted < len(self._seen):
            for task in list(self._seen.values())[self._sorted :]:
                if task.info and self._world._is_ours(task.id):
                    self._history.setdefault(task.info["name"], []).append(task)
            self._sorted = len(self._seen)
        return self._history

    def running(self) -> dict[str, list[tuple[Agent, Executor]]]:
        """Return by instance the executors in which a task runs."""
        found: dict[str, list[tuple[Agent, Executor]]] = {}
        for agent in self._world.agents:
            for executor in agent.executors.values():
                if self._world._is_ours(executor.id) and _alive(executor):
                    found.setdefault(executor.pod, []).append((agent, executor))
        return found

    def broken(self, service: ServiceSpec) -> Iterator[Broken]:
        """Yield what is not as that definition says, as far as Mesos has been able to tell it."""
        running, unheard = self.running(), self._unheard()
        for spec, index in service.instances():
            name = f"{spec.type}-{index}"
            places = running.pop(name, [])
            if name not in unheard:
                yield from self._of_instance(
                    name, spec, self._servers(service, spec, index), places
                )
        for name, places in running.items():
            if any(agent.reachable for agent, _ in places):
                yield Broken(f"{name} runs, though nobody asks for it", INFO, NEWS_SECONDS)
        for spec in service.pods:
            yield from (Broken(text, WARNING, NEWS_SECONDS) for text in self.misplaced(spec))

    def without_warning(self) -> set[str]:
        """Return the instances that run, are heard, and have no check that warns."""
        warnings = self._world.reports.warnings
        return {
            name
            for name, places in self.running().items()
            if all(a.reachable and warnings.keys().isdisjoint(e.tasks) for a, e in places)
        } - self._unheard()

    def _unheard(self) -> set[str]:
        """Return the instances of which Mesos has news that the scheduler may still lack."""
        now, names, hosts = self._world.clock.now, set(), set()
        for agent in self._world.agents:
            names.update(
                task.pod for task in agent.tasks.values() if task.updates and agent.session
            )
            # The simulated master begins to wait anew when an agent stops that was cut off.
            lost = max(agent.last_contact_lost, agent.last_stopped) + PING_TIMEOUT
            if now - (agent.last_registered if agent.reachable else lost) < NEWS_SECONDS:
                hosts.add(agent.hostname)
        return names | self._instances_on(hosts)

    def _instances_on(self, hosts: set[str]) -> set[str]:
        pods = self._world.newest.ledger.pods.values() if hosts else ()
        return {p.name for p in pods if p.reservation and p.reservation.hostname in hosts}

    def _servers(self, service: ServiceSpec, spec: PodSpec, index: int) -> list[TaskSpec]:
        key = id(service), spec.type, index
        if key not in self._planned:
            planned = map(spec.task, planned_tasks(service, spec.type, index))
            self._planned[key] = [task for task in planned if task.goal is Goal.RUNNING]
        return self._planned[key]

    def _of_instance(
        self,
        name: str,
        asked: PodSpec,
        servers: list[TaskSpec],
        places: list[tuple[Agent, Executor]],
    ) -> Iterator[Broken]:
        pod = self._world.newest.ledger.pods.get(name)
        held = pod.reservation if pod else None
        home = next((a for a in self._world.agents if held and a.hostname == held.hostname), None)
        if home is not None and not home.reachable:
            planned = self._is_untold(pod) or self._is_planned(name, home)
            text = f"{name} is on {home.hostname}, out of reach"
            yield Broken(text) if planned else Broken(text, WARNING, down=name if servers else "")
            return
        places = [(agent, executor) for agent, executor in places if agent.reachable]
        if len(places) > 1:
            yield Broken(f"{name} runs twice", INFO, NEWS_SECONDS)
            return
        tasks = {task.info["name"]: task for _, executor in places for task in _alive(executor)}
        for spec in servers:
            full_name = f"{name}-{spec.name}"
            task = tasks.get(full_name)
            move = self._world.newest.ledger.moves.get(name)
            moves = move is not None and move.phase is MovePhase.STOPPED and not move.offline
            if self._loops(full_name) and not self._is_planned(name, home) and not moves:
                yield Broken(f"{full_name} is in a crash loop", WARNING)
            elif task is None or task.state != "TASK_RUNNING" or task.ready is False:
                yield Broken(f"{full_name} is not ready", down="" if tasks else name)
            elif "health_check" in task.info and not task.healthy:
                yield Broken(f"{full_name} has not passed its health check")
            elif _work(self._launched_as(task), spec.name) != _work(asked, spec.name):
                yield Broken(f"{full_name} runs with another definition")
            elif (full_name, READINESS) in places[0][0].reports.failing:
                down = name if spec.name in asked.vital_tasks else ""
                yield Broken(f"{full_name} is no longer ready", WARNING, REPORT_SECONDS, down)
        for task in tasks.values():
            if self._warns(task):
                yield Broken(f"{task.id} warns", WARNING, REPORT_SECONDS)
        for agent, executor in places:
            sizes = {volume.id: volume.size_mb for volume in held.volumes} if held else {}
            if sizes.keys() != set(executor.volumes):
                yield Broken(f"{name} runs on {executor.volumes}, not on its own volumes")
            for id_ in executor.volumes:
                if any(id_ in orphan.volumes for orphan in agent.orphans):
                    yield Broken(f"{id_} of {name} has a second writer", WARNING)
                use = agent.reports.use.get(id_)
                if use is not None and use.used >= FULL * sizes.get(id_, float("inf")):
                    yield Broken(f"{id_} of {name} is nearly full", INFO, REPORT_SECONDS)

    def _is_untold(self, pod: Pod) -> bool:
        """Return whether a new master waits for its agent, and no silence can have shown that: it
        has no live task, or a call that asked about those has just failed."""
        world = self._world
        asked = (world.schedulers[-1].questions.get(t.id, 0.0) for t in pod.tasks if t.live)
        lately = all(world.clock.now - since < NEWS_SECONDS for since in asked)
        return lately and pod.reservation.agent_id in world.master.recovered

    def _warns(self, task: Task) -> bool:
        """Return whether a task that is meant to run has a warning that its executor reports."""
        reports, pod = self._world.reports, self._world.newest.ledger.pods.get(task.pod)
        if task.id not in reports.warnings or pod is None or not reports.of([task.info]).checks:
            return False
        return any(t.id == task.id and not (t.stop_cause or t.paused) for t in pod.tasks)

    def _launched_as(self, task: Task) -> PodSpec:
        return self._world.judge._configs[task.config_id].pod(_type(task.pod))

    def _is_planned(self, name: str, home: Agent | None) -> bool:
        """Return whether an operator has had it stopped, or its machine serviced."""
        world = self._world
        ledger, schedule = world.newest.ledger, world.master.schedule
        if name in ledger.paused or home is None:
            return True
        pod = world.newest.ledger.pods[name]
        return (
            home.hostname in ledger.cordons
            or home.hostname in schedule.windows
            or pod.reservation.agent_id in world.judge.recovery.serviced
            # Of an agent that is away, Mesos does not tell that its window was taken back.
            or (not home.reachable and world.clock.now < world.judge.accepted.get(home.id, 0.0))
            or home.id in schedule.drained
            or bool(pod.drained)
        )

    def _loops(self, name: str) -> bool:
        """Return whether the task has crashed twice in a row, and is bound to do so again. An
        operator's command may be the remedy, so the count begins anew with each."""
        tasks = self.history().get(name, [])[-3:]
        ended = [task for task in tasks if task.terminal][-2:]
        if len(ended) < 2 or any(task.state != "TASK_FAILED" for task in ended):
            return False
        if any(task.id in getattr(self._world.judge, "left_running", ()) for task in ended):
            return False  # the fence also ends such a task as failed, so its end tells nothing
        if self._world.records.recorded_tasks[ended[0].id] < self._ordered_at:
            return False
        stored = self._world.newest.ledger.pods.get(tasks[-1].pod)
        if stored is None or all(task.id != tasks[-1].id for task in stored.tasks):
            return False
        same = {(task.config_id, *_volumes(task)) for task in (*ended, tasks[-1])}
        spec = self._launched_as(tasks[-1]).task(name.removeprefix(f"{tasks[-1].pod}-"))
        worn = self._world.worn.get((tasks[-1].pod, name))
        return len(same) == 1 and (CRASHES_AFTER in spec.env or worn == spec.env.get(VERSION, ""))

    def misplaced(self, spec: PodSpec) -> Iterator[str]:
        """Yield the rules of placement that the running instances break."""
        if not spec.placement:
            return
        running = self.running()
        places = (running.get(f"{spec.type}-{index}", ()) for index in range(spec.count))
        agents = [its[0][0] for its in places if len(its) == 1 and its[0][0].reachable]
        for rule in spec.placement if len(agents) == spec.count else ():
            counts = Counter(a.zone if rule.field == "@zone" else a.hostname for a in agents)
            match rule.operator:
                case Operator.UNIQUE:
                    most = 1
                case Operator.MAX_PER:
                    most = int(rule.parameter)
                case Operator.GROUP_BY:
                    unused = len(counts) < int(rule.parameter or 0)
                    most = 1 + (0 if unused else min(counts.values(), default=0))
                case _:
                    continue
            if max(counts.values(), default=0) > most:
                yield f"{rule} of {spec.type} does not hold: {dict(counts)}"


def _alive(executor: Executor) -> list[Task]:
    return [task for task in executor.tasks.values() if task.alive]


def _work(pod: PodSpec, name: str) -> tuple[object, ...]:
    task = pod.task(name)
    return task.cmd, task.env, task.cpus, task.memory_mb, sorted(pod.volume_paths)


def _volumes(task: Task) -> list[tuple[str, float]]:
    """Return the ids and sizes. A volume that has grown may be the end of a crash loop."""
    held = task.info["executor"]["resources"]
    disks = (each for each in held if "persistence" in each.get("disk", {}))
    return [(each["disk"]["persistence"]["id"], each["scalar"]["value"]) for each in disks]


def _type(name: str) -> str:
    return name.rpartition("-")[0]
