"""Plays chosen faults. The service with backups has one instance."""

from tests.simulation.faults import parsed
from tests.simulation.run import run

BACKUPS, CLONE, IMAGES = "backups", "clone", "images"


def story(faults, policy, name):
    return run(44 if name == BACKUPS else 1, parsed(faults), service=f"guardrails {policy} {name}")
