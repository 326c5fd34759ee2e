"""An agent that also runs the tasks of an old scheduler."""

from dataclasses import dataclass

from tests.simulation.agent import Agent
from tests.simulation.resources import Bag


@dataclass(slots=True, eq=False)
class OldRun:
    """One launch of the instance that Holdfast calls `pod`."""

    id: str
    pod: str
    resources: Bag
    ready: bool = False


class SharedAgent(Agent):
    """It takes no message of the master in its `frozen_session`, but still answers HTTP."""

    frozen_session = 0

    def __init__(self, *arguments) -> None:
        super().__init__(*arguments)
        self.old_runs: dict[str, OldRun] = {}

    def receive(self, action) -> None:
        if self.session != self.frozen_session:
            super().receive(action)

    def _register(self) -> None:
        before = self.session
        super()._register()
        if self.session != before:
            used = {id_: run.resources for id_, run in self.old_runs.items()}
            self.master.agents[self.id].foreign = used

    def power_off(self) -> None:
        super().power_off()
        for run in list(self.old_runs.values()):
            self.end_old(run)

    def wipe(self) -> None:
        """Old tasks that outlive their agent's records are not simulated."""
        for run in list(self.old_runs.values()):
            self.end_old(run)
        super().wipe()

    def drain(self) -> None:
        super().drain()
        for id_ in self.old_runs:
            self.kill_old(id_)

    def apply(self, less: Bag, more: Bag) -> None:
        self._watch.converting(less, more)
        super().apply(less, more)

    def start_old(self, run: OldRun) -> None:
        def ready() -> None:
            run.ready = True

        self._watch.old_task_starts(self, run)
        self.old_runs[run.id] = run
        if self.world.stamps is not None:
            self.world.stamps.given_back(run.pod)
        self._clock.after(self.world.adoption.clock.between(0.5, 12.0), ready)

    def kill_old(self, id_: str) -> None:
        if run := self.old_runs.get(id_):
            seconds = self.world.adoption.clock.between(0.1, 5.0)
            self._clock.after(seconds, lambda: self.end_old(run))

    def end_old(self, run: OldRun) -> None:
        def told() -> None:
            if known := self.master.agents.get(self.id):
                known.foreign.pop(run.id, None)
                self.master.allocator.soon()

        if self.old_runs.pop(run.id, None):
            self._log(f"{run.id} of the old scheduler ends")
            self._send(told)
