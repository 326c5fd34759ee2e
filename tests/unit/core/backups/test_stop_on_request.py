"""A try that is stopped on request has not failed."""

import pytest

from holdfast.agent.backup.rules.failure_codes import FailureCode
from holdfast.core import operator_commands as od
from holdfast.core.conditions.codes import INFO, ConditionCode
from holdfast.core.conditions.summary import all_conditions
from holdfast.core.records.backup_runs import ResultCode
from holdfast.core.records.plan import PlanStatus
from holdfast.mesos.messages import TaskState
from tests.unit.core.backups.tasks import (
    PLAN,
    VERIFY,
    deployed,
    end_as,
    fail,
    result,
    service,
    started,
    succeed,
    task,
)
from tests.unit.core.backups.test_stopped import stopped

ALONE = service("verify: {every: 30d}", count=1)
FAILURES = (
    ConditionCode.BACKUP_FAILED,
    ConditionCode.TEST_RESTORE_BLOCKED,
    ConditionCode.TEST_RESTORE_FAILED,
)


def told(world):
    return [each for each in all_conditions(world.core.view(world.now)) if each.code in FAILURES]


REQUESTS = {
    "restart": lambda world: world.order(od.CommandVerb.POD_RESTART, "db-0", force=True),
    "replace": lambda world: world.order(od.CommandVerb.POD_REPLACE, "db-0", force=True),
}


@pytest.mark.parametrize("plan", [PLAN, VERIFY])
@pytest.mark.parametrize("request_", REQUESTS)
def test_the_instance_gets_another_turn_however_often_it_is_stopped(plan, request_):
    world = deployed(ALONE)
    world.order(od.CommandVerb.PLAN_START, plan)
    for _ in range(4 if request_ == "restart" else 1):
        started(world, 0)
        assert REQUESTS[request_](world) == 200
        for _ in range(4):
            assert told(world.settle(1)) == []
    succeed(world, 0)
    assert world.settle(2).status(plan) is PlanStatus.COMPLETE


def test_an_earlier_failure_is_still_told():
    world = deployed(ALONE)
    world.order(od.CommandVerb.PLAN_START, PLAN)
    fail(world, 0, FailureCode.UNREACHABLE, "no answer")
    started(world, 0)
    REQUESTS["restart"](world)
    assert ["no answer" in each.text for each in told(world.settle(4))] == [True]


def test_a_crash_of_the_server_that_ends_the_backup_is_a_failure():
    world = deployed(ALONE)
    world.order(od.CommandVerb.PLAN_START, PLAN)
    started(world, 0)
    end_as(world, "db-0-server", TaskState.FAILED, "exit code 1")
    end_as(world, task(0), TaskState.FAILED, "exit code 1: no connection")
    assert [each.code for each in told(world.settle(3))] == [ConditionCode.BACKUP_FAILED]
    assert world.core.ledger.results[PLAN, "db-0"].last.failure_code


def test_a_server_is_not_stopped_for_the_backup_a_second_time():
    world = stopped()
    REQUESTS["restart"](world)
    assert world.settle(30).running() == {"db-0-server"}
    assert result(world, 0).code is ResultCode.CANCELLED
    (condition,) = told(world)
    assert (condition.severity, "restarted by the operator" in condition.text) == (INFO, True)


def test_a_restart_during_the_check_before_a_stop_is_no_failure():
    world = deployed(service(count=1, method="snapshot: stop"))
    world.order(od.CommandVerb.PLAN_START, PLAN)
    started(world, 0)
    REQUESTS["restart"](world)
    for _ in range(4):
        assert told(world.settle(1)) == []
    succeed(world, 0), succeed(world, 0)
    assert world.settle(4).status(PLAN) is PlanStatus.COMPLETE
