"""No task starts on another agent while the former container may have its external volume."""

from dataclasses import replace

import pytest

from holdfast.api.routes.pod_bodies import explained
from holdfast.core import events as ev
from holdfast.core.operator_commands import CommandVerb
from holdfast.core.records import encode
from holdfast.mesos.messages import TaskState, TaskStatus
from tests.simulation.test_external_volumes import (
    BARE,
    DB,
    FENCED,
    NAMED,
    RENAMED,
    WITH_DATA,
    Storage,
)

UNMOUNT = 60.0


def slow(pod=DB):
    cluster = Storage(pod).deployed()
    cluster.old.unmount_seconds = (UNMOUNT, UNMOUNT)
    return cluster


def unmounting(pod=DB):
    """Return a cluster in which db-0 is replaced, and its task has just ended."""
    cluster = slow(pod)
    assert cluster.answer(CommandVerb.POD_REPLACE, empty=("db-0",))[0] == 200
    cluster.run(20.0)
    assert not cluster.tasks()
    return cluster


def without_exit_events(cluster):
    tell = cluster.world.master._tell
    cluster.world.master._tell = lambda kind, body: kind == "FAILURE" or tell(kind, body)


@pytest.mark.parametrize("task", [BARE, WITH_DATA])
@pytest.mark.parametrize("only_offers", [False, True])
def test_a_replacement_waits_for_the_unmount(task, only_offers):
    cluster = unmounting(replace(DB, tasks=(task,)))
    if only_offers:
        without_exit_events(cluster)
        cluster.world.newest.die()
    cluster.run(30.0)
    assert cluster.launches() == 1
    if not only_offers:
        assert "must first unmount" in explained(cluster.view, "db-0")
    cluster.until(lambda: cluster.launches() == 2, seconds=UNMOUNT)
    cluster.end()


def test_a_pod_that_takes_the_volume_over_waits_too():
    cluster = slow(NAMED)
    without_exit_events(cluster)
    cluster.change(RENAMED)
    assert cluster.launches("new-0") == 0
    cluster.until(lambda: cluster.launches("new-0") == 1, seconds=UNMOUNT)
    cluster.end()


def test_a_fenced_volume_does_not_wait():
    cluster = slow(replace(DB, external_volumes=(FENCED,)))
    cluster.answer(CommandVerb.POD_REPLACE)
    cluster.until(lambda: cluster.launches() == 2, seconds=20)


@pytest.mark.parametrize("way_out", ["confirmed", "marked as gone", "back"])
@pytest.mark.slow
def test_the_operator_is_asked_if_the_agent_is_cut_off_meanwhile(way_out):
    cluster = unmounting()
    cluster.old.cut_off()
    cluster.waits()
    assert "may still be mounted" in explained(cluster.view, "db-0")
    if way_out == "confirmed":
        cluster.answer(CommandVerb.POD_REPLACE, stopped=("db-0",))
    elif way_out == "marked as gone":
        cluster.world.master.mark_gone(cluster.old)
    else:
        cluster.old.join(reset=True)
    cluster.until(lambda: cluster.launches() == 2, seconds=60)


@pytest.mark.slow
def test_a_failed_unmount_after_the_task_has_ended():
    cluster = unmounting()
    (executor,) = cluster.old.executors
    cluster.world.newest.post(ev.AgentFailed(cluster.old.id, executor, destroyed=False))
    cluster.run(1.0)
    cluster.world.newest.die()
    cluster.waits()
    assert "could not destroy its container" in explained(cluster.view, "db-0")
    cluster.goes_on()
    cluster.end()


def test_a_container_that_was_not_destroyed_only_holds_up_a_move():
    cluster = Storage(DB).deployed()
    (executor,) = cluster.old.executors.values()
    (task,) = executor.tasks
    status = TaskStatus(task, TaskState.FAILED, source="SOURCE_AGENT", destroy_failed=True)
    cluster.world.newest.post(ev.StatusReceived(status))
    cluster.old.end_executor(executor)
    cluster.until(lambda: cluster.launches() == 2 and "db-0-node" in cluster.tasks(), seconds=60)
    assert cluster.agent_of("db-0-node") is cluster.old
    cluster.run(30.0)
    assert cluster.answer(CommandVerb.POD_REPLACE)[0] == 200
    cluster.waits(launches=2)
    cluster.goes_on()


def test_a_task_that_ended_under_an_earlier_release_is_not_waited_for(monkeypatch):
    to_json = encode._task_to_json
    with monkeypatch.context() as patch:
        patch.setattr(
            encode, "_task_to_json", lambda task: to_json(replace(task, mount_state=None))
        )
        cluster = unmounting()
        cluster.old.remove()
        cluster.world.newest.die()
    cluster.until(lambda: cluster.launches() == 2, seconds=200)


def test_a_container_that_its_agent_has_forgotten_holds_up_a_later_replacement():
    cluster = slow()
    assert cluster.answer(CommandVerb.POD_RESTART, force=True)[0] == 200
    cluster.run(20.0)
    assert not cluster.tasks()
    cluster.old.stop_process()
    cluster.old.lose_tasks(10_000.0)
    cluster.old.start_process()
    cluster.until(lambda: cluster.launches() == 2 and "db-0-node" in cluster.tasks(), seconds=200)
    cluster.run(30.0)
    assert cluster.answer(CommandVerb.POD_REPLACE)[0] == 200
    cluster.waits(launches=2)
    cluster.goes_on()
