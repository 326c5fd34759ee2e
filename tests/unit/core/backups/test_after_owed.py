"""A backup that dies with its executor cannot run `after`, and people are told so."""

import pytest

from holdfast.agent.backup.rules.failure_codes import FailureCode
from holdfast.core import events as ev
from holdfast.core import operator_commands as od
from holdfast.core.conditions.instances import of_instances
from holdfast.mesos.messages import TaskState, TaskStatus
from holdfast.mesos.status_signs import signs_in
from tests.unit.core.backups.tasks import PLAN, deployed, notes, result, service, started, task

OWED = "`after` of backup nightly may NOT have run. Undo by hand what `before` has left in db-0"
SERVER = "db-0-server"
MEMORY = "Memory limit exceeded: Requested: 416MB Maximum Used: 416MB"


def backing_up(keys="before: lock, after: unlock"):
    world = deployed(service(keys, count=1))
    world.order(od.CommandVerb.PLAN_START, PLAN)
    started(world, 0)
    return world


def end(world, name, message, state=TaskState.FAILED, source="SOURCE_AGENT"):
    agent, running = world._find(name)
    id_ = running.info["task_id"]["value"]
    del agent.tasks[id_]
    told = {"source": source, "message": message}
    status = TaskStatus(id_, state, uuid="uuid", signs=signs_in(message), raw=told, **told)
    world.step(ev.StatusReceived(status))


def conditions(world):
    return " | ".join(each.text for each in of_instances(world.core.view(world.now)))


@pytest.mark.parametrize("order", [(task(0), SERVER), (SERVER, task(0))])
@pytest.mark.parametrize(
    ("message", "state"),
    [("Executor terminated", TaskState.FAILED), (MEMORY, TaskState.FAILED), ("", TaskState.GONE)],
)
def test_the_backup_and_a_server_that_does_not_start_say_so(order, message, state):
    world = backing_up()
    for name in order:
        end(world, name, message, state)
    assert result(world, 0).message.count(OWED) == 1
    assert OWED in notes(world)
    for _ in range(3):
        world.until(lambda: SERVER in world.running())
        world.end(SERVER)
    assert "server failed" in conditions(world)
    assert conditions(world).count(OWED) == 1


def test_a_backup_on_an_unreachable_agent_says_so():
    world = backing_up()
    world.lose(world.agent_of(SERVER).number)
    world.settle(8, after=50.0)
    assert result(world, 0).message == f"its agent is unreachable. {OWED}"


@pytest.mark.parametrize(
    ("keys", "source"), [("after: unlock", "SOURCE_EXECUTOR"), ("before: flush", "SOURCE_AGENT")]
)
def test_nothing_is_said_if_after_has_run_or_there_is_none(keys, source):
    world = backing_up(keys)
    end(world, task(0), f"exit code {FailureCode.COMMAND_FAILED:d}: it broke", source=source)
    world.end(SERVER)
    assert result(world, 0).message == "it broke"
    assert "db-0 is down" in conditions(world)
    assert "`after`" not in conditions(world)
