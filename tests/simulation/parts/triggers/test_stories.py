"""Situations in which the scheduler is right, although a simpler judge would object."""

import pytest

from holdfast.core.records.unrecorded import UnrecordedSearch
from tests.simulation.faults import parsed
from tests.simulation.parts.triggers.stories import GROW, OTHER_SERVER, SHRINK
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


def told(faults, patience=30.0, service="triggers"):
    world = briefly(1, faults, patience, service)
    assert not world.judge.violations
    return "\n".join(world.trace)


def test_a_cleanup_waits_for_the_hand_over_of_an_instance_that_stays_after_all():
    trace = told(f"150:{SHRINK},155:{GROW}")
    assert trace.index("task leave is TASK_FINISHED") < trace.index("starting cleanup")


def test_a_move_during_a_cleanup_does_not_repeat_a_hand_over():
    faults = f"150:{SHRINK},153:{GROW},165:hangs:0,165:pod_move:2"
    before, after = told(faults, 60.0, "mixed of triggers drills").split("db-2 has moved")
    assert before.count("starting cleanup") > before.count("task cleanup is TASK_FINISHED")
    assert "task leave is TASK_FINISHED" in before
    assert "starting leave" not in after


def test_the_first_repair_after_the_faults_counts_and_the_schedule_goes_on():
    after = told("99:kill:0", 2.0).split("all faults end")[1]
    assert after.count("task repair is TASK_FINISHED") == 3
    assert "run 2 of plan repair is complete" in told("99:kill:0", 400.0)


def test_skipped_steps_stay_skipped_after_an_update_of_the_servers():
    trace = told(f"80:secret_changes:0,86:skip_steps:2,100:{OTHER_SERVER}")
    assert "starting users" not in trace.split("steps were only marked so")[1]


def test_an_instance_that_is_removed_during_its_launch_comes_back_empty():
    _, first, _ = told(f"80:{GROW},80.5:{SHRINK},140:{GROW}").split("db-3 on host-4 as a new")
    assert "The former data of db-3 is kept" in first


def test_a_repair_that_ends_in_the_commit_of_a_growth_is_complete():
    trace = told(f"80:{GROW},80.5:{SHRINK},130:{GROW}")
    last = trace.split("version 3")[1].split("operator: update start sim")[0]
    assert "run 1 of plan repair is complete" in last


def test_a_count_that_shrinks_and_grows_in_one_commit_is_followed_by_a_cleanup(monkeypatch):
    # A new leader puts both updates into one commit. It must be able to launch between them.
    monkeypatch.setattr(UnrecordedSearch, "is_search_complete", lambda self, now: True)
    world = briefly(201942, "26.49:update:5566,34.66:update:9217", 30.0, "triggers")
    assert not world.judge.violations
    shrunk, grown = (line.split()[0] for line in world.trace if "db.count" in line)
    assert shrunk == grown
    trace = "\n".join(world.trace)
    assert trace.index("task leave is TASK_FINISHED") < trace.index("plan cleanup starts")


def test_users_run_again_for_an_instance_that_leaves_and_stays_in_one_commit():
    faults = "70.00:triggered/scale:6965,70.00:triggered/update:2232"
    outcome = run(900628, parsed(faults), service="mixed")
    assert not outcome.violations, report(outcome)
    assert "run 2: instance db-1 may have changed" in "\n".join(outcome.trace)


def test_a_growth_that_is_undone_in_the_commit_that_deploys_it_may_start_a_cleanup():
    world = briefly(500267, "40.48:update:5990,45.34:update:4361", 30.0, "triggers")
    assert not world.judge.violations
    (started,) = (line.split()[0] for line in world.trace if "plan cleanup starts" in line)
    assert started == [line.split()[0] for line in world.trace if "db.count" in line][-1]


def test_users_that_change_and_change_back_in_one_commit_may_be_applied_again():
    pause = "86.30:pod_pause:7002,86.60:session_lost:3790,117.06:store_slow:1515"
    updates = "182.92:update:2399,189.64:update:8661"
    faults = f"60.82:update:7786,{pause},118.65:link_reset:2276,{updates}"
    world = briefly(500362, faults, 30.0, "triggers")
    assert not world.judge.violations
    assert "plan users starts as run 3" in "\n".join(world.trace)


def test_a_growth_that_is_undone_owes_no_cleanup_for_an_earlier_one_that_has_had_its_own():
    faults = "81.21:update:4920,309.05:update:4140,332.38:plan_stop:8499,369.96:update:6116"
    outcome = run(801603, parsed(faults), service="triggers")
    assert not outcome.violations, report(outcome)
    trace = "\n".join(outcome.trace)
    assert "run 1 of plan cleanup is complete" in trace
    assert "is lowered before plan cleanup has finished its run" in trace


def test_a_cleanup_that_hangs_is_stopped_although_its_run_was_marked_as_complete():
    trace = told(f"150:hangs:0,151:start_by_hand:1,170:skip_steps:1,175:{SHRINK}", 120.0)
    _, after = trace.split("run 1 of plan cleanup is complete, but steps were only marked so")
    stopped = after.index("stopping cleanup of db-0: it has not ended within the `timeout`")
    assert stopped < after.index("starting leave of db-2")
