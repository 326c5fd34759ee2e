"""Judges how long a move keeps an instance down.

PAUSE: while the scheduler can act, the last pass ends soon after --max-pause. If nothing but the
copy fails, the instance also starts again by then.
"""

from typing import TYPE_CHECKING

from holdfast.core.records.moves import MovePhase
from tests.simulation.parts.moves.agent import is_sender

if TYPE_CHECKING:
    from tests.simulation.world import World

LOOK_SECONDS = 5.0

SLACK_SECONDS = 40.0
"""For the simulated scheduler's slow clock, a kill, an offer and a launch."""

AFTERMATH_SECONDS = 90.0
"""For so long a fault may delay a start."""


class PauseJudge:
    """`disturbed` is the time of the last fault or order that is not about a copy."""

    def __init__(self, world: World) -> None:
        self.disturbed = -AFTERMATH_SECONDS
        self._world = world
        self._hindered = 0.0
        self._stopped: dict[str, tuple[float, float]] = {}
        """By instance when it was stopped, and its longest pause."""
        world.clock.quietly(2 * LOOK_SECONDS, self._look)

    def stopped(self, name: str) -> None:
        self._stopped[name] = (self._world.clock.now, self._world.judge.moves[name].max_pause)

    def starts(self, name: str) -> None:
        self._stopped.pop(name, None)

    def is_calm(self) -> bool:
        """Return whether the scheduler, the master and the agents have worked for a while."""
        since = max(self._hindered, self.disturbed)
        return self._world.clock.now - since >= AFTERMATH_SECONDS

    def _can_act(self) -> bool:
        world = self._world
        now, scheduler = world.clock.now, world.newest
        return (
            scheduler.alive
            and scheduler.listens
            and not scheduler.faults.calls
            and now > max(world.records.away_until, world.records.slow_until)
            and not world.master.schedule.drained
            and not any(known.hogged for known in world.master.agents.values())
            and all(
                agent.removed
                or (agent.reachable and not agent.orphans and now > agent.repeats_lost_at)
                for agent in world.agents
            )
        )

    def _look(self) -> None:
        world = self._world
        now = world.clock.now
        world.clock.quietly(LOOK_SECONDS, self._look)
        if not self._can_act():
            self._hindered = now
        for name, (since, longest) in list(self._stopped.items()):
            move = world.judge.moves.get(name)
            if move is None or (move.phase is MovePhase.STOPPED and move.offline):
                del self._stopped[name]
                continue
            longest = max(longest, move.max_pause)
            self._stopped[name] = (since, longest)
            if now - max(since, self._hindered) <= longest + SLACK_SECONDS:
                continue
            del self._stopped[name]
            calm = since - max(self._hindered, self.disturbed) >= AFTERMATH_SECONDS
            if self._is_in_last_pass(name) or (calm and not world.newest.ledger.paused):
                text = f"{name} is down for {now - since:.0f} s, and --max-pause is {longest:g} s"
                world.judge.violate("PAUSE", text)

    def _is_in_last_pass(self, name: str) -> bool:
        return any(
            task.alive and is_sender(task)
            for agent in self._world.agents
            for executor in agent.executors.values()
            if executor.pod == name and executor.id in agent.sealed
            for task in executor.tasks.values()
        )
