"""What the core keeps of what it derived is what it would derive from nothing."""

import pytest

from tests.simulation import faults
from tests.simulation.run import report, run
from tests.simulation.services import SERVICES

SEEDS = (0, *(pytest.param(seed, marks=pytest.mark.slow) for seed in (1, 2)))


@pytest.mark.parametrize("seed", SEEDS)
@pytest.mark.parametrize("service", sorted(SERVICES))
def test_every_step_is_as_from_nothing(service: str, seed: int) -> None:
    outcome = run(seed, faults.plan(seed), service=f"{service}+uncached")
    assert not outcome.violations, report(outcome, 30)
