"""Plays chosen faults. The service with backups has one instance."""

from tests.simulation.run import briefly

BACKUPS, CLONE, IMAGES = "backups", "clone", "images"


def story(faults, policy, name):
    return briefly(44 if name == BACKUPS else 1, faults, 60.0, f"guardrails {policy} {name}")


def sound(*arguments):
    world = story(*arguments)
    assert not world.judge.violations, "\n".join((*world.judge.violations, *world.trace[-60:]))
    return world
