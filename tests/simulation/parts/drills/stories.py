"""Plays chosen faults. A drill waits until the service is deployed, at about 70 s."""

from tests.simulation.run import briefly


def story(faults, name="three", patience=15.0, seed=1):
    return briefly(seed, faults, patience, f"drills of {name}")
