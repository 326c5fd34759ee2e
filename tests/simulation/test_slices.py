"""All guarantees hold when the core works in slices, as it does with thousands of instances."""

import pytest

from holdfast.core.core import Core
from tests.sampling import sample
from tests.simulation import faults
from tests.simulation.fixed_sets import MANY
from tests.simulation.run import briefly, report, run
from tests.simulation.services import SERVICES

SEEDS = (0, *(pytest.param(seed, marks=pytest.mark.long) for seed in (1, 2)))


@pytest.mark.parametrize("seed", SEEDS)
@pytest.mark.parametrize("service", sample([*sorted(SERVICES), MANY], "serial"))
@pytest.mark.slow
def test_the_guarantees_hold(service: str, seed: int) -> None:
    outcome = run(seed, faults.plan(seed), service=f"{service}+slices")
    assert not outcome.violations, report(outcome, 30)
    assert "a step that leaves work" in outcome.seen


def test_a_decision_on_half_of_the_picture_is_seen(monkeypatch: pytest.MonkeyPatch) -> None:
    right = Core._catch_up
    monkeypatch.setattr(Core, "_catch_up", lambda self, now: right(self, now) or True)
    (violation,) = run(0, faults.plan(0), service="serial+slices").violations
    assert "deployed differ" in violation


@pytest.mark.slow
def test_a_leader_that_waits_to_stop_last_leaves_a_turn_to_those_in_line() -> None:
    world = briefly(1, "60:new_version:0", 10.0, "leaders in parallel+slices")
    assert not world.judge.violations, world.trace[-20:]
