"""A standby takes over while records go back in each way that we know. It has the rule CURRENT."""

import random
from collections.abc import Callable, Sequence
from dataclasses import dataclass, replace
from typing import Any

from holdfast.engine.loop import Engine
from holdfast.state.seal import Handover, Seal, Sealer, digest_of
from holdfast.state.store import Fenced, Record, Writes, latest
from tests.simulation import faults, resources
from tests.simulation.scheduler import FencedStore, Records, Scheduler
from tests.simulation.services import SERVICES
from tests.simulation.world import World, quiet

Story = Sequence[tuple[float, str]]
"""What happens, each after so many seconds: a method of `StandbyWorld`, or a usual fault."""


@dataclass(frozen=True)
class EpochNode:
    created: int = 0
    version: int = -1
    written: int = 0
    seal: Seal | None = None


class Ensemble(Records):
    """The records with the node `epoch`. `asked` is the request of the standby on its present
    connection, `request` the last one that a leader can read."""

    def __init__(self) -> None:
        super().__init__()
        self.node = EpochNode()
        self.transactions = self.request = self.seen = 0
        self.asked: int | None = None

    def write_epoch(self, seal: Seal | None) -> None:
        self.transactions += 1
        version = self.node.version + 1
        self.node = replace(self.node, version=version, written=self.transactions, seal=seal)

    def ask(self) -> None:
        self.transactions += 1
        self.asked = self.request = self.transactions


class SealedStore(FencedStore):
    """Seals as `ZooKeeperStore` does, and is fenced by the version of the node `epoch`."""

    _shared: Ensemble

    def load(self) -> dict[str, Record]:
        shared, former = self._shared, self._shared.node
        self.sealer = Sealer(former.created)
        for path, raw in self.records.items():
            self.sealer.loaded(path, digest_of(path, raw))
        found = self.sealer.seal(former.version)
        self.handover = Handover(former.seal, found, former.written, shared.asked, shared.seen)
        shared.write_epoch(None)
        shared.asked, shared.request, self._version = None, 0, shared.node.version
        return super().load()

    def commit(self, writes: Writes) -> None:
        if self._shared.node.version != self._version:
            raise Fenced("the node `epoch` has another version")
        with self.sealer.transaction(latest(writes), self._version + 1) as seal:
            before = self.commits
            try:
                super().commit(writes)
            finally:
                if self.commits > before:
                    self._shared.write_epoch(seal)
                    self._version += 1


class SealingScheduler(Scheduler):
    store_type = SealedStore
    store: SealedStore
    seals = True
    """False for an earlier release."""

    def _engine_of(self, core: Any) -> Engine:
        engine, store = super()._engine_of(core), self.store
        engine._seal = lambda: (
            self.seals and store.sealer.want(core.confirms_records, store._shared.request)
        )
        return engine


class StandbyWorld(World):
    """A standby always waits, and leads as soon as the leader has ended."""

    scheduler_type = SealingScheduler
    records_type = Ensemble
    records: Ensemble

    def __init__(self, seed: int) -> None:
        self.proofs = 0
        self.wrong: list[str] = []
        self._copy: tuple[dict[str, bytes], EpochNode] | None = None
        super().__init__(seed, SERVICES["parallel"]())

    def start_scheduler(self, stranger: Any = None) -> None:
        before = len(self.schedulers)
        super().start_scheduler(stranger)
        if len(self.schedulers) > before:
            self.clock.after(0.1, self.records.ask)
            if self.newest.ledger.observed.unrecorded._proven_until > 0:
                self.proofs += 1
                self.wrong += [f"CURRENT: the records lack {id_}" for id_ in self._unrecorded()]

    def _unrecorded(self) -> list[str]:
        """Return the volumes and running tasks in Mesos that the records do not mention."""
        stored = b"".join(self.records.raw.values()).decode()
        held = (resources.volumes(known.total) for known in self.master.agents.values())
        ids = [id_ for volumes in held for id_ in volumes]
        ids += [task.id for task in self.master.tasks.values() if task.used]
        return [id_ for id_ in ids if id_ not in stored]

    def _exited(self, scheduler: Scheduler, reason: str) -> None:
        if not self.newest.alive and not self._starting:
            self._starting = True
            self.clock.after(0.05, self._start_again)

    # -- what happens ---------------------------------------------------------------------------

    def copy(self) -> None:
        if self.newest.framework.framework_id is not None:
            self._copy = dict(self.records.raw), self.records.node

    def restore_records(self) -> None:
        """Somebody writes the records of the copy by hand."""
        if self._copy is not None:
            self.judge.stamps.has_other_records = True
            self.records.raw.clear()
            self.records.raw.update(self._copy[0])

    def restore_all_nodes(self) -> None:
        """The same with the node `epoch`."""
        if self._copy is not None:
            self.restore_records()
            self.records.write_epoch(self._copy[1].seal)

    def restore_snapshot(self) -> None:
        """ZooKeeper starts from a snapshot. The sessions survive, the connections do not."""
        if self._copy is not None:
            self.restore_records()
            self.records.node = self._copy[1]
            self.reconnect()

    def restore_online(self) -> None:
        """The same while ZooKeeper runs. The standby has looked at the node `epoch` before."""
        if self._copy is not None:
            self.restore_records()
            self.records.seen, self.records.node = self.records.node.written, self._copy[1]

    def reconnect(self) -> None:
        self.records.asked = None
        self.clock.after(0.5, self.records.ask)

    def earlier_release(self) -> None:
        """The next leader knows nothing of seals."""
        self.newest.die()
        self.clock.run_until(self.clock.now + 0.06)
        self.newest.seals = False  # type: ignore[attr-defined]

    def lose_calls(self) -> None:
        """The leader's first questions do not reach the master."""
        self.newest.faults.calls += [("lost", 0.0)] * 100

    def end_tasks(self) -> None:
        """All tasks fail, so that only offers can tell of their volumes."""
        for agent in self.agents:
            for task in list(agent.tasks.values()):
                if task.alive and not task.terminal:
                    agent.end_task(task, "TASK_FAILED")


RESTORES = ("restore_records", "restore_all_nodes", "restore_snapshot")
OTHERS = ("kill", "kill", "kill", "crash", "commit_unanswered", "stream_reset", "store_away")
OTHERS += ("copy", "pod_replace", "reconnect", "earlier_release", "end_tasks")


def story_of(seed: int) -> Story:
    """Return takeovers among other faults. Records go back once, after a replacement."""
    chance = random.Random(f"standbys {seed}")

    def some(count: int) -> Story:
        pauses = (0.1, 0.6, 1.2, 3.0, 10.0)
        return [(chance.choice(pauses), chance.choice(OTHERS)) for _ in range(count)]

    back = [(10.0, "copy"), (1.0, "pod_replace"), (chance.uniform(1, 20), chance.choice(RESTORES))]
    return [(30.0, "kill"), *some(6), *back, *some(10)]


def play(seed: int, story: Story) -> StandbyWorld:
    """Return the world after the story."""
    with quiet():
        world = StandbyWorld(seed)
        for pick, (pause, what) in enumerate(story):
            world.clock.run_until(world.clock.now + pause)
            world.log(what)
            if what in faults.KINDS:
                faults.KINDS[what](world, pick)
            else:
                happen: Callable[[], None] = getattr(world, what)
                happen()
        world.clock.run_until(world.clock.now + 5.0)
    return world
