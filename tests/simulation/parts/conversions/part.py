"""Instances change between local and replicated volumes. It needs `Moves` and `Storage`."""

from holdfast.core import operator_commands as od
from holdfast.core.records.moves import ENDED_MOVE_PHASES, MovePhase
from holdfast.service.volume_kinds import LOCAL, storages_of
from tests.simulation.part import Part
from tests.simulation.parts.conversions.faults import ORDERS
from tests.simulation.parts.conversions.judge import ConversionJudge
from tests.simulation.parts.conversions.services import in_storage
from tests.simulation.parts.moves.faults import OF_MOVES
from tests.simulation.parts.moves.part import CALM_SECONDS, Moves
from tests.simulation.parts.replicated.judge import id_of
from tests.simulation.parts.replicated.part import Storage
from tests.simulation.parts.replicated.services import STORAGE


class Conversions(Part):
    name = "conversions"
    faults = OF_MOVES | ORDERS
    judge_layer = ConversionJudge

    def storing(self, writes) -> None:
        self._phases = {name: move.phase for name, move in self.judge.moves.items()}

    def stored(self, writes, pods) -> None:
        for name, move in self.judge.moves.items():
            if move.storage and move.phase is MovePhase.SWITCHED is not self._phases.get(name):
                was = "replicated" if pods[name].replicated_volume_ids else LOCAL
                way = f"{was} to {'replicated' if move.images else LOCAL}"
                self.seen.add(way)
                self.judge.counts[way] += 1

    @property
    def wanted(self) -> str:
        """The storage that svc.yml asks for."""
        return storages_of(self.world.target.pods[0])[0]

    def ask_for(self, storage: str) -> None:
        if self.world.newest.alive and not self.world.uninstalling and storage != self.wanted:
            self.world.order_update(in_storage(self.world.target, storage))

    def prove(self) -> None:
        """CALM: without a fault an instance gets the other kind of volumes."""
        if self.world.seed % 4 or (self.world.keys and self.world.keys.was_refused):
            return
        moves = self.world.moves
        self.clock.run_until(self.clock.now + 200.0)  # what has stalled is over
        self.clock.run_until(self.clock.now + CALM_SECONDS, done=moves.pauses.is_calm)
        pod, scheduler = self.world.newest.view.pods["db-0"], self.world.newest
        if not (moves.has_target("db-0") and moves.pauses.is_calm()) or self.world._missing():
            return
        self.log("-- a conversion without faults --")
        storage = LOCAL if pod.replicated_volume_ids else STORAGE
        self.ask_for(storage)
        self.clock.run_until(self.clock.now + 10.0)
        answer, last = self.world.order(od.CommandVerb.POD_MOVE, "db-0", storage=storage), None

        def ended() -> bool:
            nonlocal last
            last = self.judge.moves.get("db-0")
            return not scheduler.alive or (
                answer.done() and (not last or last.phase in ENDED_MOVE_PHASES)
            )

        self.clock.run_until(self.clock.now + CALM_SECONDS, done=ended)
        is_converted = bool(self.judge.plans.pods["db-0"].replicated_volume_ids) != bool(
            pod.replicated_volume_ids
        )
        if scheduler.alive and not (is_converted and last.phase is MovePhase.DONE):
            told = answer.result().body["message"], last and last.message
            self.judge.violate("CALM", f"nothing fails, and db-0 is not converted: {told}")
            return
        self.seen.add("a conversion without faults")

    def close_the_books(self) -> None:
        world = self.world
        for id_ in () if world.uninstalling else map(id_of, world.storage.cluster.images.values()):
            if self.judge.is_half_copy(id_) and not world.moves.is_reported(id_):
                self.judge.violate("LEFT", f"the half copy {id_} is still in the storage")


def converting() -> list[Part]:
    return [Conversions(), Storage(), Moves()]
