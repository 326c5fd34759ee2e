"""Records that are lost during or after a move are made again with the instance's own data."""

import pytest

from holdfast.core.operator_commands import CommandVerb
from holdfast.core.records.causes import CauseCode
from holdfast.rebuild.choices import CannotRebuild
from tests.unit.core.moves.copying import copying, move_of, moved
from tests.unit.rebuild.watched import deployed, rebuilt


def test_after_a_move_the_instance_continues_on_its_target(spec):
    world = deployed(spec)
    moved(world)
    volumes = world.volume_ids()
    rebuilt(world, spec)
    assert world.volume_ids() == volumes


def test_during_a_move_the_copy_ends_and_cannot_be_restored(spec):
    world = deployed(spec)
    running, volumes = world.running(), world.volume_ids()
    copying(world)
    half = move_of(world).target.volumes[0].id
    lines = rebuilt(world, spec)
    assert "the move of db-0 is cancelled: repeat `holdfast pod move db-0`" in lines
    assert world.volume_ids() == {**volumes, "retired": {half}}
    (left,) = world.core.ledger.retired.values()
    assert left.reason.code is CauseCode.HALF_COPY
    world.settle()
    assert world.running() == running
    assert world.order(CommandVerb.VOLUMES_RESTORE, half, force=True) == 409


def test_a_half_copy_does_not_stand_in_for_a_source_that_is_away(spec):
    world = deployed(spec)
    copying(world)
    half = move_of(world).target.volumes[0].id
    source = world.agent_of_pod("db-0")
    source.reachable = False
    source.tasks.clear()
    world.ended.clear()
    with pytest.raises(CannotRebuild, match="Mesos does not show db-0") as raised:
        rebuilt(world, spec)
    assert half not in str(raised.value)
