"""An instance fails its readiness check while it runs: no ready one is stopped meanwhile."""

import pytest

from holdfast.core.conditions.checks import of_checks
from holdfast.core.conditions.volumes import of_volumes
from holdfast.core.disruption.gate import Gate
from tests.simulation import faults
from tests.simulation.faults import Fault
from tests.simulation.run import report, run

pytestmark = pytest.mark.slow

SECONDS = 300.0


def run_lagging(monkeypatch, seed, pods, restarts=False):
    """These instances lag for a while, in which the service is updated. Return the outcome, and
    the conditions before and during that."""
    seen = []

    def look(world, pick):
        view = world.newest.view
        seen.append([f"{c.code} {c.subject}" for c in (*of_checks(view), *of_volumes(view))])

    def lag(world, lags):
        world.judge.plans.lagging.clear()
        for agent in world.agents:
            for task in agent.tasks.values():
                if task.pod in pods and task.alive and task.ready:
                    agent.lag(task, bool(lags))
                    world.judge.plans.lagging |= {task.id} if lags else set()

    kinds = {"look": look, "lag": lag, "die": lambda world, pick: world.newest.die()}
    for name, kind in kinds.items():
        monkeypatch.setitem(faults.KINDS, name, kind)
    schedule = [
        Fault(390.0, "look", 0),
        Fault(400.0, "lag", 1),
        Fault(410.0, "look", 0),
        *([Fault(421.0, "die", 0)] if restarts else []),
        Fault(435.0, "update", 0),
        Fault(400.0 + SECONDS, "lag", 0),
    ]
    return run(seed, schedule, service="checked", is_brief=True), seen


@pytest.mark.parametrize(
    ("pods", "restarts"),
    [(["slow-2"], False), (["slow-2"], True), (["slow-0", "slow-1", "slow-2"], False)],
)
def test_an_update_waits_only_as_long_as_it_must(monkeypatch, pods, restarts):
    outcome, (before, during) = run_lagging(monkeypatch, 0, pods, restarts)
    assert not outcome.violations, report(outcome, 40)
    assert (before, sorted(during)) == ([], [f"readiness-lost {name}" for name in pods])


def test_a_gate_that_takes_it_for_ready_is_found(monkeypatch):
    monkeypatch.setattr(Gate, "unready_instances", lambda self, now: frozenset())
    (found, *_) = run_lagging(monkeypatch, 0, ["slow-2"])[0].violations
    assert found.startswith("I6")
