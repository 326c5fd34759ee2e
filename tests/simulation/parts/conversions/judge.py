"""Judges conversions: the data as in moves, and the images as for replicated volumes."""

from collections.abc import Sequence
from typing import Any

from holdfast.agent.ceph.rules.claim import Claim
from holdfast.core.records.moves import TRANSFER_PREFIX
from holdfast_executor.contract.replicated import replicated_ids
from tests.simulation.agent import Agent
from tests.simulation.machine import Executor
from tests.simulation.parts.moves.judge import MoveJudge
from tests.simulation.parts.replicated.driver import Mount
from tests.simulation.parts.replicated.judge import StorageJudge, id_of
from tests.simulation.parts.replicated.storage import Client, Image


class ConversionJudge(StorageJudge, MoveJudge):
    """WRITES and TWO follow the data from one kind of volume to the other."""

    def __init__(self, *arguments: Any) -> None:
        super().__init__(*arguments)
        self.failovers.calm = False
        self._mounted: frozenset[str] = frozenset()
        self._had: set[str] = set()
        """The replicated volumes that the record of an instance has named."""

    def _note(self, before, move) -> None:
        super()._note(before, move)
        for id_ in move.images:
            self.targets.setdefault(id_, self.now)

    def _note_work(self, pod) -> None:
        super()._note_work(pod)
        self._had.update(pod.replicated_volume_ids)

    def mounted(self, executor: Executor, mounts: Sequence[Mount]) -> None:
        """Each image has what was synced to it. `starts` judges which volume is the right one."""
        for mount in mounts:
            id_, has = mount.attachment.volume_id, set(mount.client.image.content.writes)
            if lost := self._acknowledged.get(id_, set()) - has:
                self.violate("WRITES", f"{executor.pod} gets {id_}, which lacks {len(lost)} writes")

    def starts(self, agent: Agent, executor: Executor) -> None:
        """KIND: no instance has both kinds of volumes."""
        if executor.volumes and replicated_ids(executor.info):
            self.violate("KIND", f"{executor.id} has local and replicated volumes")
        super().starts(agent, executor)

    def _beside(self, executor: Executor, other: Executor) -> None:
        if self.failovers.executors.isdisjoint((executor.id, other.id)):  # else the fence is judged
            super()._beside(executor, other)

    def tasks_running(self, agent: Agent, executor: Executor) -> None:
        self._mounted = frozenset(replicated_ids(executor.info).values())
        super().tasks_running(agent, executor)
        self._mounted = frozenset()

    def _origins(self, volumes: frozenset[str]) -> frozenset[str]:
        return super()._origins(volumes | self._mounted)

    def blocking(self, client: Client) -> None:
        """After a fault, an end of a move may be fenced while it unmounts: it loses nothing."""
        mount = self.mounts.get(client)
        if self.hears_all or mount is None or not mount.pod.startswith(TRANSFER_PREFIX):
            super().blocking(client)

    def is_half_copy(self, volume: str) -> bool:
        return volume not in self._had and super().is_half_copy(volume)

    def removing(self, image: Image, claim: Claim | None) -> None:
        if not self.is_half_copy(id_of(image)):
            super().removing(image, claim)
