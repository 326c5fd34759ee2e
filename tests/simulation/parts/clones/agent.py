"""A machine that may be the clone of another one."""

import copy

from tests.simulation import resources
from tests.simulation.agent import Agent
from tests.simulation.resources import Bag, Json


def resource_ids(bag: Bag) -> set[str]:
    """Return the ids of the reservations and volume disks among these resources."""
    return {id_ for kind in bag if (id_ := resources.labels(kind).get("resource_id"))}


class ClonedAgent(Agent):
    """CLONE: nothing is launched on, or done to, what a machine got by cloning, unless an order
    has named it."""

    original: Agent | None = None
    unnamed: frozenset[str] = frozenset()
    """The resource ids that it got by cloning, and that no order has named since."""
    cloned_volumes: frozenset[str] = frozenset()
    cloned_resources: frozenset[str] = frozenset()

    def take_disks_of(self, original: Agent) -> None:
        """Get the reservations and volumes that the original has at this moment."""
        self.original = original
        self.features = original.features
        self.total = dict(original.total)
        self.volumes = copy.deepcopy(original.volumes)
        self.cloned_volumes = frozenset(self.volumes)
        self.unnamed = self.cloned_resources = frozenset(resource_ids(self.total))

    def apply(self, less: Bag, more: Bag) -> None:
        changed = resources.plus(less, more)
        if any("service" in resources.labels(kind) for kind in changed):  # else an old scheduler's
            self._judge("an operation changes", changed)
        super().apply(less, more)

    def run_task(self, info: Json, launch_executor: bool) -> None:
        used = resources.bag([*info["resources"], *info["executor"]["resources"]])
        self._judge(f"{info['task_id']['value']} is launched on", used)
        super().run_task(info, launch_executor)

    def _judge(self, what: str, bag: Bag) -> None:
        if touched := resource_ids(bag) & self.unnamed:
            text = f"{what} {min(touched)} on the clone {self.hostname}, and no order has named it"
            self.world.judge.violate("CLONE", text, always=True)
