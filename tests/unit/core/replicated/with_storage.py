"""Gives a world of the core's tests a simulated storage, which answers in the next step."""

from holdfast.core import effects as ef
from holdfast.core import events as ev
from holdfast.mesos.messages import AgentFeatures
from tests.simulation.clock import Clock
from tests.simulation.replicated.scheduler import carried_out
from tests.simulation.replicated.storage import Cluster, Pool, Watch
from tests.unit.core.framework.test_scheduler import YAML

REPLICATED = YAML.replace("type: ROOT, size: 10", "type: REPLICATED, size: 512, storage: fast")
ISOLATORS = frozenset({"filesystem/linux", "docker/volume"})
FEATURES = AgentFeatures("linux", ISOLATORS, frozenset(), False, (1, 11, 0))


class WithStorage:
    """Stands before a `World` among the bases of a class. No agent attaches anything."""

    def __init__(self, *arguments):
        self.cluster = Cluster(Clock(0), Watch())
        self._answers = []
        super().__init__(*arguments)

    def step(self, *events, after=0.0):
        answers, self._answers = self._answers, []
        effects = super().step(*answers, *events, after=after)
        for effect in effects:
            if isinstance(effect, ef.AskStorage):
                self._answers.append(carried_out(Pool(self.cluster), effect))
            elif isinstance(effect, ef.InspectAgent):
                self._answers.append(ev.AgentInspected(effect.agent_id, FEATURES))
        return effects
