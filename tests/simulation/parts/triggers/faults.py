"""What operators do to plans that start by themselves, and what goes wrong with them."""

import random

from holdfast.core import operator_commands as od
from tests.simulation.faults import Fault, plan
from tests.simulation.parts.triggers.services import PLANS


def secret_changes(world, pick):
    """One of three values, so that former ones come back, and files are written unchanged."""
    world.triggers.write_secret(f"password number {pick % 3}".encode())


def hangs(world, pick):
    for agent in world.agents:
        agent.hangs = 1 + pick % 2


def start_by_hand(world, pick):
    """Unlike `plan_start`, it gives no parameter, so the run counts for the triggers."""
    world.order(od.CommandVerb.PLAN_START, PLANS[pick % len(PLANS)])


def pause_triggers(world, pick):
    world.order(od.CommandVerb.PLAN_INTERRUPT, PLANS[pick % len(PLANS)])


def skip_steps(world, pick):
    world.order(od.CommandVerb.PLAN_FORCE_COMPLETE, PLANS[pick % len(PLANS)])


OWN = {
    each.__name__: each
    for each in (secret_changes, hangs, start_by_hand, pause_triggers, skip_steps)
}
OFTEN = (*OWN, "secret_changes", *3 * ("update",), "crash", "plan_stop", "plan_continue")
LEFT_OUT = ("update_badly", "wears_out", "resize")
"""These need definitions that `services.updated` does not make."""


def faults_of(seed):
    """Return the faults of any service, and as many again that concern these plans."""
    chance = random.Random(f"triggers {seed}")
    until = chance.choice((120.0, 400.0, 900.0))
    own = [
        Fault(round(chance.uniform(20.0, until), 2), chance.choice(OFTEN), chance.randrange(10_000))
        for _ in range(chance.choice((4, 10, 20)))
    ]
    usual = (each for each in plan(seed) if each.kind not in LEFT_OUT)
    return sorted((*own, *usual), key=lambda fault: fault.at)
