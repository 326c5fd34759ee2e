"""What an operator asks for raises no alarm, and the commands agree on what is wrong."""

import pytest

from holdfast.api.routes.metrics import Metrics
from holdfast.core.conditions.codes import ERROR, INFO, ConditionCode
from holdfast.mesos.messages import TaskState
from holdfast.notify.message import Status
from holdfast.service.image_pins import with_pins
from holdfast.service.model import ImageConfig, ImagePin
from tests.simulation.bad_states.of_instances import READINESS_CHECK, WITH_ROLE
from tests.simulation.bad_states.stage import definition
from tests.simulation.parts.guardrails.images import WITH_IMAGES

ALL = ("db-0", "db-1", "db-2")


def ends_calmly(stage):
    def is_healthy():
        assert set(stage.codes().values()) <= {INFO}, stage.conditions()
        return not stage.codes()

    stage.until(is_healthy)


@pytest.mark.slow
@pytest.mark.parametrize("names", [ALL[1:2], ALL])
def test_the_time_of_a_pause_does_not_count_against_the_resumed(stage, names):
    stage.install(pod={"min-ready-secs": 15}, task=READINESS_CHECK, **WITH_ROLE)
    for name in names:
        stage.type(f"holdfast pod pause {name} --force")
    stage.wait(190.0)
    for name in names:
        stage.type(f"holdfast pod resume {name}")
    ends_calmly(stage)


@pytest.mark.slow
def test_the_time_of_a_maintenance_does_not_count_against_the_restarted(stage):
    stage.install(pod={"min-ready-secs": 15}, task=READINESS_CHECK)
    host = stage.agent().hostname
    stage.type(f"holdfast maintenance start {host}")
    stage.until(lambda: stage.scheduler.view.pods["db-0"].tasks[0].state is TaskState.KILLED)
    stage.wait(190.0)
    stage.type(f"holdfast maintenance end {host}")
    ends_calmly(stage)


def test_an_instance_that_is_no_longer_ready_is_so_everywhere(stage, operator):
    stage.install(pod={"count": 1}, task=READINESS_CHECK)
    assert "no longer ready" not in operator.run("holdfast pod status").output
    stage.agent().lag(stage.task(), True)
    stage.until(lambda: ConditionCode.READINESS_LOST in stage.codes())
    assert stage.codes()[ConditionCode.TOO_MANY_DOWN] is ERROR, "nothing serves"
    for command in ("pod status", "explain", "recover"):
        assert "no longer ready" in operator.run(f"holdfast {command}").output
    metrics = Metrics(lambda: [stage.scheduler.view]).text().decode()
    assert 'holdfast_pods_down{pod="db",service="sim"} 1.0' in metrics
    assert 'holdfast_pods_failing{cause="not_ready",service="sim"} 1.0' in metrics


def test_a_removed_instance_is_not_said_to_be_replaced(stage):
    allowed = {"allow-decommission": True}
    stage.install(pod=allowed)
    stage.world.worn["db-2", "db-2-server"] = ""
    stage.agent("db-2").end_task(stage.task("db-2"), "TASK_FAILED")
    stage.until(lambda: stage.told)
    stage.update(pod={**allowed, "count": 2})
    stage.until(lambda: stage.told[-1].status is Status.RESOLVED)
    assert "db-2 of sim was removed from svc.yml" in stage.told[-1].text
    assert "volumes restore" not in stage.told[-1].text


def test_an_instance_that_does_not_report_is_not_said_to_be_ready(stage, operator):
    stage.install()
    stage.world.reports.silent.add("db-1")
    stage.wait(80.0)
    assert "Ready: db 2 of 3" in operator.run("holdfast status").output
    for command in ("pod status", "explain", "recover"):
        assert "may be down" in operator.run(f"holdfast {command}").output
    assert operator.run(f"holdfast maintenance check {stage.agent().hostname}").exit_code == 1
    stage.type(f"holdfast maintenance start {stage.agent().hostname}")
    stage.wait(30.0)
    assert stage.task().alive
    stage.world.reports.silent.clear()
    stage.until(lambda: stage.scheduler.view.pods["db-0"].tasks[0].state is TaskState.KILLED)


def test_recover_calls_a_paused_instance_paused(stage, operator):
    stage.install()
    stage.type("holdfast pod pause db-1")
    stage.wait(60.0)
    lines = operator.run("holdfast recover").output.splitlines()
    assert ["pod", "db-1", "paused"] in [line.split()[:3] for line in lines]
    assert "recovery. db-1 is paused" in operator.run("holdfast health --json").output


def test_a_volume_of_the_image_is_info_if_its_variable_points_elsewhere(operator, tmp_path):
    config = ImageConfig(volumes=("/pg",), data_paths=("PGDATA=/pg/18",))
    pod = {"count": 1, "image": "db:1", "mounts": {"/srv": "data"}}
    spec = definition(pod=pod, task={"env": {"PGDATA": "/srv/pg"}})
    with operator.stage(tmp_path) as stage:
        stage.begin(with_pins(spec, {"db": ImagePin("", config=config)}), 2)
        for agent in stage.world.agents:
            agent.features = WITH_IMAGES
        stage.wait(120.0)
        (found,) = (
            each for each in stage.conditions() if each.code is ConditionCode.DATA_OUTSIDE_VOLUME
        )
        assert found.severity is INFO
        assert "but PGDATA points to a volume" in found.text
