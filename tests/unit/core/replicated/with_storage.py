"""Gives a world of the core's tests a simulated storage, which answers in the next step."""

import itertools

from holdfast.core import effects as ef
from holdfast.core import events as ev
from holdfast.mesos.messages import AgentFeatures
from tests.simulation.clock import Clock
from tests.simulation.parts.replicated.scheduler import carried_out
from tests.simulation.parts.replicated.storage import Cluster, Pool, Watch
from tests.unit.core.framework.test_scheduler import YAML
from tests.unit.core.world import command_for, status_of

REPLICATED = YAML.replace("type: ROOT, size: 10", "type: REPLICATED, size: 512, storage: fast")
ISOLATORS = frozenset({"filesystem/linux", "docker/volume"})
FEATURES = AgentFeatures("linux", ISOLATORS, frozenset(), False, (1, 11, 0))


class WithStorage:
    """Stands before a `World` among the bases of a class. No agent attaches anything."""

    def __init__(self, *arguments):
        self.cluster = Cluster(Clock(0), Watch())
        self._answers, self._orders = [], itertools.count()
        super().__init__(*arguments)

    def order(self, verb, target, **parts):
        """A command that waits for the storage is answered one step later."""
        effects = self.step(command_for(verb, target, id=f"c{next(self._orders)}", **parts))
        for _ in range(2):
            effects = effects if any(isinstance(e, ef.Reply) for e in effects) else self.step()
        (reply,) = [each for each in effects if isinstance(each, ef.Reply)]
        self.answer = str(reply.body["message"])
        return status_of(reply)

    def withhold(self):
        """Return the answers that are under way. The next step does not get them."""
        answers, self._answers = self._answers, []
        return answers

    def step(self, *events, after=0.0):
        effects = super().step(*self.withhold(), *events, after=after)
        for effect in effects:
            if isinstance(effect, ef.AskStorage):
                self._answers.append(carried_out(Pool(self.cluster), effect))
            elif isinstance(effect, ef.InspectAgent):
                self._answers.append(ev.AgentInspected(effect.agent_id, FEATURES))
        return effects
