"""The keepers of fault commands on the schedulers' machines, and what the commands do."""

from holdfast.core import effects as ef
from holdfast.core import events as ev
from holdfast.service.model import Fault

RETRY_SECONDS = 5.0
SESSION_SECONDS = 10.0
"""A scheduler ends when ZooKeeper is away for so long."""


class Keeper:
    """Runs `cmd`, if it has one, and then `undo` until that succeeds. It outlives its scheduler."""

    def __init__(self, keepers: Keepers, order: ef.BeginFault | ef.UndoFault) -> None:
        self._all, self._clock, self._order = keepers, keepers.world.drills.clock, order
        self._results: list[tuple[bool, str, float]] = []
        self._listener = None
        self._is_busy, self._is_wanted = False, False

    def tell(self, scheduler) -> None:
        """That scheduler hears all results, also the earlier ones."""
        if scheduler is not self._listener:
            self._listener = scheduler
            for result in self._results:
                self._post(*result)

    def _post(self, undo: bool, failure: str, at: float) -> None:
        if self._listener.alive:
            ago = self._clock.now - at
            self._listener.post(ev.FaultCommandEnded(self._order.id, undo, failure, ago))

    def _ended(self, undo: bool, failure: str) -> None:
        self._results.append((undo, failure, self._clock.now))
        self._post(*self._results[-1])

    def begin(self) -> None:
        failure = "it has ended with exit code 1" if self._all.fails("cmd") else ""
        self._is_busy = True
        self._all.cause(self._order)  # also one that fails may have done its work

        def ended() -> None:
            self._ended(False, failure)
            self._is_busy = False
            if failure or self._is_wanted:
                self.undo()

        self._clock.after(self._clock.between(0.1, 0.9), ended)
        self._clock.after(self._order.seconds, self.undo)

    def undo(self) -> None:
        self._is_wanted = True
        if not self._is_busy:
            self._is_busy = True
            self._clock.after(self._clock.between(0.1, 2.0), self._try_to_undo)

    def _try_to_undo(self) -> None:
        if self._all.fails("undo"):
            self._all.delayed.add(self._order.id)
            self._ended(True, "it has ended with exit code 1")
            self._clock.after(RETRY_SECONDS, self._try_to_undo)
        else:
            self._all.undo(self._order.id)
            self._ended(True, "")


class Keepers:
    """`in_effect` has the orders whose fault holds, and `delayed` those whose `undo` has failed.
    `failing` says how many of the next commands fail."""

    def __init__(self, world) -> None:
        self.world = world
        self.in_effect: dict[str, ef.BeginFault] = {}
        self.delayed: set[str] = set()
        self.failing = {"cmd": 0, "undo": 0}
        self._keepers: dict[tuple[int, str], Keeper] = {}

    def fails(self, which: str) -> bool:
        left, self.failing[which] = self.failing[which], max(self.failing[which] - 1, 0)
        return left > 0

    def follow(self, scheduler, id_: str) -> None:
        if (keeper := self._keepers.get((scheduler.machine, id_))) is not None:
            keeper.tell(scheduler)

    def ask(self, scheduler, order: ef.BeginFault | ef.UndoFault) -> None:
        key = scheduler.machine, order.id
        is_new = key not in self._keepers
        keeper = self._keepers.setdefault(key, Keeper(self, order))
        keeper.tell(scheduler)
        if isinstance(order, ef.UndoFault):
            keeper.undo()
        elif is_new:
            keeper.begin()

    def _agents(self, order: ef.BeginFault) -> list:
        hosts = order.variables["DRILL_HOSTS"].split(",")
        return [agent for agent in self.world.agents if agent.hostname in hosts]

    def cause(self, order: ef.BeginFault) -> None:
        world, agents = self.world, self._agents(order)
        world.log(f"keeper: {order.fault} begins")
        world.drills.site.judge.begins(order.id, [e for a in agents for e in a.executors.values()])
        self.in_effect[order.id] = order
        if order.fault is Fault.LOSE_MASTER:
            world.fail_over(order.seconds + 10.0)
        elif order.fault is Fault.LOSE_ZOOKEEPER:
            world.records.away_until = world.clock.now + order.seconds
            world.clock.after(SESSION_SECONDS, lambda: self._end_session(order.id))
        for agent in agents:
            causes = {Fault.CRASH_AGENT: agent.stop_process, Fault.PARTITION: agent.cut_off}
            causes.get(order.fault, agent.power_off)()

    def _end_session(self, id_: str) -> None:
        if id_ in self.in_effect:
            self.world.newest.die()

    def undo(self, id_: str) -> None:
        world, order = self.world, self.in_effect.pop(id_, None)
        if order is None:
            return
        world.log(f"keeper: {order.fault} ends")
        if order.fault is Fault.LOSE_MASTER:
            world.master.up = True
            for agent in world.agents:
                agent.register_soon()
        for agent in self._agents(order):
            if order.fault is Fault.PARTITION:
                agent.join(reset=True)
            else:
                agent.power_on(new_id=False)
                agent.start_process()
