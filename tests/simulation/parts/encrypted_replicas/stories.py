"""Plays chosen faults. A service is named as in `converted pair by secret`."""

from tests.simulation.faults import parsed
from tests.simulation.run import run


def story(faults, service="single", patience=90.0):
    return run(1, parsed(faults), patience, f"encrypted-replicas of {service}")
