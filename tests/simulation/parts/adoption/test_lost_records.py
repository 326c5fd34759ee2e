"""Records that are lost or outdated during an adoption start no instance without its data."""

from dataclasses import replace

import pytest

from holdfast.core import operator_commands as od
from holdfast.core.adoption import commands
from holdfast.core.adoption.status import adoption_summary
from holdfast.core.errors import NotFound
from holdfast.rebuild.choices import CannotRebuild, Choices
from holdfast.rebuild.cluster import parse_cluster
from holdfast.rebuild.framework import rebuild
from holdfast.rebuild.older_copy import checked_copy
from holdfast.state.store import decode
from tests.simulation.clock import START
from tests.simulation.lost_records import state
from tests.simulation.run import scenario_of
from tests.simulation.world import quiet


@pytest.fixture(params=["marathon", "commons"])
def world(request):
    with quiet():
        world = scenario_of(1, f"adoption of {request.param}").world(1)
        wait(world, 10.0)
        yield world
        assert not world.judge.violations


def wait(world, seconds=50.0):
    world.clock.run_until(world.clock.now + seconds)


def cluster_of(world):
    return parse_cluster(state(world.master, world.target, world.records.recorded_tasks))


def copy_of(world):
    return {path: decode(path, data) for path, data in world.records.raw.items()}


def test_a_copy_is_refused_once_an_instance_has_changed_hands(world):
    start, undo = world.adoption.start, world.adoption.undo
    for order in (lambda: start(first=True), lambda: undo("db-0"), start):
        copy = copy_of(world)
        checked_copy(copy, cluster_of(world))
        order()
        wait(world)
        with pytest.raises(CannotRebuild, match="db-0 of sim has been adopted or given back"):
            checked_copy(copy, cluster_of(world))


def test_a_rebuild_leaves_the_other_instances_to_be_adopted(world):
    world.adoption.start(first=True)
    wait(world)
    now, cluster = START + world.clock.now, cluster_of(world)
    with pytest.raises(CannotRebuild, match=r"does not show db-1, db-2.*add --adopt"):
        rebuild(world.target, cluster, now)
    ledger = rebuild(world.target, cluster, now, Choices(adopts=True)).services["sim"].ledger
    view = replace(world.newest.view, pods=ledger.pods, adoption=ledger.adoption)
    assert (list(ledger.pods), adoption_summary(view)[1]) == (
        ["db-0"],
        "holdfast adopt plan --from SOURCE",
    )
    with pytest.raises(NotFound, match="cannot be given back"):
        commands.undo(ledger, od.UndoAdoption("", force=True), "", now)

    command = od.StartAdoption(world.adoption.old.source, world.adoption.first_look())
    assert "adopting db-1, db-2 from" in commands.start(ledger, command, world.clock.new_id, now)
    for name, pod in world.newest.view.pods.items():
        assert [v.id for v in ledger.pods[name].local_volumes] == [v.id for v in pod.local_volumes]
