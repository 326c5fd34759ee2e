"""All guarantees hold when offers are used in groups, as those of thousands of agents are."""

import pytest

from holdfast.core.offers import evaluator, held_offers, rounds
from tests.sampling import sample
from tests.simulation import faults
from tests.simulation.recheck import Sliced
from tests.simulation.run import report, run
from tests.simulation.scheduler import Scheduler
from tests.simulation.services import SERVICES

SEEDS = (0, *(pytest.param(seed, marks=pytest.mark.long) for seed in (1, 2)))


@pytest.fixture(autouse=True)
def _two_agents_are_many(monkeypatch):
    monkeypatch.setattr(held_offers, "GROUP_SIZE", 2)
    monkeypatch.setattr(held_offers, "MAX_RANKED_PER_STEP", 2)
    monkeypatch.setattr(rounds, "FEW_INSTANCES", 0)
    monkeypatch.setattr(evaluator, "MAX_WORK", 1)
    monkeypatch.setattr(Scheduler, "framework_type", Sliced)


@pytest.mark.parametrize("seed", SEEDS)
@pytest.mark.parametrize("service", sample(sorted(SERVICES), "parallel"))
def test_the_guarantees_hold(service, seed):
    outcome = run(seed, faults.plan(seed), service=service)
    assert not outcome.violations, report(outcome, 30)
    assert "a step that leaves work" in outcome.seen
