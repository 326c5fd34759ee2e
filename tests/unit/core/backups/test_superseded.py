"""`backup now` keeps its effect if the schedule starts a run before an instance got its turn."""

from holdfast.agent.backup.rules.failure_codes import FailureCode
from holdfast.core import operator_commands as od
from holdfast.core.records.backup_runs import ResultCode
from tests.unit.core.backups.tasks import PLAN, deployed, fail, result, service, started


def test_what_ran_out_of_memory_is_tried_once_more():
    world = deployed(service('schedule: "* * * * *"', count=1))
    world.order(od.CommandVerb.PLAN_START, PLAN)
    started(world, 0)
    world.order(od.CommandVerb.PLAN_START, PLAN)
    world.settle(70)
    assert world.core.ledger.runs[PLAN].latest.scheduled
    fail(world, 0, FailureCode.OUT_OF_MEMORY)
    assert started(world, 0).run == 3
    fail(world, 0, FailureCode.OUT_OF_MEMORY)
    world.settle(70)
    found = result(world, 0)
    assert (found.run, found.code, found.tries) == (4, ResultCode.FAILED, 0)
