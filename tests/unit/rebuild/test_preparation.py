"""First-time work needs proof that a volume is new. simulation/parts/records has further ways."""

from dataclasses import replace

import pytest

from holdfast.core.operator_commands import CommandVerb
from holdfast.core.records.encode import pod_to_json
from holdfast.core.records.plan import PlanStatus
from holdfast.core.records.pods import Pod, Predecessor
from holdfast.mesos.messages import TaskState
from holdfast.rebuild.choices import CannotRebuild
from holdfast.rebuild.older_copy import checked_copy
from holdfast.service.hosted import record_path
from holdfast.state.memory import MemoryStore
from tests.unit.core.world import ENDS, FAILS
from tests.unit.rebuild.watched import Watched, deployed, rebuilt


def formatting(spec):
    """Return a world in which db-0 is being prepared, and a copy of its records."""
    world = Watched(spec, 3)
    world.until(lambda: "db-0-format" in world.running())
    world.behaviour["format"] = ENDS
    return world, world.settle().store.load()


def continue_with(world, spec, records):
    commits, world.store = world.store.commits, MemoryStore()
    world.store.commit(list(records.items()))
    world.store.commits += commits  # new ids are counted from there
    world.forget()
    world.start(spec)
    for task in world.pod("db-0").tasks:  # the master has forgotten them
        world._status(world.agent_of_pod("db-0"), task.id, TaskState.GONE, "SOURCE_MASTER")
    world.settle()


def assert_serves_unprepared(world):
    assert "db-0-server" in world.settle(30).names_launched()
    assert "db-0-format" not in world.names_launched()


def test_a_volume_that_a_rebuild_has_found_returns_as_it_is(spec):
    world = deployed(spec)
    (volume,) = world.volumes("db-0")
    world.replace("db-0")
    rebuilt(world, spec)
    world.settle().end("db-0-helper")
    world.end("db-0-server")
    assert world.order(CommandVerb.VOLUMES_RESTORE, volume.id, force=True) == 200
    assert world.pod("db-0").pending_hook is None
    assert_serves_unprepared(world)
    assert [each.id for each in world.volumes("db-0")] == [volume.id]


def test_a_return_that_an_earlier_release_has_stored_is_corrected(spec):
    world = deployed(spec)
    held = replace(world.pod("db-0").reservation, used=True)
    pod = Pod("db", 0, held, pending_hook="replace", predecessor=Predecessor("ip", "host"))
    world.store.commit([(record_path("db", "pods/db-0"), pod_to_json(pod))])
    world.stop("db-0")
    continue_with(world, spec, world.store.load())
    assert_serves_unprepared(world)


def test_a_task_that_was_skipped_does_not_return_after_a_rebuild(spec):
    world = Watched(spec, 3)
    world.behaviour["format"] = FAILS
    for name in ("db-0", "db-1"):
        world.settle().order(
            CommandVerb.PLAN_FORCE_COMPLETE, "deploy", phase="db", step=f"{name}:[format]"
        )
    world.until(lambda: world.status() is PlanStatus.COMPLETE)
    assert any(line.startswith("format of db-0 will not run") for line in rebuilt(world, spec))
    assert world.settle().names_launched() == []


@pytest.mark.parametrize("way", ["--restore-records", "a snapshot of ZooKeeper"])
def test_outdated_records_do_not_prepare_again(spec, way):
    world, copy = formatting(spec)
    world.end("db-0-format", TaskState.FINISHED)
    world.until(lambda: world.status() is PlanStatus.COMPLETE)
    if way == "--restore-records":
        world.stop("db-0")
        copy, (note,) = checked_copy(copy, world.told())
        assert "db-0" in note
    continue_with(world, spec, copy)
    if "db-0-server" in world.running():
        world.end("db-0-server")
        world.end("db-0-helper")
    assert_serves_unprepared(world)


@pytest.mark.parametrize("has_failed", [False, True])
def test_a_preparation_that_mesos_shows_as_unfinished_goes_on(spec, has_failed):
    world, copy = formatting(spec)
    if has_failed:
        world.stop("db-0")
    assert checked_copy(copy, world.told()) == (copy, [])


def test_a_copy_from_before_a_return_to_a_retired_volume_is_refused(spec):
    world = deployed(spec)
    (volume,) = world.volumes("db-0")
    world.replace("db-0")
    copy = world.settle(30).store.load()
    assert checked_copy(copy, world.told())[1] == []
    world.end("db-0-helper")
    world.end("db-0-server")
    assert world.order(CommandVerb.VOLUMES_RESTORE, volume.id, force=True) == 200
    world.settle(30).stop("db-0")
    with pytest.raises(CannotRebuild, match=r"db-0 of db has returned.*--rebuild"):
        checked_copy(copy, world.told())
    assert checked_copy(world.store.load(), world.told())[1] == []


def test_a_copy_that_lacks_volumes_on_an_unreachable_agent_is_refused(spec):
    world = deployed(spec)
    copy = world.store.load()
    world.replace("db-0")
    assert checked_copy(copy, world.told())[1] == []
    world.agent_of_pod("db-0").reachable = False
    with pytest.raises(CannotRebuild, match=r"db-0.* may still run on the unreachable.*--rebuild"):
        checked_copy(copy, world.told())
    assert checked_copy(world.store.load(), world.told())[1] == []
    world.replace("db-0")
    assert world.told().unreachable
    assert checked_copy(world.store.load(), world.told())[1] == []


def test_no_task_joins_the_recorded_executor_while_an_unrecorded_task_runs(spec):
    world = deployed(spec)
    agent, newer = world.agent_of_pod("db-0"), "db__db-0-server__newer"
    world._status(agent, newer, TaskState.RUNNING, "SOURCE_MASTER")
    world.forget()
    world.end("db-0-helper")
    assert world.settle().names_launched() == []
    world._status(agent, newer, TaskState.KILLED)
    assert world.settle(30).names_launched() == ["db-0-helper"]
