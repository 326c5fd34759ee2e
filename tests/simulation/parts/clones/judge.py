"""Judges replacements beside a duplicate, and keeps the other judges from taking the end of a
duplicate for the end of its original."""

from collections.abc import Iterator
from typing import Any

from holdfast.core.records.causes import CauseCode
from holdfast.state.store import Writes
from tests.simulation.agent import Agent
from tests.simulation.judge import Judge
from tests.simulation.machine import Volume

AUTOMATIC = (CauseCode.POLICY_REPLACE, CauseCode.MARKED_GONE)


class CloneJudge(Judge):
    """`named_duplicates` are the volumes that orders have named on clones, each with the number
    of its machine."""

    def __init__(self, *arguments: Any) -> None:
        super().__init__(*arguments)
        self.named_duplicates: set[tuple[int, str]] = set()
        self._retired_records: set[str] = set()
        self._passed_over: set[str] = set()

    def stored(self, writes: Writes) -> None:
        """Note the duplicates that were known when their instance was replaced automatically."""
        super().stored(writes)
        for path, data in writes:
            if data is None or not path.startswith("retired/") or path in self._retired_records:
                continue
            self._retired_records.add(path)
            view = self.schedulers[-1].view
            if data["reason"]["code"] in AUTOMATIC and data["id"] not in view.retired:
                volumes = {volume["id"] for volume in data["former"]["reservation"]["volumes"]}
                known = view.duplicates.values()
                self._passed_over |= {each.id for each in known if volumes & set(each.volumes)}

    def look(self) -> None:
        """The step that replaced the instance may also have ended the duplicate."""
        super().look()
        while self._passed_over:
            id_, view = self._passed_over.pop(), self.schedulers[-1].view
            if id_ in view.duplicates and id_ not in view.destroy_intents:
                self.violate("DUPLICATE", f"an instance starts empty while {id_} has its volumes")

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
