"""Another framework with the same name and role: what is labelled as its own is foreign."""

from functools import partial

from holdfast.service.model import ServiceSpec
from tests.simulation import resources
from tests.simulation.resources import Bag, Json
from tests.simulation.uninstall import is_done
from tests.simulation.victims import chosen
from tests.simulation.world import NEIGHBOUR, World

VOLUME_MB = 10


def neighbour(world: World, pick: int) -> None:
    """It makes a volume for its own instance of a name that the service has, too."""
    master = world.master
    known = chosen(list(master.agents.values()), pick)
    if known is None or is_done(world):
        return
    master.allocator.rescind_all(known.id)
    free: Bag = {("disk", "[]", ""): VOLUME_MB * 1000}
    total = resources.minus(known.total, free)
    if total is None:
        return
    id_ = f"foreign-{len(world.judge.foreign) + 1}"
    pod = next(iter(world.pod_names()), f"{world.target.pods[0].type}-0")
    made = resources.bag([_volume(id_, world.target, pod)])
    world.log(f"another framework makes volume {id_} on {known.agent.hostname}")
    world.judge.foreign.add(id_)
    known.total = resources.plus(total, made)
    known.send(partial(known.agent.apply, free, made))


def _volume(id_: str, service: ServiceSpec, pod: str) -> Json:
    labels = {
        "resource_id": f"{id_}-disk",
        "framework_id": NEIGHBOUR,
        "service": service.name,
        "pod": pod,
    }
    listed = [{"key": key, "value": value} for key, value in labels.items()]
    return {
        "name": "disk",
        "type": "SCALAR",
        "scalar": {"value": VOLUME_MB},
        "reservations": [{"type": "DYNAMIC", "role": service.role, "labels": {"labels": listed}}],
        "disk": {
            "persistence": {"id": id_},
            "volume": {"container_path": "data", "mode": "RW"},
        },
    }
