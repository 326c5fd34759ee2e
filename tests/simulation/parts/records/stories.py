"""Plays chosen faults. Both instances serve before 50 s, or before 70 s in a storage."""

from tests.simulation.faults import parsed
from tests.simulation.run import run


def story(faults, service="local"):
    return run(1, parsed(faults), service=f"records of {service}")
