"""Plays chosen faults. The service with backups has one instance."""

from tests.simulation.run import briefly

ADOPTION, BACKUPS, CLONE, IMAGES = "adoption", "backups", "clone", "images"


def story(faults, policy, name):
    if name == ADOPTION:
        return briefly(1, f"5:policy_{policy}:0,{faults}", 60.0, "mixed of adoption guardrails")
    return briefly(44 if name == BACKUPS else 1, faults, 60.0, f"guardrails {policy} {name}")


def sound(*arguments):
    world = story(*arguments)
    assert not world.judge.violations, "\n".join((*world.judge.violations, *world.trace[-60:]))
    return world
