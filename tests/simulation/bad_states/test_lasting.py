"""A condition holds until there is evidence that it is over, and keeps its cause."""

from holdfast.core.conditions.codes import CRITICAL, ConditionCode
from holdfast.notify.message import Status
from tests.simulation.bad_states import of_data


def test_maintenance_does_not_hide_an_agent_that_never_confirmed_the_stop(stage):
    stage.install()
    stage.agent().cut_off()
    stage.until(lambda: ConditionCode.AGENT_UNREACHABLE in stage.codes())
    stage.type(f"holdfast maintenance start {stage.agent().hostname}")
    stage.wait(30.0)
    assert stage.codes()[ConditionCode.AGENT_UNREACHABLE] is CRITICAL
    assert ConditionCode.INSTANCE_STOPPED not in stage.codes()


def test_the_fault_of_a_stopped_volume_outlives_the_scheduler(stage):
    mend = of_data.the_kernel_makes_a_file_system_read_only(stage)
    stage.until(lambda: stage.told)
    host = stage.agent().hostname
    stage.type(f"holdfast maintenance start {host}")
    stage.wait(30.0)
    stage.restart()
    stage.wait(150.0)
    assert ConditionCode.VOLUME_READ_ONLY in stage.codes()
    assert Status.RESOLVED not in [each.status for each in stage.told]
    mend()
    stage.type(f"holdfast maintenance end {host}")
    stage.until(lambda: not stage.codes())


def test_a_full_disk_is_still_named_when_it_has_ended_its_agent(stage):
    stage.install()
    agent = stage.agent()
    agent.end_task(stage.task(), "TASK_FAILED", "exit code 1: the disk of the agent is full")
    stage.wait(20.0)
    agent.cut_off()
    stage.until(lambda: ConditionCode.AGENT_UNREACHABLE in stage.codes())
    (lost,) = (each for each in stage.conditions() if each.code is ConditionCode.AGENT_UNREACHABLE)
    assert "the disk of the agent is full" in lost.text


def test_a_new_scheduler_resolves_nothing_of_a_volume_before_it_is_measured(stage):
    of_data.a_volume_is_at_98_percent(stage)
    stage.until(lambda: stage.told)
    stage.world.reports.silent.add("db-0")
    stage.restart()
    stage.wait(150.0)
    assert {each.status for each in stage.told} == {Status.FIRING}
    of_data._used(stage, 10.0)
    stage.world.reports.silent.clear()
    stage.until(lambda: stage.told[-1].status is Status.RESOLVED)
