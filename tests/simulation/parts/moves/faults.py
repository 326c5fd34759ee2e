"""The orders and faults of a seed of moves."""

import random
from collections.abc import Callable

from holdfast.core import operator_commands as od
from holdfast.core.records.causes import CauseCode
from holdfast.service.model import backup_task
from tests.simulation.agent import PING_TIMEOUT
from tests.simulation.faults import OF_HOSTS as OF_ANY_HOST
from tests.simulation.faults import Fault, host_of, switched_on
from tests.simulation.parts.moves.services import BACKED_UP, name_of
from tests.simulation.parts.moves.transfer import Defect, Moment
from tests.simulation.victims import chosen
from tests.simulation.world import World

FIRST_ORDER = 25.0
"""Most services are deployed by then."""


def _limits(pick: int) -> dict[str, float | None]:
    return {
        "limit": (None, None, 10**6)[pick // 5 % 3],
        "max_pause": (None, 20.0, 45.0)[pick // 15 % 3],
    }


def pod_move(world: World, pick: int) -> None:
    world.order(od.CommandVerb.POD_MOVE, chosen(world.pod_names(), pick))


def pod_move_limited(world: World, pick: int) -> None:
    world.order(od.CommandVerb.POD_MOVE, chosen(world.pod_names(), pick), **_limits(pick))


def pod_move_to(world: World, pick: int) -> None:
    """To any host: it may be its own, or one that the rules forbid."""
    to = chosen(world.agents, pick // 45).hostname
    world.order(
        od.CommandVerb.POD_MOVE, chosen(world.pod_names(), pick), to=to, force=True, **_limits(pick)
    )


def pod_move_in_place(world: World, pick: int) -> None:
    name = chosen(world.pod_names(), pick)
    world.order(od.CommandVerb.POD_MOVE, name, to=host_of(world, name), force=True)


def pod_move_cancel(world: World, pick: int) -> None:
    world.order(od.CommandVerb.POD_MOVE_CANCEL, chosen(world.pod_names(), pick))


def empty_host(world: World, pick: int) -> None:
    if host := host_of(world, chosen(world.pod_names(), pick)):
        world.order(od.CommandVerb.MAINTENANCE_MOVE, host, **_limits(pick))


def end_emptying(world: World, pick: int) -> None:
    if host := chosen(sorted(world.newest.view.evacuations), pick):
        world.order(od.CommandVerb.MAINTENANCE_END, host)


def stop_and_move(world: World, pick: int) -> None:
    """The operator closes the host of an instance, and moves the instance once it has stopped."""
    name = chosen(world.pod_names(), pick)
    if host := host_of(world, name):
        world.order(od.CommandVerb.MAINTENANCE_START, host)
        world.clock.after(
            10.0, lambda: world.is_healed or world.order(od.CommandVerb.POD_MOVE, name)
        )


def _left(world: World, code: CauseCode, pick: int) -> str | None:
    left = (each for each in world.newest.view.retired.values() if each.reason.code is code)
    return chosen(sorted(volume.id for each in left for volume in each.reservation.volumes), pick)


def return_to_source(world: World, pick: int) -> None:
    if volume := _left(world, CauseCode.MOVED, pick):
        world.order(od.CommandVerb.VOLUMES_RESTORE, volume, force=pick % 2 == 1)


def restore_half_copy(world: World, pick: int) -> None:
    """This must be refused."""
    if volume := _left(world, CauseCode.HALF_COPY, pick):
        world.order(od.CommandVerb.VOLUMES_RESTORE, volume, force=True)


def destroy_source(world: World, pick: int) -> None:
    if volume := _left(world, CauseCode.MOVED, pick):
        world.order(od.CommandVerb.VOLUMES_DESTROY, volume)


def back_up(world: World, pick: int) -> None:
    plan = backup_task(chosen(world.pod_names(), pick).rpartition("-")[0])
    if plan in world.own_plans():
        world.moves.backups_ordered.setdefault(plan, world.clock.now)
        world.order(od.CommandVerb.PLAN_START, plan)


def no_rsync(world: World, pick: int) -> None:
    chosen(world.agents, pick).lacks_rsync = True


def foreign_files(world: World, pick: int) -> None:
    world.moves.network.foreign_files = True


def old_records(world: World, pick: int) -> None:
    """The operator copies the records now, and restores the copy at the end of the run.

    By then the machine that the instance has left may be off, and the instance may have ended.
    """
    world.moves.old_records = dict(world.records.raw)
    sources = {move.source_host for move in world.judge.moves.values()}

    def before() -> None:
        if pick % 2:
            for agent in world.agents:
                if agent.hostname in sources and not agent.executors:
                    agent.power_off()
            world.clock.run_until(world.clock.now + PING_TIMEOUT + 5.0)
        for agent in world.agents if pick % 3 == 0 else ():
            for executor in list(agent.executors.values()):
                agent.end_executor(executor)

    world.moves.before_old_records = before


def _defect(defect: Defect) -> Callable[[World, int], None]:
    def fault(world: World, pick: int) -> None:
        world.moves.network.defects += [defect] * (6 if pick % 10 == 9 else 1)

    return fault


MOVE_ORDERS = {
    action.__name__: action
    for action in (pod_move, pod_move_limited, pod_move_to, pod_move_in_place, empty_host)
}
OF_COPIES = {"no_rsync": no_rsync, "foreign_files": foreign_files} | {
    defect.value: _defect(defect) for defect in Defect
}
OTHER_ORDERS = {
    action.__name__: action
    for action in (
        pod_move_cancel,
        end_emptying,
        stop_and_move,
        return_to_source,
        restore_half_copy,
        destroy_source,
    )
}
OF_MOVES = MOVE_ORDERS | OF_COPIES | OTHER_ORDERS | {"old_records": old_records, "back_up": back_up}

HARMLESS = {*MOVE_ORDERS, *OF_COPIES, "pod_move_cancel", "destroy_source", "old_records"}
"""These are no reason for a longer pause."""

OF_HOSTS = {*OF_ANY_HOST, "no_rsync"}
"""These choose a machine by their `pick`, and most others an instance."""

SELDOM = (
    *("uninstall", "forget_tasks", "neighbour", "update_badly", "records_lost", "resize", "resize"),
    *("wears_out", "warns", "restore_backup", "recover", "restore", "update", "plan_start"),
)


def plan(seed: int) -> list[Fault]:
    """Return some moves, and faults among them. One seed of five has only faults of copies."""
    chance = random.Random(f"moves {seed}")
    until = FIRST_ORDER + chance.choice((20.0, 50.0, 90.0))

    def at_any_time(kind: str) -> Fault:
        return Fault(round(chance.uniform(FIRST_ORDER, until), 2), kind, chance.randrange(10_000))

    orders = chance.choices(list(MOVE_ORDERS), (3, 4, 2, 1, 2), k=chance.choice((1, 2, 4)))
    faults = [
        Fault(FIRST_ORDER, orders[0], chance.randrange(10_000)),
        *map(at_any_time, orders[1:]),
    ]
    for kind in chance.choices(list(OF_COPIES), k=chance.choice((0, 0, 1, 2))):
        faults.append(Fault(FIRST_ORDER - 1, kind, chance.randrange(10_000)))
    kinds = chance.choices(list(OTHER_ORDERS), k=chance.choice((0, 1, 3)))
    if seed % 5:
        on = switched_on(seed)
        kinds += chance.choices(list(on), list(on.values()), k=chance.choice((1, 3, 6, 10)))
        kinds += chance.choices(SELDOM, k=chance.choice((0, 0, 1, 2)))
        kinds += chance.choices(("kill", "crash"), k=chance.choice((0, 0, 1)))
    if name_of(seed) == BACKED_UP:
        kinds += chance.choices(("back_up", "restore_backup"), (3, 1), k=chance.choice((1, 3)))
    for kind in kinds:
        fault = at_any_time(kind)
        if chance.random() < 0.6:
            side = "/target" if kind in OF_HOSTS and chance.random() < 0.5 else ""
            at = chance.choice((FIRST_ORDER - 1, fault.at))
            fault = Fault(at, f"{chance.choice(list(Moment))}/{kind}{side}", fault.pick)
        faults.append(fault)
    if chance.random() < 0.08:
        kind = f"{chance.choice(list(Moment))}/old_records"
        faults.append(Fault(FIRST_ORDER - 1, kind, chance.randrange(10_000)))
    return sorted(faults, key=lambda fault: fault.at)
