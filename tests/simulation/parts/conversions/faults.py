"""The orders and faults of a seed of conversions. They are written as for moves."""

import random

from holdfast.core import operator_commands as od
from holdfast.core.records.causes import CauseCode
from holdfast.core.records.moves import PHASES_BEFORE_SWITCH
from holdfast.service.volume_kinds import LOCAL
from tests.simulation.faults import Fault, host_of, switched_on
from tests.simulation.parts.moves import faults as of_moves
from tests.simulation.parts.moves.transfer import Defect, Moment
from tests.simulation.parts.replicated import faults as of_storage
from tests.simulation.parts.replicated.services import OTHER, STORAGE
from tests.simulation.victims import chosen
from tests.simulation.world import World

FIRST_ORDER = 35.0
"""Most services are deployed by then."""


def other_storage(world: World, pick: int) -> None:
    """The operator changes svc.yml."""
    others = (LOCAL, LOCAL, OTHER) if world.conversions.wanted == STORAGE else (STORAGE,)
    world.conversions.ask_for(chosen(others, pick // 2))


def pod_convert(world: World, pick: int) -> None:
    name = chosen(world.pod_names(), pick)
    to = host_of(world, name) if pick % 7 == 6 else ""
    world.order(
        od.CommandVerb.POD_MOVE,
        name,
        storage=world.conversions.wanted,
        to=to,
        **of_moves._limits(pick),
    )


def convert(world: World, pick: int) -> None:
    """Mostly the operator lets a move end before svc.yml changes again."""
    moves = world.judge.moves.values()
    if pick % 4 == 3 or not any(move.phase in PHASES_BEFORE_SWITCH for move in moves):
        other_storage(world, pick)
    world.clock.after(3.0, lambda: world.is_healed or pod_convert(world, pick))


def stop_and_convert(world: World, pick: int) -> None:
    if host := host_of(world, chosen(world.pod_names(), pick)):
        world.order(od.CommandVerb.MAINTENANCE_START, host)
        world.clock.after(10.0, lambda: world.is_healed or convert(world, pick))


def _of_image(verb: od.CommandVerb, code: CauseCode) -> of_storage.Switch:
    def fault(world: World, pick: int) -> None:
        volumes = world.newest.view.replicas.volumes.values()
        ids = sorted(v.id for v in volumes if v.left is not None and v.left.reason.code is code)
        if id_ := chosen(ids, pick):
            more = {"force": pick % 2 == 1} if verb is od.CommandVerb.VOLUMES_RESTORE else {}
            world.order(verb, id_, **more)

    return fault


ORDERS = of_storage._named(other_storage, pod_convert, convert, stop_and_convert) | {
    "return_to_image": _of_image(od.CommandVerb.VOLUMES_RESTORE, CauseCode.MOVED),
    "destroy_image": _of_image(od.CommandVerb.VOLUMES_DESTROY, CauseCode.MOVED),
    "restore_half_image": _of_image(od.CommandVerb.VOLUMES_RESTORE, CauseCode.HALF_COPY),
    "destroy_half_image": _of_image(od.CommandVerb.VOLUMES_DESTROY, CauseCode.HALF_COPY),
}
OF_AGENTS = ("power_lost", "frozen", "cut_from_storage", "no_driver", "attach_stalls")
OF_STORAGE = (
    *("storage_away", "storage_hangs", "storage_full", "former_request", "request_stalls"),
    *("error_after_request", "storage_answer_lost", "pod_failover_forced", "pod_replace_named"),
)
OF_HOSTS = {*of_moves.OF_HOSTS, *OF_AGENTS}


def plan(seed: int) -> list[Fault]:
    """Return some conversions, and faults among them. One seed of five has only orders."""
    chance = random.Random(f"conversions {seed}")
    until = FIRST_ORDER + chance.choice((30.0, 90.0, 200.0))

    def at_any_time(kind: str) -> Fault:
        return Fault(round(chance.uniform(FIRST_ORDER, until), 2), kind, chance.randrange(10_000))

    def some(kinds: object, *numbers: int) -> list[str]:
        return chance.choices(list(kinds), k=chance.choice(numbers))

    again = ("convert", "convert", "pod_convert")
    faults = [Fault(FIRST_ORDER, "convert", chance.randrange(10_000))]
    faults += map(at_any_time, some(again, 0, 2, 4))
    faults += [Fault(1.0, kind.value, chance.randrange(9)) for kind in some(Defect, 0, 0, 0, 1)]
    kinds = some((*ORDERS, *of_moves.MOVE_ORDERS, *of_moves.OTHER_ORDERS), 0, 1, 4)
    if seed % 5:
        on = switched_on(seed)
        kinds += chance.choices(list(on), list(on.values()), k=chance.choice((0, 1, 3, 6)))
        kinds += some((*OF_AGENTS, *OF_STORAGE), 0, 1, 3) + some(("kill", "crash"), 0, 0, 1)
        kinds += some(("uninstall", "records_lost", "update", "update", "recover"), 0, 0, 1)
    for kind in kinds:
        fault = at_any_time(kind)
        if chance.random() < 0.6:
            side = "/target" if kind in OF_HOSTS and chance.random() < 0.5 else ""
            at = chance.choice((FIRST_ORDER - 1, fault.at))
            fault = Fault(at, f"{chance.choice(list(Moment))}/{kind}{side}", fault.pick)
        faults.append(fault)
    if chance.random() < 0.3:
        kind = chance.choice((*(f"{moment}/" for moment in Moment), "")) + "old_records"
        faults.append(Fault(FIRST_ORDER + 2, kind, chance.randrange(10_000)))
    return sorted(faults, key=lambda fault: fault.at)
