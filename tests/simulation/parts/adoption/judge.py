"""Judges an adoption by the labels, volumes and tasks on the machines.

faults-and-invariants.md has the rules.
"""

from math import inf

from holdfast.core.conditions.availability import AvailabilityState, service_availability
from holdfast.core.conditions.codes import INFO, ConditionCode
from holdfast.core.records.adoption import ADOPTION_PATH
from holdfast.core.records.causes import CODES_RELYING_ON_PEERS
from holdfast.core.records.pods import AdoptionStage, Pod
from holdfast.discovery.instances import listeners
from holdfast.service.model import Goal
from holdfast_executor.contract.launch import TaskLaunch
from tests.simulation import resources
from tests.simulation.broken_guarantees import Broken
from tests.simulation.condition_judge import ConditionJudge
from tests.simulation.judge import Judge
from tests.simulation.machine import is_transfer, label_of
from tests.simulation.parts.adoption.services import ENDPOINT
from tests.simulation.plan_judge import PlanJudge

KNOWN_SECONDS = 30.0
"""No decision rests on what the old scheduler or its tasks were like longer ago."""


def is_ours(kind) -> bool:
    return "service" in resources.labels(kind)


def stage_of(pod: Pod | None) -> AdoptionStage | None:
    return pod.adoption.stage if pod and pod.adoption else None


class AdoptedPlans(PlanJudge):
    """The old scheduler has deployed each instance, and its tasks count for `max-unavailable`."""

    def __init__(self, *arguments) -> None:
        super().__init__(*arguments)
        self.down_since: dict[str, float] = {}
        """Since when no old task of each instance serves."""
        self._adopted: set[str] = set()

    def stored(self, writes) -> None:
        super().stored(writes)
        for name in (name for name, pod in self.pods.items() if pod.is_unadopted):
            self._adopted.add(name)
            self._deployed.add(name)
            self._taken.pop(name, None)
            self._launched = {key: at for key, at in self._launched.items() if key[0] != name}

    def launched(self, info) -> None:
        pod, config = label_of(info, "pod"), label_of(info, "target_configuration")
        if pod in self._adopted:  # its first launch is in no plan's order
            self._launched.setdefault((pod, info["name"].removeprefix(f"{pod}-")), (0.0, config))
        super().launched(info)

    def _is_done(self, pod, spec, config) -> bool:
        is_spared = pod in self._adopted and spec.goal is not Goal.RUNNING
        return is_spared or super()._is_done(pod, spec, config)

    def _serves(self, pod: Pod) -> bool:
        if not pod.is_unadopted:
            return super()._serves(pod)
        is_long_down = self._now() - self.down_since.get(pod.name, inf) > KNOWN_SECONDS
        return any(task.running for task in pod.old_tasks) and not is_long_down


class AdoptionJudge(Judge):
    """`begun_anew` are the instances that have given their adopted volumes up."""

    plans_type = AdoptedPlans

    def __init__(self, world) -> None:
        super().__init__(world)
        self.begun_anew: set[str] = set()
        self.reruns: set[str] = set()
        """The instances whose one-off tasks an operator wants to run again."""
        self._protected: set[str] = set()
        """The volumes that the old scheduler must not be able to destroy."""
        self._given_back: dict[str, float] = {}
        self._crossing: set[str] = set()
        """The instances that were ever stored as being between the schedulers."""
        self._has_source = False
        self.twins_since: dict[str, float] = {}
        """By instance, when the old scheduler replaced it."""

    @property
    def old(self):
        return self.world.adoption.old

    def look(self) -> None:
        super().look()
        down, now = self.plans.down_since, self._clock.now
        for pod, instance in self.old.instances.items():
            down[pod] = inf if instance.serves else min(down.get(pod, inf), now)

    def evident_twins(self) -> list[str]:
        """Return the instances of Holdfast whose twins a scheduler has had the time to find."""
        part, lately = self.world.adoption, self._clock.now - KNOWN_SECONDS
        if max(part.away_until, part.slow_until) > lately:
            return []
        found = []
        for name, since in self.twins_since.items():
            twin, pod = self.old.twins[f"twin-{name}"], self.plans.pods.get(name)
            is_ours = pod is not None and not pod.is_run_by_old_scheduler
            is_in_sight = twin.agent.reachable and not twin.agent.was_away_since(lately)
            exists = twin.is_kept and twin.volumes <= twin.agent.volumes.keys()
            if (
                since < lately
                and is_ours
                and exists
                and is_in_sight
                and twin.agent_id == twin.agent.id
            ):
                found.append(name)
        return found

    # -- what is stored ---------------------------------------------------------------------------

    def adoption_stored(self, writes, before) -> None:
        retired = (data for path, data in writes if data and path.startswith("retired/"))
        replaced = {
            volume["id"]
            for left in retired
            if left["reason"]["code"] in CODES_RELYING_ON_PEERS
            for volume in left["former"]["reservation"]["volumes"]
        }
        for name in before.keys() - self.plans.pods.keys():
            if replaced.intersection(before[name].volume_ids):  # `count` was lowered
                self._has_left(before[name])
        for name, pod in self.plans.pods.items():
            former = before.get(name)
            # One transaction can have both the replacement and the new volumes.
            had = set(former.volume_ids) if former else set()
            if had and (not pod.volume_ids or had <= replaced):
                self._has_left(former)
            if (
                stage_of(pod) is AdoptionStage.BETWEEN
                and stage_of(former) is not AdoptionStage.BETWEEN
            ):
                self._crossing.add(name)
                if former and pod.adoption.wanted == former.is_run_by_old_scheduler:
                    self._judge_turn(former, pod)
            elif (
                stage_of(pod) is AdoptionStage.ADOPTED
                and stage_of(former) is not AdoptionStage.ADOPTED
            ):
                self._confirmed(name)
        for record in (data for path, data in writes if path == ADOPTION_PATH):
            if record is None and (names := self.evident_twins()):
                self.violate("TWIN", f"the adoption is finished, and {names} have twins")
            if self._has_source and record and not record["source"]:
                self._undone()
            self._has_source = bool(record and record["source"])

    def _has_left(self, former: Pod) -> None:
        self.begun_anew.add(former.name)
        if former.adoption and former.name not in self.plans.overruled:
            self.violate("WAYBACK", f"{former.name} leaves its volumes during the adoption")

    def _judge_turn(self, former: Pod, pod: Pod) -> None:
        plans, spec, wanted = self.plans, self._target.pod(pod.type), pod.adoption.wanted
        others = [each for each in plans.pods.values() if each.name != pod.name]
        if busy := [each.name for each in others if stage_of(each) is AdoptionStage.BETWEEN]:
            self.violate("TURN", f"{pod.name} is stopped while {busy} have no scheduler")
        if not plans._serves(former) or not (wanted or self.old.was_running):
            return
        ran = {task.id for task in former.tasks if task.running}
        if any(task.id in ran and task.dead and task.failure_count for task in pod.tasks):
            return  # It has failed in the same step, so it is not stopped on purpose.
        down = [e for e in others if not plans._serves(e) or plans._started_again(e, spec)]
        has_gone = [
            e for e in down if wanted and stage_of(e) is AdoptionStage.ADOPTED and e.adoption.wanted
        ]
        if has_gone or len(down) >= spec.max_unavailable:
            self.violate("TURN", f"{pod.name} is stopped while {[e.name for e in down]} are down")
        names = {task.name for task in former.servers if not task.dead}
        self.disruptions._must_be_allowed(pod.name, names, "is stopped")

    def _confirmed(self, name: str) -> None:
        """A call of a former leader may have given a volume back since the agent was asked."""
        instance, lately = self.old.instances[name], self._clock.now - KNOWN_SECONDS
        for kind in instance.agent.total:
            id_ = resources.persistence_id(kind)
            is_late = self._given_back.get(id_, -inf) > lately
            if id_ in instance.volumes and not (is_ours(kind) or is_late):
                self.violate("CONFIRMED", f"{name} counts as adopted, but {id_} has its old labels")

    def _undone(self) -> None:
        self.world.seen.add("an adoption is undone")
        role, old = self.world.spec.role, self.old
        for each in old.instances.values():
            if any(is_ours(k) and resources.role(k) == role for k in each.agent.total):
                self.violate("UNDONE", f"Holdfast keeps a reservation of {each.pod}")
            if (
                each.stopped
                and each.is_kept
                and old.was_running
                and not self.world.adoption.meddled
            ):
                self.violate("UNDONE", f"Marathon is not asked to run {each.pod}")
        if old.fenced:
            self.violate("UNDONE", "the old scheduler cannot start")

    # -- what the scheduler sends -----------------------------------------------------------------

    def deed_sent(self, deed, decided_at: float) -> None:
        pods = {task_id.partition(".")[0] for task_id in deed.kill}
        bodies = (call.get("reserve_resources") for call in deed.calls)
        for kind in (kind for body in bodies if body for kind in resources.bag(body["resources"])):
            id_ = resources.persistence_id(kind)
            for each in (each for each in self.old.instances.values() if id_ in each.volumes):
                pods.add(each.pod)
                if not is_ours(kind) and decided_at - each.doomed_at > KNOWN_SECONDS:
                    self.violate("PROOF", f"{id_} goes back to a scheduler that would destroy it")
        for pod in sorted(pods - self._crossing):
            self.violate("STORED", f"{pod} is stopped or relabelled before that is stored")

    def launched(self, info, agent) -> None:
        super().launched(info, agent)
        pod = "" if is_transfer(info) else label_of(info, "pod")
        if pod not in self.old.instances or pod in self.begun_anew:
            return
        launch, instance = TaskLaunch.decode(info["data"]), self.old.instances[pod]
        held = resources.volumes(resources.bag(info["executor"]["resources"]))
        if instance.volumes != self._origins(frozenset(held)):
            self.violate("EMPTY", f"{pod} is launched on {held}, and not on its adopted volumes")
        is_first = info["name"] == f"{pod}-init" and pod not in self.reruns
        if is_first or (launch.hook and launch.hook.name != "move"):
            self.violate("FIRST", f"{info['name']} does first-time work on adopted data")
        peers = {each.partition("=")[0] for each in launch.environment["POD_PEERS"].split(",")}
        if lacking := self.old.instances.keys() - peers - self.begun_anew - {pod}:
            self.violate("COUNTED", f"{pod} is not told of its peers {sorted(lacking)}")

    # -- what agents do ---------------------------------------------------------------------------

    def converting(self, less, more) -> None:
        """Once a reservation of an instance has new labels, its volumes must be safe."""
        roles = {resources.persistence_id(kind): resources.role(kind) for kind in less}
        for kind in more:
            id_ = resources.persistence_id(kind)
            if id_ and roles.get(id_, resources.role(kind)) != resources.role(kind):
                self.violate("ROLE", f"{id_} gets another role, so its agent deletes its data")
            if id_ and is_ours(kind):
                self._protected.add(id_)
            elif id_ in self._protected:
                self._protected.remove(id_)
                self._given_back[id_] = self._clock.now
            elif is_ours(kind) and not all(map(is_ours, less)) and all(map(resources.role, less)):
                self._protected |= self.old.instances[resources.labels(kind)["pod"]].volumes

    def volume_destroyed(self, agent, volume) -> None:
        if volume.id not in self.old.destroyed:
            super().volume_destroyed(agent, volume)
        elif volume.id in self._protected and volume.id not in getattr(agent, "cloned_volumes", ()):
            self.violate("HARMED", f"the old scheduler destroys {volume.id}, which Holdfast has")
        else:
            self.world.seen.add("the old scheduler destroys its own volume")

    def tasks_running(self, agent, executor) -> None:
        super().tasks_running(agent, executor)
        for run in agent.old_runs.values():
            self._one_writer(run, executor)

    def old_task_starts(self, agent, run) -> None:
        for executor in agent.executors.values():
            self._one_writer(run, executor)

    def _one_writer(self, run, executor) -> None:
        if both := set(executor.volumes).intersection(resources.volumes(run.resources)):
            self.violate("I2", f"{executor.id} and the old task {run.id} both have {min(both)}")


class AdoptionConditions(ConditionJudge):
    """Instances that the old scheduler has are judged by its tasks."""

    def __init__(self, world) -> None:
        super().__init__(world)
        self._steady: dict[str, tuple[bool, float]] = {}
        """Whether each of them serves within reach, and since when that is so."""

    def after_step(self) -> None:
        world = self._world
        for name, each in world.adoption.old.instances.items():
            pod = world.judge.plans.pods.get(name)
            serves = each.serves and each.agent.reachable
            is_known = each.agent.reachable or not each.serves
            if (
                pod is None
                or not pod.is_run_by_old_scheduler
                or not is_known
                or world.adoption.is_disturbed
            ):
                self._steady.pop(name, None)
            elif self._steady.get(name, (None,))[0] is not serves:
                self._steady[name] = serves, world.clock.now
        super().after_step()

    def _broken(self, service):
        pods = self._world.newest.ledger.pods
        old = [
            n for n in self._world.adoption.old.instances if n not in pods or pods[n].is_unadopted
        ]
        yield from (each for each in super()._broken(service) if not each.text.startswith((*old,)))
        for name in (name for name, (serves, _) in self._steady.items() if not serves):
            yield Broken(f"{name} does not serve under its old scheduler", INFO, KNOWN_SECONDS)

    def _is_normal(self, view, condition) -> bool:
        return condition.code is ConditionCode.ADOPTING or super()._is_normal(view, condition)

    def _judge(self, view, broken):
        found = super()._judge(view, broken)
        lately = self._world.clock.now - KNOWN_SECONDS
        heard = max(self._deaf, self._world.schedulers[-1].subscribed_at)
        known = {n: so for n, (so, since) in self._steady.items() if max(since, heard) < lately}
        is_shown = any(each.code is ConditionCode.ADOPTION_TWIN for each in found)
        is_open = view.adoption is not None and view.adoption.source
        if (
            is_open
            and heard < lately
            and view.taken_at - view.core_started_at
            > KNOWN_SECONDS  # the core of an update asks again
            and not is_shown
            and (names := self._world.judge.evident_twins())
        ):
            self._violate("TWIN", f"{names} have twins, and no condition says so")
        listed = {each.instance for each in listeners(view, ENDPOINT) if each.ready}
        for name in (name for name, serves in known.items() if serves != (name in listed)):
            self._violate("COUNTED", f"{name} serves: {known[name]}; the endpoint has {listed}")
        said = service_availability(view, found)
        for spec in view.service.pods if said and said.state is AvailabilityState.OUTAGE else ():
            if sum(known.values()) >= (spec.min_serving_copies or spec.count):
                self._violate("COUNTED", f"enough old instances serve, but the status is '{said}'")
        return found
