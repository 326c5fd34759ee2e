"""Keeps the other judges from taking the end of a duplicate for the end of its original."""

from collections.abc import Iterator
from typing import Any

from tests.simulation.agent import Agent
from tests.simulation.judge import Judge
from tests.simulation.machine import Volume


class CloneJudge(Judge):
    """`named_duplicates` are the volumes that orders have named on clones, each with the number
    of its machine."""

    def __init__(self, *arguments: Any) -> None:
        super().__init__(*arguments)
        self.named_duplicates: set[tuple[int, str]] = set()

    def destroying(self, volume_id: str) -> None:
        """The master does not say on which agent. `volume_destroyed` judges that."""
        if all(volume_id != named for _, named in self.named_duplicates):
            super().destroying(volume_id)

    def volume_destroyed(self, agent: Agent, volume: Volume) -> None:
        if (agent.number, volume.id) in self.named_duplicates:
            self.world.seen.add("a duplicate is destroyed")
        else:
            super().volume_destroyed(agent, volume)

    def half_copies(self) -> Iterator[tuple[Agent, str]]:
        """The duplicate of a half copy stays until it is named, like any other."""
        found = super().half_copies()
        return ((agent, id_) for agent, id_ in found if id_ not in agent.cloned_volumes)
