"""A task that runs although the master does not know it gets no KILL, only a SHUTDOWN."""

import pytest

from holdfast.core import effects as ef
from holdfast.core import events as ev
from holdfast.engine.messages import message_of
from holdfast.mesos.messages import TaskState, TaskStatus
from tests.unit.core.framework.test_scheduler import MultiWorld

LATE = "one__node-0-server__late"


def from_agent(state, task_id=LATE):
    return TaskStatus(task_id, state, "agent-1", executor_id="its-executor", uuid="uuid")


def from_master(state, task_id=LATE):
    return TaskStatus(task_id, state, "agent-1", source="SOURCE_MASTER")


def shutdowns(world, *statuses):
    effects = [each for status in statuses for each in world.step(ev.StatusReceived(status))]
    return [each for each in effects if isinstance(each, ef.ShutDownExecutor)]


@pytest.mark.parametrize("whose", ["recorded", "unrecorded", "of no service"])
def test_the_executor_of_a_task_that_the_master_does_not_know_is_shut_down(whose):
    world = MultiWorld("one")
    world.until(lambda: world.well("one"))
    ids = {"recorded": min(world.task_ids("one")), "unrecorded": LATE, "of no service": "x__y__1"}
    running, gone = (
        from_agent(TaskState.RUNNING, ids[whose]),
        from_master(TaskState.GONE, ids[whose]),
    )
    (call,) = shutdowns(world, running, gone, gone)
    assert message_of(call) == {
        "type": "SHUTDOWN",
        "shutdown": {"agent_id": {"value": "agent-1"}, "executor_id": {"value": "its-executor"}},
    }


@pytest.mark.parametrize(
    "before",
    [
        [],
        [from_master(TaskState.RUNNING)],
        [from_agent(TaskState.RUNNING), from_agent(TaskState.FINISHED)],
        [from_agent(TaskState.RUNNING), from_agent(TaskState.GONE)],
        [from_agent(TaskState.RUNNING), from_master(TaskState.UNREACHABLE)],
        [from_agent(TaskState.RUNNING, "one__node-0-server__another")],
    ],
    ids=["never seen", "seen by the master", "finished", "gone", "unreachable", "another task"],
)
def test_an_executor_stays_with_its_other_tasks_if_the_task_has_simply_ended(before):
    assert shutdowns(MultiWorld("one"), *before, from_master(TaskState.GONE)) == []
