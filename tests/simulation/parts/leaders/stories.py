"""Plays chosen faults. At 60 s the service is deployed, and its first instance leads."""

from tests.simulation.run import briefly


def story(faults, service="serial", patience=100.0):
    return briefly(1, faults, patience, f"leaders in {service}")
