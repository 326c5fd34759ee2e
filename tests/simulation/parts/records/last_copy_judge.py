"""Judges what the scheduler says of unused volumes, by the rows on the simulated disks.

LASTCOPY: if a volume has rows that no other one keeps, it is listed as a last copy, its host is not
called empty, and only an operator has it destroyed.
"""

from types import SimpleNamespace

from holdfast.api.routes import evacuations, volumes
from holdfast.api.routes.orphans import roles_of
from holdfast.core.view import View
from holdfast.mesos.inventory import parse_state
from tests.simulation.lost_records import state
from tests.simulation.parts.moves.data import Content
from tests.simulation.parts.replicated.judge import id_of
from tests.simulation.world import World

LOOK_SECONDS = 2.0

NEWS_SECONDS = 100.0
"""A volume that is lost with its machine counts for so long: Mesos takes 75 s to notice."""


class LastCopyJudge:
    """It only looks, and draws no random number."""

    def __init__(self, world: World) -> None:
        self._world = world
        self._next = 0.0
        self.is_excused = False
        """The records name other volumes than those with the data, and nothing shows that."""
        self._began_alone = False
        """A replica without rows has started while no peer ran. A real one would not be ready."""
        self._seen: dict[str, float] = {}
        """When each volume last existed."""
        self._known: dict[int, set[int]] = {}
        """By the row with which a server began, the acknowledged rows that it has got since."""

    def server_begins(self, row: int, peers: list[Content] | None) -> None:
        """`peers` are the volumes of all running servers, this one included, if they replicate.

        Those exchange their rows, and acknowledge none that only one of them has.
        """
        if peers is not None and len(peers) == 1 and not self._rows({peers[0].volume}):
            self._began_alone |= any(self._known.values())
        self._known[row] = {row} if peers is None else set()
        if peers and len(peers) > 1:
            rows = {row} | self._rows({each.volume for each in peers})
            for each in peers:
                self._known[max(each.writes & self._known.keys(), default=row)] |= rows

    def after_step(self) -> None:
        now, scheduler = self._world.clock.now, self._world.newest
        if self._world.uninstalling:  # that order is for all volumes
            return
        if self.is_excused or (self._world.stamps and self._world.stamps.has_swapped):
            return  # the rows of this judge stay with a volume's id, and not with its folder
        if self._began_alone and self._world.target.pods[0].count == 1:
            return  # after the scale-in, its readiness is all the evidence that there can be
        if now >= self._next and scheduler.alive and not scheduler._busy:
            self._next = now + LOOK_SECONDS
            self._look(scheduler.view)

    def _look(self, view: View) -> None:
        world, now = self._world, self._world.clock.now
        there = {id_ for agent in world.agents if not agent.removed for id_ in agent.volumes}
        there.update(map(id_of, world.storage.cluster.images.values() if world.storage else ()))
        self._seen |= dict.fromkeys(there, now)
        destroyed = world.judge.ordered - there  # the other orders may yet be refused, or be lost
        there -= world.judge.ordered
        spare = {
            each["id"]
            for each in volumes.volumes_body(view, view.taken_at)
            if each["state"] == "to-be-destroyed"
            or (each["state"] not in ("in-use", "creating") and "last_copy" not in each)
        }
        kept = {id_ for id_, at in self._seen.items() if now - at < NEWS_SECONDS}
        kept -= spare | destroyed
        for id_ in sorted(spare & there):
            # Whoever destroys the source of an unfinished move has given its rows up by name.
            given_up = world.judge.ordered if world.judge.is_half_copy(id_) else set()
            if self._rows({id_}) - self._rows(kept | given_up):
                self._violate(f"volume {id_} has the last copy of rows, and nothing says so")
        for agent in (known.agent for known in world.master.agents.values()):
            own = there & agent.volumes.keys()
            if world.clones:  # the rows are those of the original
                own -= agent.cloned_volumes
            is_needed = self._rows(own) - self._rows(kept - own)
            if is_needed and self._is_called_empty(view, agent.hostname):
                self._violate(f"{agent.hostname} has the last copy of rows, and is called empty")

    def _rows(self, ids: set[str]) -> set[int]:
        """Nothing can start on a half copy, so its rows do not count."""
        contents = (each for each in map(self._world.moves.data.on, ids) if not each.marked)
        return set().union(*(self._known.get(row, ()) for each in contents for row in each.writes))

    def _is_called_empty(self, view: View, host: str) -> bool:
        if not view.connected or evacuations.evacuation_progress(view, host).wait_reasons:
            return False
        told = state(self._world.master, view.service, {})
        inventory = parse_state(told, frozenset(roles_of(view)))
        context = SimpleNamespace(views={"": view}, subject=view, many=False)
        return not any(evacuations._not_offered(context, inventory, host))

    def _violate(self, text: str) -> None:
        self._world.judge.violate("LASTCOPY", text)
