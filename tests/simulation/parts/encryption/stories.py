"""Plays chosen faults. A service is named as in `pair by secret`."""

from tests.simulation.faults import parsed
from tests.simulation.run import run

MOVE = "35:pod_move_in_place:0"
SHRED = f"{MOVE},90:shred:0"
LOCKED_AND_LOST = "30:other_secret:0,70:removed:5"


def story(faults, service="single", patience=90.0):
    return run(1, parsed(faults), patience, f"encryption of {service}")
