"""A volume gets larger where it is, with its data."""

from dataclasses import replace
from typing import Any

from holdfast.core.records.plan import PlanStatus
from holdfast.service.model import ServiceSpec, Strategy, VolumeSpec
from tests.unit.core.made_up_offers import service
from tests.unit.core.world import World


def with_size(spec: ServiceSpec, size_mb: int, **changes: float) -> ServiceSpec:
    (pod,) = spec.pods
    (task,) = pod.tasks
    task = replace(task, volumes=(VolumeSpec("data", size_mb),), **changes)  # type: ignore[arg-type]
    return replace(spec, pods=(replace(pod, tasks=(task,)),))


def deployed(agents: int = 3) -> World:
    world = World(service(count=2), agents=agents)
    world.until(lambda: world.status() is PlanStatus.COMPLETE)
    return world


def sizes(world: World) -> dict[str, float]:
    """By the id of each volume in use."""
    return {v.id: v.size_mb for name in ("db-0", "db-1") for v in world.volumes(name)}


def test_each_volume_grows_before_its_instance_starts_again() -> None:
    world = deployed()
    before = sizes(world)
    world.start(with_size(service(count=2), 250, cpus=1.0))
    world.forget()
    world.until(lambda: world.status() is PlanStatus.COMPLETE)
    assert sizes(world) == dict.fromkeys(before, 250)
    assert world.names_launched() == ["db-0-node", "db-1-node"]
    assert world.operations() == ["RESERVE", "GROW_VOLUME", "RESERVE", "LAUNCH"] * 2


def test_an_instance_runs_on_while_its_agent_has_no_room_for_that() -> None:
    world = deployed()
    before = sizes(world)
    world.start(with_size(service(count=2), 50_000))
    world.forget()
    world.settle(after=30)
    assert (sizes(world), world.killed) == (before, [])
    assert "disk" in str(world.core.view(world.now).explanations["db-0"])


def test_an_instance_that_is_down_gets_its_larger_volume_first() -> None:
    """It may be down because the volume is full."""
    world = deployed()
    world.end("db-1-node")
    world.start(with_size(service(count=2), 250))
    world.forget()
    world.until(lambda: world.status() is PlanStatus.COMPLETE)
    assert set(sizes(world).values()) == {250}
    assert world.names_launched()[0] == "db-1-node"


def test_where_mesos_does_not_make_it_larger_the_instance_starts_as_it_is() -> None:
    world = deployed()
    before = sizes(world)
    for agent in world.agents.values():
        agent.drops = True
    world.start(with_size(service(count=2), 250))
    world.until(lambda: world.status() is PlanStatus.COMPLETE)
    assert sizes(world) == before
    assert any("volumes as they are" in text for text in world.decisions)


def test_room_that_a_volume_does_not_grow_into_is_left_to_others() -> None:
    parallel: dict[str, Any] = {"placement": (), "strategy": Strategy.PARALLEL}
    world = World(service(1, **parallel)).settle()
    agent = world.agents["agent-1"]
    agent.drops = True
    world.end("db-0-node")
    world.start(with_size(service(2, **parallel), 9_000))
    world.forget()
    world.settle(10)
    assert world.names_launched() == [], "there is room for one larger volume"
    agent.drops = False
    world.round()
    assert world.names_launched() == ["db-0-node", "db-1-node"]
