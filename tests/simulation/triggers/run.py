"""Runs one seed: `python -m tests.simulation.run --service triggers`."""

import random

from holdfast.core import events as ev
from tests.simulation.faults import KINDS, Fault, plan
from tests.simulation.run import TRIGGERS, Outcome, play
from tests.simulation.triggers.services import PLANS
from tests.simulation.triggers.world import TriggerWorld
from tests.simulation.world import quiet

SEED = 1


def secret_changes(world, pick):
    """One of three values, so that former ones come back, and files are written unchanged."""
    world.write_secret(f"password number {pick % 3}".encode())


def hangs(world, pick):
    for agent in world.agents:
        agent.hangs = 1 + pick % 2


def start_by_hand(world, pick):
    world.order(ev.Verb.PLAN_START, PLANS[pick % len(PLANS)])


def pause_triggers(world, pick):
    world.order(ev.Verb.PLAN_INTERRUPT, PLANS[pick % len(PLANS)])


def skip_steps(world, pick):
    world.order(ev.Verb.PLAN_FORCE_COMPLETE, PLANS[pick % len(PLANS)])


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


def _do(world, fault):
    world.log(f"fault {fault}")
    (OWN | KINDS)[fault.kind](world, fault.pick)


def run_triggers(seed, faults, wait):
    chosen = tuple(faults_of(seed) if faults is None else faults)
    with quiet():
        world = TriggerWorld(seed)
        play(world, chosen, wait, _do)
    violations = tuple(world.judge.violations)
    trace = tuple(world.trace) if violations or faults is not None else ()
    return Outcome(seed, TRIGGERS, chosen, world.clock.steps, violations, trace, world.clock.now)


def story(faults):
    """Run the faults, which are written as for `--faults`."""
    return run_triggers(SEED, [Fault.parse(each) for each in faults.split(",") if each], 30.0)
