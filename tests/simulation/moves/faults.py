"""The orders and faults of a seed of moves.

A fault named `MOMENT/KIND` waits until a move reaches that moment, and then hits its instance or
its source. `MOMENT/KIND/target` hits its target.
"""

import random
from collections.abc import Callable, Mapping

from holdfast.core import events as ev
from holdfast.core.records.causes import CauseCode
from holdfast.service.model import backup_task
from tests.simulation.agent import PING_TIMEOUT
from tests.simulation.faults import KINDS, Fault, switched_on
from tests.simulation.machine_faults import MACHINES
from tests.simulation.moves.services import BACKED_UP, name_of
from tests.simulation.moves.transfer import Defect, Moment
from tests.simulation.moves.world import MoveWorld
from tests.simulation.victims import chosen, seconds_of

Kinds = Mapping[str, Callable[[MoveWorld, int], None]]

FIRST_ORDER = 25.0
"""Most services are deployed by then."""


def _host_of(world: MoveWorld, name: str) -> str:
    pod = world.judge.plans.pods.get(name)
    return pod.reservation.hostname if pod and pod.reservation else ""


def _limits(pick: int) -> dict[str, float | None]:
    return {
        "limit": (None, None, 10**6)[pick // 5 % 3],
        "max_pause": (None, 20.0, 45.0)[pick // 15 % 3],
    }


def pod_move(world: MoveWorld, pick: int) -> None:
    world.order(ev.Verb.POD_MOVE, chosen(world.pod_names(), pick))


def pod_move_limited(world: MoveWorld, pick: int) -> None:
    world.order(ev.Verb.POD_MOVE, chosen(world.pod_names(), pick), **_limits(pick))


def pod_move_to(world: MoveWorld, pick: int) -> None:
    """To any host: it may be its own, or one that the rules forbid."""
    to = chosen(world.agents, pick // 45).hostname
    world.order(
        ev.Verb.POD_MOVE, chosen(world.pod_names(), pick), to=to, force=True, **_limits(pick)
    )


def pod_move_in_place(world: MoveWorld, pick: int) -> None:
    name = chosen(world.pod_names(), pick)
    world.order(ev.Verb.POD_MOVE, name, to=_host_of(world, name), force=True)


def pod_move_cancel(world: MoveWorld, pick: int) -> None:
    world.order(ev.Verb.POD_MOVE_CANCEL, chosen(world.pod_names(), pick))


def empty_host(world: MoveWorld, pick: int) -> None:
    if host := _host_of(world, chosen(world.pod_names(), pick)):
        world.order(ev.Verb.MAINTENANCE_MOVE, host, **_limits(pick))


def end_emptying(world: MoveWorld, pick: int) -> None:
    if host := chosen(sorted(world.newest.view.evacuations), pick):
        world.order(ev.Verb.MAINTENANCE_END, host)


def stop_and_move(world: MoveWorld, pick: int) -> None:
    """The operator closes the host of an instance, and moves the instance once it has stopped."""
    name = chosen(world.pod_names(), pick)
    if host := _host_of(world, name):
        world.order(ev.Verb.MAINTENANCE_START, host)
        world.clock.after(10.0, lambda: world.is_healed or world.order(ev.Verb.POD_MOVE, name))


def _left(world: MoveWorld, code: CauseCode, pick: int) -> str | None:
    left = (each for each in world.newest.view.retired.values() if each.reason.code is code)
    return chosen(sorted(volume.id for each in left for volume in each.reservation.volumes), pick)


def return_to_source(world: MoveWorld, pick: int) -> None:
    if volume := _left(world, CauseCode.MOVED, pick):
        world.order(ev.Verb.VOLUMES_RESTORE, volume, force=pick % 2 == 1)


def restore_half_copy(world: MoveWorld, pick: int) -> None:
    """This must be refused."""
    if volume := _left(world, CauseCode.HALF_COPY, pick):
        world.order(ev.Verb.VOLUMES_RESTORE, volume, force=True)


def destroy_source(world: MoveWorld, pick: int) -> None:
    if volume := _left(world, CauseCode.MOVED, pick):
        world.order(ev.Verb.VOLUMES_DESTROY, volume)


def back_up(world: MoveWorld, pick: int) -> None:
    plan = backup_task(chosen(world.pod_names(), pick).rpartition("-")[0])
    if plan in world.own_plans():
        world.backups_ordered.setdefault(plan, world.clock.now)
        world.order(ev.Verb.PLAN_START, plan)


def no_rsync(world: MoveWorld, pick: int) -> None:
    chosen(world.agents, pick).lacks_rsync = True


def foreign_files(world: MoveWorld, pick: int) -> None:
    world.network.foreign_files = True


def old_records(world: MoveWorld, pick: int) -> None:
    """The operator copies the records now, and restores the copy at the end of the run.

    By then the machine that the instance has left may be off, and the instance may have ended.
    """
    world.old_records = dict(world.records.raw)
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

    world.before_old_records = before


def _defect(defect: Defect) -> Callable[[MoveWorld, int], None]:
    def fault(world: MoveWorld, pick: int) -> None:
        world.network.defects += [defect] * (6 if pick % 10 == 9 else 1)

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

OF_HOSTS = {*MACHINES, "host_closed", "drain", "schedule", "hog", "no_rsync"}
"""These choose a machine by their `pick`, and most others an instance."""

SELDOM = (
    *("uninstall", "forget_tasks", "neighbour", "update_badly", "records_lost", "resize", "resize"),
    *("wears_out", "warns", "restore_backup", "recover", "restore", "update", "plan_start"),
)


def do(world: MoveWorld, fault: Fault, own: Kinds = OF_MOVES, of_hosts=OF_HOSTS) -> None:
    world.log(f"fault {fault}")
    moment, _, rest = fault.kind.partition("/")
    if rest:
        world.when(Moment(moment), lambda name: _soon(world, name, rest, fault.pick, own, of_hosts))
    else:
        _happen(world, fault.kind, fault.pick, own)


def _soon(world: MoveWorld, name: str, what: str, pick: int, own: Kinds, of_hosts) -> None:
    kind, _, side = what.partition("/")
    move, names = world.judge.moves.get(name), world.pod_names()
    if move is not None and kind in of_hosts:
        hosts = [agent.hostname for agent in world.agents]
        host = move.target_host if side and move.target_host else move.source_host
        pick += hosts.index(host) - pick % len(hosts)
    elif name in names and kind.startswith(("pod_", "back_up", "empty_host", "stop_and_move")):
        pick += names.index(name) - pick % len(names)

    def happen() -> None:
        if not world.is_healed:
            world.log(f"fault {kind}:{pick}")
            _happen(world, kind, pick, own)

    world.clock.after(seconds_of(pick * 31, 0.0, 1.5) ** 2, happen)


def _happen(world: MoveWorld, kind: str, pick: int, own: Kinds) -> None:
    if kind == "neighbour" and world.uninstalling:
        return  # the scheduler may have made its last report
    if kind not in HARMLESS:
        world.pauses.disturbed = world.clock.now
        world.judge.hears_all = False
    (own.get(kind) or OF_MOVES.get(kind) or KINDS[kind])(world, pick)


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
