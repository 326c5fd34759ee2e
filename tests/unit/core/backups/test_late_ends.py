"""A reconciliation may tell of the end of a task before its agent does."""

from holdfast.agent.backup.rules.failure_codes import FailureCode
from holdfast.core import events as ev
from holdfast.core import operator_commands as od
from holdfast.core.backups.tries import EXIT_MESSAGE_SECONDS
from holdfast.core.records.backup_runs import ResultCode
from holdfast.mesos.messages import TaskState, TaskStatus
from holdfast.mesos.status_signs import signs_in
from tests.unit.core.backups.tasks import PLAN, deployed, result, service, started, task

RECONCILED = {"source": "SOURCE_MASTER", "reason": "REASON_RECONCILIATION"}


def reconciled_as(state):
    """Return the world, and a function that sends the update of the agent."""
    world = deployed(service(count=1))
    world.order(od.CommandVerb.PLAN_START, PLAN)
    started(world, 0)
    agent, running = world._find(task(0))
    id_ = running.info["task_id"]["value"]
    del agent.tasks[id_]
    words = "Reconciliation: Latest task state"
    world.step(
        ev.StatusReceived(TaskStatus(id_, state, message=words, raw=RECONCILED, **RECONCILED))
    )

    def tell(message):
        status = TaskStatus(id_, state, uuid="uuid", message=message, signs=signs_in(message))
        world.step(ev.StatusReceived(status))

    return world, tell


def test_the_result_has_the_id_of_the_backup():
    world, tell = reconciled_as(TaskState.FINISHED)
    tell("exit code 0: backup 1a2b3c4d of db-0: 5 bytes")
    assert (result(world, 0).code, result(world, 0).backup_id) == (ResultCode.MADE, "1a2b3c4d")


def test_what_has_killed_the_server_is_not_tried_again():
    world, tell = reconciled_as(TaskState.FAILED)
    tell("Memory limit exceeded: Requested: 416MB Maximum Used: 416MB")
    found = result(world, 0)
    assert (found.code, found.failure_code) == (ResultCode.FAILED, FailureCode.OUT_OF_MEMORY)


def test_the_result_does_not_wait_long_for_the_agent():
    world, _ = reconciled_as(TaskState.FINISHED)
    world.now += EXIT_MESSAGE_SECONDS
    world.step(ev.Tick())
    assert result(world, 0).code is ResultCode.MADE
