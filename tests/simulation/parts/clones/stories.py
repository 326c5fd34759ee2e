"""Plays chosen faults. At 70 s the service is deployed."""

from tests.simulation.run import briefly

SERVICE = "mixed of clones"
SEED = 1


def story(faults, patience=60.0):
    return briefly(SEED, faults, patience, SERVICE)
