"""The orders and faults of a seed with lost records. They are written as for moves."""

import random

from holdfast.core import operator_commands as od
from tests.simulation.faults import Fault
from tests.simulation.parts.records.services import with_pod
from tests.simulation.victims import chosen
from tests.simulation.world import World


def scale(world: World, pick: int) -> None:
    """The last instance is removed, or added again."""
    if world.newest.alive:
        count = world.spec.pods[0].count
        world.order_update(with_pod(world.target, count=count - (len(world.pod_names()) >= count)))


def start_empty(world: World, pick: int) -> None:
    name = chosen(world.pod_names(), pick)
    world.order(od.CommandVerb.POD_REPLACE, name, empty=(name,), force=True)


def go_back(world: World, pick: int) -> None:
    """The operator returns to a retired volume of either kind."""
    view = world.newest.view
    ids = [volume.id for left in view.retired.values() for volume in left.reservation.volumes]
    ids += [volume.id for volume in view.replicas.volumes.values() if volume.left]
    if id_ := chosen(sorted(ids), pick):
        world.order(od.CommandVerb.VOLUMES_RESTORE, id_, force=True)


OWN = {
    "rebuild": lambda world, pick: world.rebuilds.rebuild_records(),
    "rebuild_wrongly": lambda world, pick: world.rebuilds.rebuild_records(wrong_file=True),
    "copy_records": lambda world, pick: world.rebuilds.copy_records(),
    "restore_records": lambda world, pick: world.rebuilds.restore_records(),
    "restore_zookeeper": lambda world, pick: world.rebuilds.restore_records(is_checked=False),
    "end_tasks": lambda world, pick: world.rebuilds.end_tasks(),
    **{each.__name__: each for each in (scale, start_empty, go_back)},
}

WORK = (
    *("pod_move", "convert", "start_empty", "restore_backup", "go_back", "go_back", "scale"),
    *("scale", "host_closed", "end_tasks", "kill"),
)


def plan(seed: int) -> list[Fault]:
    """Return some orders. The records are lost or copied amid them, or amid the deployment."""
    chance = random.Random(f"records {seed}")
    times = [chance.uniform(40.0, 240.0) for _ in range(chance.choice((3, 6, 10)))]
    timed = [(at, chance.choice(WORK)) for at in times]
    for began in chance.sample([0.0, *times], chance.choice((1, 2, 3))):
        at = began + chance.uniform(0.0, chance.choice((5.0, 30.0)))
        if chance.random() < 0.5:
            timed.append((at, "rebuild"))
        else:
            timed += [(at, "copy_records"), (at + chance.uniform(1.0, 90.0), "restore_records")]
    if chance.random() < 0.2:
        timed.append((max(timed)[0] + chance.uniform(1.0, 30.0), "rebuild_wrongly"))
    return [Fault(round(at, 2), kind, chance.randrange(10_000)) for at, kind in sorted(timed)]
