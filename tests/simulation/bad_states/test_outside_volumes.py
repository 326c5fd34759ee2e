"""No planned stop erases the files in a `VOLUME` of the image that no volume covers."""

import pytest

from holdfast.core.conditions.codes import ConditionCode
from holdfast.service.image_pins import with_pins
from holdfast.service.model import ImageConfig, ImagePin
from holdfast.service.update_preview import preview_update
from tests.simulation.bad_states.stage import definition
from tests.simulation.parts.guardrails.images import WITH_IMAGES

PIN = ImagePin(f"sha256:{'4f' * 32}", config=ImageConfig(volumes=("/db",)))
WRONG, RIGHT = {"mounts": {"/other": "data"}}, {"mounts": {"/db": "data"}, "remount": ["/other"]}
ERASE = "would ERASE the files of db-0 in /db"


def service(pod, **keys):
    return with_pins(definition(pod={"count": 1, "image": "db:1", **pod}, **keys), {"db": PIN})


def begin(stage, pod=WRONG, **keys):
    """Return the server's task."""
    stage.begin(service(pod, **keys), 2)
    for agent in stage.world.agents:
        agent.features = WITH_IMAGES
    stage.wait(60.0)
    return stage.task()


def update(stage, pod, **keys):
    stage.world.update_to(service(pod, **keys))
    stage.wait(90.0)


@pytest.mark.parametrize("command", ["pod restart db-0", "pod move db-0", "pod pause db-0"])
def test_a_command_is_refused_and_its_dry_run_warns(stage, operator, command):
    task = begin(stage)
    assert "First stop all clients" in operator.run(f"holdfast {command} --dry-run").output
    refused = operator.run(f"holdfast {command}")
    assert (refused.exit_code, ERASE in " ".join(refused.output.split())) == (5, True)
    stage.wait(30.0)
    assert task.alive


def test_a_backup_that_stops_the_instance_is_refused(stage, operator):
    stage.repositories = {"archive": None}
    backups = {"db": {"pod": "db", "to": "archive", "snapshot": "stop"}}
    root = {"principal": "sim-principal", "user": "root", "zookeeper": "zk:2181"}
    task = begin(stage, backups=backups, scheduler=root)
    assert "First stop all clients" in operator.run("holdfast backup now --dry-run").output
    assert ERASE in " ".join(operator.run("holdfast backup now").output.split())
    assert task.alive


def test_maintenance_waits(stage, operator):
    task, host = begin(stage), stage.agent().hostname
    stage.type(f"holdfast maintenance start {host}")
    stage.wait(60.0)
    assert task.alive
    assert ERASE in " ".join(operator.run("holdfast maintenance show").output.split())


def test_no_check_or_plan_of_maintenance_calls_the_host_safe(stage, operator):
    begin(stage)
    for command, code in (("check", 1), ("plan", 0)):
        answer = operator.run(f"holdfast maintenance {command} {stage.agent().hostname}")
        assert (answer.exit_code, ERASE in " ".join(answer.output.split())) == (code, True)


def test_a_scale_down_waits_for_scratch(stage, operator):
    pod = {**WRONG, "allow-decommission": True}
    begin(stage, {**pod, "count": 2})
    leaving = stage.task("db-1")
    update(stage, pod)
    assert leaving.alive
    assert "would ERASE the files of db-1" in " ".join(
        operator.run("holdfast explain").output.split()
    )
    update(stage, {**pod, "scratch": ["/db"]})
    assert not leaving.alive


def test_an_uninstall_does_not_wait(stage):
    task = begin(stage)
    stage.world.uninstall(by_order=True)
    stage.until(lambda: not task.alive)


def test_the_update_that_mounts_the_path_waits_for_a_forced_restart(stage, operator):
    task = begin(stage)
    (shown,) = preview_update({"db-0": service(WRONG).pods[0]}, service(RIGHT))
    assert "WITHOUT its files in /db, so it waits" in shown.reason
    update(stage, RIGHT)
    assert task.alive
    assert ERASE in " ".join(operator.run("holdfast explain db-0").output.split())
    stage.type("holdfast pod restart db-0 --force")
    stage.until(lambda: not task.alive and stage.task().alive and not stage.codes())


def test_the_preview_says_that_nothing_waits_for_an_instance_that_is_down():
    (shown,) = preview_update({"db-0": service(WRONG).pods[0]}, service(RIGHT), idle={"db-0"})
    assert "with its data" in shown.reason


def test_scratch_lets_a_waiting_update_go_on(stage):
    task = begin(stage)
    update(stage, WRONG, task={"cmd": "run again"})
    assert task.alive
    update(stage, {**WRONG, "scratch": ["/db"]}, task={"cmd": "run again"})
    assert not task.alive


@pytest.mark.parametrize("essential", [True, False])
def test_recovery_does_not_wait_with_the_update(stage, essential):
    side = {"goal": "RUNNING", "cmd": "side", "cpus": 0.1, "memory": 32, "essential": essential}
    server = begin(stage, tasks={"side": side})
    update(stage, RIGHT, tasks={"side": side})
    stage.agent().end_task(stage.task(task="side"), "TASK_FAILED")
    stage.wait(120.0)
    assert (stage.task().alive, stage.task(task="side").alive) == (True, True)
    assert server.alive is not essential


def test_a_pod_of_commands_without_mounts_is_only_warned_of(stage):
    task = begin(stage, {})
    assert ConditionCode.DATA_OUTSIDE_VOLUME in stage.codes()
    stage.type("holdfast pod restart db-0")
    stage.until(lambda: not task.alive)
