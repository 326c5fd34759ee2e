"""Judges replicated volumes by what happens in the simulated storage, and by what runs on them."""

import itertools
from collections.abc import Mapping, Sequence
from typing import Any

from holdfast.agent.ceph.rules.claim import Claim
from holdfast.agent.ceph.rules.fence import LEAST_BLOCK_SECONDS
from holdfast.core.records.encode import pod_from_json
from holdfast.core.records.pods import Pod
from holdfast.core.records.replicated import (
    REPLICATED_FOLDER,
    REPLICATED_VOLUME_CODEC,
    ReplicatedVolume,
)
from holdfast.mesos.messages import TaskState
from holdfast.service.model import Goal, ServiceSpec
from holdfast.state.store import Writes
from holdfast_executor.contract.launch import TaskLaunch
from holdfast_executor.contract.replicated import replicated_ids
from tests.simulation.agent import Agent
from tests.simulation.judge import Judge
from tests.simulation.loss_judge import LATELY
from tests.simulation.machine import Executor, is_transfer, label_of
from tests.simulation.parts.replicated.driver import Mount
from tests.simulation.parts.replicated.failover_judge import FailoverJudge
from tests.simulation.parts.replicated.storage import Client, Image, Watch
from tests.simulation.resources import Json
from tests.simulation.world import NEIGHBOUR

SERVED = ""
"""In the place of the name of a task: some task has run on the volume, after the hook."""


def id_of(image: Image) -> str:
    return image.name.rpartition(".")[2]


class StorageJudge(Judge, Watch):
    """All rules of `Judge`, and those of replicated volumes. `volumes` are the stored ones."""

    def __init__(self, *arguments: Any) -> None:
        super().__init__(*arguments)
        self.volumes: dict[str, ReplicatedVolume] = {}
        self.mounts: dict[Client, Mount] = {}
        self.named: dict[str, float] = {}
        """By instance, when an operator last said that it is to have other data."""
        self.cloned: dict[tuple[str, str], list[bytes]] = {}
        """By instance and path, the data of another service that it is to begin with."""
        self.run_again: set[str] = set()
        self.undecided: set[str] = set()
        """The instances for which only an operator can tell which volume is right."""
        self.scheduled: set[str] = set()
        """The hosts for which maintenance was ever planned in Mesos."""
        self.troubled_until = -1.0
        """Until then something other than an agent has kept clients from leaving their claims."""
        self.added: set[str] = set()
        """The tasks that an update has added, and that no snapshot has the work of."""
        self.left_running: set[str] = set()
        """The tasks that a failover has left before the scheduler was told of their end."""
        self.failed_attaches: set[str] = set()
        self.failovers = FailoverJudge(self)
        self._numbers = itertools.count()
        self._writers: dict[Image, list[Client]] = {}
        self._acknowledged: dict[str, set[bytes]] = {}
        self._last: dict[tuple[str, str], tuple[str, float]] = {}
        self._given_up: dict[str, float] = {}
        self._done: dict[str, set[str]] = {}
        self._taken: dict[Image, list[str]] = {}

    @property
    def now(self) -> float:
        return self._clock.now

    # -- what is stored ---------------------------------------------------------------------------

    def stored(self, writes: Writes) -> None:
        before = dict(self.plans.pods)
        self.plans.lost = self.failovers.out_of_reach(writes)
        super().stored(writes)
        left = len(self.failovers.executors)
        self.failovers.stored(before, writes)
        for pod in before.values() if len(self.failovers.executors) > left else ():
            if pod.executor_id in self.failovers.executors:
                self.left_running.update(task.id for task in pod.tasks if task.uncertain)
        for path, data in writes:
            if path.startswith(REPLICATED_FOLDER):
                former = self.volumes.pop(path.removeprefix(REPLICATED_FOLDER), None)
                if data is not None:
                    self._note_volume(former, REPLICATED_VOLUME_CODEC.from_json(data))
            elif path.startswith("pods/") and data is not None:
                self._note_work(pod_from_json(data))

    def _note_volume(self, former: ReplicatedVolume | None, volume: ReplicatedVolume) -> None:
        self.volumes[volume.id] = volume
        if former is None and volume.source is not None:
            everything = {SERVED, *(task.name for pod in self._target.pods for task in pod.tasks)}
            parent = volume.source.volume_id
            self._done[volume.id] = set(self._done.get(parent, ()) if parent else everything)

    def _note_work(self, pod: Pod) -> None:
        """Remember what the records know to be done on its volumes, and who gives one up."""
        for task in pod.tasks:
            ended = task.state is TaskState.FINISHED and task.goal_reached_under
            if (ended or task.state is TaskState.RUNNING) and not task.paused:
                for id_ in pod.mounted_replicated_ids:
                    self._done.setdefault(id_, set()).update({SERVED, task.name if ended else ""})
        for name in self.added.intersection(pod.tasks_counted_as_done):
            if not any(name in self._done.get(id_, ()) for id_ in pod.replicated_volume_ids):
                self.violate("SKIPPED", f"{name} of {pod.name} counts as done, and never was")
        is_named = self.now - self.named.get(pod.name, -1e9) <= LATELY
        for (name, _), (id_, _) in self._last.items():
            if name == pod.name and id_ not in pod.replicated_volume_ids and is_named:
                self._given_up[id_] = self.now

    def give_up(self, id_: str) -> None:
        """An operator has named the volume, so that its instance starts without it."""
        self._given_up[id_] = self.now

    def _note_departures(self) -> None:
        wanted = {f"{pod.type}-{index}" for pod, index in self._target.instances()}
        self._given_up |= {v.id: self.now for v in self.volumes.values() if v.pod not in wanted}

    def target(self, spec: Any) -> None:
        """An instance that svc.yml no longer asks for has given up its data."""
        if self._target is not None:
            self._note_departures()
        super().target(spec)

    def may_launch(self, configs: Mapping[str, ServiceSpec]) -> None:
        """These were ordered, and other records may make one the target without a watched write."""
        self._configs.update(configs)
        for id_, spec in configs.items():
            self.plans._plan.setdefault(id_, spec.deploy)

    # -- AGAIN: what is launched on existing data -------------------------------------------------

    def launched(self, info: Json, agent: Agent) -> None:
        super().launched(info, agent)
        if is_transfer(info):
            return
        pod, ids = label_of(info, "pod"), replicated_ids(info["executor"])
        done = self._done.get(ids.get("data", ""), ())
        name, hook = info["name"].removeprefix(f"{pod}-"), TaskLaunch.decode(info["data"]).hook
        config = self._configs.get(label_of(info, "target_configuration"), self._target)
        once = config.pod(pod.rpartition("-")[0]).task(name).goal is Goal.ONCE
        if hook is not None and hook.name != "move" and SERVED in done:
            self.violate("AGAIN", f"the hook {hook.name} of {pod} runs on its data")
        if once and name in done and pod not in self.run_again:
            self.violate("AGAIN", f"{name} of {pod} runs again on its data")

    # -- I2 and I7: an executor that is left to the fence is no second one ------------------------

    def _second_incarnation(
        self, new: Executor, agent: Agent, old: Executor, elsewhere: Agent
    ) -> None:
        if self.failovers.executors.isdisjoint((old.id, new.id)):
            super()._second_incarnation(new, agent, old, elsewhere)

    def _is_leaving(self, executor: Executor) -> bool:
        return executor.id in self.failovers.executors or super()._is_leaving(executor)

    # -- ONE, FENCE, FORMAT and CLEAN: the clients of an image ------------------------------------

    def writing(self, client: Client) -> None:
        writers, name = self._writers.setdefault(client.image, []), client.image.name
        if client not in writers:
            for other in writers:
                blocked = client.cluster.refuses_for(other.address) >= LEAST_BLOCK_SECONDS
                if not other.closed and not blocked:
                    text = f"{client.address} takes {name}, and {other.address} is not blocked"
                    self.violate("FENCE", text)
            writers.append(client)
        if writers[-1] is not client:
            self.violate("ONE", f"{client.address} writes to {name} after {writers[-1].address}")

    def formatting(self, mount: Mount) -> None:
        if (
            mount.client.image.content.was_mounted
            or mount.attachment.volume_id in self._acknowledged
        ):
            self.violate("FORMAT", f"{mount.attachment.name} is formatted, and has had data")

    def blocking(self, client: Client) -> None:
        self.counts["fenced"] += not client.cluster.blocked_for(client.address)
        mount = self.mounts.get(client)
        if mount is None or not mount.mounted or self.failovers.last[mount.pod] >= mount.since:
            return
        is_away = not mount.agent.reachable or mount.agent.was_away_since(mount.since)
        troubled = is_away or self.troubled_until >= mount.since
        left_behind = mount.attachment.launch in self.failovers.executors
        if not (troubled or left_behind) and self.schedulers[-1].clock_is_right:
            self.violate("CLEAN", f"{client.address} is blocked, and would have left by itself")

    # -- WRITES, EMPTY and GUESS: what an instance runs on ----------------------------------------

    def new_write(self) -> bytes:
        return b"%d" % next(self._numbers)

    def acknowledged(self, mount: Mount, write: bytes) -> None:
        self._acknowledged.setdefault(mount.attachment.volume_id, set()).add(write)

    def mounted(self, executor: Executor, mounts: Sequence[Mount]) -> None:
        """A task of the instance begins on these volumes."""
        pod, decided = executor.pod, self._decided(executor)
        paths = {id_: path for path, id_ in replicated_ids(executor.info).items()}
        if pod in self.undecided:
            self.violate("GUESS", f"{pod} starts on {', '.join(paths)}, which no operator named")
        for mount in mounts:
            id_, has = mount.attachment.volume_id, set(mount.client.image.content.writes)
            if lost := self._acknowledged.get(id_, set()) - has:
                self.violate("WRITES", f"{pod} starts on {id_}, which lacks {len(lost)} writes")
            key = pod, paths[id_]
            if not has.issuperset(self.cloned.pop(key, ())) and pod not in self.named:
                self.violate("EMPTY", f"{pod} starts without the data of its clone")
            former, since = self._last.get(key, (id_, decided))
            if decided < since:
                continue  # a former launch comes late
            self._last[key] = id_, decided
            if former != id_ and self._given_up.get(former, -1.0) < since:
                rule = "WRITES" if id_ in self._acknowledged else "EMPTY"
                self.violate(rule, f"{pod} starts on {id_}, but its data is on {former}")

    # -- KEPT: what is destroyed ------------------------------------------------------------------

    def removing(self, image: Image, claim: Claim | None) -> None:
        id_ = id_of(image)
        self.counts["destroyed"] += 1
        if claim is not None and claim.owner.framework_id == NEIGHBOUR:
            may_go = id_ in self.owner_named
        else:
            may_go = id_ in self.ordered or (self.uninstalling and ".sim." in image.name)
        if not may_go:
            self.violate("KEPT", f"{image.name} is destroyed, which no operator named")

    def taking(self, image: Image, snapshot: str) -> None:
        self.counts["snapshots"] += 1
        if snapshot.startswith("auto-") and not image.content.formatted:
            self.violate("GOOD", f"the schedule takes {snapshot} of {image.name}, which is damaged")
        self._taken.setdefault(image, []).append(snapshot)
        if self.world.backups:
            self.world.backups.site.data.clone(id_of(image), f"{image.name}@{snapshot}")

    def cloning(self, image: Image, snapshot: str, made: Image) -> None:
        if self.world.backups:
            self.world.backups.site.data.clone(f"{image.name}@{snapshot}", id_of(made))

    def dropping(self, image: Image, snapshot: str) -> None:
        if f"{id_of(image)}@{snapshot}" in self.ordered or snapshot.startswith("clone-"):
            return
        rules = (v.snapshots for pod in self._target.pods for v in pod.replicated_volumes)
        keep = next((rule.keep for rule in rules if rule is not None), None)
        taken = [name for name in self._taken[image] if name.startswith("auto-")]
        if keep is None or snapshot not in taken[:-keep]:
            self.violate("KEPT", f"the snapshot {snapshot} of {image.name} is removed")
