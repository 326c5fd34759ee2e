"""Plays chosen faults. db-0 is deployed on host-1 before 30 s."""

from tests.simulation.faults import parsed
from tests.simulation.run import run

POWER_LOST = "40:on/power_lost:900"
"""Mesos calls host-1 unreachable at 115 s, so a policy is due at 145 s."""


def story(faults, service="single", patience=120.0):
    return run(1, parsed(faults), patience, f"replicated {service}")
