"""`--watch` ends a first installation as a success only if its servers last."""

import pytest

from holdfast.core.conditions.codes import ConditionCode
from tests.simulation.bad_states.of_instances import READINESS_CHECK
from tests.simulation.bad_states.stage import definition

ONE = {"count": 1, "min-ready-secs": 15}


@pytest.fixture
def follow(operator):
    return lambda seconds: operator.run(f"holdfast plan show deploy --watch --timeout {seconds}")


def deploy(stage):
    """Stop at the moment at which the plan is complete."""
    stage.begin(definition(pod=ONE, task=READINESS_CHECK), 4)
    stage.world.clock.run_until(100.0, lambda: stage.scheduler.view.deployed_config_id)
    assert stage.scheduler.view.deployed_config_id


def crash(stage):
    stage.agent().end_task(stage.task(), "TASK_FAILED")


@pytest.mark.slow
def test_a_server_that_passes_its_check_and_then_crashes_is_no_success(stage, follow):
    deploy(stage)
    stage.world.worn["db-0", "db-0-server"] = ""
    stage.world.clock.after(3.0, lambda: crash(stage))
    result = follow(40)
    assert result.exit_code == 10, result.output


@pytest.mark.slow
def test_the_time_counts_from_when_it_was_ready(stage, follow):
    deploy(stage)
    ready = stage.world.clock.now
    result = follow(40)
    assert result.exit_code == 0, result.output
    assert 14 < stage.world.clock.now - ready < 25


@pytest.mark.slow
def test_a_crash_loop_is_no_success_between_two_crashes(stage, follow):
    stage.install(pod={"count": 1})
    for _ in range(2):
        crash(stage)
        stage.wait(10.0)
        stage.until(lambda: stage.task().alive)
    stage.wait(5.0)
    assert ConditionCode.INSTANCE_CRASHING in stage.codes()
    assert follow(5).exit_code == 10
    assert follow(90).exit_code == 0


def test_other_conditions_are_named_at_the_end(stage, follow):
    stage.install(task=READINESS_CHECK)
    stage.agent().lag(stage.task(), True)
    stage.until(stage.codes)
    result = follow(5)
    assert result.exit_code == 0
    assert "This needs attention: readiness-lost." in result.output
