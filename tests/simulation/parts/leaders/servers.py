"""The servers of a service, which elect a leader among themselves."""

from collections.abc import Callable

from holdfast.core.effects import RunSwitchover
from tests.simulation.machine import Task

ELECTION_SECONDS = 4.0


class Servers:
    """`leaders` are the instances that have led, in order; `history` has who claimed to, and since
    when. The next commands go as `commands` says, and else well."""

    def __init__(self, world) -> None:
        self._world, self._clock = world, world.leaders.clock
        self.leader: Task | None = None
        self.impostor: Task | None = None
        self.silent_until = 0.0
        self.commands: list[str] = []
        self.leaders: list[str] = []
        self.history: list[tuple[float, frozenset[str]]] = [(0.0, frozenset())]

    def tasks(self) -> dict[str, Task]:
        """Return the servers that run, by task id."""
        tasks = (task for agent in self._world.agents for task in agent.tasks.values())
        servers = (each for each in tasks if each.alive and each.ready is not None)
        drills = self._world.drills
        return {t.id: t for t in servers if not (drills and drills.site.is_frozen(t))}

    def is_reachable(self, task: Task) -> bool:
        return any(agent.reachable and task.id in agent.tasks for agent in self._world.agents)

    def followers(self) -> list[Task]:
        ready = (task for task in self.tasks().values() if task.ready and task is not self.leader)
        return sorted(filter(self.is_reachable, ready), key=lambda task: task.pod)

    def says(self, task_id: str) -> bool | None:
        """Return whether the task says that it leads; None if it does not answer."""
        task = self.tasks().get(task_id)
        if task is None or not self.is_reachable(task) or self._clock.now < self.silent_until:
            return None
        return task is self.leader or task is self.impostor

    def step(self) -> None:
        """Note who has ended, and elect the next instance after the last leader, as Patroni may."""
        running = self.tasks()  # without those that went down with their machine
        if self.impostor is not None and self.impostor.id not in running:
            self.claim(None)
        if self.leader is not None and self.leader.id not in running:
            self.elect(None)
        waited = self._clock.now - self.history[-1][0] >= ELECTION_SECONDS
        if self.leader is None and waited and (followers := self.followers()):
            last = self.leaders[-1] if self.leaders else ""
            self.elect(next((task for task in followers if task.pod > last), followers[0]))

    def elect(self, task: Task | None) -> None:
        self.leader = task
        if task is not None:
            self._world.log(f"{task.pod} is elected")
            self.leaders.append(task.pod)
        self._note()

    def claim(self, task: Task | None) -> None:
        """That server says that it leads, although it does not."""
        self.impostor = task
        self._note()

    def _note(self) -> None:
        claims = frozenset(task.pod for task in (self.leader, self.impostor) if task is not None)
        self.history.append((self._clock.now, claims))

    def run(self, order: RunSwitchover, ended: Callable[[str], None], lives: Callable[[], bool]):
        """Run the command of a switchover. It is killed unless its scheduler `lives`."""
        how = self.commands.pop(0) if self.commands else "works"
        self._world.log(f"the command for {order.variables['SWITCHOVER_TO']} {how}")

        def act() -> None:
            former = self.leader
            named = (t for t in self.followers() if t.pod == order.variables["SWITCHOVER_TO"])
            target = next(named, None)
            if not lives():
                return
            if how == "lies":
                ended("")
            elif how == "fails" or target is None or former is None or former.id != order.task_id:
                ended("has ended with exit code 1")
            else:
                self.elect(target)
                if how == "splits":
                    self.claim(former)
                self._clock.after(1.0, lambda: ended(""))

        if how == "hangs":
            self._clock.after(order.seconds, lambda: ended("was killed at its `timeout`"))
        else:
            self._clock.after(self._clock.between(1.0, 3.0), act)
