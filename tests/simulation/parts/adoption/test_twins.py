"""The old scheduler starts a second copy of an adopted instance."""

import pytest

from tests.simulation.parts.adoption.stories import ADOPT, story

both = pytest.mark.parametrize("service", ["marathon", "commons"])


def position(outcome, text):
    assert not outcome.violations
    return next(number for number, line in enumerate(outcome.trace) if text in line)


@both
def test_finish_is_refused_until_the_twin_has_ended(service):
    outcome = story(f"{ADOPT},120:old_replaces:0,160:finish:0", service)
    refused = position(outcome, "reply 409")
    assert "has a second db-0" in outcome.trace[refused]
    before_the_end = outcome.trace[refused : position(outcome, "the adoption is finished")]
    assert any("twin-db-0." in line and line.endswith("ends") for line in before_the_end)


@both
def test_a_finish_that_was_ordered_before_the_twin_was_found_waits(service):
    outcome = story(f"{ADOPT},120:old_replaces:0,120.01:finish:0", service)
    accepted = position(outcome, "reply 200: the instances stay with Holdfast")
    assert accepted < position(outcome, "has a second db-0")
    assert position(outcome, "-- all faults end --") < position(outcome, "the adoption is finished")
