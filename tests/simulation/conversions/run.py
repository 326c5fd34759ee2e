"""Runs one seed of conversions: `python -m tests.simulation.run --service conversions`.

`--service 'conversions of pair'` names the service.
"""

from collections.abc import Sequence

from tests.simulation.conversions.faults import do, plan
from tests.simulation.conversions.services import SERVICES, name_of
from tests.simulation.conversions.world import ConversionWorld
from tests.simulation.faults import Fault
from tests.simulation.moves.condition_judge import MoveConditionJudge
from tests.simulation.moves.run import played
from tests.simulation.run import CONVERSIONS, Outcome, run
from tests.simulation.world import quiet

PATIENCE = (45.0, 45.0, 60.0, 130.0)
"""For how long what is broken stays so after the last fault."""


def run_conversions(
    seed: int, faults: Sequence[Fault] | None, patience: float | None, service: str
) -> Outcome:
    name = name_of(seed) if service == CONVERSIONS else service.rpartition(" of ")[2]
    chosen = tuple(plan(seed) if faults is None else faults)
    wait = PATIENCE[seed // 7 % 4] if patience is None else patience
    with quiet():
        world = ConversionWorld(seed, SERVICES[name]())
        counts = played(world, chosen, wait, do, MoveConditionJudge)
    violations = tuple(world.judge.violations)
    trace = tuple(world.trace) if violations or faults is not None else ()
    clock, seen = world.clock, frozenset(world.seen)
    return Outcome(seed, service, chosen, clock.steps, violations, trace, clock.now, seen, counts)


def story(faults: str, service: str = "single") -> Outcome:
    """Run the faults, which are written as for `--faults`. db-0 is on host-1 before 30 s."""
    parsed = sorted(map(Fault.parse, faults.split(",")), key=lambda fault: fault.at)
    return run(1, parsed, 90.0, f"{CONVERSIONS} of {service}")
