"""Backups are restored while everything else goes wrong, too."""

from collections.abc import Callable

import pytest

from holdfast.core.instances import pod_plans
from holdfast.core.plans.start_order import StartOrder
from holdfast.core.records.pods import Pod
from holdfast.service.model import ServiceSpec
from tests.simulation.run import report, run, shrink
from tests.simulation.services import BACKED_UP

SEEDS = range(12)


def test_nothing_serves_before_its_data_is_restored() -> None:
    for seed in SEEDS:
        outcome = run(seed, service=BACKED_UP)
        if outcome.violations:
            pytest.fail(report(shrink(outcome)))


def serves_before_the_data_is_there(patch: pytest.MonkeyPatch) -> None:
    right = pod_plans._restore_steps

    def steps(service: ServiceSpec, pod: Pod, backup: str) -> pod_plans.Steps:
        restore, *servers = right(service, pod, backup)
        return (*servers, restore)

    patch.setattr(pod_plans, "_restore_steps", steps)


def lets_the_others_begin_empty(patch: pytest.MonkeyPatch) -> None:
    patch.setattr(StartOrder, "awaits_data", lambda self, name, spec: self._predecessor(name))


@pytest.mark.parametrize("plant", [serves_before_the_data_is_there, lets_the_others_begin_empty])
def test_a_planted_bug_is_seen(
    plant: Callable[[pytest.MonkeyPatch], None], monkeypatch: pytest.MonkeyPatch
) -> None:
    plant(monkeypatch)
    found = (run(seed, service=BACKED_UP).violations for seed in SEEDS)
    assert any("RESTORE" in text for violations in found for text in violations)
