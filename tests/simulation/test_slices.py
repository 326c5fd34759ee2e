"""All guarantees hold when the core works in slices, as it does with thousands of instances."""

import pytest

from holdfast.core import core
from holdfast.core.core import Core
from holdfast.core.framework import inboxes
from holdfast.core.plans import waiters
from holdfast.core.plans.work_queue import WorkQueue
from holdfast.core.recovery import assessment, policy
from holdfast.core.tasks import reconciler, tracker
from tests.simulation import faults
from tests.simulation.recheck import Sliced
from tests.simulation.run import MANY, report, run
from tests.simulation.scheduler import Scheduler
from tests.simulation.services import SERVICES

SEEDS = (0, *(pytest.param(seed, marks=pytest.mark.slow) for seed in (1, 2)))


@pytest.fixture(autouse=True)
def _one_at_a_time(monkeypatch: pytest.MonkeyPatch) -> None:
    """A step looks at one instance of one service. One failure or two services count as many."""

    def begin_step(self: WorkQueue, events: int) -> None:
        self._may_take, self._may_decide, self.work = 1, 1, events

    monkeypatch.setattr(WorkQueue, "begin_step", begin_step)
    monkeypatch.setattr(core, "SLICE", 1)
    monkeypatch.setattr(reconciler, "MOST_QUESTIONS", 1)
    monkeypatch.setattr(waiters, "FEW", 1)
    monkeypatch.setattr(tracker, "SLICE", 1)
    monkeypatch.setattr(assessment, "FEW", 0)
    monkeypatch.setattr(inboxes, "FEW", 1)
    monkeypatch.setattr(inboxes, "MOST_WORK", 1)
    monkeypatch.setattr(policy, "MOST_REPLACED", 1)
    monkeypatch.setattr(Scheduler, "framework_type", Sliced)
    monkeypatch.setattr(Sliced, "slices", 0)


@pytest.mark.parametrize("seed", SEEDS)
@pytest.mark.parametrize("service", [*sorted(SERVICES), MANY])
def test_the_guarantees_hold(service: str, seed: int) -> None:
    outcome = run(seed, faults.plan(seed), service=service)
    assert not outcome.violations, report(outcome, 30)
    assert Sliced.slices


def test_a_decision_on_half_of_the_picture_is_seen(monkeypatch: pytest.MonkeyPatch) -> None:
    right = Core._catch_up
    monkeypatch.setattr(Core, "_catch_up", lambda self, now: right(self, now) or True)
    (violation,) = run(0, faults.plan(0), service="serial").violations
    assert "deployed differ" in violation
