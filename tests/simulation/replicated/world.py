"""A small simulated cluster with a storage, and one service that has replicated volumes."""

from collections.abc import Callable, Iterator, Mapping
from concurrent.futures import Future
from typing import Any

from holdfast.core import effects as ef
from holdfast.core import events as ev
from holdfast.core.errors import Outcome
from holdfast.core.records.moves import BEFORE_SWITCH, MovePhase
from holdfast.core.records.pods import Reservation
from holdfast.core.records.starts import SchedulerStart
from holdfast.core.recovery.proposal import FAIL_OVER
from holdfast.core.storage.claim import Claim, decode, image_name
from holdfast.service.model import ServiceSpec
from holdfast.state.store import Writes
from holdfast_executor.contract.replicated import replicated_ids
from tests.simulation.agent import PING_TIMEOUT
from tests.simulation.replicated import others
from tests.simulation.replicated.agent import StorageAgent
from tests.simulation.replicated.driver import Moment
from tests.simulation.replicated.judge import StorageJudge, id_of
from tests.simulation.replicated.scheduler import Requests, StorageScheduler
from tests.simulation.replicated.services import ORIGIN, SNAPSHOT_SECONDS, updated
from tests.simulation.replicated.storage import Cluster
from tests.simulation.world import NEIGHBOUR, World

MACHINES = 6

EMPTYING_SECONDS = 120.0
"""So long after the last fault the operator waits for a host to become empty."""

CALM_SECONDS = 25.0
"""From the time of a failover until its tasks run, if nothing else goes wrong."""

Action = Callable[[str, str], None]
"""Gets the name of an instance, and that of a host."""


class StorageWorld(World):
    """`seen` are the situations that have occurred, so that tests know what the seeds cover."""

    scheduler_type = StorageScheduler
    agent_type = StorageAgent
    judge_type = StorageJudge
    judge: StorageJudge
    agents: list[StorageAgent]
    updated = staticmethod(updated)

    def __init__(self, seed: int, spec: ServiceSpec) -> None:
        self.seed = seed
        self.seen: set[str] = set()
        self.old_records: Mapping[str, bytes] = {}
        """A copy that the operator restores at the end."""
        self.rebuilds: int | None = None
        """The pick of the fault by which the records are lost for good at the end."""
        self.midway: Callable[[StorageWorld], str] | None = None
        """What an operator has begun when the records are lost for good at the end."""
        self.damaged: set[str] = set()
        """The volumes whose image or claim was deleted."""
        self.slow_logs: dict[str, str] = {}
        """By volume whose log takes long to replay, the host that has just replayed it, or ""."""
        self.has_switched_off = False
        """Whether the end of the run has taken the power of a machine."""
        self.healed_at: float | None = None
        self._waiting: dict[Moment, list[Action]] = {moment: [] for moment in Moment}
        super().__init__(seed, spec, MACHINES)
        for agent in self.agents:
            agent.host = self
        if spec.pods[0].replicated_volumes[0].clone is not None:
            data = others.make_volume(self.cluster, "original", ORIGIN, "db-0")
            self.judge.cloned["db-0", "data"] = data

    def _begin(self, spec: ServiceSpec) -> None:
        super()._begin(spec)
        self.cluster = Cluster(self.clock, self.judge)
        self.requests = Requests(self, self.cluster)

    def _new_scheduler(self, name: str, start: SchedulerStart) -> StorageScheduler:
        scheduler = super()._new_scheduler(name, start)
        scheduler.requests = self.requests
        return scheduler

    def replicated_names(self) -> list[str]:
        pods = self.target.instances()
        return [f"{spec.type}-{index}" for spec, index in pods if spec.replicated_volumes]

    def agent_of(self, name: str) -> StorageAgent | None:
        pod = self.judge.plans.pods.get(name)
        host = pod.reservation.hostname if pod and pod.reservation else None
        return next((agent for agent in self.agents if agent.hostname == host), None)

    def begins_slow_replay(self, id_: str, host: str) -> bool:
        """Return whether this mount takes too long. The next one there has its result."""
        if id_ not in self.slow_logs:
            return False
        begins = self.slow_logs[id_] != host
        self.slow_logs[id_] = host if begins else ""
        return begins

    # -- moments ----------------------------------------------------------------------------------

    def when(self, moment: Moment, action: Action) -> None:
        """Do it when an instance reaches that moment the next time."""
        self._waiting[moment].append(action)

    def reached(self, moment: Moment, name: str, host: str) -> None:
        self.seen.add(moment.value)
        actions, self._waiting[moment] = self._waiting[moment], []
        for action in actions:
            action(name, host)

    def _stored(self, writes: Writes) -> None:
        judge = self.judge
        moves, pods = dict(judge.failovers.moves), dict(judge.plans.pods)
        left = set(judge.failovers.executors)
        super()._stored(writes)
        for name, move in judge.failovers.moves.items():
            is_new = name not in moves or moves[name].phase is not move.phase
            if is_new and move.phase in (MovePhase.STOPPED, MovePhase.SWITCHED):
                self.reached(Moment(move.phase.value), name, move.target_host)
        for name, was in pods.items():
            now = judge.plans.pods.get(name)
            if now is None or was.reservation is None or not was.replicated:
                continue
            if was.executor_id in judge.failovers.executors - left:
                self.reached(Moment.FAILED_OVER, name, was.reservation.hostname)
            elif was.has_live_tasks and any(task.uncertain for task in now.tasks):
                self.reached(Moment.LOST, name, was.reservation.hostname)

    # -- the operator -----------------------------------------------------------------------------

    def order(
        self, verb: ev.Verb, target: str, *parts: str | None, **fields: Any
    ) -> "Future[ef.Reply] | None":
        judge, now = self.judge, self.clock.now
        named = [*fields.get("empty", ())]
        if verb is ev.Verb.VOLUMES_RESTORE and self._is_replicated(target):
            named.append(self._owner(target, True)[0])
        if verb is ev.Verb.VOLUMES_FORGET and self._blocks_a_start(target):
            judge.give_up(target)
        for name in named:
            judge.named[name] = now
        seen = (each for each in fields.get("seen", ()) if each.startswith(FAIL_OVER))
        failing = [each.removeprefix(f"{FAIL_OVER} ") for each in seen]
        for name in [target] if verb is ev.Verb.POD_FAILOVER else failing:
            judge.failovers.ordered[name] = now
            if fields.get("force"):
                judge.plans.overruled.add(name)
        if verb is ev.Verb.PLAN_RESTART and len(parts) == 2 and parts[1]:
            judge.run_again.add(parts[1].partition(":")[0])
        return super().order(verb, target, *parts, **fields)

    def _is_replicated(self, target: str) -> bool:
        known, id_ = self.newest.view.replicas, target.partition("@")[0]
        return id_ in known.volumes or id_ in known.foreign()

    def _blocks_a_start(self, id_: str) -> bool:
        """Return whether it is of a former installation. To forget it is to start EMPTY."""
        view = self.newest.view
        is_used = any(id_ in pod.replicated for pod in view.pods.values())
        stored = self.cluster.claims.get(image_name(view.service.name, id_))
        own = (view.framework_id, *view.former_ids)
        is_former = stored is not None and decode(stored[0]).owner.framework_id not in own
        return id_ in view.replicas.foreign() and is_former and not is_used

    def _owner(self, volume: str, alone: bool) -> tuple[str, str]:
        if not self._is_replicated(volume):
            return super()._owner(volume, alone)
        known, id_ = self.newest.view.replicas, volume.partition("@")[0]
        is_known = id_ in known.volumes
        return known.volumes[id_].pod if is_known else known.foreign()[id_][1].claim.owner.pod, ""

    def _given_back(self, pod: str, volume: str, told: "Future[ef.Reply]") -> None:
        if not pod.startswith("db-"):
            super()._given_back(pod, volume, told)
        elif told.result().outcome is Outcome.DONE:
            self.seen.add("a snapshot is restored" if "@" in volume else "a volume is restored")

    # -- the end of a run -------------------------------------------------------------------------

    def heal(self) -> None:
        self.healed_at = now = self.clock.now
        self.judge.troubled_until = min(self.judge.troubled_until, now)
        self.cluster.troubles.clear()
        self.cluster.lost_zones.clear()
        self.cluster.remove_short_entries()
        for waiting in self.requests.mishaps.values():
            waiting.clear()
        for agent in self.agents:
            agent.wake()
            agent.is_cut_from_storage, agent.has_driver, agent.stall = False, True, 0.0
        super().heal()

    def _let_go(self) -> None:
        super()._let_go()
        view = self.newest.view
        moving = {move.source_host for move in view.moves.values() if move.phase in BEFORE_SWITCH}
        for name, move in view.moves.items():
            if move.phase is MovePhase.FAILED:
                self.order(ev.Verb.POD_MOVE_CANCEL, name)
        for host in view.evacuations:
            if host not in moving or self.clock.now > self.healed_at + EMPTYING_SECONDS:
                self.order(ev.Verb.MAINTENANCE_END, host)
        self._do_as_told()

    def _do_as_told(self) -> None:
        """The operator gives up what is lost, and decides about volumes of other installations."""
        view = self.newest.view
        for id_, volume in sorted(view.replicas.volumes.items()):
            if id_ not in self.damaged and not self._lacks_its_source(id_):
                continue
            if volume.left is None:
                self.order(ev.Verb.POD_REPLACE, volume.pod, empty=(volume.pod,), force=True)
            elif not volume.destroy and not volume.foreign:
                self.order(ev.Verb.VOLUMES_FORGET, id_)
        used = {id_ for pod in view.pods.values() for id_ in pod.replicated}
        for id_, (_, image) in sorted(view.replicas.foreign().items()):
            name = image.claim.owner.pod
            told = view.explanations[name].reason if name in view.explanations else ""
            if f"volumes restore {id_}` continues" in told and self._has_later_twin(image.claim):
                self.judge.violate("LATEST", f"{name} is to continue with {id_}, an older volume")
            if f"volumes forget {id_}" in told and (self.seed % 2 or not image.usable):
                self.order(ev.Verb.VOLUMES_FORGET, id_)
            elif f"volumes restore {id_}" in told or id_ in used:
                self.order(ev.Verb.VOLUMES_RESTORE, id_, force=True)
        for name, pod in sorted(view.pods.items()):
            if any(
                id_ in self.damaged and id_ not in view.replicas.volumes for id_ in pod.replicated
            ):
                self.order(ev.Verb.POD_REPLACE, name, empty=(name,), force=True)

    def _has_later_twin(self, claim: Claim) -> bool:
        images = (image for _, image in self.newest.view.replicas.foreign().values())
        twins = (each.claim for each in images if each.claim.owner == claim.owner)
        return any(each.formatted and each.epoch > claim.epoch for each in twins)

    def _lacks_its_source(self, id_: str) -> bool:
        volume = self.newest.view.replicas.volumes[id_]
        source = volume.source
        return not volume.created and source is not None and source.volume_id in self.damaged

    def _is_there(self, held: Reservation) -> bool:
        """No instance with replicated volumes is replaced for the loss of its agent."""
        return not held.volumes or super()._is_there(held)

    def _replace_the_lost(self) -> None:
        super()._replace_the_lost()
        here = {agent.id for agent in self.agents if not agent.removed}
        for name in self.replicated_names():
            pod = self.newest.view.pods.get(name)
            if pod and pod.reservation and pod.reservation.agent_id not in here:
                self.order(ev.Verb.POD_FAILOVER, name)

    def _missing(self) -> list[str]:
        view = self.newest.view
        return [
            *super()._missing(),
            *(f"{host} is being emptied" for host in view.evacuations),
            *(
                f"the move of {name} is {move.phase}: {view.move_waits.get(name)}"
                for name, move in view.moves.items()
                if move.phase not in (MovePhase.DONE, MovePhase.CANCELLED)
            ),
            *self._not_in_storage(),
        ]

    def _not_in_storage(self) -> Iterator[str]:
        """Yield what the storage does not have as it was asked for."""
        ledger = self.newest.ledger
        for id_, volume in sorted(ledger.replicated.volumes.items()):
            if volume.destroy:
                yield f"{id_} is not destroyed"
            elif id_ in self.damaged and not volume.foreign:
                yield f"{id_} is damaged, and on record"
            elif volume.left is None and any(n.startswith("manual") for n in volume.take):
                yield f"{id_} lacks the snapshots {volume.take}"
        for agent in self.agents:
            for executor in agent.executors.values():
                driver = agent.drivers.get(executor.id)
                mounts = (
                    {m.attachment.volume_id: m for m in driver.mounts.values()} if driver else {}
                )
                paths = replicated_ids(executor.info)
                for wanted in self.target.pod(executor.pod.rpartition("-")[0]).replicated_volumes:
                    mount = mounts.get(paths.get(wanted.path))
                    size = max(wanted.size_mb, ledger.ordered_size(executor.pod, wanted.path))
                    if why := self._unsound(mount, size):
                        yield f"volume {wanted.path} of {executor.pod} {why}"

    def _unsound(self, mount: Any, size_mb: int) -> str:
        if mount is None or not mount.mounted:
            return "is not mounted"
        image, stored = mount.client.image, self.cluster.claims.get(mount.client.image.name)
        claim = decode(stored[0]) if stored else None
        if claim is None or claim.clients != (mount.client.address,):
            return f"has the claim {claim}"
        if self.cluster.blocked_for(mount.client.address):
            return "has a client that is blocked"
        if claim.owner.framework_id != self.master.framework_id:
            return f"belongs to {claim.owner.framework_id}"
        return "is not grown, or not flattened" if image.size_mb < size_mb or image.parent else ""

    def _become_whole(self) -> None:
        super()._become_whole()
        if not self.judge.violations and self.seed % 3 == 0:
            self._fail_over_in_calm()

    def _fail_over_in_calm(self) -> None:
        """CALM: an instance with a policy runs again soon after its time, near a copy."""
        self.clock.run_until(self.clock.now + 200.0)  # what has stalled, or was hogged, is over
        super()._become_whole()
        agent, policy = self.agent_of("db-0"), self.target.pod("db").failover
        alone = all(self.agent_of(name) is not agent for name in self.pod_names()[1:])
        if policy is None or not alone or self.judge.violations or not self._is_calm():
            return
        scheduler, former = self.newest, set(agent.executors)
        self.log("-- a failover without other faults --")
        self.judge.failovers.calm = self.has_switched_off = True
        agent.power_off()

        def runs() -> bool:
            executors = (e for a in self.agents for e in a.executors.values() if e.id not in former)
            return any(e.pod == "db-0" and t.alive for e in executors for t in e.tasks.values())

        self.clock.run_until(self.clock.now + PING_TIMEOUT + policy.after + CALM_SECONDS, runs)
        self.judge.failovers.calm = False
        if runs():
            self.seen.add("a failover in calm")
        elif scheduler.alive:  # else a fault of its store has waited for the next write
            self.judge.violate("CALM", "only its machine has failed, and db-0 does not run again")
        agent.power_on(new_id=False)
        super()._become_whole()

    def _is_calm(self) -> bool:
        now, master = self.clock.now, self.master
        return (
            self.newest.listens
            and not master.schedule.windows
            and not self.newest.ledger.windows
            and not self.newest.view.disaster
            and all(a.removed or (a.reachable and now > a.repeats_lost_at) for a in self.agents)
            and sum(a.reachable and a.zone != "zone-0" for a in self.agents) > 1
        )

    def _look_at_the_end(self) -> None:
        """SNAPSHOTS: the schedule has its latest snapshot, and no more than it keeps."""
        super()._look_at_the_end()
        rule = self.target.pod("db").replicated_volumes[0].snapshots
        if rule is None or self.judge.violations:
            return
        id_ = replicated_ids(self.newest.ledger.pods["db-0"].executor)["data"]
        image = self.cluster.images[image_name(self.spec.name, id_)]
        times = [s.at for name, (s, _) in image.snapshots.items() if name.startswith("auto-")]
        is_late = self.cluster.now - max(times, default=0.0) > 2 * SNAPSHOT_SECONDS
        if is_late or not rule.keep <= len(times) <= rule.keep + 1:
            self.judge.violate("SNAPSHOTS", f"{id_} has {sorted(image.snapshots)}")

    def settle(self) -> None:
        """UNINSTALL: no image of the service is left, unless that was reported."""
        super().settle()
        if not self.uninstalling or self.judge.violations:
            return
        said = [each.ledger.uninstalling for each in self.schedulers if each.ledger.uninstalling]
        reported = {item.id for record in said for item in record.left}
        for image in self.cluster.images.values():
            stored = self.cluster.claims.get(image.name)
            is_ours = stored and decode(stored[0]).owner.framework_id != NEIGHBOUR
            if is_ours and id_of(image) not in reported:
                self.judge.violate("UNINSTALL", f"{image.name} is left, and not reported")
