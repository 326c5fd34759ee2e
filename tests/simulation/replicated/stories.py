"""Runs fixed scenarios. Their instance db-0 is deployed on host-1 before 30 s."""

from tests.simulation.faults import Fault
from tests.simulation.run import REPLICATED, Outcome, run

SEED = 1
POWER_LOST = "40:on/power_lost:900"
"""Mesos calls host-1 unreachable at 115 s, so a policy is due at 145 s."""


def story(faults: str, service: str = "single", patience: float = 120.0) -> Outcome:
    """Run the faults, which are written as for `--faults`."""
    parsed = sorted(map(Fault.parse, faults.split(",")), key=lambda fault: fault.at)
    return run(SEED, parsed, patience, f"{REPLICATED} {service}")
