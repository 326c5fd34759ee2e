"""Orders to move that are refused or have no effect."""

from holdfast.core.operator_commands import CommandVerb
from holdfast.core.records.moves import MovePhase
from holdfast_executor.contract.volume_use import VolumeUse
from tests.unit.core.made_up_offers import service
from tests.unit.core.moves.copying import copying, move_of, moved, ready
from tests.unit.core.moves.test_targets import deployed


def leave_free(world, megabytes):
    ledger, (volume,) = world.core.ledger, world.pod("db-0").reservation.volumes
    ledger.observed.volume_use = ledger.observed.volume_use.set(
        volume.id, VolumeUse(50.0, 100.0, megabytes)
    )


def test_a_full_source_is_neither_copied_nor_stopped_until_it_has_room():
    world = deployed(service(1))
    leave_free(world, 19.0)
    assert world.order(CommandVerb.POD_MOVE, "db-0") == 409
    assert "Free some MB there first" in str(world.answer)
    leave_free(world, 20.0)
    copying(world)
    leave_free(world, 0.0)
    ready(world)
    assert move_of(world).phase is MovePhase.COPYING
    leave_free(world, 30.0)
    ready(world)
    assert move_of(world).phase is MovePhase.STOPPED


def test_a_repeated_order_does_not_move_the_instance_again_unless_it_is_forced():
    world = deployed(service(1))
    moved(world)
    done, host = move_of(world), world.pod("db-0").reservation.hostname
    assert world.order(CommandVerb.POD_MOVE, "db-0", to=host) == 208
    assert move_of(world) == done
    assert world.order(CommandVerb.POD_MOVE, "db-0", to=host, force=True) == 200
    assert move_of(world).id != done.id


def test_a_volume_that_is_to_grow_may_move_on_its_own_host():
    world = deployed(service(1))
    held = world.pod("db-0").reservation
    assert world.order(CommandVerb.VOLUMES_GROW, "db-0", size=10**7) == 200
    assert world.order(CommandVerb.POD_MOVE, "db-0", to=held.hostname) == 200
