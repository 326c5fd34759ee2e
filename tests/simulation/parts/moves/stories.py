"""Plays chosen faults. The first instance moves at 25 s, unless they say otherwise."""

from tests.simulation.faults import parsed
from tests.simulation.run import run

MOVE = "25:pod_move:0"


def story(faults, service="single", patience=120.0):
    return run(1, parsed(faults), patience, f"moves of {service}")
