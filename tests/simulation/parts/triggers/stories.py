"""Plays chosen faults. The service has three instances."""

from tests.simulation.faults import parsed
from tests.simulation.run import run


def story(faults):
    return run(1, parsed(faults), 30.0, "triggers")
