"""Plays chosen faults. The first instance moves at 25 s, unless they say otherwise."""

from functools import cache

from tests.sampling import sample
from tests.simulation.faults import parsed
from tests.simulation.run import report, run

MOVE = "25:pod_move:0"


def story(faults, service="single", patience=120.0):
    return run(1, parsed(faults), patience, f"moves of {service}")


def one_in(number, cases):
    """Return the cases of a test, of which `./test` runs only so few."""
    return sample(cases, *list(cases)[::number])


def assert_ends_well(outcome, words):
    assert not outcome.violations, report(outcome, 80)
    assert any(words in line for line in outcome.trace), "\n".join(outcome.trace)


@cache
def _assert_is_sound(play, *arguments):
    outcome = play(*arguments)
    assert not outcome.violations, report(outcome)


def assert_is_found(patch, play, plant, rule, *arguments):
    """The story breaks no rule without the bug, and this one with it."""
    _assert_is_sound(play, *arguments)
    plant(patch)
    broken = play(*arguments)
    assert any(text.startswith(f"{rule}:") for text in broken.violations), report(broken)
