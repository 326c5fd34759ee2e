"""What goes wrong in a run: a list of timed faults and orders, made from the seed.

Every fault is an entry of the list, so that a failing run can be shrunk by leaving some out. `pick`
chooses among the victims there are when the time comes.

A fault named `MOMENT/KIND` waits until a part reaches that moment, and then hits the instance or
the machine concerned. `MOMENT/KIND/target` hits the target of a move. `on/KIND` hits the machine of
an instance at once.
"""

import random
from collections.abc import Callable, Sequence
from dataclasses import dataclass

from tests.simulation.condition_judge import REQUESTS
from tests.simulation.machine_faults import MACHINES
from tests.simulation.operator_orders import ORDERS
from tests.simulation.scheduler_faults import SCHEDULER
from tests.simulation.victims import chosen
from tests.simulation.world import Reached, World

Switch = Callable[[World, int], None]

KINDS: dict[str, Switch] = SCHEDULER | MACHINES | ORDERS

LASTING: dict[str, Switch] = {"data_damaged": World.damage_data}
"""Only the set `repairs` has these."""
"""All switches. A seed turns each of them on or off."""

OF_HOSTS = {*MACHINES, "host_closed", "drain", "schedule", "hog"}
"""These choose a machine by their `pick`, and most others an instance."""

ON = "on"

GIVEN_UP = 0.3
OF_DATA = ("recover", "restore")
"""The share of seeds in which operators mend what is broken at one word, and want volumes back."""

UNINSTALLED = 0.08
FORGOTTEN = 0.08
SHARED = 0.08
CRASHING = 0.15
LOST = 0.08
RESIZED = 0.2
WORN = 0.1
"""The share of runs that end with the service uninstalled, in which an agent forgets tasks, in
which another framework has the same name and role, in which an update is to a version that crashes,
in which the records are lost for a time, in which operators change the size of volumes, and in
which a task crashes until it is updated."""

WARNING = 0.3
"""The share of runs in which checks warn."""


@dataclass(frozen=True, slots=True)
class Fault:
    at: float
    kind: str
    pick: int

    def __str__(self) -> str:
        return f"{self.at:.2f}:{self.kind}:{self.pick}"

    @property
    def what(self) -> str:
        """Its kind, without the moment and the side."""
        return self.kind.split("/")[:2][-1]

    @staticmethod
    def parse(text: str) -> Fault:
        at, kind, pick = text.split(":")
        return Fault(float(at), kind, int(pick))


def switched_on(seed: int) -> dict[str, float]:
    """The kinds that happen under a seed, and how likely each is beside the others.

    How many are on is chance, too: a few that come often find what all together hide.
    """
    chance = random.Random(f"switches {seed}")
    share = chance.choice((0.05, 0.15, 0.4, 0.8))
    seldom = {"uninstall", "forget_tasks", "neighbour", "update_badly", "records_lost"}
    seldom |= {"resize", "wears_out", "warns", "restore_backup", *OF_DATA}
    usual = sorted(KINDS.keys() - seldom)
    on = [kind for kind in usual if chance.random() < share] or chance.sample(usual, 2)
    return {kind: chance.uniform(0.05, 1.0) for kind in on}


def plan(seed: int) -> list[Fault]:
    """The faults of a seed, more or less dense."""
    on = switched_on(seed)
    chance = random.Random(f"faults {seed}")
    until = chance.choice((10.0, 60.0, 300.0, 900.0))
    number = chance.choice((3, 10, 25, 50))
    times = [chance.uniform(0.5, until) for _ in range(number)]
    if chance.random() < 0.4:  # misfortunes seldom come singly
        bursts = [chance.uniform(0.5, until) for _ in range(max(1, number // 5))]
        times = [chance.choice(bursts) + chance.uniform(0.0, 4.0) for _ in range(number)]
    kinds = chance.choices(list(on), list(on.values()), k=number)
    faults = [
        Fault(round(time, 2), kind, chance.randrange(10_000))
        for time, kind in zip(times, kinds, strict=True)
    ]
    if chance.random() < UNINSTALLED:  # the later faults meet it
        at = round(chance.uniform(until / 3, until), 2)
        faults.append(Fault(at, "uninstall", chance.randrange(10_000)))
    forgotten = random.Random(f"forgotten {seed}")
    if forgotten.random() < FORGOTTEN:
        at = round(forgotten.uniform(0.5, until), 2)
        faults.append(Fault(at, "forget_tasks", forgotten.randrange(10_000)))
    shared = random.Random(f"shared {seed}")
    if shared.random() < SHARED:
        at = round(shared.uniform(0.5, until / 2), 2)
        faults.append(Fault(at, "neighbour", shared.randrange(10_000)))
        faults.append(Fault(round(until * 0.9, 2), "destroy", shared.randrange(10_000)))
    of_data = random.Random(f"of data {seed}")
    if of_data.random() < GIVEN_UP:
        faults += [
            Fault(
                round(of_data.uniform(0.5, until), 2),
                of_data.choice(OF_DATA),
                of_data.randrange(10_000),
            )
            for _ in range(of_data.choice((2, 5, 10)))
        ]
    crashing = random.Random(f"crashing {seed}")
    if crashing.random() < CRASHING:
        at = round(crashing.uniform(0.5, until), 2)
        faults.append(Fault(at, "update_badly", crashing.randrange(10_000)))
    lost = random.Random(f"lost {seed}")
    if lost.random() < LOST:
        at = round(lost.uniform(0.5, until), 2)
        faults.append(Fault(at, "records_lost", lost.randrange(10_000)))
    resized = random.Random(f"resized {seed}")
    if resized.random() < RESIZED:
        faults += [
            Fault(round(resized.uniform(0.5, until), 2), "resize", resized.randrange(10_000))
            for _ in range(resized.choice((1, 3, 8)))
        ]
    worn = random.Random(f"worn {seed}")
    if worn.random() < WORN:
        at = round(worn.uniform(0.5, until), 2)
        faults.append(Fault(at, "wears_out", worn.randrange(10_000)))
    warning = random.Random(f"warning {seed}")
    if warning.random() < WARNING:
        last = max(fault.at for fault in faults)
        faults += [
            Fault(round(warning.uniform(0.5, last), 2), "warns", warning.randrange(10_000))
            for _ in range(3)
        ]
    return sorted(faults, key=lambda fault: fault.at)


def with_restores(seed: int, faults: Sequence[Fault]) -> list[Fault]:
    """The faults of a seed, and orders to restore backups among them."""
    chance = random.Random(f"restores {seed}")
    until = faults[-1].at
    orders = [
        Fault(
            round(chance.uniform(min(60.0, until), until + 60.0), 2),
            "restore_backup",
            chance.randrange(10_000),
        )
        for _ in range(chance.choice((1, 2, 5)))
    ]
    return sorted((*faults, *orders), key=lambda fault: fault.at)


def parsed(faults: str) -> list[Fault]:
    """Read faults that are written as for `--faults`."""
    return sorted(map(Fault.parse, filter(None, faults.split(","))), key=lambda fault: fault.at)


def do(world: World, fault: Fault) -> None:
    """Let the fault happen, or have it wait for its moment."""
    world.log(f"fault {fault}")
    moment, _, rest = fault.kind.partition("/")
    kind, _, side = rest.partition("/")

    def soon(where: Reached) -> None:
        pick = _aimed(
            world, kind, fault.pick, where.instance, (side and where.target) or where.host
        )
        world.clock.after(where.delay(pick), lambda: late(pick))

    def late(pick: int) -> None:
        if not world.is_healed:
            world.log(f"fault {kind}:{pick}")
            _happen(world, kind, pick)

    if not kind:
        _happen(world, fault.kind, fault.pick)
    elif moment == ON:
        name = chosen(world.storage.names() if world.storage else world.pod_names(), fault.pick)
        _happen(
            world, kind, _aimed(world, kind, fault.pick, name, host_of(world, name) or "host-1")
        )
    else:
        assert any(moment in part.moments for part in world.parts), f"no part reaches {moment}"
        world.when(moment, soon)


def host_of(world: World, name: str) -> str:
    """Return the host that the records give the instance; "" if it has none."""
    pod = world.judge.plans.pods.get(name)
    return pod.reservation.hostname if pod and pod.reservation else ""


def _aimed(world: World, kind: str, pick: int, instance: str, host: str) -> int:
    """Return a number near `pick` with which the fault hits that instance, or that machine."""
    among, victim = world.pod_names(), instance
    if kind in OF_HOSTS or any(kind in part.of_hosts for part in world.parts):
        among, victim = [agent.hostname for agent in world.agents], host
    return pick + among.index(victim) - pick % len(among) if victim in among else pick


def _happen(world: World, kind: str, pick: int) -> None:
    if kind in ("neighbour", "twin") and world.uninstalling:
        return  # the scheduler may have made its last report
    for service in world.services:
        service.faultless &= kind in REQUESTS
    for part in world.parts:
        part.happens(kind, pick)
    own = next((part.faults[kind] for part in world.parts if kind in part.faults), None)
    (own or (of_a_service(ORDERS[kind]) if kind in ORDERS else (KINDS | LASTING)[kind]))(
        world, pick
    )


def of_a_service(order: Switch, may_get: Callable[[World], object] = bool) -> Switch:
    """Return a switch that gives the order to one of the services that run in the framework."""

    def switch(world: World, pick: int) -> None:
        hosted = [each for each in world.tenants if each.newest.alive and may_get(each)]
        if service := chosen([world, *hosted] if world.pod_names() else hosted, pick // 31):
            order(service, pick)

    return switch
