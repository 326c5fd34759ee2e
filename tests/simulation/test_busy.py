"""All invariants hold while the scheduler is behind, and while its steps overlap."""

import pytest

from holdfast.core import events as ev
from holdfast.core import operator_commands as od
from holdfast.core.recovery.policy import RecoveryPolicy
from holdfast.core.tasks import tracker
from holdfast.core.tasks.freshness import StatusFreshness
from holdfast.engine import sender
from holdfast.engine.loop import Engine
from tests.sampling import sample
from tests.simulation.busy import BusyScheduler
from tests.simulation.faults import Fault
from tests.simulation.run import run
from tests.simulation.world import World


@pytest.fixture(autouse=True)
def _busy(monkeypatch):
    monkeypatch.setattr(tracker, "MAX_LISTED_PER_STEP", 2)


def broken(seed):
    return {text.split(":")[0] for text in run(seed, service="basic+overlap").violations}


@pytest.mark.parametrize(
    "seed",
    [*sample(range(6), 1), *(pytest.param(n, marks=pytest.mark.long) for n in range(6, 300))],
)
def test_seeds(seed):
    outcome = run(seed, service="basic+overlap")
    assert not outcome.violations, "\n".join((*outcome.trace[-60:], *outcome.violations))
    assert outcome.seen >= {"a lag", "a backlog"}


def test_a_lagging_step_that_sends_before_it_stores_is_found(monkeypatch):
    hand_over = Engine._hand_over

    def sends_first(engine, step, threads):
        engine._send(step.effects)
        step.effects = []
        hand_over(engine, step, threads)

    monkeypatch.setattr(Engine, "_hand_over", sends_first)
    assert any("I9" in broken(seed) for seed in range(1, 30))


class Impatient(BusyScheduler):
    """While its first launch is queued, an operator restarts the instance. The launch is late."""

    has_ordered = False

    def _cycle(self):
        super()._cycle()
        if not self.has_ordered and self.ledger.pods and self.name.endswith("1"):
            self.has_ordered = True
            self.faults.calls += [("late", 0.1)] * 5
            self.order(
                od.RestartPod(min(self.ledger.pods), force=True, service=self.view.service.name)
            )


@pytest.mark.slow
def test_a_queued_kill_does_not_follow_a_launch_that_has_failed(monkeypatch):
    def seen():
        found = [
            text for seed in range(3) for text in run(seed, [], service="serial+overlap").violations
        ]
        return {text.split(":")[0] for text in found}

    monkeypatch.setattr(World, "scheduler_type", Impatient)
    assert not seen()
    monkeypatch.setattr(sender, "without_doubted_tasks", lambda call, doubted: call)
    assert "LAG" in seen()


class Flooded(BusyScheduler):
    """Events that concern nobody keep coming, faster than it reads them."""

    def _cycle(self):
        noise = ev.OfferRescinded("none")
        if 280 < self._clock.now < 330:
            self._inbox += [noise] * (2 - self._inbox.count(noise))
        super()._cycle()

    def _cycle_soon(self, low, high):
        super()._cycle_soon(low + 0.2, high + 0.2)


@pytest.mark.slow
def test_a_policy_replaces_nothing_while_events_wait(monkeypatch):
    def seen():
        outcome = run(
            3, [Fault(110.0, "cut_long", 911)], patience=400.0, service="replacing+overlap"
        )
        return {text.split(":")[0] for text in outcome.violations}

    monkeypatch.setattr(World, "scheduler_type", Flooded)
    assert not seen()
    act = RecoveryPolicy.carry_out_due
    monkeypatch.setattr(
        RecoveryPolicy, "carry_out_due", lambda self, since, *rest: act(self, 1.0, *rest)
    )
    assert "NEWS" in seen()


@pytest.mark.parametrize(
    ("fault", "what"),
    [(Fault(131.0, "pod_restart", 1), "a command"), (Fault(135.0, "schedule", 905), "an agent")],
)
def test_nothing_may_stop_before_the_master_has_told_of_the_others(monkeypatch, fault, what):
    faults = [Fault(100.0, "master_failover", 900), fault]

    def seen():
        outcome = run(3, faults, 30.0, service="serial+overlap")
        return " ".join(outcome.violations)

    assert ":" not in seen()
    monkeypatch.setattr(StatusFreshness, "awaits_master", False)
    assert f"NEWS: {what}" in seen()
