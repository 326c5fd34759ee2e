"""Volumes grow by an operator's order."""

from dataclasses import replace

import pytest

from holdfast.core.operator_commands import CommandVerb
from holdfast.core.records.plan import PlanStatus
from holdfast.core.updates.existing import launched_pod_specs
from holdfast.mesos.messages import TaskState
from holdfast.service.model import ServiceSpec, VolumeKind, VolumeSpec
from holdfast.service.update_preview import NOTHING, preview_update
from tests.unit.core.made_up_offers import service
from tests.unit.core.test_volume_growth import deployed, sizes, with_size
from tests.unit.core.world import FAILS, RUNS, World


def grow(world: World, name: str, size: int, **more: str) -> int:
    return world.order(CommandVerb.VOLUMES_GROW, name, size=size, **more)


def size_of(world: World, name: str) -> float:
    (volume,) = world.volumes(name)
    return volume.size_mb


def test_one_instance_restarts_on_its_larger_volume() -> None:
    world = deployed()
    before = sizes(world)
    world.forget()
    assert grow(world, "db-1", 250) == 200
    world.until(lambda: size_of(world, "db-1") == 250 and len(world.running()) == 2)
    assert sizes(world).keys() == before.keys()
    assert size_of(world, "db-0") == 100
    assert world.names_launched() == ["db-1-node"]
    assert world.operations() == ["RESERVE", "GROW_VOLUME", "LAUNCH"]


def test_all_of_a_type_grow_one_after_the_other_and_the_one_that_is_down_first() -> None:
    world = deployed()
    world.behaviour["node"] = FAILS
    world.end("db-1-node")
    world.until(lambda: world.core.ledger.pods["db-1"].tasks[0].failure_count > 3)
    world.behaviour["node"] = RUNS
    world.forget()
    assert grow(world, "db", 250) == 200
    world.round()  # it does not wait for the end of its pause
    world.round()
    assert world.names_launched() == ["db-1-node"]
    assert world.killed == []
    world.until(lambda: set(sizes(world).values()) == {250} and len(world.running()) == 2)
    assert world.names_launched() == ["db-1-node", "db-0-node"]


def test_it_survives_a_later_file_a_restart_and_a_replacement() -> None:
    world = deployed()
    assert grow(world, "db", 250) == 200
    world.until(lambda: set(sizes(world).values()) == {250} and len(world.running()) == 2)
    world.settle(after=30)
    world.forget()
    for size in (120, 250):  # what they have already restarts nobody
        there = launched_pod_specs(world.core.view(world.now))
        preview = preview_update(there, with_size(service(count=2), size))
        assert {each.action for each in preview} == {NOTHING}
        world.start(with_size(service(count=2), size))
        world.until(lambda: world.status() is PlanStatus.COMPLETE)
        assert (set(sizes(world).values()), world.names_launched()) == ({250}, [])
    assert world.order(CommandVerb.POD_REPLACE, "db-0") == 200
    world.settle()
    assert size_of(world, "db-0") == 250
    world.start(with_size(service(count=3), 250))
    world.start(with_size(service(count=3), 250))
    world.until(lambda: world.status() is PlanStatus.COMPLETE)
    assert size_of(world, "db-2") == 250


def test_without_room_nothing_is_stopped() -> None:
    world = deployed()
    world.forget()
    assert grow(world, "db-0", 50_000) == 200
    world.settle(after=30)
    assert world.killed == []
    assert "disk" in str(world.core.view(world.now).explanations["db-0"])


def test_an_order_without_room_holds_up_no_update() -> None:
    world = deployed()
    assert grow(world, "db", 50_000) == 200
    world.settle(after=30)
    world.forget()
    world.start(with_size(service(count=2), 100, cpus=0.7))
    world.until(lambda: world.status() is PlanStatus.COMPLETE)
    world.settle(after=60)
    assert world.names_launched() == ["db-0-node", "db-1-node"]
    assert set(sizes(world).values()) == {100}


def test_too_large_a_size_can_be_taken_back() -> None:
    """By an order or by the file: else the service would wait for it for ever."""
    world = deployed()
    assert grow(world, "db", 50_000) == 200
    world.settle(after=30)
    assert world.status("recovery") is not PlanStatus.COMPLETE
    (volume,) = world.volumes("db-0")
    why = str(world.core.view(world.now).explanations["db-0"])
    assert f"To cancel that, type `holdfast volumes grow {volume.id} 100`" in why
    assert grow(world, "db-1", 100) == 200
    assert grow(world, "db", 100) == 200
    assert grow(world, "db", 100) == 409
    world.settle(after=30)
    assert world.status("recovery") is PlanStatus.COMPLETE
    world.start(with_size(service(count=2), 50_000))
    world.settle(after=30)
    world.start(service(count=2))
    world.until(lambda: world.status() is PlanStatus.COMPLETE)
    assert (set(sizes(world).values()), world.killed) == ({100}, [])


def test_an_instance_without_a_place_can_have_a_smaller_volume() -> None:
    """One that is replaced may find no agent with room for as large a volume as was ordered."""
    world = World(service(count=1), agents=2)
    world.until(lambda: world.status() is PlanStatus.COMPLETE)
    assert grow(world, "db", 50_000) == 200
    assert world.order(CommandVerb.POD_REPLACE, "db-0") == 200
    world.settle()
    assert world.pod("db-0").reservation is None
    assert grow(world, "db-0", 100) == 200
    world.until(lambda: world.pod("db-0").reservation is not None)
    assert size_of(world, "db-0") == 100


def test_all_can_grow_when_all_are_down_as_they_are_full() -> None:
    world = deployed()
    world.behaviour["node"] = FAILS
    for name in ("db-0", "db-1"):
        world.end(f"{name}-node")
    world.settle(after=20)
    assert grow(world, "db", 250) == 200
    world.behaviour["node"] = RUNS
    world.until(lambda: set(sizes(world).values()) == {250} and len(world.running()) == 2)


def test_tasks_can_still_join_an_instance_that_has_grown() -> None:
    world = deployed()
    assert grow(world, "db-0", 250) == 200
    world.until(lambda: size_of(world, "db-0") == 250 and len(world.running()) == 2)
    world.settle(after=30)
    world.forget()
    world.end("db-0-node", TaskState.FAILED)
    world.settle()
    assert world.names_launched() == ["db-0-node"]
    assert size_of(world, "db-0") == 250


def with_volumes(*volumes: VolumeSpec) -> ServiceSpec:
    spec = service(count=1)
    (pod,) = spec.pods
    return replace(spec, pods=(replace(pod, tasks=(replace(pod.tasks[0], volumes=volumes),)),))


@pytest.mark.parametrize(
    ("name", "size", "status", "text"),
    [
        ("db-7", 200, 404, "pod type"),
        ("db-0", 100, 409, "100 MB already"),
        ("db-0", 20, 409, "100 MB already"),
    ],
)
def test_orders_that_make_no_sense_change_nothing(
    name: str, size: int, status: int, text: str
) -> None:
    world = deployed()
    records = world.records()
    assert grow(world, name, size) == status
    assert text in world.answer
    assert "sizes" not in world.records()
    assert world.records()["pods/db-0"] == records["pods/db-0"]


def test_of_several_volumes_one_must_be_named() -> None:
    world = World(with_volumes(VolumeSpec("data", 100), VolumeSpec("log", 50)))
    world.until(lambda: world.status() is PlanStatus.COMPLETE)
    assert grow(world, "db", 200) == 409
    assert "data, log with --path" in world.answer
    assert grow(world, "db", 200, path="logs") == 409
    assert grow(world, "db", 200, path="log") == 200
    world.until(
        lambda: {v.path: v.size_mb for v in world.volumes("db-0")} == {"data": 100, "log": 200}
    )
    by_id = next(volume.id for volume in world.volumes("db-0") if volume.path == "data")
    assert grow(world, by_id, 300) == 200
    world.until(
        lambda: {v.path: v.size_mb for v in world.volumes("db-0")} == {"data": 300, "log": 200}
    )


def test_a_whole_disk_cannot_grow() -> None:
    world = World(with_volumes(VolumeSpec("data", 100, VolumeKind.MOUNT)))
    assert grow(world, "db", 200) == 409
    assert "holdfast pod move" in world.answer
