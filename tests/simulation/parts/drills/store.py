"""A small store with a leader, whose members have copies of its log on their volumes."""

from tests.simulation.machine import Task
from tests.simulation.parts.moves.data import volumes_of

ELECTION_SECONDS = 4.0
SYNC_SECONDS = 2.5
"""A hasty store has only its leader's memory for the writes of so long."""

Entry = tuple[str, int]
"""The id of a drill, and a number."""


class Store:
    """The truth about the data. `lost` has when each acknowledged write vanished."""

    def __init__(self, service, is_frozen) -> None:
        self._service, self._clock, self._is_frozen = service, service.clock, is_frozen
        self.leader: Task | None = None
        self.acknowledged: set[Entry] = set()
        self.lost: dict[Entry, float] = {}
        self._log: list[tuple[Entry, float]] = []
        self._copies: dict[tuple[str, ...], int] = {}
        """By volumes, how much of the log they have."""
        self._cleaned: set[Entry] = set()
        self._led_at = 0.0

    def _answers(self, task: Task) -> bool:
        is_server = task.alive and task.info["name"].endswith(f"-{self._service.drills.shape.task}")
        return is_server and not self._is_frozen(task)

    def _members(self) -> dict[tuple[str, ...], Task]:
        """Return the servers that answer each other, by their volumes."""
        found = {}
        for agent in self._service.agents:
            for executor in agent.executors.values() if not agent.cut else ():
                if executor.pod.rpartition("-")[0] == self._service.drills.shape.pod:
                    for task in executor.tasks.values():
                        if self._answers(task) and task.ready is not False:
                            found[executor.pod, *self._data(executor)] = task
        return found

    def _data(self, executor) -> list[str]:
        """Return the volumes on which its data began: a move takes the log along."""
        return sorted(self._service.judge._origins(frozenset(volumes_of(executor))))

    def serves(self) -> bool:
        """Follow who leads, and return whether clients are served now."""
        members, now = self._members(), self._clock.now
        has_majority = (
            len({task.pod for task in members.values()}) > self._service.target.pods[0].count // 2
        )
        if not has_majority or all(task is not self.leader for task in members.values()):
            self.leader = None
            if not has_majority or now - self._led_at < ELECTION_SECONDS:
                return False
            self._elect(members)
        self._led_at = now
        self._sync(SYNC_SECONDS if self._service.drills.shape.hasty else 0.0)
        return True

    def _elect(self, members: dict[tuple[str, ...], Task]) -> None:
        """The longest copy is the log from now on."""
        best = max(sorted(members), key=lambda key: self._copies.get(key, 0))
        self.leader, kept = members[best], self._copies.get(best, 0)
        gone = [entry for entry, _ in self._log[kept:] if entry not in self._cleaned]
        self.lost |= dict.fromkeys(gone, self._clock.now)
        del self._log[kept:]
        self._copies = {key: min(length, kept) for key, length in self._copies.items()}
        self._service.log(f"{self.leader.pod} is elected, and {len(gone)} writes are lost")

    def _sync(self, age: float) -> None:
        length = len(self._log)
        while length and self._log[length - 1][1] > self._clock.now - age:
            length -= 1
        for key in self._members():
            self._copies[key] = max(length, self._copies.get(key, 0))

    def write(self, entries: list[Entry]) -> bool:
        """Return whether they are acknowledged."""
        if not self.serves():
            return False
        self._log += [(entry, self._clock.now) for entry in entries]
        self.acknowledged.update(entries)
        return self.serves()

    def read(self, drill: str) -> list[int] | None:
        if not self.serves():
            return None
        kept = (entry for entry, _ in self._log if entry not in self._cleaned)
        return [number for id_, number in kept if id_ == drill]

    def clean(self) -> bool:
        """Remove what any drill has written."""
        if serves := self.serves():
            self._cleaned.update(entry for entry, _ in self._log)
        return serves

    def says(self, task_id: str) -> bool | None:
        """Return whether that server says that it leads; None if it does not answer."""
        tasks = (agent.tasks.get(task_id) for agent in self._service.agents if not agent.cut)
        if not any(task and self._answers(task) for task in tasks):
            return None
        return self.leader is not None and self.leader.id == task_id
