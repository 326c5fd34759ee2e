"""Orders to convert volumes, their records, and instances that still have the former kind."""

from dataclasses import replace

import pytest
from immutables import Map

from holdfast.core.errors import CommandOutcome, Conflict
from holdfast.core.evidence.volumes import VolumeMeasurement
from holdfast.core.instances.new_volumes import new_volume_warnings
from holdfast.core.last_launch import task_info
from holdfast.core.moves import conversion
from holdfast.core.moves.commands import move_pod
from holdfast.core.operator_commands import CommandVerb, MovePod
from holdfast.core.records.moves import Move, MovePhase, move_from_json, move_to_json
from holdfast.core.records.plan import PlanStatus
from holdfast.rebuild.choices import CannotRebuild
from holdfast.releases import REQUIRES
from tests.unit.core.replicated.test_instances import Stored, read
from tests.unit.core.replicated.with_storage import REPLICATED, YAML
from tests.unit.rebuild.watched import rebuilt

KINDS = [(YAML, REPLICATED, "local", "fast"), (REPLICATED, YAML, "fast", "local")]


def deployed(*texts):
    world = Stored(read(texts[0]), 3)
    for text in texts:
        world.start(read(text))
        world.until(lambda: world.status() is PlanStatus.COMPLETE)
        world.settle()
    return world


def order(world, storage):
    return move_pod(world.core.ledger, MovePod("node-0", storage=storage), lambda: "id", world.now)


@pytest.mark.parametrize(("old", "new", "has", "wanted"), KINDS, ids=["local", "replicated"])
def test_svc_yml_must_ask_for_the_storage_first(old, new, has, wanted):
    world = deployed(old)
    assert order(world, has)[0] is CommandOutcome.UNCHANGED
    with pytest.raises(Conflict, match="First update the service"):
        order(world, wanted)
    assert not world.core.ledger.moves


@pytest.mark.parametrize(("old", "new", "has", "wanted"), KINDS, ids=["local", "replicated"])
def test_an_instance_keeps_its_volumes_until_it_is_converted(old, new, has, wanted):
    world = deployed(old)
    before = world.pod("node-0")
    world.start(read(new))
    world.settle(rounds=10)
    pod = world.pod("node-0")
    assert replace(pod, deployed_config_id=None) == replace(before, deployed_config_id=None)
    info = task_info(world.core.view(world.now), pod, pod.reservation, pod.tasks[0])
    assert info["executor"] == before.executor
    assert "Its data is copied to" in order(world, wanted)
    with pytest.raises(Conflict, match="is moving already, but not to"):
        order(world, has)


@pytest.mark.parametrize(
    ("changes", "requires"),
    [
        ({}, ["moves"]),
        ({"phase": MovePhase.RESERVED}, ["moves", "replicated-volumes"]),
        ({"storage": "local"}, ["moves", "replicated-volumes"]),
        ({"storage": "fast", "images": ("one",)}, ["moves", "replicated-volumes"]),
    ],
)
def test_a_record_requires_what_release_0_10_0_does_not_know(changes, requires):
    move = replace(Move("id", "db-0", MovePhase.COPYING, 1.0, 2.0, "source", "host"), **changes)
    record = move_to_json(move)
    assert record[REQUIRES] == requires
    assert {"storage", "images"} & record.keys() == changes.keys() - {"phase"}
    assert move_from_json(record) == move


@pytest.mark.parametrize("first", [YAML, REPLICATED], ids=["to replicated", "to local"])
def test_all_instances_of_a_type_grow_that_is_partly_converted(first):
    world = deployed(first, REPLICATED if first is YAML else YAML)
    world.replace("node-0")

    def sizes():
        ledger = world.core.ledger
        replicated = (v.size_mb for v in ledger.replicas.volumes.values() if v.left is None)
        return [*replicated], [v.size_mb for name in ledger.pods for v in world.volumes(name)]

    assert world.order(CommandVerb.VOLUMES_GROW, "node", size=600) == 200
    assert all(f"of node-{index} grows to 600 MB" in world.answer for index in (0, 1))
    world.until(lambda: sizes() == ([600], [600]))
    assert world.order(CommandVerb.VOLUMES_GROW, "node", size=600) == 409


def test_an_encrypted_volume_gets_inodes_for_all_files_or_the_command_says_that_it_lacks_them():
    world = deployed(REPLICATED)
    world.start(read(REPLICATED.replace("storage: fast", "storage: fast, encryption: true")))
    world.settle()
    ledger, pod = world.core.ledger, world.pod("node-0")
    measured = VolumeMeasurement(inodes=900_000, inodes_free=200_000)
    ledger.observed.evidence = replace(
        ledger.observed.evidence, volumes=Map({pod.replicated_volume_ids[0]: measured})
    )
    (warning,) = new_volume_warnings(ledger, ledger.observed.evidence, "node-0")
    assert "has inodes for only" in warning
    assert "inodes" not in order(world, "fast")
    conversion.prepare_images(ledger, ledger.moves["node-0"], pod, lambda: "new", world.now)
    assert ledger.replicas.volumes["new"].size_mb * 128 > 700_000


def test_a_conversion_says_that_the_new_volume_is_smaller():
    world = deployed(YAML, REPLICATED)
    held = world.pod("node-0").reservation
    larger = replace(held, volumes=(replace(held.volumes[0], size_mb=9000),))
    world.core.ledger.put_pod(replace(world.pod("node-0"), reservation=larger))
    assert not list(
        new_volume_warnings(world.core.ledger, world.core.ledger.observed.evidence, "node-0")
    )  # a replacement inherits the size
    assert "may be SMALLER: the present one has 9000 MB" in order(world, "fast")


def test_an_instance_that_is_not_converted_yet_grows():
    world = deployed(YAML, REPLICATED)
    assert world.order(CommandVerb.VOLUMES_GROW, "node-0", size=600) == 200, world.answer
    world.until(lambda: world.volumes("node-0")[0].size_mb == 600)


def test_a_rebuild_waits_for_the_agent_of_an_instance_that_is_not_converted():
    world = deployed(YAML, REPLICATED)
    agent, volumes = world.agent_of_pod("node-1"), world.volumes("node-1")
    world.lose(agent.number)
    with pytest.raises(CannotRebuild, match="Mesos does not show node-1"):
        rebuilt(world, read(REPLICATED))
    agent.reachable = True
    rebuilt(world, read(REPLICATED))
    assert [each.id for each in world.volumes("node-1")] == [each.id for each in volumes]
