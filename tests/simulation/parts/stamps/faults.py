"""The faults that put other or older data in the place of a volume, and the operator's answers."""

import copy
import random
from functools import partial

from holdfast.core import operator_commands as od
from tests.simulation import faults
from tests.simulation.faults import Fault
from tests.simulation.machine import Folder
from tests.simulation.victims import chosen, seconds_of
from tests.simulation.world import World


def _machine(world: World, pick: int):
    return chosen([agent for agent in world.agents if agent.volumes and not agent.removed], pick)


def _volume(world: World, pick: int):
    volumes = [volume for agent in world.agents for volume in agent.volumes.values()]
    return chosen(volumes, pick)


def snapshot_machines(world: World, pick: int) -> None:
    for agent in world.agents:
        folders = {id_: copy.deepcopy(volume.folder) for id_, volume in agent.volumes.items()}
        world.stamps.snapshots[agent.number] = folders


def set_back(world: World, pick: int) -> None:
    """A machine is switched off, and its disk of volumes returns to the last snapshot."""
    if (agent := _machine(world, pick)) is None:
        return
    agent.power_off()
    world.log(f"the volumes of {agent.hostname} are set back")
    world.stamps.has_swapped = True
    snapshot = world.stamps.snapshots.get(agent.number, {})
    for id_, volume in agent.volumes.items():
        volume.folder = copy.deepcopy(snapshot.get(id_, Folder()))
    world.clock.after(seconds_of(pick, 1.0, 100.0), lambda: agent.power_on(new_id=pick % 4 == 0))


def swap_for_empty(world: World, pick: int) -> None:
    if (volume := _volume(world, pick)) is not None:
        world.stamps.swap(volume, Folder())


def swap_for_other(world: World, pick: int) -> None:
    """The folder of a volume is swapped for a copy of another volume."""
    volume, other = _volume(world, pick), _volume(world, pick // 7)
    if volume is not other:
        world.stamps.swap(volume, copy.deepcopy(other.folder))


def put_back(world: World, pick: int) -> None:
    world.stamps.put_back()


def accept(world: World, pick: int) -> None:
    names = [name for name, pod in world.newest.view.pods.items() if pod.wrong_volumes]
    if name := chosen(sorted(names), pick):
        world.order(od.CommandVerb.POD_RESTART, name, accept=(name,), force=True)


def refuse_stamps(world: World, pick: int) -> None:
    """A disk is so full that it takes no stamp."""
    if (agent := _machine(world, pick)) is not None:
        agent.stamps.fails_until = world.clock.now + seconds_of(pick, 10.0, 200.0)


def stop_all(world: World, pick: int) -> None:
    """Every task crashes, so that each instance starts on what is in the place of its volumes."""
    for agent in world.agents:
        for task in list(agent.tasks.values()):
            if task.alive and not task.terminal and task.executor_id in agent.executors:
                agent.end_task(task, "TASK_FAILED")


def lose_targets(world: World, pick: int) -> None:
    """The machines to which instances have moved lose their power, and return much later."""
    hosts = {move.target_host for move in world.newest.view.moves.values()}
    for agent in (each for each in world.agents if each.hostname in hosts):
        agent.power_off()
        world.clock.after(seconds_of(pick, 200.0, 400.0), partial(agent.power_on, new_id=False))


OWN = {
    each.__name__: each
    for each in (
        snapshot_machines,
        set_back,
        swap_for_empty,
        swap_for_other,
        put_back,
        accept,
        refuse_stamps,
        stop_all,
        lose_targets,
    )
}

STORIES = (
    "snapshot_machines pod_restart set_back",
    "snapshot_machines kill set_back accept",
    "snapshot_machines pod_move set_back",
    "swap_for_empty stop_all put_back",
    "swap_for_other stop_all accept",
    "refuse_stamps pod_move stop_all",
)
WITH_RECORDS = (
    "copy_records pod_move restore_zookeeper stop_all",
    "copy_records pod_move snapshot_machines lose_targets restore_records",
    "copy_records pod_move snapshot_machines lose_targets restore_zookeeper accept",
    "copy_records stop_all restore_zookeeper",
    "copy_records start_empty stop_all restore_zookeeper",
    "snapshot_machines rebuild stop_all set_back",
)


def plan(seed: int, with_records: bool) -> list[Fault]:
    """Return a story or two that begin at any moment, also amid the deployment, and some faults."""
    chance = random.Random(f"stamps {seed}")
    timed = []
    for _ in range(chance.choice((1, 2))):
        at = chance.uniform(0.0, chance.choice((20.0, 120.0)))
        for kind in chance.choice(WITH_RECORDS if with_records else STORIES).split():
            timed.append((at, kind))
            at += chance.uniform(1.0, chance.choice((20.0, 90.0)))
    on = faults.switched_on(seed)
    kinds = chance.choices(list(on), list(on.values()), k=chance.choice((0, 2, 5)))
    kinds += chance.choices(list(OWN), k=chance.choice((0, 1, 3)))
    timed += [(chance.uniform(0.0, max(timed)[0] + 30.0), kind) for kind in kinds]
    return [Fault(round(at, 2), kind, chance.randrange(10_000)) for at, kind in sorted(timed)]
