"""Situations in which the scheduler is right, although a simpler judge would object."""

import pytest

from tests.simulation.faults import parsed
from tests.simulation.parts.triggers.stories import OTHER_SERVER
from tests.simulation.run import briefly, report, run

pytestmark = pytest.mark.slow


def test_a_second_start_takes_the_parameter_of_a_run_away():
    outcome = run(1, parsed("80:plan_start:0,81:start_by_hand:1"), 30.0, "triggers")
    assert not outcome.violations, report(outcome)
    trace = "\n".join(outcome.trace)
    assert "cleanup is running already" in trace
    assert trace.count("task cleanup is TASK_FINISHED") == 3


def test_a_move_during_an_update_launches_no_task_that_has_ended():
    world = briefly(1, f"150:pod_move:0,150:sealed/{OTHER_SERVER}", 60.0, "mixed of triggers")
    assert not world.judge.violations
    update = "\n".join(world.trace).split("the service is deployed")[1].split("update start")[-1]
    assert "has moved" in update
    assert "starting repair" not in update


def test_a_repair_is_due_again_if_the_last_one_began_in_the_future():
    world = briefly(1, "150:slow_clock:7385,151:kill:0", 90.0, "mixed of triggers drills")
    assert not world.judge.violations
    assert "plan repair starts as run 2" in "\n".join(world.trace).split("all faults end")[0]
