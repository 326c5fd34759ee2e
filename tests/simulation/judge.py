"""Judges what really happens against the invariants of the design."""

from collections import Counter
from collections.abc import Container, Mapping

from holdfast.core.records.encode import pod_from_json
from holdfast.service.encode import config_id
from holdfast.service.model import Operator, ServiceSpec
from holdfast.state.store import LAST_RECORD, Writes
from tests.simulation.agent import Agent
from tests.simulation.answer_judge import AnswerJudge
from tests.simulation.disruption_judge import DisruptionJudge
from tests.simulation.executor_judge import ExecutorJudge
from tests.simulation.loss_judge import LossJudge
from tests.simulation.machine import Executor, Task, Volume, is_transfer, label_of
from tests.simulation.mount_judge import MountJudge
from tests.simulation.one_off_judge import OneOffJudge
from tests.simulation.placement_judge import PlacementJudge
from tests.simulation.plan_judge import PlanJudge
from tests.simulation.recovery_judge import RecoveryJudge
from tests.simulation.registry import Known
from tests.simulation.replacement_judge import ReplacementJudge
from tests.simulation.resources import Json
from tests.simulation.restore_judge import RestoreJudge
from tests.simulation.room_judge import RoomJudge
from tests.simulation.schedule import Planned
from tests.simulation.scheduler import Scheduler
from tests.simulation.stamp_judge import StampJudge
from tests.simulation.writer_judge import WriterJudge

GRACE_SECONDS = 60.0
"""For how long after an agent returned, or a scheduler subscribed, the scheduler may not yet know
what runs there."""


class Judge:
    """Collects violations; it only looks, and never changes what happens."""

    plans_type = PlanJudge

    def __init__(self, world) -> None:
        self.world, clock, records = world, world.clock, world.records
        self.violations: list[str] = []
        self.only: Container[str] | None = None
        """The rules that still count after the records were exchanged; None for all."""
        self.counts: Counter[str] = Counter()
        self.agents: list[Agent] = []
        self.registered: Mapping[str, Known] = {}
        """The agents that the master knows, by id."""
        self.schedulers: list[Scheduler] = []
        self.replaced: dict[str, float] = {}
        self.ordered: set[str] = set()
        self.shrinks: set[str] = set()
        self.foreign: set[str] = set()
        self.owner_named: set[str] = set()
        """The volumes of another framework, and those of which an order named the owner."""
        self.accepted: dict[str, float] = {}
        """By agent id, the end of the last maintenance that the scheduler has accepted."""
        self.uninstalling = False
        self._clock = clock
        self._records = records
        self._log = world.log
        self._configs: dict[str, ServiceSpec] = {}
        self._target: ServiceSpec | None = None
        self._features = ExecutorJudge(self.violate)
        self._mounts = MountJudge(self._configs, self.violate)
        self._executors: set[str] = set()
        self._launched: dict[str, float] = {}
        self._data: dict[str, Volume] = {}
        self._owned: dict[str, tuple[frozenset[str], float]] = {}
        self.plans = self.plans_type(self._configs, self.replaced, self.violate, lambda: clock.now)
        self.replacements = ReplacementJudge(self._configs, self.violate, lambda: clock.now)
        self.recovery = RecoveryJudge(self.replaced, self.violate, lambda: clock.now)
        self.disruptions = DisruptionJudge(
            world.coordinator,
            self.plans.overruled,
            self.violate,
            lambda: self.schedulers[-1].decided_at,
            lambda: clock.now,
        )
        self.losses = LossJudge(self.violate, lambda: clock.now, self._away_since)
        self.rooms = RoomJudge(self._configs, lambda: self.schedulers[-1], self.violate)
        self.one_offs = OneOffJudge(self._configs, self.violate)
        self.restores = RestoreJudge(self.violate)
        self.stamps = StampJudge(self.violate, world.seen)
        self.writers = WriterJudge(self.violate, lambda: clock.now, self._decided)
        self.placement = PlacementJudge(lambda: self.agents, self.violate)
        self.answers = AnswerJudge(
            records,
            self.plans.pods,
            lambda: self.registered,
            lambda: self.schedulers[-1],
            self.violate,
        )

    def target(self, spec: ServiceSpec) -> None:
        """The operator wants this service from now on; instances beyond its counts may go."""
        self._configs[config_id(spec)] = spec
        self._let_surplus_go(spec)
        self._target = self.recovery.target = self.disruptions.target = spec
        self.placement.target = self.losses.target = self.restores.target = spec

    def _let_surplus_go(self, spec: ServiceSpec) -> None:
        wanted = {f"{pod.type}-{index}" for pod, index in spec.instances()}
        for pod in self._owned.keys() - wanted:
            self.replaced[pod] = self._clock.now

    def _away_since(self, agent_id: str) -> float | None:
        left = (agent.away_since(agent_id) for agent in self.agents)
        return next((since for since in left if since is not None), None)

    def violate(self, invariant: str, text: str, always: bool = False) -> None:
        if always or self.only is None or invariant in self.only:
            self._log(f"VIOLATION {invariant}: {text}")
            self.violations.append(f"{invariant}: {text}")

    def stored(self, writes: Writes) -> None:
        if self.only is not None:  # the judges below need records without a gap
            for path, data in writes:
                if path.startswith("pods/"):
                    self.plans.pods.pop(name := path.removeprefix("pods/"), None)
                    self.plans.pods.update({name: pod_from_json(data)} if data else {})
            return
        for path, data in writes:
            # Its definition was the target, even if a second update follows in this commit.
            if path.startswith("revisions/") and data and data["config"] in self._configs:
                self._let_surplus_go(self._configs[data["config"]])
        self.recovery.stored(writes)
        self.losses.stored(writes)
        self.placement.stored(writes)
        self.rooms.stored(self.plans.pods, writes)
        self.plans.stored(writes)
        self.one_offs.stored(writes)
        self.restores.stored(writes)
        self.disruptions.stored(writes)
        if not self.uninstalling:  # there is nobody left to hand anything over to
            self.replacements.stored(writes)

    def after_step(self) -> None:
        if self._records.stale_writes:
            self.violate("I1", f"a fenced scheduler wrote {self._records.stale_writes.pop()}")
        if self._records.begun_anew:
            task = self._records.begun_anew.pop()
            self.violate("TWICE", f"the service is begun anew beside {task}, which runs")
        self.look()

    def subscribes_anew(self, known_agent_ids: set[str]) -> None:
        """A scheduler without records gets a new framework. After a failover, the master has no
        trace of the data on an agent that has not registered again, so nothing can refuse that."""
        unknown = {id_ for a in self.agents if a.id not in known_agent_ids for id_ in a.volumes}
        for pod, (volumes, _) in self._owned.items():
            if volumes and volumes <= unknown:
                self.replaced[pod] = self._clock.now

    def look(self) -> None:
        """At what is to be so at any time."""
        if self.schedulers:
            self.answers.look(self._clock.now)

    # -- what the framework orders ------------------------------------------------------------

    def launched(self, info: Json, agent: Agent) -> None:
        task_id = info["task_id"]["value"]
        if task_id not in self._records.recorded_tasks:
            self.violate("I9", f"{task_id} is launched before it is stored")
        if is_transfer(info):
            return
        pod = label_of(info, "pod")
        executor_id = info["executor"]["executor_id"]["value"]
        if executor_id not in self._executors:
            self._executors.add(executor_id)
            self._launched[pod] = self._clock.now
        if self.only is not None:
            return
        self._features.launched(info)
        self._mounts.launched(info)
        self.plans.launched(info)
        self.replacements.launched(info)
        self.restores.launched(info)

    def refused(self, task_id: str, why: str) -> None:
        self.violate("REFUSED", f"{task_id} breaks a rule of Mesos: {why}")

    def may_go(self, agent_id: str, window: Planned, others: Mapping[str, Planned]) -> None:
        """I6: the operator takes down all machines that may go at that time.

        With a wrong clock a scheduler cannot know which of them go together.
        """
        self.accepted[agent_id] = window.end
        if not self.schedulers[-1].clock_is_right:
            return
        now = self._clock.now
        also = {
            id_
            for id_, other in others.items()
            if id_ != agent_id and window.while_listed(now).overlaps(other.while_listed(now))
        }
        self.plans.may_go(agent_id, also)
        if now < window.end:  # after that new instances may start there
            self.disruptions.may_go(agent_id)

    def killing(self, task_id: str) -> None:
        if self._records.wanted_tasks.get(task_id):
            self.violate("LIVES", f"{task_id} is killed, which nobody gave up or stopped")

    def destroying(self, volume_id: str) -> None:
        if not self._may_go(volume_id) or volume_id not in self._records.recorded_intents:
            self.violate("I3", f"DESTROY of {volume_id}, which no operator named")
        if volume_id in self.foreign - self.owner_named:
            self.violate("FOREIGN", f"DESTROY of {volume_id}, which another framework made")

    def shrinking(self, volume_id: str) -> None:
        if volume_id not in self.shrinks:
            self.violate("I3", f"SHRINK_VOLUME of {volume_id}, which no operator ordered")

    def _may_go(self, volume_id: str) -> bool:
        """Whether an operator named the volume, or had all that is known uninstalled."""
        known = self._records.recorded_volumes
        return volume_id in self.ordered or (self.uninstalling and volume_id in known)

    def tearing_down(self) -> None:
        left = self._records.raw  # nothing: its first subscription came after its uninstall
        if left and b'"deregistering":true' not in left.get(LAST_RECORD, b""):
            self.violate("I9", "the framework is torn down before that is stored")

    # -- what agents do -----------------------------------------------------------------------

    def executor_started(self, agent: Agent, executor: Executor) -> None:
        for volume in executor.volumes:
            for other in agent.executors.values():
                if other is not executor and volume in other.volumes:
                    self.violate("I2", f"{executor.id} and {other.id} both have volume {volume}")
        if executor.pod.startswith("move."):
            return  # it only copies
        for elsewhere in self.agents:
            for other in elsewhere.executors.values():
                if other is not executor and other.pod == executor.pod:
                    self._second_incarnation(executor, agent, other, elsewhere)
            for orphan in elsewhere.orphans:
                # One without volumes has no data, and what has the same ones waits for their lock.
                data = orphan.volumes and executor.volumes
                apart = set(orphan.volumes).isdisjoint(executor.volumes)
                if orphan.pod == executor.pod and data and apart and _has_work(orphan):
                    self._beside_an_orphan(executor, agent, orphan)
        self._place(executor, agent)
        linux_info = executor.info.get("container", {}).get("linux_info", {})
        if "seccomp" in linux_info and "linux/seccomp" not in agent.features.isolation:
            self.violate("I12", f"{executor.id} starts on {agent.hostname}, which cannot")

    def _place(self, executor: Executor, agent: Agent) -> None:
        assert self._target is not None
        type_ = _type(executor.pod)
        placement = self._target.pod(type_).placement
        if not any((c.field, c.operator) == ("hostname", Operator.UNIQUE) for c in placement):
            return
        for other in agent.executors.values():
            if other.pod == executor.pod or _type(other.pod) != type_:
                continue
            if _has_work(other) and not self._is_leaving(other):
                self.violate("I7", f"{executor.pod} and {other.pod} share {agent.hostname}")

    def _is_leaving(self, executor: Executor) -> bool:
        return self.replaced.get(executor.pod, -1.0) >= self._decided(executor)

    def _second_incarnation(
        self, new: Executor, agent: Agent, old: Executor, elsewhere: Agent
    ) -> None:
        if not _has_work(old):
            return  # its container is only being cleaned up, or copied from
        where = f"{new.id} starts on {agent.hostname} while {old.id} runs on {elsewhere.hostname}"
        if self.replaced.get(new.pod, -1.0) < self._decided(old):
            self.violate("I2", f"{where}, and no operator replaced it")
            return
        launched = self._launched[new.pod]
        unsure = max(
            elsewhere.last_contact_lost,
            elsewhere.last_registered,
            *(s.subscribed_at for s in self.schedulers),
        )
        if elsewhere.reachable and launched - unsure > GRACE_SECONDS:
            self.violate("I2", f"{where}, which could be reached")

    def _beside_an_orphan(self, new: Executor, agent: Agent, orphan: Executor) -> None:
        """Mesos knows nothing of it, and nobody can end it: that is for the operator to know."""
        if self.replaced.get(new.pod, -1.0) < self._decided(orphan):
            self.violate(
                "I2",
                f"{new.id} starts on {agent.hostname} beside the orphan {orphan.id}, and no"
                " operator replaced it",
            )

    def tasks_running(self, agent: Agent, executor: Executor) -> None:
        """The executor's tasks are about to write to its volumes."""
        self.writers.writes(executor, agent, self.agents)
        volumes = frozenset(executor.volumes)
        for orphan in agent.orphans:
            if not volumes.isdisjoint(orphan.volumes):
                self.violate("I2", f"{executor.id} writes to the volumes of the orphan {orphan.id}")
        if not volumes.isdisjoint(agent.reports.emptied):
            self.violate("EMPTIED", f"{executor.pod} starts on an empty folder, not on its volume")
        for id_ in volumes:
            there = agent.volumes[id_]
            if self._data.setdefault(id_, there) is not there:
                self.violate("I3", f"volume {id_} of {executor.pod} was made anew, and is empty")
        volumes = self._origins(volumes)
        before = self._owned.get(executor.pod)
        if before is not None and volumes == before[0]:
            return
        if before is not None and before[0] < volumes:
            before = None  # an update has added some; what was there is there
        if before is not None and self._has_lost_only_paths(executor.pod, before[0], volumes):
            return
        decided = self._decided(executor)
        if before is not None and decided < before[1]:
            return  # a former incarnation comes late; whether it may was asked at its launch
        if before is not None and self.replaced.get(executor.pod, -1.0) < before[1]:
            self.violate(
                "I3",
                f"{executor.pod} runs on {sorted(volumes)}, but its data is on"
                f" {sorted(before[0])} and no operator replaced it",
            )
        self._owned[executor.pod] = (volumes, decided)
        if all(executor.pod != f"{pod.type}-{index}" for pod, index in self._target.instances()):
            self.replaced[executor.pod] = self._clock.now  # the count shrank during its launch

    def _has_lost_only_paths(self, name: str, had: frozenset[str], has: frozenset[str]) -> bool:
        """Return whether a rollback has removed replicated volumes that the instance still owns."""
        pod, spec = self.plans.pods.get(name), self._target.pod(_type(name))
        if pod is None or not has < had:
            return False
        owned = self._origins(frozenset(pod.replicated_volume_ids))
        return had - has <= owned and len(owned & has) >= len(spec.replicated_volumes)

    def _origins(self, volumes: frozenset[str]) -> frozenset[str]:
        """Return the volumes on which the data of these began: others, if it was moved."""
        return volumes

    def _decided(self, executor: Executor) -> float:
        """When its launch was decided; sent it was afterwards, and what came then concerned it."""
        return min(self._records.recorded_tasks.get(id_, -1e9) for id_ in executor.tasks)

    def volume_destroyed(self, agent: Agent, volume: Volume) -> None:
        if not self._may_go(volume.id):
            self.violate("I3", f"volume {volume.id} of {volume.pod} is lost")

    def task_at_goal(self, task: Task) -> None:
        if self.only is not None:
            return
        self.plans.task_at_goal(task)
        self.replacements.task_at_goal(task)
        self.restores.task_at_goal(task)


def _has_work(executor: Executor) -> bool:
    """Return whether a task of its instance runs in it, or is about to."""
    own = (task for task in executor.tasks.values() if task.pod == executor.pod)
    return any(task.alive or not task.terminal for task in own)


def _type(pod: str) -> str:
    return pod.rpartition("-")[0]
