"""A storage pool, in which instances have replicated volumes."""

from collections.abc import Iterator, Mapping
from typing import Any

from holdfast.agent.ceph.rules.claim import Claim, decode, image_name
from holdfast.core import effects as ef
from holdfast.core import operator_commands as od
from holdfast.core.errors import CommandOutcome
from holdfast.core.records.moves import MovePhase
from holdfast.core.recovery.proposal import FAIL_OVER
from holdfast.state.store import Writes
from holdfast_executor.contract.replicated import replicated_ids
from tests.simulation.agent import PING_TIMEOUT
from tests.simulation.part import Part
from tests.simulation.parts.replicated import other_records, others
from tests.simulation.parts.replicated.agent import StorageAgent
from tests.simulation.parts.replicated.condition_judge import OF_STORAGE, StorageConditionJudge
from tests.simulation.parts.replicated.driver import Moment
from tests.simulation.parts.replicated.faults import OF_HOSTS, OF_STORIES, OWN
from tests.simulation.parts.replicated.judge import StorageJudge, id_of
from tests.simulation.parts.replicated.scheduler import Requests, StorageScheduler
from tests.simulation.parts.replicated.services import ORIGIN, SNAPSHOT_SECONDS
from tests.simulation.parts.replicated.storage import Cluster
from tests.simulation.victims import chosen
from tests.simulation.world import NEIGHBOUR, Reached

CALM_SECONDS = 25.0
"""From the time of a failover until its tasks run, if nothing else goes wrong."""


class Storage(Part):
    name = "storage"
    faults, of_hosts, moments = OWN | OF_STORIES, OF_HOSTS, tuple(Moment)
    agent_layer, judge_layer, scheduler_layer = StorageAgent, StorageJudge, StorageScheduler
    conditions_layer, causes = StorageConditionJudge, OF_STORAGE

    def begin(self) -> None:
        self.old_records: Mapping[str, bytes] = {}
        """A copy that the operator restores at the end."""
        self.rebuilds: int | None = None
        """The pick of the fault by which the records are lost for good at the end."""
        self.midway: other_records.Midway | None = None
        """What an operator has begun when the records are lost for good at the end."""
        self.damaged: set[str] = set()
        """The volumes whose image or claim was deleted."""
        self.slow_logs: dict[str, str] = {}
        """By volume whose log takes long to replay, the host that has just replayed it, or ""."""
        self.cluster = Cluster(self.clock, self.judge)
        self.requests = Requests(self.world, self.cluster)
        if any(each.clone for each in self.world.spec.pods[0].replicated_volumes):
            data = others.make_volume(self.cluster, "original", ORIGIN, "db-0")
            self.judge.cloned["db-0", "data"] = data

    def names(self) -> list[str]:
        """Return the instances that have replicated volumes, or can get them."""
        return [name for name in self.world.pod_names() if name.startswith("db-")]

    def agent_of(self, name: str) -> StorageAgent | None:
        pod = self.judge.plans.pods.get(name)
        host = pod.reservation.hostname if pod and pod.reservation else None
        return next((agent for agent in self.world.agents if agent.hostname == host), None)

    def begins_slow_replay(self, id_: str, host: str) -> bool:
        """Return whether this mount takes too long. The next one there has its result."""
        if id_ not in self.slow_logs:
            return False
        begins = self.slow_logs[id_] != host
        self.slow_logs[id_] = host if begins else ""
        return begins

    def reached(self, moment: Moment, name: str, host: str) -> None:
        if not (self.world.moves and moment in self.world.moves.moments):
            self.world.reached(moment, Reached(name, host))

    def happens(self, kind: str, pick: int) -> None:
        if kind == "schedule":
            self.judge.scheduled.add(chosen(self.world.agents, pick).hostname)
        self.judge.failovers.calm &= kind in ("old_records", "rebuild")

    def storing(self, writes: Writes) -> None:
        self._before = dict(self.judge.failovers.moves), set(self.judge.failovers.executors)

    def stored(self, writes: Writes, pods) -> None:
        judge, (moves, left) = self.judge, self._before
        for name, move in judge.failovers.moves.items():
            is_new = name not in moves or moves[name].phase is not move.phase
            if is_new and move.phase in (MovePhase.STOPPED, MovePhase.SWITCHED):
                self.reached(Moment(move.phase.value), name, move.target_host)
        for name, was in pods.items():
            now = judge.plans.pods.get(name)
            if now is None or was.reservation is None or not was.replicated_volume_ids:
                continue
            if was.executor_id in judge.failovers.executors - left:
                self.reached(Moment.FAILED_OVER, name, was.reservation.hostname)
            elif was.has_live_tasks and any(task.uncertain for task in now.tasks):
                self.reached(Moment.LOST, name, was.reservation.hostname)

    def ordered(self, verb, target, fields, answer) -> None:
        judge, now = self.judge, self.clock.now
        named = [*fields.get("empty", ())]
        if verb is od.CommandVerb.VOLUMES_RESTORE and (owner := self.owner(target)):
            named.append(owner)
            answer.add_done_callback(lambda told: self._given_back(target, told.result()))
        if verb is od.CommandVerb.VOLUMES_FORGET and self._blocks_a_start(target):
            judge.give_up(target)
        for name in named:
            judge.named[name] = now
        seen = (each for each in fields.get("seen", ()) if each.startswith(FAIL_OVER))
        failing = [each.removeprefix(f"{FAIL_OVER} ") for each in seen]
        for name in [target] if verb is od.CommandVerb.POD_FAILOVER else failing:
            judge.failovers.ordered[name] = now
            if fields.get("force"):
                judge.plans.overruled.add(name)
        if verb is od.CommandVerb.PLAN_RESTART and fields["step"]:
            judge.run_again.add(fields["step"].partition(":")[0])

    def _blocks_a_start(self, id_: str) -> bool:
        """Return whether it is of a former installation. To forget it is to start EMPTY."""
        view = self.world.newest.view
        is_used = any(id_ in pod.replicated_volume_ids for pod in view.pods.values())
        stored = self.cluster.claims.get(image_name(view.service.name, id_))
        own = (view.framework_id, *view.former_framework_ids)
        is_former = stored is not None and decode(stored[0]).owner.framework_id not in own
        return id_ in view.replicas.unrecorded_images() and is_former and not is_used

    def owner(self, volume: str) -> str:
        """Return the instance of a replicated volume or of its snapshot; "" for any other."""
        known, id_ = self.world.newest.view.replicas, volume.partition("@")[0]
        if id_ in known.volumes:
            return known.volumes[id_].pod
        return (
            known.unrecorded_images()[id_][1].claim.owner.pod
            if id_ in known.unrecorded_images()
            else ""
        )

    def _given_back(self, volume: str, reply: ef.Reply) -> None:
        if reply.outcome is CommandOutcome.DONE:
            self.seen.add("a snapshot is restored" if "@" in volume else "a volume is restored")

    # -- the end of a run -------------------------------------------------------------------------

    def heal(self) -> None:
        self.judge.troubled_until = min(self.judge.troubled_until, self.clock.now)
        self.cluster.troubles.clear()
        self.cluster.lost_zones.clear()
        self.cluster.remove_short_entries()
        for waiting in self.requests.mishaps.values():
            waiting.clear()
        for agent in self.world.agents:
            agent.wake()
            agent.is_cut_from_storage, agent.has_driver, agent.stall = False, True, 0.0

    def let_go(self) -> None:
        """A damaged volume that its instance has left is no fault. Its owner forgets it."""
        for id_, volume in sorted(self.world.newest.view.replicas.volumes.items()):
            if id_ in self.damaged and volume.left and not (volume.destroy or volume.foreign):
                self.world.order(od.CommandVerb.VOLUMES_FORGET, id_)

    def judge_advice(self, volume_id: str) -> None:
        """LATEST: the operator on call is advised to continue with that volume."""
        unrecorded = self.world.newest.view.replicas.unrecorded_images()
        if volume_id in unrecorded and self._has_later_twin(unrecorded[volume_id][1].claim):
            self.judge.violate("LATEST", f"the advice is to continue with the older {volume_id}")

    def _has_later_twin(self, claim: Claim) -> bool:
        images = (
            image for _, image in self.world.newest.view.replicas.unrecorded_images().values()
        )
        twins = (each.claim for each in images if each.claim.owner == claim.owner)
        return any(each.formatted and each.epoch > claim.epoch for each in twins)

    def missing(self) -> Iterator[str]:
        """Yield what the storage does not have as it was asked for."""
        ledger = self.world.newest.ledger
        for id_, volume in sorted(ledger.replicated.volumes.items()):
            if volume.destroy:
                yield f"{id_} is not destroyed"
            elif id_ in self.damaged and not volume.foreign:
                yield f"{id_} is damaged, and on record"
            elif volume.left is None and any(n.startswith("manual") for n in volume.take):
                yield f"{id_} lacks the snapshots {volume.take}"
        names = self.world.pod_names()
        for agent in self.world.agents:
            for executor in agent.executors.values():
                is_instance = executor.pod in names and self.world._is_ours(executor.id)
                if executor.volumes or not is_instance:
                    continue  # nobody has converted its local volumes yet, or it is no instance
                driver = agent.drivers.get(executor.id)
                mounts = (
                    {m.attachment.volume_id: m for m in driver.mounts.values()} if driver else {}
                )
                paths = replicated_ids(executor.info)
                for wanted in self.world.target.pod(
                    executor.pod.rpartition("-")[0]
                ).replicated_volumes:
                    mount = mounts.get(paths.get(wanted.path))
                    size = max(wanted.size_mb, ledger.requested_size(executor.pod, wanted.path))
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
        if claim.owner.framework_id != self.world.master.framework_id:
            return f"belongs to {claim.owner.framework_id}"
        return "is not grown, or not flattened" if image.size_mb < size_mb or image.parent else ""

    def prove(self) -> None:
        """CALM: an instance with a policy runs again soon after its time, near a copy."""
        if self.world.seed % 3:
            return
        self.clock.run_until(self.clock.now + 200.0)  # what has stalled, or was hogged, is over
        self.world._become_whole()
        agent, policy = self.agent_of("db-0"), self.world.target.pod("db").failover
        alone = all(self.agent_of(name) is not agent for name in self.world.pod_names()[1:])
        can = policy and alone and self.judge.plans.pods["db-0"].replicated_volume_ids
        if not can or self.judge.violations or not self._is_calm():
            return
        scheduler, former = self.world.newest, set(agent.executors)
        self.log("-- a failover without other faults --")
        self.judge.failovers.calm, self.world.faultless = True, False
        agent.power_off()

        def runs() -> bool:
            executors = (
                e for a in self.world.agents for e in a.executors.values() if e.id not in former
            )
            return any(e.pod == "db-0" and t.alive for e in executors for t in e.tasks.values())

        self.clock.run_until(self.clock.now + PING_TIMEOUT + policy.after + CALM_SECONDS, runs)
        self.judge.failovers.calm = False
        if runs():
            self.seen.add("a failover in calm")
        elif scheduler.alive:  # else a fault of its store has waited for the next write
            self.judge.violate("CALM", "only its machine has failed, and db-0 does not run again")
        agent.power_on(new_id=False)

    def _is_calm(self) -> bool:
        now, master = self.clock.now, self.world.master
        return (
            self.world.newest.listens
            and not master.schedule.windows
            and not self.world.newest.ledger.windows
            and not self.world.newest.view.disaster
            and all(
                a.removed or (a.reachable and now > a.repeats_lost_at) for a in self.world.agents
            )
            and sum(a.reachable and a.zone != "zone-0" for a in self.world.agents) > 1
        )

    def look_at_the_end(self) -> None:
        """SNAPSHOTS: the schedule has its latest snapshot, and no more than it keeps."""
        rule = next((v.snapshots for v in self.world.target.pod("db").replicated_volumes), None)
        if rule is None or self.judge.violations:
            return
        id_ = replicated_ids(self.world.newest.ledger.pods["db-0"].executor)["data"]
        image = self.cluster.images[image_name(self.world.spec.name, id_)]
        times = [s.at for name, (s, _) in image.snapshots.items() if name.startswith("auto-")]
        is_late = self.cluster.now - max(times, default=0.0) > 2 * SNAPSHOT_SECONDS
        if is_late or not rule.keep <= len(times) <= rule.keep + 1:
            self.judge.violate("SNAPSHOTS", f"{id_} has {sorted(image.snapshots)}")

    def close_the_books(self) -> None:
        """UNINSTALL: no image of the service is left, unless that was reported."""
        if not self.world.uninstalling or self.judge.violations:
            return
        ledgers = [each.ledger for each in self.world.schedulers if each.ledger.uninstalling]
        if not any(each.framework.all for each in ledgers):
            return  # without records, it cannot know which images are its own
        reported = {item.id for each in ledgers for item in each.uninstalling.left}
        for image in self.cluster.images.values():
            stored = self.cluster.claims.get(image.name)
            is_ours = stored and decode(stored[0]).owner.framework_id != NEIGHBOUR
            if is_ours and id_of(image) not in reported:
                self.judge.violate("UNINSTALL", f"{image.name} is left, and not reported")

    def epilogue(self) -> None:
        if self.midway is not None:
            other_records.run_lost_midway(self.world, self.midway)
        elif self.rebuilds is not None:
            other_records.run_rebuilt(self.world, self.rebuilds)
        elif self.old_records:
            other_records.run_on_old_records(self.world)
