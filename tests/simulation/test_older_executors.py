"""Instances keep the executors of an earlier release through faults, until they need more."""

import pytest

from holdfast.core.plans import actions
from holdfast.core.plans.older_executor import NOTHING_MISSING
from tests.older_executors import executors_of
from tests.sampling import sample
from tests.simulation import faults
from tests.simulation.faults import Fault, plan
from tests.simulation.run import report, run

UPGRADE = 60.0
UPDATES = [Fault(90.0, "update", 0), Fault(150.0, "update", 1)]


def run_upgraded(monkeypatch, version, seed, schedule, service):
    """Run a service whose first executors are of that release; then the scheduler is upgraded."""
    upgraded = []

    def upgrade(world, pick):
        upgraded.append(True)
        world.newest.die()

    monkeypatch.setitem(faults.KINDS, "upgrade", upgrade)
    with executors_of(version, lambda: not upgraded):
        return run(seed, [Fault(UPGRADE, "upgrade", 0), *schedule], service=service)


@pytest.mark.parametrize("version", sample(["0.1.0", "0.2.0"]))
def test_updates_give_no_executor_what_it_would_skip(monkeypatch, version):
    outcome = run_upgraded(monkeypatch, version, 0, UPDATES, "steps")
    assert not outcome.violations, report(outcome, 40)
    assert any("needs a later executor" in line for line in outcome.trace) == (version == "0.1.0")


@pytest.mark.slow
@pytest.mark.parametrize(
    "seed", [0, 1, *(pytest.param(n, marks=pytest.mark.long) for n in range(2, 8))]
)
def test_with_the_faults_of_a_seed(monkeypatch, seed):
    later = [Fault(fault.at + UPGRADE, fault.kind, fault.pick) for fault in plan(seed)]
    schedule = sorted([*UPDATES, *later], key=lambda fault: fault.at)
    outcome = run_upgraded(monkeypatch, "0.1.0", seed, schedule, ("steps", "sidecar")[seed % 2])
    assert not outcome.violations, report(outcome, 40)


def test_to_join_it_anyway_is_found(monkeypatch):
    monkeypatch.setattr(actions, "missing_executor_features", lambda *_: NOTHING_MISSING)
    (found, *_) = run_upgraded(monkeypatch, "0.1.0", 0, UPDATES, "steps").violations
    assert found.startswith("SKIPPED")
