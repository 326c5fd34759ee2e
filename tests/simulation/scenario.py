"""What a seed plays: a service, the parts of its world, and its faults."""

from collections.abc import Callable, Sequence
from dataclasses import dataclass

from holdfast.service.model import ServiceSpec
from tests.simulation import services
from tests.simulation.faults import Fault
from tests.simulation.part import Part
from tests.simulation.world import World

ORDER = (
    "clones",
    *("many", "rebuilds", "guardrails", "images", "triggers", "leaders", "drills", "backups"),
    "stamps",
    *("keys", "conversions", "storage", "moves", "adoption", "overlap", "slices", "uncached"),
)
"""The order of parts in a world. Of two faults with one name, that of the earlier part counts."""


@dataclass
class Scenario:
    """What is broken is mended some seconds after the last fault; the seed picks them from
    `patience`. `updated` makes the updates of the service. `World` explains the other fields."""

    spec: ServiceSpec
    parts: list[Part]
    faults: Sequence[Fault]
    patience: Sequence[float] = (5.0, 5.0, 60.0, 300.0)
    machines: int = 6
    updated: Callable[[ServiceSpec, int, int], ServiceSpec] = services.updated
    abroad: bool = False
    gives_back: bool = False
    is_brief: bool = False

    def world(self, seed: int) -> World:
        parts = sorted(self.parts, key=lambda part: ORDER.index(part.name))
        world = World(seed, self.spec, self.machines, self.abroad, parts)
        world.updated, world.gives_back = self.updated, self.gives_back
        world.is_brief = self.is_brief
        return world
