"""Plays chosen faults. The service has three instances."""

from tests.simulation.run import briefly

GROW, SHRINK, OTHER_FILE, OTHER_SERVER, OTHER_BOTH = (f"update:{pick}" for pick in range(5))


def broken_rules(faults):
    return {
        text.partition(":")[0] for text in briefly(1, faults, 30.0, "triggers").judge.violations
    }
