"""What is said of instances whose turn has not come."""

from dataclasses import replace

from holdfast.core.operator_commands import CommandVerb
from holdfast.service.model import SeccompSpec, VolumeSpec
from tests.unit.core.made_up_offers import service
from tests.unit.core.world import World


def test_a_new_instance_names_the_one_before_it_and_does_not_repeat_its_reason() -> None:
    world = World(service(2), agents=3).settle()
    world.lose(1)
    lost = next(name for name, pod in world.core.ledger.pods.items() if not pod.tasks[0].live)
    spec = service(3)
    (task,) = spec.pods[0].tasks
    world.start(replace(spec, pods=(replace(spec.pods[0], tasks=(replace(task, cmd="new"),)),)))
    world.settle()
    view = world.core.view(world.now)
    waits = view.explanations[lost].reason
    assert view.explanations["db-2"].reason == f"it waits for its turn after {lost}"
    assert [waits in step.message for step in world.plan().steps()].count(True) == 1
    assert world.plan().steps()[2].message == view.explanations["db-2"].reason


def test_retired_volumes_that_take_the_room_are_told() -> None:
    world = World(service(1)).settle()
    world.agents["agent-1"].free_disk = 50.0
    (volume,) = world.volumes("db-0")
    assert world.order(CommandVerb.POD_REPLACE, "db-0") == 200
    world.settle()
    reason = world.core.view(world.now).explanations["db-0"].reason
    assert "retired volumes take 100 MB there" in reason
    assert f"`holdfast volumes destroy {volume.id}`, which deletes former data of db-0" in reason
    assert f"`holdfast volumes restore {volume.id}`" in reason


def test_the_way_to_room_names_all_volumes_that_are_still_there() -> None:
    spec = service(1)
    pod = replace(spec.pods[0], shared_volumes=(VolumeSpec("log", 30),))
    world = World(replace(spec, pods=(pod,))).settle()
    world.agents["agent-1"].free_disk = 0.0
    small, large = sorted(world.volumes("db-0"), key=lambda volume: volume.size_mb)
    assert world.order(CommandVerb.POD_REPLACE, "db-0") == 200
    world.settle()
    reason = world.core.view(world.now).explanations["db-0"].reason
    assert f"destroy {small.id}`" in reason
    assert f"destroy {large.id}`" in reason
    assert world.order(CommandVerb.VOLUMES_DESTROY, small.id) == 200
    world.settle()
    reason = world.core.view(world.now).explanations["db-0"].reason
    assert f"take 100 MB there. To make room, type `holdfast volumes destroy {large.id}`," in reason
    assert "It may be the only copy" in reason
    assert "volumes restore" not in reason


def test_a_stop_that_waits_for_its_agent_names_an_instance_that_has_failed_since() -> None:
    spec = service(2)
    world = World(spec, agents=2).settle()
    confined = replace(spec.pods[0], seccomp=SeccompSpec(profile="strict"))
    world.start(replace(spec, pods=(confined,)))
    world.settle(3)
    assert "keeps running unchanged" in world.core.view(world.now).explanations["db-0"].reason
    world.end("db-1-node")
    assert "(max-unavailable), and db-1" in world.core.view(world.now).explanations["db-0"].reason
