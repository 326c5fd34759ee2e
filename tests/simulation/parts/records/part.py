"""The records are exchanged while the service runs. From then on, its disks are judged.

PREPARED: no ONCE task, no hook `create` or `replace` and no restore begins on a server's data.
DECIDED: a rebuild takes no decision of the operator back, unless it says so. It needs `Moves`.
"""

from collections import ChainMap
from collections.abc import Mapping
from dataclasses import replace

from holdfast.core import operator_commands as od
from holdfast.core.placement.owner import POD_LABEL
from holdfast.core.records.causes import CauseCode
from holdfast.core.records.half_restored import is_half_restored
from holdfast.rebuild import decisions, older_copy
from holdfast.rebuild.choices import CannotRebuild, Choices
from holdfast.rebuild.cluster import parse_cluster
from holdfast.rebuild.framework import rebuild, rebuild_many
from holdfast.service.encode import from_json
from holdfast.service.hosted import Hosted, split_path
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
from tests.simulation.parts.backups.stop_judge import volume_of
from tests.simulation.parts.moves.data import Content, volumes_of
from tests.simulation.parts.records.faults import OWN
from tests.simulation.parts.records.last_copy_judge import LastCopyJudge
from tests.simulation.parts.records.services import with_pod
from tests.simulation.scheduler import FRAMEWORK
from tests.simulation.world import NEIGHBOUR

RULES = frozenset(
    (
        *("PREPARED", "DECIDED", "LASTCOPY", "I1", "FOREIGN", "EMPTIED", "REFUSED", "EXCEPTION"),
        *("WRITES", "TWO", "HALF", "KEPT", "KIND", "ONE", "FENCE", "FORMAT"),
        *("PLAIN", "ANEW", "KEY", "SECRET", "COMPLETE", "KEEP", "READ", "RESTORED"),
    )
)
"""The rules that count after an exchange. The other judges follow the records."""

WRONG = "wrong"
"""The version in a svc.yml that was never deployed."""

OUTAGE_SECONDS = 3.0

SERVERS = ("node", "server")


class DiskJudge(Judge):
    def look(self) -> None:
        super().look()
        self.world.rebuilds.look()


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
        self.removed: dict[str, str] = {}
        """By their volumes, the instances that the operator has removed."""
        self.closed: set[str] = set()
        """The hosts that a rebuild has opened without a word."""
        self.copy: tuple[Mapping[str, bytes], ServiceSpec] | None = None
        self.is_outdated = False
        self._used: dict[str, set[str]] = {}
        self._rules = set(RULES)
        self._has_returned = False
        """Whether an operator has asked for a retired volume since the copy was made."""
        self._copied: set[str] = set()
        self._lacking: set[str] = set()
        """The volumes that instances had when the copy was made, and those that they got later."""
        self._restarted_steps: set[str] = set()
        """The steps that an operator has named, so that their tasks may run on data."""
        self._half_restored: set[str] = set()
        """The volumes that were waiting for a backup's data when the copy was made."""
        self._is_creating = False
        """Whether the copy has a reservation that Mesos had yet to confirm."""
        self._servers: set[str] = set()
        self.last_copies = LastCopyJudge(self.world)

    def look(self) -> None:
        """No scheduler can know a volume that its records lack while the agent is away."""
        self.last_copies.after_step()
        for agent in self.world.agents if self._lacking else ():
            if not agent.reachable and not self._lacking.isdisjoint(agent.volumes):
                self._rules -= {"WRITES", "TWO"}

    def ordered(self, verb, target, fields, answer) -> None:
        if verb is od.CommandVerb.PLAN_RESTART and fields["step"]:
            self._restarted_steps.add(fields["step"])
        if verb is od.CommandVerb.VOLUMES_RESTORE:
            self.removed.pop(target, None)
            self._has_returned = True
            # A copy that is made before the answer lacks the return, too.
            answer.add_done_callback(lambda _: setattr(self, "_has_returned", True))
            for left in self.world.newest.view.retired.values():
                if any(volume.id == target for volume in left.reservation.volumes):
                    self.world.moves.data.on(target).guessed |= (
                        left.reason.code is CauseCode.REBUILT
                    )

    def storing(self, writes: Writes) -> None:
        for path, data in writes:
            if path.startswith("pods/") and data is None:
                name = path.removeprefix("pods/")
                self.removed |= dict.fromkeys(self._used.pop(name, ()), name)

    def _follow(self, writes: Writes) -> None:
        """After an exchange, any definition of the records may become the target."""
        self._follow_target(writes)
        self.world._show_the_records(writes)

    def _follow_target(self, writes: Writes) -> None:
        for path, data in writes:
            if path.startswith("configs/") and data is not None:
                self.judge._configs.setdefault(path.removeprefix("configs/"), from_json(data))
        if target := dict(writes).get("target"):
            self.world.target = self.judge._configs[target["id"]]
            self.judge.target(self.world.target)

    # -- the faults -------------------------------------------------------------------------------

    def rebuild_records(self, wrong_file: bool = False) -> None:
        """ZooKeeper is wiped, and the operator uses `--rebuild`. A refusal changes nothing."""
        if not self.world.newest.alive or not self.world.master.framework_id:
            return
        self._stop_scheduler()
        self.clock.after(OUTAGE_SECONDS, lambda: self._rebuild(wrong_file))

    def _rebuild(self, wrong_file: bool) -> None:
        self._stop_scheduler()  # another fault may have started one
        if not self.world.master.up:
            self.world._start_again()
            return
        cluster, spec = parse_cluster(self._state()), self.world.target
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
        self._allow_quarantined()
        self._allow_announced_guesses(made.lines)
        self._exchange(made.writes, spec)
        for name in self.world.pod_names():
            if name not in self._used:  # it was added again, and looks like a stopped instance
                self.removed = {id_: pod for id_, pod in self.removed.items() if pod != name}
        self.clock.after(10.0, self._confirm)

    def _allow_quarantined(self) -> None:
        """To Mesos, an instance that has left its data looks stopped on a quarantined volume.

        If that is a half copy, only its executor can tell, and refuses it.
        """
        view = self.world.newest.view
        for each in view.quarantined.values():
            pod = view.pods.get(each.labels.get(POD_LABEL, ""))
            if each.kind == "volume" and pod and not pod.reservation:
                content = self.world.moves.data.on(each.id)
                content.named = content.guessed = True

    def _allow_announced_guesses(self, lines) -> None:
        """A rebuild without evidence names the volume that it takes, and the way to another."""
        guesses = [line for line in lines if "`holdfast volumes restore`" in line]
        for volume in (volume for agent in self.world.agents for volume in agent.volumes):
            if any(volume in line for line in guesses):
                self.world.moves.data.on(volume).guessed = True

    def _rebuilt(self, spec: ServiceSpec, cluster):
        now, choices = START + self.clock.now, Choices((NEIGHBOUR,))
        if not self.world.tenants:
            return rebuild(spec, cluster, now, choices)
        given = [
            (each._hosted, each.target) for each in self.world.tenants if not each.uninstalling
        ]
        given.append((Hosted(spec.name, "", {}, {}), spec))
        return rebuild_many(FRAMEWORK.name, given, cluster, now, choices)

    def _state(self):
        world = self.world
        launched = ChainMap(*(each.records.recorded_tasks for each in world.services))
        return state(world.master, world.target, launched, world.newest.framework.config.name)

    def _confirm(self) -> None:
        """The operator checks svc.yml, and resumes the deployment if it is the right one."""
        if self.world.target.pods[0].tasks[0].env.get(VERSION) != WRONG:
            for service in self.world.services:
                service.order(od.CommandVerb.PLAN_CONTINUE, "deploy")

    def copy_records(self) -> None:
        if self.world.newest.alive and self.world.newest.ledger.framework_id:
            self.copy = dict(self.world.records.raw), self.world.target
            self._has_returned = False
            self._copied = set(self.world.records.recorded_volumes)
            pods = filter(is_half_restored, self.judge.plans.pods.values())
            self._half_restored = set(map(volume_of, pods))
            held = (pod.reservation for pod in self.judge.plans.pods.values())
            self._is_creating = any(each and not each.confirmed for each in held)
            if self.world.stamps:
                self.world.stamps.records_copied()

    def restore_records(self, is_checked: bool = True) -> None:
        """ZooKeeper is wiped, and the operator returns to the copy with `--restore-records`.

        Unless the copy `is_checked`, ZooKeeper itself is restored, and nothing knows of that.
        """
        if self.copy is None or not self.world.newest.alive or not self.world.master.up:
            return
        raw, spec = self.copy
        self._stop_scheduler()
        stored = {path: decode(path, data) for path, data in raw.items()}
        told = self._state()
        try:
            checked, notes = stored, []
            if is_checked:
                checked, notes = older_copy.checked_copy(stored, parse_cluster(told))
        except CannotRebuild as refusal:  # the operator finds the newest records
            self.log(f"-- older records are refused: {refusal} --")
            self.world._start_again()
            return
        self.log("-- older records are restored --")
        self.seen.add("older records")
        self.is_outdated = True
        self._lacking |= self.world.records.recorded_volumes - self._copied
        has_images = self.world.storage and self.world.storage.cluster.images
        is_converted = has_images and not spec.pods[0].replicated_volumes
        if self._has_returned or is_converted:  # Mesos does not show it, so the copy was accepted
            self._rules -= {"WRITES"}
        if self._is_creating:  # the master drops a repeated CREATE while an ending executor has it
            self._rules -= {"REFUSED"}
        if self.world.backups:
            self.world.backups.restores.in_doubt |= self._half_restored
        self.world.trace += notes
        self._exchange(list(checked.items()), spec, is_copy=True)

    def _stop_scheduler(self) -> None:
        self.world._starting = True  # its supervisor is stopped
        if self.world.newest.alive:
            self.world.newest.die()

    def _exchange(self, writes: Writes, spec: ServiceSpec, is_copy: bool = False) -> None:
        world = self.world
        self.judge.stamps.has_other_records = True
        if world.stamps:
            world.stamps.records_exchanged(is_copy)
        changes = dict.fromkeys(world.records.raw) | dict(writes)
        world.records.raw.clear()
        MemoryStore(world.records.raw).commit(writes)
        world.file, world.records.watch = spec, self._follow
        world.gives_up = True  # only an operator who knows the disks can make it whole
        split = ((*split_path(path), data) for path, data in changes.items())
        own = [(path, data) for key, path, data in split if key not in world.records.of_tenants]
        self.judge.only = ()  # no scheduler has decided these changes
        self._follow_target(own)
        self.judge.stored(own)
        if world.storage:  # as after a failover, ONE and FENCE judge those that the records lack
            there = (e for a in world.agents for e in (*a.executors.values(), *a.orphans))
            known = {pod.executor_id for pod in self.judge.plans.pods.values()}
            self.judge.failovers.executors |= {e.id for e in there if not e.volumes} - known
        if world.backups:  # only the records tell `keep` which runs have all instances
            world.backups.runs.told_made.clear()
        for service in world.services:
            service.judge.only = self._rules
        world._start_again()

    def begins(self, agent: DiskAgent, executor: Executor, task: Task) -> None:
        """The hook and the command of a task begin."""
        launch, name = TaskLaunch.decode(task.info["data"]), task.info["name"]
        has_hook = launch.hook is not None and launch.hook.name != "move" and not task.skips_hook
        is_named = f"{task.pod}:[init]" in self._restarted_steps
        prepares = (
            has_hook
            or (name.endswith("init") and not is_named)
            or ENV_RESTORES in launch.environment
        )
        if self.world.stamps:  # an empty or an older folder may be in the place of the data
            stamps, folders = self.judge.stamps, [e.folder for e in executor.stamping.values()]
            if name.endswith(SERVERS):
                stamps.of_servers.update(n for folder in folders for n in folder.writes[-1:])
            has_data = any(not stamps.of_servers.isdisjoint(each.writes) for each in folders)
            prepares = prepares and (has_data or not folders) and task.id not in stamps.unguarded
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
