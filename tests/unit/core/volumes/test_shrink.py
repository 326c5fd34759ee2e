"""Volumes shrink by an explicit order alone, and only if their data fits."""

from dataclasses import replace

import pytest

from holdfast.core import events as ev
from holdfast.core.operator_commands import CommandVerb
from holdfast.core.records.plan import PlanStatus
from holdfast.core.volumes.grow import grow_volumes
from holdfast.core.volumes.shrink import shrink_volumes
from holdfast.service.model import VolumeSpec
from holdfast_executor.contract.volume_use import VolumeUse
from tests.unit.core.made_up_offers import service
from tests.unit.core.test_volume_growth import deployed, sizes, with_size
from tests.unit.core.volumes.test_grow import grow, size_of
from tests.unit.core.world import World


def shrink(world: World, name: str, size: int) -> int:
    return world.order(CommandVerb.VOLUMES_SHRINK, name, size=size)


def use(world: World, megabytes: float) -> None:
    """All volumes have so much on them."""
    world.step(ev.VolumesMeasured(dict.fromkeys(sizes(world), VolumeUse(megabytes, 9e3, 5e3))))


def smaller_file(world: World) -> None:
    world.forget()
    world.start(with_size(service(count=2), 40))
    world.until(lambda: world.status() is PlanStatus.COMPLETE)
    world.settle(after=30)


def test_a_file_alone_shrinks_nothing_and_restarts_nobody() -> None:
    world = deployed()
    smaller_file(world)
    assert (set(sizes(world).values()), world.names_launched()) == ({100}, [])
    assert world.order(CommandVerb.POD_REPLACE, "db-0") == 200
    world.settle()
    assert size_of(world, "db-0") == 100  # the data of the others would not fit


def test_they_shrink_one_after_the_other_by_an_order() -> None:
    world = deployed()
    before = sizes(world)
    smaller_file(world)
    use(world, 30)
    assert shrink(world, "db", 50) == 200
    world.until(lambda: set(sizes(world).values()) == {50} and len(world.running()) == 2)
    assert sizes(world).keys() == before.keys()
    assert world.operations() == ["SHRINK_VOLUME", "LAUNCH"] * 2
    world.settle(after=60)
    assert world.names_launched() == ["db-0-node", "db-1-node"]


def test_instances_that_have_not_grown_yet_are_left_alone() -> None:
    world = deployed()
    use(world, 30)
    assert grow(world, "db-0", 250) == 200
    world.until(lambda: size_of(world, "db-0") == 250 and len(world.running()) == 2)
    world.forget()
    assert grow(world, "db", 250) == 200
    assert shrink(world, "db", 100) == 200
    world.until(lambda: set(sizes(world).values()) == {100} and len(world.running()) == 2)
    world.settle(after=60)
    assert world.names_launched() == ["db-0-node"]


def test_the_present_size_cancels_an_order_to_grow() -> None:
    world = deployed()
    assert grow(world, "db", 250) == 200
    assert shrink(world, "db", 100) == 200
    assert "db-0, db-1 no longer waits to grow" in world.answer
    assert shrink(world, "db", 100) == 409
    world.settle(after=60)
    assert (set(sizes(world).values()), world.killed) == ({100}, [])


def test_it_is_refused_unless_the_data_surely_fits() -> None:
    world = deployed()
    use(world, 30)
    assert shrink(world, "db-0", 50) == 409
    assert "svc.yml asks for at least 100 MB" in world.answer
    smaller_file(world)
    use(world, 45)
    assert shrink(world, "db-0", 50) == 409
    assert "at least 56 MB" in world.answer
    assert shrink(world, "db-0", 100) == 409
    world.core.ledger.observed.volume_use = world.core.ledger.observed.volume_use.delete(
        world.volumes("db-0")[0].id
    )
    assert shrink(world, "db-0", 80) == 409
    assert "not measured yet" in world.answer


def test_data_written_since_the_order_keeps_the_volume_as_it_is() -> None:
    world = deployed()
    smaller_file(world)
    use(world, 30)
    assert shrink(world, "db-0", 50) == 200
    use(world, 60)
    world.settle()
    assert size_of(world, "db-0") == 100
    assert len(world.running()) == 2
    assert any("uses 60 MB" in text for text in world.decisions)
    use(world, 10)
    world.settle(after=60)
    assert size_of(world, "db-0") == 100


def test_where_mesos_does_not_do_it_the_instance_starts_as_it_is() -> None:
    world = deployed()
    smaller_file(world)
    use(world, 30)
    for agent in world.agents.values():
        agent.drops = True
    assert shrink(world, "db-0", 50) == 200
    world.settle(30)
    assert size_of(world, "db-0") == 100
    assert len(world.running()) == 2


@pytest.mark.parametrize("grows_last", [False, True])
def test_cancelling_the_growth_of_one_volume_leaves_the_restart_that_shrinks_another(
    grows_last,
) -> None:
    def two_volumes(log_mb):
        (pod,) = service(count=1).pods
        volumes = (VolumeSpec("data", 100), VolumeSpec("log", log_mb))
        task = replace(pod.tasks[0], volumes=volumes)
        return replace(service(count=1), pods=(replace(pod, tasks=(task,)),))

    world = World(two_volumes(100)).settle()
    world.start(two_volumes(40))
    world.settle(after=30)
    ledger = world.core.ledger
    ledger.observed.volume_use = {
        volume.id: VolumeUse(1, 9e3, 5e3) for volume in world.volumes("db-0")
    }
    grow_volumes(ledger, "db-0", "data", 250, world.now)
    shrink_volumes(ledger, "db-0", "log", 50, world.now)
    if grows_last:
        grow_volumes(ledger, "db-0", "data", 300, world.now)
    grow_volumes(ledger, "db-0", "data", 100, world.now)
    assert str(ledger.pods["db-0"].pending_restart) == "its volume log shrinks to 50 MB"
