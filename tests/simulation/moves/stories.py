"""Runs fixed scenarios, in which the first instance moves at 25 s unless they say otherwise."""

from tests.simulation.faults import Fault
from tests.simulation.run import MOVES, Outcome, run

SEED = 1
MOVE = "25:pod_move:0"


def story(faults: str, service: str = "single", patience: float = 120.0) -> Outcome:
    """Run the faults, which are written as for `--faults`."""
    parsed = sorted(map(Fault.parse, faults.split(",")), key=lambda fault: fault.at)
    return run(SEED, parsed, patience, f"{MOVES} of {service}")
