"""The schedulers of dcos-commons and Marathon, as they treat reservations and tasks.

Each is offered all that is neither used nor on offer to Holdfast, about once a second.
"""

from dataclasses import dataclass
from functools import partial
from math import inf

from holdfast.core.effects import OldSchedulerAction
from holdfast.core.records.adoption import OldScheduler
from holdfast.core.records.survey import OldInstance, OldService
from holdfast.mesos import operations
from tests.simulation import resources
from tests.simulation.parts.adoption.agent import OldRun, SharedAgent
from tests.simulation.registry import Known
from tests.simulation.resources import Bag

FRAMEWORK_ID = "old-framework"
PORT = 1005


class Refused(Exception):
    """The old scheduler, or the master, does not do what it was asked."""


@dataclass(slots=True, eq=False)
class Instance:
    """Holdfast calls it `pod`. From `doomed_at` on, its scheduler destroys its volumes."""

    name: str
    pod: str
    agent: SharedAgent
    agent_id: str
    reserved: Bag
    stopped: bool = False
    doomed_at: float = inf

    @property
    def volumes(self) -> frozenset[str]:
        return frozenset(resources.volumes(self.reserved))

    @property
    def is_kept(self) -> bool:
        return self.doomed_at == inf

    @property
    def serves(self) -> bool:
        return any(run.ready and run.pod == self.pod for run in self.agent.old_runs.values())


class OldFramework:
    """What both do. They have deployed the world's service, with one instance on each host."""

    was_running = True
    fenced = False

    def begin(self, world, clock) -> None:
        self.world, self.clock, self.master = world, clock, world.master
        self.instances: dict[str, Instance] = {}
        self.twins: dict[str, Instance] = {}
        """The replacements that it has made, by `twin-` and the name of the instance."""
        self.destroyed: set[str] = set()
        for (spec, index), agent in zip(world.spec.instances(), world.agents, strict=False):
            pod = f"{spec.type}-{index}"
            made = resources.bag(self._resources(pod, spec))
            plain = resources.popped(resources.without_disk(made))
            agent.apply(plain, made)
            instance = Instance(self._name(pod), pod, agent, agent.id, made, not self.was_running)
            self.instances[pod] = instance
            if self.was_running:
                agent.old_runs[f"{pod}.0"] = OldRun(f"{pod}.0", pod, made, ready=True)
        self.count = len(self.instances) if self.was_running else 0
        self._take_offers()

    def _resources(self, pod, spec):
        plain = [operations.scalar("cpus", 0.5), operations.scalar("mem", 128)]
        for each in (*plain, operations.ports([PORT])):
            yield self._reserved(pod, each)
        for volume in spec.volumes:
            yield operations.volume(
                self._reserved(pod, operations.scalar("disk", volume.size_mb)),
                persistence_id=f"old#{pod}#{volume.path}",
                container_path=volume.path,
                principal=self.principal,
            )

    def _reserved(self, pod, resource):
        role, labels = self.world.spec.role, self._labels(pod)
        mark = operations.reservation(role=role, principal=self.principal, labels=labels)
        return {**resource, "reservations": [mark]}

    def _take_offers(self) -> None:
        self.clock.quietly(self.clock.between(0.2, 2.0), self._take_offers)
        if not self._is_subscribed():
            return
        for known in self.master.agents.values():
            for id_ in known.foreign:
                instance = (self.instances | self.twins)[id_.partition(".")[0]]
                if instance.stopped or not instance.is_kept:
                    known.send(partial(known.agent.kill_old, id_))
            is_offered = known.connected and known.id not in self.master.schedule.drained
            if is_offered and any(map(resources.is_reserved, known.total)):
                self._offered(known)

    def _offered(self, known: Known) -> None:
        free = self.master.allocator._available(known)
        offer = {k: n for k, n in free.items() if resources.role(k) == self.world.spec.role}
        if unexpected := {k: n for k, n in offer.items() if self._is_unexpected(k)}:
            self.destroyed.update(resources.volumes(unexpected))
            self.world.log(f"old scheduler: releases {len(unexpected)} on {known.agent.hostname}")
            plain = resources.popped(resources.without_disk(unexpected))
            self.master.convert(known, unexpected, plain)
            return
        for each in self._all():
            if each.agent is not known.agent and self._needed(each, each.agent.total):
                continue  # a real one may prefer a clone to the original, which no judge can follow
            used = self._needed(each, offer) if each.is_kept and not each.stopped else None
            if used and resources.minus(offer, used) is not None:
                run = OldRun(f"{each.pod}.{self.clock.new_id()}", each.pod, used)
                self.world.log(f"old scheduler: launches {run.id} on {known.agent.hostname}")
                each.agent, each.agent_id, known.foreign[run.id] = known.agent, known.id, used
                known.send(partial(known.agent.start_old, run))

    def _all(self) -> list[Instance]:
        return [*self.instances.values(), *self.twins.values()]

    def replace(self, pod: str, agent: SharedAgent) -> Instance | None:
        """An operator gives the instance up, and gets a new one with empty volumes on the agent."""
        known, key = self.master.agents.get(agent.id), f"twin-{pod}"
        if known is None or not agent.reachable or key in self.twins or not self._is_subscribed():
            return None
        spec = self.world.spec.pod(pod.rpartition("-")[0])
        made = resources.bag(self._resources(key, spec))
        plain = resources.popped(resources.without_disk(made))
        self.master.allocator.rescind_all(known.id)
        if resources.minus(self.master.allocator._available(known), plain) is None:
            return None
        self.wipe(pod)
        self.master.convert(known, plain, made)
        self.twins[key] = Instance(self._name(key), key, agent, agent.id, made)
        self.world.log(f"old scheduler: replaces {pod} on {agent.hostname}")
        return self.twins[key]

    def tear_down(self) -> None:
        """An operator removes the old service as the condition on twins says."""
        self.remove()

    def _running(self, task_id: str) -> Known | None:
        return next((k for k in self.master.agents.values() if task_id in k.foreign), None)

    def wipe(self, pod: str) -> None:
        """An operator gives the instance up."""
        instance = (self.instances | self.twins)[pod]
        instance.doomed_at = min(instance.doomed_at, self.clock.now)

    def remove(self) -> None:
        """An operator deletes the app, or uninstalls the service."""
        for pod in self.instances | self.twins:
            self.wipe(pod)

    def stop(self) -> None:
        """An operator does what an adoption needs."""

    def start(self, by_force: bool = False) -> None:
        """An operator does what the way back needs."""

    def _described(self, instance: Instance, **more) -> OldInstance:
        ports = (("client", PORT),)
        return OldInstance(instance.name, instance.agent_id, instance.volumes, ports=ports, **more)


class DcosCommons(OldFramework):
    """From 0.57.3 on it `spares_others`. While it is `started`, Marathon restarts it."""

    source = "zk://zk:2181/dcos-service-sim"
    principal = "sim-principal"

    def __init__(self, spares_others: bool) -> None:
        self.spares_others = spares_others
        self.started = self.runs = True
        self.uninstalls = self.is_torn_down = False

    def _name(self, pod):
        return pod.removeprefix("twin-")

    def _labels(self, pod):
        owner = {"framework_id": FRAMEWORK_ID} if self.spares_others else {}
        return {"resource_id": f"old-{self.clock.new_id()}", **owner}

    def _resources(self, pod, spec):
        yield from super()._resources(pod, spec)
        for name, amount in (("cpus", 0.1), ("mem", 32), ("disk", 256)):  # of its executor
            yield self._reserved(pod, operations.scalar(name, amount))

    def _is_subscribed(self):
        """It exits at its start while there is another lease than its own (CuratorLocker)."""
        self.runs = self.started and not self.is_torn_down and (self.runs or not self.fenced)
        if self.runs and self.uninstalls:
            super().remove()
        return self.runs

    def _ids(self, instance):
        return frozenset(resources.labels(kind)["resource_id"] for kind in instance.reserved)

    def _is_unexpected(self, kind):
        """DefaultScheduler.getUnexpectedResources, and ResourceUtils.isProcessable."""
        labels = resources.written_labels(kind)
        is_anothers = labels.get("framework_id", FRAMEWORK_ID) != FRAMEWORK_ID
        if "resource_id" not in labels or (self.spares_others and is_anothers):
            return False
        kept = (each for each in self._all() if each.is_kept)
        return all(labels["resource_id"] not in self._ids(each) for each in kept)

    def _needed(self, instance, offer):
        """It finds each resource by its `resource_id`."""
        found = {resources.written_labels(kind).get("resource_id"): kind for kind in offer}
        needed = {
            found.get(resources.labels(kind)["resource_id"]): amount
            for kind, amount in instance.reserved.items()
        }
        return None if None in needed else needed

    def stop(self):
        self.started = self.runs = False

    def start(self, by_force=False):
        """With force the operator removes the lease that keeps it from starting."""
        self.started = True
        self.fenced &= not by_force

    def wipe(self, pod):
        if self.runs:
            super().wipe(pod)

    def remove(self):
        self.uninstalls = self.started = True

    def tear_down(self):
        """Mesos ends the tasks of the framework, and the operator deletes its records."""
        self.is_torn_down, self.runs, self.fenced = True, False, False
        for each in self._all():
            each.doomed_at = min(each.doomed_at, self.clock.now)
            for id_ in list(each.agent.old_runs):
                each.agent.kill_old(id_)

    def act(self, deed: OldSchedulerAction) -> None:
        self.fenced = self.fenced if deed.fence is None else deed.fence
        if deed.kill and not self.master.up:
            raise Refused("cannot subscribe as the old framework")
        for task_id in deed.kill:
            self.runs = False  # a subscription with its id throws it out
            if known := self._running(task_id):
                known.send(partial(known.agent.kill_old, task_id))

    def read(self) -> OldService:
        if self.is_torn_down:
            return OldService(OldScheduler.DCOS_COMMONS, obstacles=("there is no such service",))
        found = {
            each.name: self._described(
                each, resource_ids=self._ids(each), doomed="" if each.is_kept else "is given up"
            )
            for each in self._all()
        }
        return OldService(
            *(OldScheduler.DCOS_COMMONS, FRAMEWORK_ID, found, len(found), self.runs, self.fenced),
            obstacles=("the old scheduler runs",) * self.runs,
        )


class Marathon(OldFramework):
    """It has one app, which is suspended unless it `was_running`."""

    source = "http://marathon/v2/apps/sim"
    principal = "marathon"

    def __init__(self, was_running: bool = True) -> None:
        self.was_running = was_running

    def _name(self, pod):
        return f"sim.instance-{pod}"

    def _labels(self, pod):
        return {"marathon_framework_id": FRAMEWORK_ID, "marathon_task_id": self._name(pod)}

    def _is_subscribed(self):
        return True

    def _kept(self):
        return [each for each in self._all() if each.is_kept]

    def _is_unexpected(self, kind):
        """OfferMatcherReconciler."""
        labels = resources.written_labels(kind)
        is_known = labels.get("marathon_task_id") in (each.name for each in self._kept())
        return labels.get("marathon_framework_id") == FRAMEWORK_ID and not is_known

    def _needed(self, instance, offer):
        """A volume counts with any labels (PersistentVolumeMatcher), the rest only with its own."""
        volumes = {
            k: n for k, n in offer.items() if resources.persistence_id(k) in instance.volumes
        }
        own = {k: n for k, n in instance.reserved.items() if not resources.persistence_id(k)}
        return own | volumes if len(volumes) == len(instance.volumes) else None

    def _is_deploying(self):
        active = {id_.partition(".")[0] for k in self.master.agents.values() for id_ in k.foreign}
        return any(each.stopped and each.pod in active for each in self._kept())

    def scale(self, count: int, first=()) -> None:
        """It revives any stopped instance, not a chosen one (LaunchQueueActor)."""
        self.count, kept = count, self._kept()
        self.clock.random.shuffle(kept)
        kept.sort(key=lambda each: (each.stopped, each in first))
        for number, each in enumerate(kept):
            each.stopped = number >= count

    def restart(self) -> None:
        """A restart or an update revives any stopped instance in the place of one that it stops."""
        kept = self._kept()
        stopped, meant = ([e for e in kept if e.stopped is is_so] for is_so in (True, False))
        if stopped and meant:
            stopped[0].stopped, meant[0].stopped = False, True

    def wipe(self, pod):
        instance = (self.instances | self.twins)[pod]
        self.count -= instance.is_kept and not instance.stopped
        super().wipe(pod)

    def replace(self, pod, agent):
        twin = super().replace(pod, agent)
        self.count += twin is not None
        return twin

    def start(self, by_force=False):
        if by_force and self.was_running:
            self.scale(len(self._kept()))

    def act(self, deed: OldSchedulerAction) -> None:
        for task_id in deed.kill:  # TaskKiller.killAndScale
            instance = self.instances[task_id.partition(".")[0]]
            if self._is_deploying():
                raise Refused("a deployment of Marathon locks the app")
            if instance.is_kept and not instance.stopped and self._running(task_id):
                self.scale(self.count - 1, [instance])
        if deed.scale is not None and self._kept():
            self.scale(deed.scale)

    def read(self) -> OldService:
        kept = self._kept()
        if not kept:
            return OldService(OldScheduler.MARATHON, obstacles=("Marathon has no such app",))
        found = {e.name: self._described(e, healthy=e.serves, stopped=e.stopped) for e in kept}
        obstacles = ("a deployment is under way",) * self._is_deploying()
        return OldService(
            OldScheduler.MARATHON, FRAMEWORK_ID, found, self.count, obstacles=obstacles
        )
