"""The records are exchanged while the service runs. From then on, its disks are judged.

PREPARED: no ONCE task, no hook `create` or `replace` and no restore begins on a server's data.
DECIDED: a rebuild takes no decision of the operator back, unless it says so. It needs `Moves`.
"""

from collections import ChainMap
from collections.abc import Mapping
from dataclasses import replace

from holdfast.core import events as ev
from holdfast.core.records.encode import pod_from_json
from holdfast.rebuild import decisions, older_copy
from holdfast.rebuild.choices import CannotRebuild, Choices
from holdfast.rebuild.cluster import parse_cluster
from holdfast.rebuild.framework import rebuild, rebuild_many
from holdfast.service.encode import from_json
from holdfast.service.hosted import Hosted
from holdfast.service.model import ServiceSpec
from holdfast.state.memory import MemoryStore
from holdfast.state.store import Writes, decode
from holdfast_executor.contract.launch import TaskLaunch
from holdfast_executor.contract.restore_mark import ENV_RESTORES
from tests.simulation.agent import Agent
from tests.simulation.clock import START
from tests.simulation.judge import Judge
from tests.simulation.lost_records import state
from tests.simulation.machine import VERSION, Executor, Task
from tests.simulation.part import Part
from tests.simulation.parts.moves.data import Content, volumes_of
from tests.simulation.parts.records.faults import OWN
from tests.simulation.parts.records.last_copy_judge import LastCopyJudge
from tests.simulation.parts.records.services import with_pod
from tests.simulation.scheduler import FRAMEWORK
from tests.simulation.world import NEIGHBOUR

RULES = ("PREPARED", "DECIDED", "LAST", "ONE", "FENCE", "FORMAT", "I1", "REFUSED", "EXCEPTION")
RULES += ("PLAIN", "ANEW", "COMPLETE")
"""The rules that count after an exchange. The other judges follow the records."""

WRONG = "wrong"
"""The version in a svc.yml that was never deployed."""

OUTAGE_SECONDS = 3.0

SERVERS = ("node", "server")


class DiskJudge(Judge):
    """The rules of plans and of placement follow the records, so they end with an exchange."""

    def launched(self, info, agent) -> None:
        if self.only is None:
            super().launched(info, agent)

    def executor_started(self, agent, executor) -> None:
        if self.only is None:
            super().executor_started(agent, executor)

    def task_at_goal(self, task: Task) -> None:
        if self.only is None:
            super().task_at_goal(task)

    def look(self) -> None:
        super().look()
        self.world.rebuilds.last_copies.after_step()


class DiskAgent(Agent):
    def _started(self, task: Task) -> None:
        executor = self.executors.get(task.executor_id)
        if self._runs(task) and executor is not None and self.world._is_ours(task.id):
            self.world.rebuilds.begins(self, executor, task)
        super()._started(task)


class Rebuilds(Part):
    name = "rebuilds"
    faults = OWN
    agent_layer, judge_layer = DiskAgent, DiskJudge

    def begin(self) -> None:
        self.rows: set[int] = set()
        """The writes of servers, among those of `world.moves.data`."""
        self.removed: set[str] = set()
        """The volumes of the instances that the operator has removed."""
        self.closed: set[str] = set()
        """The hosts that a rebuild has opened without a word."""
        self.copy: tuple[Mapping[str, bytes], ServiceSpec] | None = None
        self.is_outdated = False
        self._used: dict[str, set[str]] = {}
        self._servers: set[str] = set()
        self.last_copies = LastCopyJudge(self.world)

    def ordered(self, verb, target, fields, answer) -> None:
        if verb is ev.Verb.VOLUMES_RESTORE:
            self.removed.discard(target)

    def storing(self, writes: Writes) -> None:
        for path, data in writes:
            if path.startswith("pods/") and data is None:
                self.removed |= self._used.pop(path.removeprefix("pods/"), set())

    def _follow(self, writes: Writes) -> None:
        """Note only what faults need to find their victims and their moments."""
        world, judge = self.world, self.judge
        self.storing(writes)
        for path, data in writes:
            if path.startswith("configs/") and data is not None:
                judge._configs.setdefault(path.removeprefix("configs/"), from_json(data))
        for path, data in writes:
            if path == "target" and data is not None:
                world.target = judge._configs[data["id"]]
                judge.target(world.target)
            elif path.startswith("pods/"):
                judge.plans.pods.pop(name := path.removeprefix("pods/"), None)
                judge.plans.pods.update({name: pod_from_json(data)} if data else {})
        judge.stored_moves(writes)
        world.moves.stored(writes, {})

    # -- the faults -------------------------------------------------------------------------------

    def rebuild_records(self, wrong_file: bool = False) -> None:
        """ZooKeeper is wiped, and the operator uses `--rebuild`. A refusal changes nothing."""
        if not self.world.newest.alive or not self.world.master.framework_id:
            return
        self._stop_scheduler()
        self.clock.after(OUTAGE_SECONDS, lambda: self._rebuild(wrong_file))

    def _rebuild(self, wrong_file: bool) -> None:
        told = self._state()
        cluster, spec = parse_cluster(told), self.world.target
        if wrong_file and any(task.lives and task.name.endswith(SERVERS) for task in cluster.tasks):
            node, *others = spec.pods[0].tasks
            spec = with_pod(spec, tasks=(replace(node, env={VERSION: WRONG}), *others))
        try:
            made = self._rebuilt(spec, cluster)
        except CannotRebuild as refusal:
            self.log(f"the rebuild is refused: {refusal}")
            self.world._start_again()
            return
        self.log("-- the records are rebuilt --")
        self.world.trace += made.lines
        self.seen.add("rebuilt records")
        if not any("`holdfast maintenance start`" in line for line in decisions.LOST.values()):
            self.closed |= self.world.newest.ledger.cordons.keys()
        self._exchange(made.writes, spec)
        self.clock.after(10.0, self._confirm)

    def _rebuilt(self, spec: ServiceSpec, cluster):
        now, choices = START + self.clock.now, Choices((NEIGHBOUR,))
        if not self.world.tenants:
            return rebuild(spec, cluster, now, choices)
        given = [(each._hosted, each.target) for each in self.world.tenants]
        given.append((Hosted(spec.name, "", {}, {}), spec))
        return rebuild_many(FRAMEWORK.name, given, cluster, now, choices)

    def _state(self):
        world = self.world
        launched = ChainMap(*(each.records.recorded_tasks for each in world.services))
        return state(world.master, world.target, launched, world.newest.framework.config.name)

    def _confirm(self) -> None:
        """The operator checks svc.yml, and resumes the deployment if it is the right one."""
        if self.world.target.pods[0].tasks[0].env.get(VERSION) != WRONG:
            self.world.order(ev.Verb.PLAN_CONTINUE, "deploy")

    def copy_records(self) -> None:
        if self.world.newest.alive and self.world.newest.ledger.framework_id:
            self.copy = dict(self.world.records.raw), self.world.target

    def restore_records(self) -> None:
        """ZooKeeper is wiped, and the operator returns to the copy with `--restore-records`."""
        if self.copy is None or not self.world.newest.alive:
            return
        raw, spec = self.copy
        self._stop_scheduler()
        stored = {path: decode(path, data) for path, data in raw.items()}
        told = self._state()
        try:
            checked, notes = older_copy.checked_copy(stored, parse_cluster(told))
        except CannotRebuild as refusal:  # the operator finds the newest records
            self.log(f"-- older records are refused: {refusal} --")
            self.world._start_again()
            return
        self.log("-- older records are restored --")
        self.seen.add("older records")
        self.is_outdated = True
        self.world.trace += notes
        self._exchange(list(checked.items()), spec)

    def _stop_scheduler(self) -> None:
        self.world._starting = True  # its supervisor is stopped
        self.world.newest.die()

    def _exchange(self, writes: Writes, spec: ServiceSpec) -> None:
        self.world.records.raw.clear()
        MemoryStore(self.world.records.raw).commit(writes)
        self.world.file = self.world.target = spec
        self.judge.target(spec)
        self.judge.moves.clear()
        self.world.records.watch = self._follow
        self.world.gives_up = True  # only an operator who knows the disks can make it whole
        for service in self.world.services:
            service.judge.only = RULES
        for tenant in self.world.tenants:
            tenant.records.watch = lambda writes: None
        self.world._start_again()

    def begins(self, agent: DiskAgent, executor: Executor, task: Task) -> None:
        """The hook and the command of a task begin."""
        launch, name = TaskLaunch.decode(task.info["data"]), task.info["name"]
        has_hook = launch.hook is not None and launch.hook.name != "move"
        prepares = has_hook or name.endswith("init") or ENV_RESTORES in launch.environment
        for content in map(self.world.moves.data.on, volumes_of(executor)):
            if prepares and not self.rows.isdisjoint(content.writes):
                self.judge.violate("PREPARED", f"{name} prepares {content.volume}, which has data")
            if content.volume in self.removed and not self.is_outdated:
                self.judge.violate("DECIDED", f"{name} has {content.volume} of a removed instance")
            if name.endswith(SERVERS):
                self._servers.add(task.id)
                self.world.moves.data.write(content)
                self.rows.add(max(content.writes))
                self.last_copies.server_begins(max(content.writes), self._replicas())
                self._used.setdefault(task.pod, set()).add(content.volume)
        if launch.environment.get(VERSION) == WRONG:
            self.judge.violate("DECIDED", f"{name} starts with a version that nobody has confirmed")
        if agent.hostname in self.closed:
            self.judge.violate("DECIDED", f"{name} starts on {agent.hostname}, which was closed")

    def _replicas(self) -> list[Content] | None:
        """Return the volumes of the running servers, or None if each has its own data."""
        if self.world.target.pods[0].min_serving_copies is None:
            return None
        executors = (each for agent in self.world.agents for each in agent.executors.values())
        serving = (
            e for e in executors if any(t.alive and t.id in self._servers for t in e.tasks.values())
        )
        return [self.world.moves.data.on(id_) for each in serving for id_ in volumes_of(each)]

    def wind_down(self) -> None:
        self.clock.run_until(self.clock.now + OUTAGE_SECONDS)

    def epilogue(self) -> None:
        """All tasks end, so that the scheduler launches by what its records say."""
        self.clock.run_until(self.clock.now + 30.0)
        self.end_tasks()
        self.clock.run_until(self.clock.now + 90.0)

    def end_tasks(self) -> None:
        for agent in self.world.agents:
            for executor in list(agent.executors.values()):
                agent.end_executor(executor)
