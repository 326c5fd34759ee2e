"""The schedule obeys the operator, and survives any clock."""

import pytest

from holdfast.api.routes.health import health
from holdfast.core import operator_commands as od
from holdfast.core.records.plan import PlanStatus
from tests.unit.core.backups.tasks import DAY, PLAN, deployed, notes, service, started, task
from tests.unit.core.world import ENDS, FAILS
from tests.unit.service.definitions import model

DAILY = service('schedule: "17 2 * * *"', count=1)
YEARS = 1000 * DAY


def backups_in(world, days):
    world.forget()
    for _ in range(days):
        world.now += DAY
        world.settle(5)
    return len(world.names_launched())


@pytest.mark.parametrize("verb", [od.CommandVerb.PLAN_STOP, od.CommandVerb.PLAN_INTERRUPT])
def test_it_is_suspended_until_it_is_resumed(verb):
    world = deployed(DAILY)
    world.behaviour["nightly"] = ENDS
    assert world.order(verb, PLAN) == 200
    assert "holdfast plan resume backup-nightly" in world.answer
    world.start(model(DAILY))
    assert backups_in(world, 3) == 0
    told = health(world.core.view(world.now))[1]["notes"]
    assert ["is late" in told[0], "is suspended" in told[1]] == [True, True]
    assert world.order(od.CommandVerb.PLAN_CONTINUE, PLAN) == 200
    assert world.settle(5).names_launched() == [task(0)]
    assert (backups_in(world, 2), notes(world)) == (2, "")


@pytest.mark.parametrize(
    ("verb", "later"), [(od.CommandVerb.PLAN_STOP, 2), (od.CommandVerb.PLAN_INTERRUPT, 0)]
)
def test_a_start_ends_a_stop_but_no_pause(verb, later):
    world = deployed(DAILY)
    world.behaviour["nightly"] = ENDS
    world.order(verb, PLAN)
    world.order(od.CommandVerb.PLAN_START, PLAN)
    assert ("suspended" in world.answer) == (not later)
    assert world.settle(5).status(PLAN) is PlanStatus.COMPLETE
    assert backups_in(world, 2) == later


def test_a_stop_ends_the_task_and_a_forced_step_says_so():
    world = deployed(DAILY)
    world.order(od.CommandVerb.PLAN_START, PLAN)
    started(world, 0)
    world.order(od.CommandVerb.PLAN_STOP, PLAN)
    assert (world.settle(3).killed, world.status(PLAN)) == ([task(0)], PlanStatus.WAITING)
    world.order(od.CommandVerb.PLAN_START, PLAN)
    started(world, 0)
    assert world.order(od.CommandVerb.PLAN_FORCE_COMPLETE, PLAN) == 200
    (step,) = world.settle(3).plan(PLAN).steps()
    assert (step.status, "skipped" in step.message) == (PlanStatus.COMPLETE, True)
    assert world.core.ledger.backups[PLAN].made == {}


@pytest.mark.parametrize("jump", [YEARS, -YEARS])
def test_under_another_clock_one_run_starts_at_once_and_then_one_a_day(jump):
    world = deployed(DAILY)
    world.behaviour["nightly"] = ENDS
    world.now += YEARS
    assert backups_in(world, 1) == 1
    world.now += jump
    world.forget()
    world.start(model(DAILY))
    assert world.settle(20, after=60.0).names_launched() == [task(0)]
    assert (backups_in(world, 3), notes(world)) == (3, "")


def test_a_backup_from_the_future_becomes_late():
    world = deployed(DAILY)
    world.behaviour["nightly"] = ENDS
    world.now += YEARS
    backups_in(world, 1)
    world.now -= YEARS
    world.behaviour["nightly"] = FAILS
    world.start(model(DAILY))
    backups_in(world, 3)
    assert "is late" in notes(world)
