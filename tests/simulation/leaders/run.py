"""Runs one seed with a leader: `python -m tests.simulation.run --service leaders`.

`--service 'leaders in canary'` names the service, with nothing added to it.
"""

from tests.simulation.faults import Fault
from tests.simulation.leaders.faults import do, plan
from tests.simulation.leaders.services import SERVICES
from tests.simulation.leaders.world import LeaderWorld
from tests.simulation.run import LEADERS, Outcome, play
from tests.simulation.services import with_check
from tests.simulation.world import quiet


def spec_of(seed, service):
    if service != LEADERS:
        return SERVICES[service.removeprefix(f"{LEADERS} in ")]()
    spec = list(SERVICES.values())[seed // 2 % len(SERVICES)]()
    return with_check(spec) if seed % 3 == 1 else spec


def played(seed, faults, patience, service):
    """Return the world after these faults."""
    with quiet():
        world = LeaderWorld(seed, spec_of(seed, service))
        play(world, faults, patience, do)
    return world


def run_leaders(seed, faults, patience, service):
    chosen = tuple(plan(seed) if faults is None else faults)
    world = played(seed, chosen, 90.0 if patience is None else patience, service)
    violations, clock = tuple(world.judge.violations), world.clock
    trace = tuple(world.trace) if violations or faults is not None else ()
    return Outcome(seed, service, chosen, clock.steps, violations, trace, clock.now)


class Story(LeaderWorld):
    """Ends when the service is whole again: the seeds also judge the long silence after that."""

    def _judge_the_end(self):
        self.judge.all_have_ended()


def story(faults, service="serial", patience=100.0):
    """Return the world after the faults, which are written as for `--faults`. At 60 s the service
    is deployed, and its first instance leads."""
    parsed = sorted(map(Fault.parse, faults.split(",")), key=lambda fault: fault.at)
    with quiet():
        world = Story(1, SERVICES[service]())
        play(world, parsed, patience, do)
    return world
