"""Two storage classes have one pool, so each lists the volumes of the other."""

import pytest

from holdfast.core.replicated.runner import StorageRunner
from tests.simulation.parts.replicated.services import STORAGE
from tests.simulation.run import briefly

pytestmark = pytest.mark.slow
SERVICE = "conversions of replicated"


def test_a_destroyed_volume_is_not_taken_for_one_of_another_installation(monkeypatch):
    foreign, answered = set(), StorageRunner.on_response

    def note_foreign(runner, event, now):
        answered(runner, event, now)
        foreign.update(runner._records.snapshot.unrecorded_images())

    monkeypatch.setattr(StorageRunner, "on_response", note_foreign)
    world = briefly(1, "35:convert:4,140:destroy_image:0", 60.0, SERVICE)
    assert any("destroyed volume" in line for line in world.trace)
    assert (foreign, world.judge.violations) == (set(), [])


def test_nothing_is_shown_of_a_class_that_is_no_longer_inspected():
    world = briefly(1, "35:other_storage:4,70:other_storage:0", 30.0, SERVICE)
    assert (set(world.newest.view.replicas.storages), world.judge.violations) == ({STORAGE}, [])
