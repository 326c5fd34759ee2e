"""All that drills use in a simulated cluster, and the messages between scheduler and executors."""

from collections.abc import Callable

from holdfast_executor.contract import drill
from tests.simulation.parts.drills.executors import DrillExecutor
from tests.simulation.parts.drills.judge import DrillJudge
from tests.simulation.parts.drills.keepers import Keepers

USUAL_TROUBLE = 0.03
"""The share of messages that are lost, of those that come twice, and of those that are late."""


class Site:
    """Until `bad_until`, a third of the messages meets each trouble. No report of the `mute`
    instances arrives, and until `deaf_until` no notification. New schedulers start on `machine`,
    with a clock that is so many seconds `behind`."""

    def __init__(self, world) -> None:
        self.world, self.clock = world, world.drills.clock
        self.keepers, self.judge = Keepers(world), DrillJudge(self)
        self.executors: dict[str, DrillExecutor] = {}
        self.bad_until = self.deaf_until = 0.0
        self.mute: set[str] = set()
        self.has_route = True
        self.unheard = None
        """The scheduler whose orders of faults are all lost."""
        self.machine, self.behind = 0, 0.0
        self.clock.after(1.0, self._tick)

    def is_frozen(self, task) -> bool:
        executor = self.executors.get(task.executor_id)
        faults = executor.in_effect() if executor else ()
        return any(each.order.kind == drill.FREEZE for each in faults)

    def _tick(self) -> None:
        self.clock.after(1.0, self._tick)
        for service in self.world.services:
            if service.drills:
                service.drills.store.serves()
        for id_, executor in list(self.executors.items()):
            if executor.lives:
                executor.tick()
            else:
                self.executors.pop(id_).ended()
        self.judge.look()

    def _travel(self, send: Callable[[], None]) -> None:
        is_bad = self.clock.now < self.bad_until
        trouble = int(self.clock.random.random() / (0.3 if is_bad else USUAL_TROUBLE))
        if trouble > 1:
            send()
        if trouble in (1, 2):
            self.clock.after(self.clock.between(0.1, 20.0 if is_bad else 1.5), send)

    def tell(self, body) -> None:
        """The master has got a MESSAGE."""
        known = self.world.master.agents.get(body["agent_id"]["value"])
        id_, order = body["executor_id"]["value"], drill.decode_order(body["data"])
        self.judge.ordered(order.drill, is_fault=isinstance(order, drill.Fault))

        def arrive() -> None:
            executor = known.agent.executors.get(id_)
            if executor is not None and executor.registered:
                if id_ not in self.executors:
                    self.executors[id_] = DrillExecutor(self, known.agent, executor)
                self.executors[id_].on_order(order)

        is_lost = self.unheard is self.world.newest and isinstance(order, drill.Fault)
        if known is not None and not is_lost:
            self._travel(lambda: known.agent.receive(arrive))

    def report(self, executor: DrillExecutor, report: drill.Report) -> None:
        master, told = self.world.master, (executor.executor.id, drill.encode_report(report))

        def forward() -> None:
            if master.up:
                master._tell("MESSAGE", told)

        if executor.executor.pod not in self.mute:
            self._travel(lambda: executor.agent._send(forward))
