"""The commands check what could cost data in a scale-in, and when it is undone."""

import re

import pytest

from holdfast.core.conditions.codes import ConditionCode
from holdfast.service.problems import ServiceError
from holdfast_cli.display import output
from tests.simulation.bad_states.of_instances import WITH_ROLE
from tests.simulation.bad_states.of_scheduler import with_job, with_triggers
from tests.simulation.bad_states.stage import definition, definition_text

SHRINKS = {"allow-decommission": True}


def leaving(count, command="run", **phase):
    keys = with_job("decommission", command, count=count, **SHRINKS)
    keys["plans"]["decommission"]["phases"]["db"] |= phase
    return keys


def hands_over(stage, command="run", **phase):
    stage.install(**leaving(2, command, **phase))
    stage.update(**leaving(1, command, **phase))
    stage.until(lambda: stage.scheduler.view.pods["db-1"].task("job"))


def count(stage):
    return stage.scheduler.view.service.pod("db").count


@pytest.fixture
def update(stage, operator):
    """Return a function that starts an update to these keys, and returns what was printed."""

    def start(keys, option="--confirm sim"):
        path = stage.folder / "svc.yml"
        path.write_text(definition_text(**keys))
        return " ".join(operator.run(f"holdfast update start {path} {option}").output.split())

    return start


def test_a_scale_in_is_undone_only_after_the_instance_is_removed(stage, update):
    hands_over(stage)
    former = stage.volume("db-1")
    assert "db-1 is handing its data over in the task job" in update(leaving(2))
    stage.agent("db-1").end_task(stage.task("db-1", "job"), "TASK_FINISHED")
    stage.until(lambda: "db-1" not in stage.scheduler.view.pods)
    assert "is being updated" in update(leaving(2))
    stage.until(lambda: not stage.codes())
    assert stage.volume("db-1") != former


@pytest.mark.parametrize("restarts", [False, True])
def test_a_refused_start_is_carried_out_after_the_instance_is_removed(stage, restarts):
    hands_over(stage)
    former = stage.volume("db-1")
    stage.update(**leaving(2))
    if restarts:
        stage.restart()
    stage.wait(30.0)
    assert count(stage) == 1
    (refused,) = (
        each for each in stage.conditions() if each.code is ConditionCode.DEFINITION_REFUSED
    )
    assert "begins by itself" in refused.text
    stage.agent("db-1").end_task(stage.task("db-1", "job"), "TASK_FINISHED")
    stage.until(lambda: count(stage) == 2 and not stage.codes())
    assert stage.volume("db-1") != former


def test_a_refused_start_does_not_take_back_an_instance_whose_hand_over_fails(stage):
    hands_over(stage)
    stage.update(**leaving(2))
    stage.agent("db-1").end_task(stage.task("db-1", "job"), "TASK_FAILED")
    stage.wait(60.0)
    assert count(stage) == 1


@pytest.mark.parametrize(
    ("at_terminal", "option", "skips"),
    [(True, "", False), (True, "--confirm db-1", True), (False, "", True)],
)
def test_a_person_is_asked_before_a_hand_over_is_skipped(
    stage, operator, at_terminal, option, skips
):
    hands_over(stage)
    stage.patch.setattr(output, "is_at_terminal", lambda: at_terminal)
    result = operator.run(f"holdfast plan force decommission db-1 db-1:[job] {option}", "n")
    assert "may LACK" in " ".join(result.output.split())
    stage.wait(60.0)
    assert (result.exit_code == 0, "db-1" not in stage.scheduler.view.pods) == (skips, skips)


def test_the_printed_commands_give_up_a_hand_over_that_cannot_end(stage, operator, update):
    hands_over(stage)
    former = stage.volume("db-1")
    way_out = update(leaving(2)).partition("If the task cannot end")[2]
    for command in re.findall("`(holdfast [^`]*)`", way_out)[:2]:
        operator.type(command)
    stage.wait(30.0)
    assert "db-1 may LACK DATA" in update(leaving(2))
    stage.until(lambda: stage.scheduler.view.pods["db-1"].task("server").available)
    assert (count(stage), stage.volume("db-1")) == (2, former)


def test_a_hand_over_that_fails_does_not_hold_up_the_former_count(stage, update):
    hands_over(stage, "needs PEER")
    stage.until(
        lambda: (
            (job := stage.scheduler.view.pods["db-1"].task("job")).failure_count > 3 and job.dead
        )
    )
    assert "db-1 may LACK DATA" in update(leaving(2, "needs PEER"))
    assert count(stage) == 2


def test_a_cancellable_hand_over_is_cancelled_without_a_warning(stage, update):
    hands_over(stage, cancellable=True)
    assert "LACK" not in update(leaving(2, cancellable=True))
    assert count(stage) == 2


def test_only_a_decommission_is_cancellable():
    keys = with_job("job", "run")
    keys["plans"]["job"]["phases"]["db"]["cancellable"] = True
    with pytest.raises(ServiceError, match="applies only to the plan `decommission`"):
        definition(**keys)


def test_a_scale_in_warns_until_the_plan_after_the_growth_has_finished(stage, update):
    def sized(number):
        return with_triggers({"after-growth": ["db"]}, "run", count=number, **SHRINKS)

    stage.install(**sized(1))
    stage.update(**sized(2))
    stage.until(lambda: stage.scheduler.view.pods["db-0"].task("job"))
    assert "before plan job has finished" in update(sized(1), "--dry-run")
    stage.type("holdfast plan force job db")
    stage.wait(20.0)
    assert "before plan job has finished" not in update(sized(1), "--dry-run")


def test_a_scale_to_zero_warns(stage, update):
    stage.install(pod={"count": 2, **SHRINKS})
    assert "they start EMPTY" not in update({"pod": {"count": 1, **SHRINKS}}, "--dry-run")
    assert "they start EMPTY" in update({"pod": {"count": 0, **SHRINKS}}, "--dry-run")


def test_a_scale_in_warns_if_it_removes_the_leader(stage, update):
    def sized(number):
        return {"pod": {"count": number, **SHRINKS}, **WITH_ROLE}

    stage.roles = {"db-1": True}
    stage.install(**sized(3))
    assert "removes the leader" not in update(sized(2), "--dry-run")
    assert "removes the leader db-1" in update(sized(1), "--dry-run")


def test_a_scale_in_that_removes_the_only_serving_copies_warns_and_names_them_later(stage, update):
    copies = {**SHRINKS, "min-serving-copies": 1}
    stage.install(pod=copies)
    stage.world.damaged_data.add(stage.volume())
    stage.agent().end_task(stage.task(), "TASK_FAILED")
    stage.wait(100.0)
    stage.until(lambda: stage.task().terminal)
    said = update({"pod": {**copies, "count": 1}}, "--dry-run")
    stage.world.order_update(definition(pod={**copies, "count": 1}))
    assert "removes the ONLY instances that serve: db-1, db-2" in said
    stage.until(lambda: len(stage.scheduler.view.retired) == 2)
    stage.until(lambda: any(each.remedies for each in stage.conditions()))
    ways = next(each.remedies for each in stage.conditions() if each.remedies)
    assert "has left a copy" in ways[-2].text


def test_an_instance_that_is_added_again_is_told_of_its_former_volume(stage, update):
    stage.install(pod=SHRINKS)
    volume = stage.volume("db-2")
    stage.world.order_update(definition(pod={**SHRINKS, "count": 2}))
    stage.until(lambda: stage.scheduler.view.retired)
    said = update({"pod": SHRINKS}, "--dry-run")
    assert "with EMPTY volumes" in said
    assert f"holdfast volumes restore {volume}" in said


def test_a_failing_hand_over_is_no_fault_once_the_instance_stays(stage):
    hands_over(stage)
    while stage.scheduler.view.pods["db-1"].task("job").failure_count < 3:
        stage.until(lambda: stage.scheduler.view.pods["db-1"].task("job").state == "TASK_RUNNING")
        stage.agent("db-1").end_task(stage.task("db-1", "job"), "TASK_FAILED")
        stage.world.clock.run_until(stage.world.clock.now + 2.0)
    stage.world.order_update(definition(**leaving(2)))
    stage.until(lambda: count(stage) == 2 and not stage.codes(), seconds=120.0)


def test_a_last_step_that_keeps_failing_is_left_out_on_request(stage, operator):
    hands_over(stage, "needs PEER")
    stage.until(lambda: ConditionCode.PLAN_STUCK in stage.codes())
    assert "Type: holdfast recover" in operator.run("holdfast status").output
    operator.type("holdfast recover")
    stage.until(lambda: "db-1" not in stage.scheduler.view.pods and not stage.codes())
