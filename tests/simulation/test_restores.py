"""Backups are restored while everything else goes wrong, too."""

from collections.abc import Callable

import pytest

from holdfast.core.instances import pod_plans
from holdfast.core.offers import evaluator
from holdfast.core.plans.start_order import StartOrder
from holdfast.core.records.encode import pod_from_json
from holdfast.core.records.half_restored import is_half_restored
from holdfast.core.records.pods import Pod
from holdfast.rebuild import service as rebuilt_service
from holdfast.service.model import ServiceSpec
from holdfast.state.store import Writes
from tests.simulation.run import briefly, report, run
from tests.simulation.services import BACKED_UP
from tests.simulation.world import World

SEEDS = [0, 1, *(pytest.param(seed, marks=pytest.mark.long) for seed in range(2, 12))]


@pytest.fixture(autouse=True)
def rebuilds_during_restores(monkeypatch: pytest.MonkeyPatch) -> None:
    """`--rebuild` is judged shortly after each record of an instance that is being restored."""
    right = World._stored

    def stored(world: World, writes: Writes) -> None:
        right(world, writes)
        pods = (pod_from_json(data) for path, data in writes if data and path.startswith("pods/"))
        if any(pod.has_live_tasks and is_half_restored(pod) for pod in pods):
            world.clock.after(0.2, world.try_rebuild)

    monkeypatch.setattr(World, "_stored", stored)


def violations_of_the_story() -> list[str]:
    """Each of the three pod types is restored."""
    faults = "40:restore_backup:0,70:restore_backup:1,100:restore_backup:2"
    return briefly(0, faults, 30.0, BACKED_UP).judge.violations


def test_nothing_serves_before_its_data_is_restored() -> None:
    assert violations_of_the_story() == []


@pytest.mark.slow
@pytest.mark.parametrize("seed", SEEDS)
def test_seeds(seed: int) -> None:
    outcome = run(seed, service=BACKED_UP)
    assert not outcome.violations, report(outcome)


def serves_before_the_data_is_there(patch: pytest.MonkeyPatch) -> None:
    right = pod_plans._restore_steps

    def steps(service: ServiceSpec, pod: Pod, backup: str) -> pod_plans.Steps:
        restore, *servers = right(service, pod, backup)
        return (*servers, restore)

    patch.setattr(pod_plans, "_restore_steps", steps)


def lets_the_others_begin_empty(patch: pytest.MonkeyPatch) -> None:
    patch.setattr(
        StartOrder, "why_start_waits", lambda self, name, spec: self._why_predecessor_may_run(name)
    )


def labels_no_volume(patch: pytest.MonkeyPatch) -> None:
    patch.setattr(evaluator, "restore_labels", lambda ledger, name: {})


def rebuilds_without_the_restore(patch: pytest.MonkeyPatch) -> None:
    patch.setattr(rebuilt_service, "last_restore", lambda service, instance, held: None)


@pytest.mark.slow
@pytest.mark.parametrize(
    ("plant", "invariant"),
    [
        (serves_before_the_data_is_there, "RESTORE"),
        (lets_the_others_begin_empty, "RESTORE"),
        (labels_no_volume, "RESTORE"),
        (rebuilds_without_the_restore, "REBUILD"),
    ],
)
def test_a_planted_bug_is_seen(
    plant: Callable[[pytest.MonkeyPatch], None], invariant: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    plant(monkeypatch)
    assert any(invariant in text for text in violations_of_the_story())
