"""A small simulated cluster with a storage, and one service whose volumes are converted."""

from collections.abc import Iterator

from holdfast.core import events as ev
from holdfast.core.records.moves import ENDED, MovePhase
from holdfast.core.records.starts import SchedulerStart
from holdfast.core.recovery.proposal import FAIL_OVER
from holdfast.service.encode import config_id
from holdfast.service.model import ServiceSpec
from holdfast.service.volume_kinds import LOCAL, storages_of
from holdfast_executor.contract.replicated import replicated_ids
from tests.simulation.conversions.judge import ConversionJudge
from tests.simulation.conversions.services import in_storage, updated
from tests.simulation.machine import Executor
from tests.simulation.moves.agent import MoveAgent
from tests.simulation.moves.data import Content
from tests.simulation.moves.world import CALM_SECONDS, MoveWorld
from tests.simulation.replicated.agent import StorageAgent
from tests.simulation.replicated.judge import id_of
from tests.simulation.replicated.scheduler import Requests, StorageScheduler
from tests.simulation.replicated.services import STORAGE
from tests.simulation.replicated.storage import Cluster, Write


class ConversionAgent(StorageAgent, MoveAgent):
    def can_write(self, executor: Executor) -> bool:
        driver = self.drivers.get(executor.id)
        mounts = list(driver.mounts.values()) if driver else []
        is_mounted = len(mounts) == len(replicated_ids(executor.info))
        return is_mounted and all(mount.sync() is Write.ACCEPTED for mount in mounts)


class ConversionWorld(MoveWorld):
    scheduler_type = StorageScheduler
    agent_type = ConversionAgent
    judge_type = ConversionJudge
    judge: ConversionJudge
    agents: list[ConversionAgent]
    updated = staticmethod(updated)

    def _begin(self, spec: ServiceSpec) -> None:
        super()._begin(spec)
        self.cluster = Cluster(self.clock, self.judge)
        self.requests = Requests(self, self.cluster)

    def _new_scheduler(self, name: str, start: SchedulerStart) -> StorageScheduler:
        scheduler = super()._new_scheduler(name, start)
        scheduler.requests = self.requests
        return scheduler

    @property
    def healed_at(self) -> float | None:
        return self._healed_at

    def replicated_names(self) -> list[str]:
        return self.pod_names()

    def reached(self, moment, name: str, host: str) -> None:
        """Faults wait for the moments of a move, and not for those of an attach."""

    def begins_slow_replay(self, id_: str, host: str) -> bool:
        return False

    def starts(self, agent: ConversionAgent, executor: Executor) -> None:
        self.judge.serves(agent, executor)
        self.written(executor)
        self.pauses.starts(executor.pod)

    def written(self, executor: Executor) -> None:
        agent = next((agent for agent in self.agents if agent.has(executor)), None)
        if agent is not None and agent.can_write(executor):
            self.judge.written(executor)

    def _stored(self, writes) -> None:
        before = {name: move.phase for name, move in self.judge.moves.items()}
        pods = dict(self.judge.plans.pods)
        super()._stored(writes)
        for name, move in self.judge.moves.items():
            if move.storage and move.phase is MovePhase.SWITCHED is not before.get(name):
                was = "replicated" if pods[name].replicated else LOCAL
                way = f"{was} to {'replicated' if move.images else LOCAL}"
                self.seen.add(way)
                self.judge.counts[way] += 1

    # -- the operator -----------------------------------------------------------------------------

    @property
    def storage(self) -> str:
        """The one that svc.yml asks for."""
        return storages_of(self.target.pods[0])[0]

    def ask_for(self, storage: str) -> None:
        if self.newest.alive and not self.uninstalling and storage != self.storage:
            self.order_update(in_storage(self.target, storage))

    def order_update(self, spec: ServiceSpec):
        """Of two updates in one step, the first is never stored as the target."""
        self.judge._configs[config_id(spec)] = spec
        return super().order_update(spec)

    def order(self, verb: ev.Verb, target: str, *parts: str | None, **fields):
        seen = (each for each in fields.get("seen", ()) if each.startswith(FAIL_OVER))
        failing = [each.removeprefix(f"{FAIL_OVER} ") for each in seen]
        for name in [target] if verb is ev.Verb.POD_FAILOVER else failing:
            self.judge.failovers.ordered[name] = self.clock.now
            if fields.get("force"):
                self.judge.plans.overruled.add(name)
        if verb is ev.Verb.PLAN_RESTART and len(parts) == 2 and parts[1]:
            self.judge.run_again.add(parts[1].partition(":")[0])
        return super().order(verb, target, *parts, **fields)

    def _returning(self, volume: str) -> list[Content]:
        known = self.newest.view.replicas.volumes.get(volume)
        if known is None or known.left is None:
            return super()._returning(volume)
        contents = map(self.data.on, known.left.together or (volume,))
        return [content for content in contents if not content.named]

    def _owner(self, volume: str, alone: bool) -> tuple[str, str]:
        known = self.newest.view.replicas.volumes.get(volume)
        return (known.pod, "") if known else super()._owner(volume, alone)

    def _given_back(self, pod: str, volume: str, told) -> None:
        if volume in self.newest.view.replicas.volumes:
            self.judge.losses.given_back.pop(pod, None)
        else:
            super()._given_back(pod, volume, told)

    # -- the end of a run -------------------------------------------------------------------------

    def heal(self) -> None:
        self.judge.troubled_until = min(self.judge.troubled_until, self.clock.now)
        self.cluster.troubles.clear()
        for waiting in self.requests.mishaps.values():
            waiting.clear()
        for agent in self.agents:
            agent.wake()
            agent.is_cut_from_storage, agent.has_driver, agent.stall = False, True, 0.0
        super().heal()

    def _is_there(self, held) -> bool:
        return not held.volumes or super()._is_there(held)

    def _replace_the_lost(self) -> None:
        super()._replace_the_lost()
        here = {agent.id for agent in self.agents if not agent.removed}
        for name, pod in self.newest.view.pods.items():
            if pod.replicated and pod.reservation and pod.reservation.agent_id not in here:
                self.order(ev.Verb.POD_FAILOVER, name)

    def _missing(self) -> list[str]:
        volumes = self.newest.view.replicas.volumes.values()
        return [*super()._missing(), *(f"{v.id} is not destroyed" for v in volumes if v.destroy)]

    def _move_in_calm(self) -> None:
        """CALM: without a fault an instance gets the other kind of volumes."""
        self.clock.run_until(self.clock.now + 200.0)  # what has stalled is over
        self.clock.run_until(self.clock.now + CALM_SECONDS, done=self.pauses.is_calm)
        pod, scheduler = self.newest.view.pods["db-0"], self.newest
        if not (self._has_target("db-0") and self.pauses.is_calm()) or self._missing():
            return
        self.log("-- a conversion without faults --")
        storage = LOCAL if pod.replicated else STORAGE
        self.ask_for(storage)
        self.clock.run_until(self.clock.now + 10.0)
        answer, last = self.order(ev.Verb.POD_MOVE, "db-0", storage=storage), None

        def ended() -> bool:
            nonlocal last
            last = self.judge.moves.get("db-0")
            return not scheduler.alive or (answer.done() and (not last or last.phase in ENDED))

        self.clock.run_until(self.clock.now + CALM_SECONDS, done=ended)
        is_converted = bool(self.judge.plans.pods["db-0"].replicated) != bool(pod.replicated)
        if scheduler.alive and not (is_converted and last.phase is MovePhase.DONE):
            told = answer.result().body["message"], last and last.message
            self.judge.violate("CALM", f"nothing fails, and db-0 is not converted: {told}")
            return
        self.seen.add("a conversion without faults")
        super(MoveWorld, self)._become_whole()

    def _left_behind(self) -> Iterator[str]:
        yield from super()._left_behind()
        for id_ in map(id_of, self.cluster.images.values()):
            if self.judge.is_half_copy(id_) and not self._is_reported(id_):
                yield f"the half copy {id_} is still in the storage"
