"""Judges moves by the data on the simulated volumes, and by what runs on it."""

from collections.abc import Iterator
from dataclasses import dataclass
from typing import Any

from holdfast.core.records.moves import (
    MOVES_FOLDER,
    PHASES_BEFORE_SWITCH,
    Move,
    MovePhase,
    move_from_json,
)
from holdfast.state.store import Writes
from tests.simulation.agent import Agent
from tests.simulation.judge import Judge
from tests.simulation.machine import Executor, pod_of
from tests.simulation.parts.moves.data import GARBAGE, Content, Data, volumes_of
from tests.simulation.resources import Json


@dataclass(slots=True)
class Newest:
    """Where the acknowledged writes of some data are, by a launch that was `decided` then."""

    content: Content
    decided: float


class MoveJudge(Judge):
    """All rules of `Judge`, and those of moves. `moves` are the stored ones, by instance."""

    def __init__(self, *arguments: Any) -> None:
        super().__init__(*arguments)
        self.data = Data()
        self.moves: dict[str, Move] = {}
        self.targets: dict[str, float] = {}
        """The volumes that were made for moves, and when."""
        self.took_data: set[str] = set()
        """Those of which the records have said that data has arrived."""
        self.hears_all = True
        """After a fault, the scheduler may miss that a receiver has found foreign files. That
        excuses nothing on a whole disk, the only kind that can really have some."""
        self._stopped: dict[str, float] = {}
        self._newest: dict[str, Newest] = {}
        self._abandoned: set[Content] = set()

    def stored(self, writes: Writes) -> None:
        self.stored_moves(writes)
        super().stored(writes)

    def stored_moves(self, writes: Writes) -> None:
        for path, data in writes:
            if path.startswith(MOVES_FOLDER):
                before = self.moves.pop(path.removeprefix(MOVES_FOLDER), None)
                if data is not None:
                    self._note(before, move_from_json(data))

    def _note(self, before: Move | None, move: Move) -> None:
        self.moves[move.pod] = move
        if move.sent and move.target is not None:
            self.took_data.update(volume.id for volume in move.target.volumes)
        is_new = before is None or before.id != move.id
        self.counts["ordered"] += is_new
        if (
            is_new or before.phase in PHASES_BEFORE_SWITCH
        ) and move.phase not in PHASES_BEFORE_SWITCH:
            self.counts["switched" if move.phase is MovePhase.DONE else move.phase.value] += 1
        if move.phase is MovePhase.STOPPED and (is_new or before.phase is not move.phase):
            self._stopped[move.pod] = self._clock.now
        for volume in move.target.volumes if move.target else ():
            self.targets.setdefault(volume.id, self._clock.now)
        for task in move.tasks:
            self._records.recorded_tasks.setdefault(task.id, self._clock.now)

    def launched(self, info: Json, agent: Agent) -> None:
        """HELD: nothing of an instance is launched while it is stopped for its last pass."""
        super().launched(info, agent)
        id_, move = info["task_id"]["value"], self.moves.get(pod_of(info))
        stopped = move is not None and move.phase is MovePhase.STOPPED
        if stopped and self._records.recorded_tasks.get(id_, 0.0) > self._stopped[move.pod]:
            self.violate("HELD", f"{id_} is launched in the last pass of its move")

    def _origins(self, volumes: frozenset[str]) -> frozenset[str]:
        return frozenset(self.data.on(id_).origin for id_ in volumes)

    # -- WRITES, TWO and HALF: what an instance runs on -------------------------------------------

    def starts(self, agent: Agent, executor: Executor) -> None:
        """A task of the instance begins, and acknowledges writes from now on."""
        decided = self._decided(executor)
        for content in map(self.data.on, volumes_of(executor)):
            content.served = True
            if GARBAGE in content.writes:
                self.violate("WRITES", f"{executor.pod} starts on the corrupt {content.volume}")
            newest = self._newest.setdefault(content.origin, Newest(content, decided))
            if newest.content is content:
                content.named = False
            elif decided >= newest.decided:  # else a former launch comes late: see `written`
                self._change_over(executor, newest.content, content)
                self._newest[content.origin] = Newest(content, decided)
        for elsewhere in self.agents:
            for other in (*elsewhere.executors.values(), *elsewhere.orphans):
                if other is not executor and other.pod == executor.pod:
                    self._beside(executor, other)

    def _change_over(self, executor: Executor, former: Content, content: Content) -> None:
        self._abandoned.discard(content)
        if content.named or (content.read and former.volume in self.ordered):  # a source is left
            content.named = False
            self._abandoned.add(former)
        elif lost := former.writes - content.writes:
            self.violate(
                "WRITES",
                f"{executor.pod} starts on {content.volume}, which lacks {len(lost)} of the writes"
                f" on {former.volume}",
            )

    def _beside(self, executor: Executor, other: Executor) -> None:
        runs = any(task.alive and task.pod == other.pod for task in other.tasks.values())
        first = min(map(self._decided, (executor, other)))
        if runs and self.replaced.get(executor.pod, -1.0) < first:
            both = self._origins(frozenset(volumes_of(executor))) & self._origins(
                frozenset(volumes_of(other))
            )
            if both:
                self.violate("TWO", f"{executor.id} and {other.id} both run on the same data")

    def written(self, executor: Executor) -> None:
        """The instance acknowledges a write to each of its volumes."""
        for content in map(self.data.on, volumes_of(executor)):
            self.data.write(content)
            newest = self._newest[content.origin].content
            if newest is not content and content not in self._abandoned:
                self.violate(
                    "WRITES",
                    f"{executor.pod} writes to {content.volume}, but has gone on with"
                    f" {newest.volume}",
                )

    # -- KEPT and LEFT: what becomes of volumes ---------------------------------------------------

    def is_half_copy(self, volume: str) -> bool:
        """Return whether the volume was made for a move, and no instance has ever had it."""
        content = self.data.on(volume)
        was_had = content.served or content.read or volume in self._records.recorded_volumes
        return volume in self.targets and not was_had

    def overwrites(self, task_id: str, content: Content) -> None:
        if content.foreign or not self.is_half_copy(content.volume):
            self.violate("KEPT", f"{task_id} overwrites {content.volume}, which is no half copy")

    def destroying(self, volume_id: str) -> None:
        # Older records lack the switch of a move. Its source has all that an unused target has.
        is_unused = volume_id in self.targets and not self.data.on(volume_id).served
        is_spare = is_unused and self.world.rebuilds and self.world.rebuilds.is_outdated
        if volume_id not in self._records.recorded_intents or is_spare or self._may_go(volume_id):
            super().destroying(volume_id)
        else:
            self.violate("KEPT", f"DESTROY of {volume_id}, which is no half copy and was not named")

    def _may_go(self, volume_id: str) -> bool:
        if self.uninstalling and volume_id in self.targets:
            return True
        whole_disk = any(agent.disks for agent in self.agents)
        is_spared = self.data.on(volume_id).foreign and (self.hears_all or whole_disk)
        return super()._may_go(volume_id) or (self.is_half_copy(volume_id) and not is_spared)

    def half_copies(self) -> Iterator[tuple[Agent, str]]:
        """Yield the half copies that exist."""
        for agent in self.agents:
            yield from ((agent, id_) for id_ in agent.volumes if self.is_half_copy(id_))
