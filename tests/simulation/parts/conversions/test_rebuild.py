"""The records are lost for good, and rebuilt while instances have another kind of volumes."""

import pytest

from holdfast.core import operator_commands as od
from holdfast.core.replicated import runner
from holdfast.rebuild.choices import Choices
from holdfast.rebuild.cluster import parse_cluster
from holdfast.rebuild.framework import rebuild
from holdfast.state.memory import MemoryStore
from tests.sampling import sample
from tests.simulation.clock import START
from tests.simulation.lost_records import state
from tests.simulation.parts.conversions import part
from tests.simulation.parts.conversions.services import replicated, single
from tests.simulation.parts.moves.part import OF_THE_WORLD
from tests.simulation.parts.moves.transfer import Moment
from tests.simulation.parts.replicated.other_records import _end_executors, _lose_records
from tests.simulation.parts.replicated.services import OTHER, STORAGE
from tests.simulation.world import World


def wait(world, seconds):
    world.clock.run_until(world.clock.now + seconds)
    assert not world.judge.violations, "\n".join(world.trace)


def converting():
    world = World(1, single(), 5, parts=part.converting())
    wait(world, 35)
    world.conversions.ask_for(STORAGE)
    wait(world, 5)
    world.order(od.CommandVerb.POD_MOVE, "db-0", storage=STORAGE)
    return world


def rebuilt(world, stopped, then=wait):
    world._starting = True  # its supervisor is stopped
    _lose_records(world, OF_THE_WORLD)
    if stopped:
        _end_executors(world)
    wait(world, 20)
    cluster = parse_cluster(state(world.master, world.target, world.records.recorded_tasks))
    made = rebuild(world.target, cluster, START + world.clock.now, Choices(()))
    MemoryStore(world.records.raw).commit(made.writes)
    world.file = world.target
    world._start_again()
    then(world, 150)


def serving(world):
    """Return whether each executor with a task of db-0 has local volumes."""
    executors = (e for agent in world.agents for e in agent.executors.values() if e.pod == "db-0")
    return [bool(e.volumes) for e in executors if any(task.alive for task in e.tasks.values())]


@pytest.mark.slow
def test_a_converted_instance_that_runs_keeps_its_replicated_volume():
    world = converting()
    wait(world, 90)
    rebuilt(world, stopped=False)
    _end_executors(world)
    wait(world, 90)
    assert serving(world) == [False]


def test_a_converted_instance_that_is_down_waits_until_a_volume_is_named():
    world = converting()
    wait(world, 90)
    (image,) = world.newest.view.pods["db-0"].replicated_volume_ids
    rebuilt(world, stopped=True)
    assert serving(world) == []
    assert f"`holdfast volumes restore {image}`" in world.newest.view.explanations["db-0"].reason
    world.order(od.CommandVerb.VOLUMES_RESTORE, image)
    wait(world, 90)
    assert serving(world) == [False]


def before_the_way_back():
    """Return a world in which db-0 was converted to another pool, and svc.yml names the first."""
    world = World(1, replicated(), 5, parts=part.converting())
    world.storage.cluster.apart = True
    wait(world, 35)
    world.conversions.ask_for(OTHER)
    wait(world, 5)
    world.order(od.CommandVerb.POD_MOVE, "db-0", storage=OTHER)
    wait(world, 90)
    world.conversions.ask_for(STORAGE)
    wait(world, 30)
    return world


@pytest.mark.slow
def test_an_instance_is_found_in_another_class_than_svc_yml_names():
    world = before_the_way_back()
    (id_,) = world.newest.view.pods["db-0"].replicated_volume_ids
    rebuilt(world, stopped=True)
    view = world.newest.view
    assert (view.pods["db-0"].replicated_volume_ids, view.replicas.volumes[id_].storage) == (
        (id_,),
        OTHER,
    )
    assert serving(world) == [False]


@pytest.mark.slow
def test_without_that_search_the_judge_finds_lost_writes(monkeypatch):
    monkeypatch.setattr(runner, "allowed_storage_classes", lambda service, classes: set())
    world = before_the_way_back()
    rebuilt(world, True, lambda world, seconds: world.clock.run_until(world.clock.now + seconds))
    assert any(text.startswith("WRITES:") for text in world.judge.violations)


@pytest.mark.parametrize("stopped", sample([True, False]))
def test_a_half_copy_is_kept_and_not_started_on(stopped):
    world, copies = converting(), []
    world.when(Moment.COPYING, copies.append)
    world.clock.run_until(world.clock.now + 90, done=lambda: bool(copies))
    (source,) = world.newest.view.pods["db-0"].reservation.volumes
    rebuilt(world, stopped)
    (copy,) = world.newest.view.replicas.volumes.values()
    assert copy.left.partial
    assert not copy.destroy
    if stopped:
        reason = world.newest.view.explanations["db-0"].reason
        assert source.id in reason
        assert copy.id not in reason
        world.order(od.CommandVerb.VOLUMES_RESTORE, source.id)
    world.order(od.CommandVerb.PLAN_CONTINUE, "deploy")  # db-0 was launched with the former svc.yml
    _end_executors(world)
    wait(world, 90)
    assert serving(world) == [True]
