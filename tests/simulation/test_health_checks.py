"""An update to a version that passes its health check late waits at each instance."""

from dataclasses import replace

import pytest

from holdfast.core.conditions import checks
from holdfast.core.tasks.readiness import Readiness
from holdfast.service.model import HealthCheckSpec
from tests.simulation import faults, services
from tests.simulation.condition_judge import ConditionJudge
from tests.simulation.faults import Fault
from tests.simulation.run import report, run

pytestmark = pytest.mark.slow

LATE = HealthCheckSpec(
    "true", interval=5, grace_period=60, max_consecutive_failures=1, delay=50, timeout=5
)


def run_update(monkeypatch, restarts=False):
    (pod,) = services.checked().pods
    tasks = tuple(replace(task, health_check=LATE) for task in pod.tasks)
    service = replace(services.checked(), pods=(replace(pod, tasks=tasks),))
    monkeypatch.setitem(services.SERVICES, "checked", lambda: service)
    monkeypatch.setitem(faults.KINDS, "die", lambda world, pick: world.newest.die())
    monkeypatch.setattr(ConditionJudge, "closely_until", 200.0)
    schedule = [Fault(300.0, "update", 0), *([Fault(340.0, "die", 0)] if restarts else [])]
    return run(0, schedule, service="checked", is_brief=True)


@pytest.mark.parametrize("restarts", [False, True])
def test_an_update_waits_for_each_health_check(monkeypatch, restarts):
    outcome = run_update(monkeypatch, restarts)
    assert not outcome.violations, report(outcome, 40)


def goes_on_without_the_health_check(patch):
    patch.setattr(
        Readiness, "available_at", lambda self, status, pod, task: self.wait_ends_at(pod, task)
    )


def takes_silence_for_health(patch):
    patch.setattr(checks, "_never_passed_condition", lambda *arguments: None)


@pytest.mark.parametrize(
    ("plant", "rule"),
    [(goes_on_without_the_health_check, "I6"), (takes_silence_for_health, "HEALTHY")],
)
def test_planted_bug_is_found(monkeypatch, plant, rule):
    plant(monkeypatch)
    assert rule in [text.partition(":")[0] for text in run_update(monkeypatch).violations]
