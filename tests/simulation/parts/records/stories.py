"""Plays chosen faults. Both instances serve before 50 s."""

from tests.simulation.faults import parsed
from tests.simulation.run import run


def story(faults, service="local"):
    return run(1, parsed(faults), service=f"records of {service}")
