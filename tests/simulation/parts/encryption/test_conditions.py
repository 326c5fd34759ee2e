"""The conditions of keys tell the truth at each moment, for local and for replicated volumes."""

from contextlib import closing

import pytest

from holdfast.core.conditions.codes import ConditionCode
from holdfast.core.conditions.summary import all_conditions
from tests.simulation.parts.encryption.faults import folder_away, folder_hangs, other_state_key
from tests.simulation.parts.encryption.part import COPY_SECONDS
from tests.simulation.run import scenario_of
from tests.simulation.world import quiet


@pytest.fixture(params=["encryption", "encrypted-replicas"])
def world(request):
    with quiet(), closing(scenario_of(1, f"{request.param} of single").world(1)) as world:
        world.clock.run_until(40.0)
        yield world


def shows(world, code):
    return any(each.code is code for each in all_conditions(world.newest.view))


def has_copy(world):
    (key,) = world.keys.places.copies().values()
    return not key.missing


def test_a_new_scheduler_misses_no_key_before_it_has_looked(world):
    world.start_scheduler()
    assert not shows(world, ConditionCode.VOLUME_KEY_MISSING)


@pytest.mark.slow
@pytest.mark.parametrize("trouble", [folder_away, folder_hangs])
def test_a_copy_that_is_behind_is_shown_until_it_catches_up(world, trouble):
    """So COPY may wait: the operator keeps the former state key while the condition is shown."""
    trouble(world, 996)
    other_state_key(world, 0)
    world.clock.run_until(80.0)
    world.heal()
    assert not has_copy(world)
    deadline = world.clock.now + COPY_SECONDS
    world.clock.run_until(
        deadline, done=lambda: not shows(world, ConditionCode.VOLUME_KEYS_NOT_COPIED)
    )
    assert has_copy(world)
    assert not shows(world, ConditionCode.VOLUME_KEYS_NOT_COPIED)
