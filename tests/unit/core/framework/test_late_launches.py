"""A task that runs although the master does not know it is killed through its executor."""

import pytest

from holdfast.core import effects as ef
from holdfast.core import events as ev
from holdfast.engine.messages import message_of
from holdfast.mesos.messages import TaskState, TaskStatus
from holdfast_executor.contract import kill_message
from tests.unit.core.framework.test_scheduler import MultiWorld
from tests.unit.core.made_up_offers import offer, service
from tests.unit.core.test_core import Driver, of, reserved_by


def from_agent(task_id, state=TaskState.RUNNING):
    status = TaskStatus(task_id, state, "agent-1", executor_id="its-executor", uuid="uuid")
    return ev.StatusReceived(status)


def from_master(task_id, state):
    return ev.StatusReceived(TaskStatus(task_id, state, "agent-1", source="SOURCE_MASTER"))


def forgotten_launch(relaunched):
    """Return a driver, and the id of a task that the master has forgotten before it started."""
    driver = Driver(service(1))
    driver.subscribe()
    reserved = reserved_by(driver, driver.offer(offer(1)))
    late = driver.task_id("db-0")
    driver(from_master(late, TaskState.UNREACHABLE))
    assert not of(ef.KillInExecutor, driver(from_master(late, TaskState.GONE)))
    if relaunched:
        driver.offer(offer(1, reserved=reserved), after=20)
        assert driver.task_id("db-0") != late
    return driver, late


@pytest.mark.parametrize("relaunched", [False, True])
def test_each_update_of_the_task_gets_the_message_even_from_a_new_scheduler(relaunched):
    driver, late = forgotten_launch(relaunched)
    again = Driver(service(1), driver.store)
    again.subscribe()
    for state in (TaskState.STARTING, TaskState.RUNNING):
        (call,) = of(ef.KillInExecutor, again(from_agent(late, state)))
        assert call == ef.KillInExecutor("agent-1", "its-executor", late)
    assert kill_message.decode(message_of(call)["message"]["data"]) == late
    assert not of(ef.KillInExecutor, again(from_agent(late, TaskState.KILLED)))


def test_a_message_that_fails_is_sent_again():
    driver, late = forgotten_launch(relaunched=True)
    (call,) = of(ef.KillInExecutor, driver(from_agent(late)))
    assert of(ef.KillInExecutor, driver(ev.CallFailed(call, "no answer", sent=True))) == [call]


def test_a_task_that_has_begun_gets_the_message_when_the_master_does_not_know_it():
    driver = Driver(service(1))
    driver.run(1)
    pod = driver.core.ledger.pods["db-0"]
    effects = driver(from_master(pod.tasks[0].id, TaskState.GONE))
    assert of(ef.KillInExecutor, effects) == [
        ef.KillInExecutor("agent-1", pod.executor_id, pod.tasks[0].id)
    ]


@pytest.mark.parametrize("task_id", ["one__node-0-server__newer", "other__node-0-server__newer"])
def test_a_task_that_the_records_never_had_keeps_running(task_id):
    world = MultiWorld("one")
    world.until(lambda: world.well("one"))
    assert not of(ef.KillInExecutor, world.step(from_agent(task_id)))
