"""Plays chosen faults. A service is named as in `converted pair by secret`."""

from tests.simulation.faults import parsed
from tests.simulation.run import run

COPY = "40:snapshot:0,55:restore_snapshot:1"
NEW_KEY = "40:new_key:0"


def story(faults, service="single", patience=90.0):
    return run(1, parsed(faults), patience, f"encrypted-replicas of {service}")
