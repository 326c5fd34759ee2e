"""Plays chosen faults. db-0 is deployed on host-1 before 30 s."""

from tests.simulation.faults import parsed
from tests.simulation.run import run

CONVERT = "35:convert:0"


def story(faults, service="single"):
    return run(1, parsed(faults), 90.0, f"conversions of {service}")
