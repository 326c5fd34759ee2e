"""The orders and faults of a seed of replicated volumes."""

import random
from collections.abc import Callable
from dataclasses import replace
from functools import partial

from holdfast.agent.ceph.rules.claim import image_name
from holdfast.agent.ceph.rules.fence import change_claim
from holdfast.core import operator_commands as od
from holdfast_executor.contract.replicated import replicated_ids
from holdfast_executor.contract.volume_use import VolumeUse
from tests.simulation.faults import OF_HOSTS as OF_ANY_HOST
from tests.simulation.faults import ON, Fault, Switch, switched_on
from tests.simulation.parts.replicated import others
from tests.simulation.parts.replicated.agent import StorageAgent
from tests.simulation.parts.replicated.driver import Moment
from tests.simulation.parts.replicated.other_records import MIDWAY, Midway
from tests.simulation.parts.replicated.scheduler import Mishap
from tests.simulation.parts.replicated.services import with_migration
from tests.simulation.parts.replicated.storage import CEPHS_OWN_SECONDS, Pool, Trouble
from tests.simulation.victims import chosen, seconds_of
from tests.simulation.world import NEIGHBOUR, World

DEPLOYED = 30.0
"""Most services are deployed by then."""

DAY = 86400.0

# -- machines -------------------------------------------------------------------------------------


def _agent(world: World, pick: int) -> StorageAgent:
    return chosen(world.agents, pick)


def _long(pick: int) -> float:
    """Mostly for longer than Mesos and a policy wait."""
    return seconds_of(pick, 90.0, 260.0)


def _troubled(world: World, seconds: float = 0.0) -> None:
    world.judge.troubled_until = max(world.judge.troubled_until, world.clock.now + seconds)


def power_lost(world: World, pick: int) -> None:
    agent = _agent(world, pick)
    agent.power_off()
    world.clock.after(_long(pick), partial(agent.power_on, new_id=pick // 6 % 4 == 3))


def frozen(world: World, pick: int) -> None:
    """For the storage, days have passed when the machine wakes."""
    agent = _agent(world, pick)
    agent.freeze()

    def wake() -> None:
        world.storage.cluster.skip(0.0 if world.healed_at else 3 * DAY)
        agent.wake()

    world.clock.after(_long(pick), wake)


def cut_from_master(world: World, pick: int) -> None:
    agent = _agent(world, pick)
    agent.cut_off()
    world.clock.after(_long(pick), partial(agent.join, reset=True))


def cut_from_storage(world: World, pick: int) -> None:
    agent, seconds = _agent(world, pick), seconds_of(pick, 10.0, 200.0)
    agent.is_cut_from_storage = True
    _troubled(world, seconds)
    world.clock.after(seconds, partial(setattr, agent, "is_cut_from_storage", False))


def zone_lost(world: World, pick: int) -> None:
    """Its machines lose power, and the storage loses its copy there."""
    zone, seconds = _agent(world, pick).zone, _long(pick)
    world.storage.cluster.lost_zones[zone] = world.clock.now + seconds
    _troubled(world, seconds)
    for agent in [agent for agent in world.agents if agent.zone == zone]:
        agent.power_off()
        world.clock.after(seconds, partial(agent.power_on, new_id=False))


def no_driver(world: World, pick: int) -> None:
    _agent(world, pick).has_driver = False


def attach_stalls(world: World, pick: int) -> None:
    _agent(world, pick).stall = seconds_of(pick, 20.0, 180.0)


def short_block(world: World, pick: int) -> None:
    """The clients of a machine are blocked for an hour. The operator removes that after a while."""
    seconds = _long(pick) + 60.0
    world.clock.after(seconds, world.storage.cluster.remove_short_entries)
    _troubled(world, seconds)
    for driver in _agent(world, pick).drivers.values():
        for mount in driver.mounts.values():
            world.storage.cluster.blocklist_add(mount.client.address, CEPHS_OWN_SECONDS)


# -- the storage ----------------------------------------------------------------------------------


def _trouble(trouble: Trouble) -> Switch:
    def fault(world: World, pick: int) -> None:
        seconds = seconds_of(pick, 5.0, 200.0)
        world.storage.cluster.troubles[trouble] = world.clock.now + seconds
        _troubled(world, seconds)

    return fault


def _mishap(mishap: Mishap) -> Switch:
    def fault(world: World, pick: int) -> None:
        world.storage.requests.mishaps[pick % 3 < 2].append((mishap, seconds_of(pick, 5.0, 150.0)))

    return fault


def former_request(world: World, pick: int) -> None:
    """A change arrives only now that some scheduler has asked for long ago."""
    if (question := chosen(world.storage.requests.changes, pick)) is not None:
        world.storage.requests.send(question, None)


def _in_use(world: World, pick: int) -> str | None:
    volumes = world.judge.volumes.values()
    return chosen(sorted(v.id for v in volumes if v.left is None and v.used and v.created), pick)


def _deleted(world: World, pick: int, folder: dict) -> None:
    id_ = _in_use(world, pick)
    name = image_name(world.spec.name, id_ or "")
    if name in folder and all(
        each.parent != name for each in world.storage.cluster.images.values()
    ):
        del folder[name]
        world.storage.damaged.add(id_)
        _troubled(world)


def image_deleted(world: World, pick: int) -> None:
    _deleted(world, pick, world.storage.cluster.images)


def file_system_damaged(world: World, pick: int) -> None:
    """Its executor ends, and no later one can mount it."""
    if (id_ := _in_use(world, pick)) is None:
        return
    world.storage.cluster.images[image_name(world.spec.name, id_)].content.formatted = False
    world.storage.damaged.add(id_)
    _troubled(world)
    for agent in world.agents:
        for executor in list(agent.executors.values()):
            if id_ in replicated_ids(executor.info).values():
                agent.end_executor(executor)


def slow_replays(world: World, pick: int) -> None:
    """From now on each mount of the volume outlasts its launch."""
    if (id_ := _in_use(world, pick)) is not None:
        world.storage.slow_logs[id_] = ""


def image_replaced(world: World, pick: int) -> None:
    if (id_ := _in_use(world, pick)) is not None and id_ not in world.storage.damaged:
        own = world.storage.cluster.images[image_name(world.spec.name, id_)]
        others.import_older(world.storage.cluster, own.name)
        world.storage.damaged.add(id_)
        _troubled(world)
        _bring_back_to_destroy(world, id_, own.id)


def _bring_back_to_destroy(world: World, id_: str, image_id: str) -> None:
    """The other image is never destroyed. The operator types the commands that the refusal has."""
    known = world.newest.view.replicas
    volume, trouble = known.volumes.get(id_), known.failures.get(id_)
    if volume and volume.destroy and trouble and f"trash restore pool/{image_id}`" in trouble.text:
        world.log(f"operator: rbd rename, and rbd trash restore pool/{image_id}")
        own = world.storage.cluster.trash.pop(image_id)
        world.storage.cluster.images[own.name] = own
    else:
        world.clock.quietly(60.0, lambda: _bring_back_to_destroy(world, id_, image_id))


def claim_deleted(world: World, pick: int) -> None:
    _deleted(world, pick, world.storage.cluster.claims)


def _works(world: World) -> bool:
    return not any(map(world.storage.cluster.has, Trouble)) and world.storage.cluster.is_active


def twin(world: World, pick: int) -> None:
    """Another installation with the same name has a volume for db-0."""
    if _works(world):
        others.make_volume(world.storage.cluster, f"twin-{pick}", world.spec.name, "db-0")
        world.judge.foreign.add(f"twin-{pick}")


def later_twin(world: World, pick: int) -> None:
    """That installation has used this volume after its others."""
    twin(world, pick)
    image = image_name(world.spec.name, f"twin-{pick}")
    change_claim(
        Pool(world.storage.cluster), image, lambda claim: replace(claim, epoch=claim.epoch + 5)
    )


def taken_over(world: World, pick: int) -> None:
    id_ = _in_use(world, pick)
    if (
        id_ is not None
        and id_ not in world.storage.damaged
        and _works(world)
        and not world.uninstalling
    ):
        _troubled(world)
        world.storage.old_records = {}
        others.take_over(world.storage.cluster, id_, world.spec.name)


# -- the operator ---------------------------------------------------------------------------------


def _pod(world: World, pick: int) -> str:
    return chosen(world.storage.names(), pick)


def pod_failover(world: World, pick: int) -> None:
    world.order(od.CommandVerb.POD_FAILOVER, _pod(world, pick))


def pod_failover_forced(world: World, pick: int) -> None:
    world.order(od.CommandVerb.POD_FAILOVER, _pod(world, pick), force=True)


def pod_replace_named(world: World, pick: int) -> None:
    name = _pod(world, pick)
    world.order(od.CommandVerb.POD_REPLACE, name, empty=(name,))


def pod_move(world: World, pick: int) -> None:
    world.order(od.CommandVerb.POD_MOVE, _pod(world, pick), max_pause=(None, 20.0)[pick // 4 % 2])


def pod_move_to(world: World, pick: int) -> None:
    """To any host: it may be its own, or one that the rules forbid."""
    world.order(od.CommandVerb.POD_MOVE, _pod(world, pick), to=_agent(world, pick // 4).hostname)


def pod_move_cancel(world: World, pick: int) -> None:
    world.order(od.CommandVerb.POD_MOVE_CANCEL, _pod(world, pick))


def empty_host(world: World, pick: int) -> None:
    """Local volumes are copied in the simulation of moves, and not here."""
    agent = world.storage.agent_of(_pod(world, pick))
    if agent is not None and not any(pod.volumes for pod in world.target.pods):
        world.order(od.CommandVerb.MAINTENANCE_MOVE, agent.hostname)


def grow(world: World, pick: int) -> None:
    target = _pod(world, pick) if pick % 3 else "db"
    world.order(od.CommandVerb.VOLUMES_GROW, target, size=1100 + pick % 900, path="data")


def fills(world: World, pick: int) -> None:
    if (id_ := _in_use(world, pick)) is not None:
        world.reports.use[id_] = VolumeUse(900.0, 1000.0, 100.0)


def snapshot(world: World, pick: int) -> None:
    world.order(od.CommandVerb.VOLUMES_SNAPSHOT, _pod(world, pick), name=f"manual-{pick % 2}")


def _volume(world: World, pick: int) -> str | None:
    """Mostly one that no instance uses."""
    known = world.newest.view.replicas
    left = [v.id for v in known.volumes.values() if v.left is not None or pick % 5 == 4]
    return chosen(sorted((*left, *known.unrecorded_images())), pick)


def _snapshot(world: World, pick: int) -> str | None:
    images = (image for image in world.storage.cluster.images.values() if ".sim." in image.name)
    return chosen([f"{i.name.rpartition('.')[2]}@{s}" for i in images for s in i.snapshots], pick)


def _order(verb: od.CommandVerb, choose: Callable[[World, int], str | None]) -> Switch:
    def fault(world: World, pick: int) -> None:
        target, more = choose(world, pick), {}
        if verb is od.CommandVerb.VOLUMES_RESTORE:
            more = {"force": pick % 2 == 1}
        elif verb is od.CommandVerb.VOLUMES_DESTROY and target in world.judge.foreign and pick % 2:
            more = {"owner": NEIGHBOUR}
        if target is not None:
            world.order(verb, target, **more)

    return fault


def restored_in_update(world: World, pick: int) -> None:
    """An update adds a task, and a snapshot is restored before that has run."""
    spec, target = with_migration(), _snapshot(world, pick)
    world.judge.added.add("migrate")
    world.update_to(spec)

    def restore() -> None:
        newest = world.newest
        if newest.alive and newest.listens and newest.view.replicas.storages:
            world.order(od.CommandVerb.VOLUMES_RESTORE, target, force=True)
        else:
            world.clock.after(0.2, restore)

    restore()


def old_records(world: World, pick: int) -> None:
    """The operator copies the records now, and restores the copy at the end of the run."""
    world.storage.old_records = dict(world.records.raw)


def rebuild(world: World, pick: int) -> None:
    """At the end of the run the records are lost for good."""
    world.storage.rebuilds = pick


def _lost_midway(midway: Midway) -> Switch:
    return lambda world, pick: setattr(world.storage, "midway", midway)


def _named(*switches: Switch) -> dict[str, Switch]:
    return {each.__name__: each for each in switches}


LOSSES = _named(power_lost, frozen, cut_from_master, zone_lost)
OF_MACHINES = LOSSES | _named(cut_from_storage, no_driver, attach_stalls, short_block)
OF_STORAGE = (
    _named(former_request, image_deleted, claim_deleted, twin, taken_over, fills)
    | {f"storage_{each}": _trouble(each) for each in Trouble}
    | {each.value: _mishap(each) for each in Mishap}
)
ORDERS = _named(
    *(pod_failover, pod_failover_forced, pod_replace_named, grow, snapshot),
    *(pod_move, pod_move_to, pod_move_cancel, empty_host),
) | {
    "restore_volume": _order(od.CommandVerb.VOLUMES_RESTORE, _volume),
    "restore_snapshot": _order(od.CommandVerb.VOLUMES_RESTORE, _snapshot),
    "destroy_volume": _order(od.CommandVerb.VOLUMES_DESTROY, _volume),
    "destroy_snapshot": _order(od.CommandVerb.VOLUMES_DESTROY, _snapshot),
    "forget_volume": _order(od.CommandVerb.VOLUMES_FORGET, _volume),
}
OWN = OF_MACHINES | OF_STORAGE | ORDERS | _named(old_records, rebuild, image_replaced)

OF_STORIES = _named(file_system_damaged, slow_replays, later_twin, restored_in_update) | {
    f"lost_in_{each.__name__}": _lost_midway(each) for each in MIDWAY
}
"""No seed draws these."""

OF_HOSTS = {*OF_ANY_HOST, *OF_MACHINES}
"""These choose a machine by their `pick`, and most others an instance."""

SELDOM = (
    *("uninstall", "forget_tasks", "neighbour", "update_badly", "records_lost", "wears_out"),
    *("warns", "recover", "recover", "update", "update"),
)


def plan(seed: int) -> list[Fault]:
    """Return some lost machines, and other faults and orders among them."""
    chance = random.Random(f"replicated {seed}")
    until = DEPLOYED + chance.choice((40.0, 150.0, 300.0))

    def fault(kind: str, earliest: float = 0.2) -> Fault:
        at = chance.uniform(earliest, until) if chance.random() < 0.9 else earliest
        return Fault(round(at, 2), kind, chance.randrange(10_000))

    def some(kinds: object, *numbers: int) -> list[str]:
        return chance.choices(list(kinds), k=chance.choice(numbers))

    faults = [fault(f"{ON}/{kind}", DEPLOYED) for kind in some(LOSSES, 0, 1, 1, 2)]
    kinds = some(OF_MACHINES, 0, 1, 2) + some(OF_STORAGE, 0, 1, 3) + some(ORDERS, 0, 2, 4, 8)
    if chance.random() < 0.3:  # so that there is something to restore and to destroy
        faults += [Fault(DEPLOYED, "snapshot", 0), fault("pod_replace_named", DEPLOYED)]
    if seed % 5:
        on = switched_on(seed)
        kinds += chance.choices(list(on), list(on.values()), k=chance.choice((1, 3, 6, 10)))
        kinds += some(SELDOM, 0, 0, 1, 2) + some(("kill", "crash"), 0, 0, 1)
    for kind in kinds:
        if kind == "image_deleted" and seed % 2:
            kind = "image_replaced"
        if chance.random() < 0.4:
            kind = f"{chance.choice(list(Moment))}/{kind}"
        elif kind in OF_HOSTS and chance.random() < 0.5:
            kind = f"{ON}/{kind}"
        faults.append(fault(kind))
    if chance.random() < 0.3:
        faults.append(fault(chance.choice(("old_records", "rebuild")), 5.0))
    return sorted(faults, key=lambda each: each.at)
