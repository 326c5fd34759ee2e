"""A stop that waits is told at every moment, with its reason."""

import pytest

from holdfast.core.conditions.codes import INFO, WARNING, ConditionCode
from tests.simulation.bad_states.of_instances import DISRUPTION_CHECK, deactivate, refusing

WHY = "does not allow stopping it: a queue would lose its majority"


def blocked(stage):
    return [each for each in stage.conditions() if each.code is ConditionCode.STOP_BLOCKED]


def test_a_refused_maintenance_is_told_by_all_commands_until_the_service_agrees(operator, tmp_path):
    with operator.stage(tmp_path) as stage:
        agree, host = refusing(stage), stage.agent().hostname
        stage.type(f"holdfast maintenance start {host}")
        assert [each.severity for each in blocked(stage)] == [INFO]
        stage.wait(130.0)
        for _ in range(150):  # also while the check is repeated
            stage.wait(1.0)
            (told,) = blocked(stage)
            assert (told.severity, WHY in told.text) == (WARNING, True)
        assert WHY in operator.run("holdfast maintenance show").output
        checked = operator.run(f"holdfast maintenance check {host}")
        assert (checked.exit_code, WHY in checked.output) == (1, True)
        agree()
        stage.until(lambda: stage.codes() == {ConditionCode.INSTANCE_STOPPED: INFO})
        assert "all stopped" in operator.run("holdfast maintenance show").output


@pytest.mark.slow
def test_a_second_machine_waits_for_the_first_and_needs_somebody_after_an_hour(operator, tmp_path):
    with operator.stage(tmp_path) as stage:
        stage.install()
        for name in ("db-0", "db-1"):
            stage.type(f"holdfast maintenance start {stage.agent(name).hostname}")
        stage.wait(3000.0)
        (waits,) = blocked(stage)
        assert (waits.instance, waits.severity) == ("db-1", INFO)
        assert "max-unavailable" in waits.text
        stage.wait(700.0)
        assert stage.codes()[ConditionCode.STOP_BLOCKED] is WARNING


@pytest.mark.slow
def test_a_refusal_ends_and_begins_anew_with_the_wish_to_stop(operator, tmp_path):
    with operator.stage(tmp_path) as stage:
        refusing(stage)
        stage.update(pod=DISRUPTION_CHECK, task={"cmd": "run again"})
        stage.until(lambda: blocked(stage), 700.0)
        stage.type("holdfast plan pause deploy")
        stage.until(lambda: not blocked(stage), 100.0)
        stage.type("holdfast plan resume deploy")
        stage.wait(500.0)
        assert not blocked(stage)
        stage.until(lambda: blocked(stage), 120.0)


def test_nothing_is_stopped_on_a_deactivated_agent_unless_it_is_forced(operator, tmp_path):
    with operator.stage(tmp_path) as stage:
        stage.install()
        task, reactivate = stage.task(), deactivate(stage)
        refused = operator.run("holdfast pod restart db-0")
        assert refused.exit_code
        assert "REACTIVATE_AGENT" in refused.output
        stage.type("holdfast plan restart deploy")
        stage.wait(120.0)
        assert task.alive
        assert "is deactivated in Mesos" in stage.scheduler.view.explanations["db-0"].reason
        reactivate()
        stage.until(lambda: not task.alive and not stage.codes())
        task = stage.task()
        deactivate(stage)
        stage.type("holdfast pod restart db-0 --force")
        stage.until(lambda: not task.alive)
