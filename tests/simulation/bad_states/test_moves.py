"""What an operator types and reads during moves, against a simulated cluster."""

import json

import pytest
import requests

from holdfast.core.conditions.codes import INFO, ConditionCode
from holdfast.core.records.moves import MovePhase
from holdfast_cli.client import polling
from tests.simulation.bad_states.of_moves import crash_on_target, host_of, install
from tests.simulation.parts.moves.transfer import Defect, Moment

READY = {"readiness-check": {"cmd": "test -f ready", "interval": 5, "timeout": 5}}


def phase(stage):
    return stage.scheduler.view.moves["db-0"].phase


def test_a_move_says_its_size_target_and_pause_first_and_its_result_last(stage, operator):
    install(stage)
    source, volume = host_of(stage), stage.volume()
    result = operator.run("holdfast pod move db-0 --watch")
    assert result.exit_code == 0, result.output
    target, lines = host_of(stage), result.stdout.splitlines()
    assert target != source
    assert lines[1].startswith("To copy: ")
    assert f"Target: {target}" in lines
    assert "Pause: about" in result.stdout
    assert f"db-0 has moved from {source} to {target}" in result.stdout
    assert lines[-3].startswith("The pause was ")
    assert lines[-2].startswith("New address: ")
    assert lines[-1].endswith(f"`holdfast volumes destroy {volume}`.")


@pytest.mark.slow
@pytest.mark.parametrize("count", [1, 3])
def test_a_normal_move_raises_no_alarm_however_long_its_pause(stage, operator, count):
    install(stage, pod={"count": count}, task=READY)
    stage.world.moves.network.defects.append(Defect.HANGING_LAST_PASS)
    operator.type("holdfast pod move db-0")
    stage.until(lambda: phase(stage) is MovePhase.STOPPED)
    for _ in range(40):
        stage.wait(5.0)
        assert set(stage.codes().values()) == {INFO}, stage.conditions()
    assert "stopped for the last pass" in operator.run("holdfast status").output
    operator.type("holdfast pod move db-0 --cancel")
    for _ in range(30):
        stage.wait(1.0)
        assert set(stage.codes().values()) <= {INFO}, stage.conditions()
    operator.type("holdfast pod move db-0 --watch")
    stage.wait(120.0)
    assert (stage.codes(), stage.told) == ({}, [])


def test_a_running_move_is_shown_everywhere(stage, operator):
    install(stage)
    source = host_of(stage)
    stage.world.moves.network.defects.append(Defect.LONG_ESTIMATE)
    operator.type("holdfast pod move db-0 --limit 100M")
    move = stage.scheduler.view.moves["db-0"]
    assert move.limit == 100 * 1024**2
    for command in ("status", "pod status", "pod status db-0", "explain", "explain db-0"):
        assert f"move of db-0 from {source}" in operator.run(f"holdfast {command}").output, command
    assert "move-target" in operator.run("holdfast volumes list").output
    assert operator.run(f"holdfast volumes destroy {move.target.volumes[0].id}").exit_code == 5
    for host in (source, move.target_host):
        checked = operator.run(f"holdfast maintenance check {host}")
        assert (checked.exit_code, "Not safe: db-0 is" in checked.output) == (1, True)
    metrics = requests.get(f"{operator.url}/v1/metrics/prometheus", timeout=30).text
    assert 'holdfast_moves{service="sim",state="copying"} 1.0' in metrics


def test_without_watch_a_failure_at_the_start_is_told(stage, operator):
    install(stage, pod={"count": 5})
    result = operator.run("holdfast pod move db-0")
    assert result.exit_code == 6
    assert "no other agent fits" in result.stderr
    assert all(host_of(stage, f"db-{index}") in result.stderr for index in range(1, 5))
    assert ConditionCode.MOVE_FAILED in stage.codes()
    operator.type("holdfast pod move db-0 --cancel")
    assert not stage.codes()


def test_a_failure_that_a_replacement_has_settled_stays_settled(stage, operator):
    install(stage, pod={"count": 5})
    volume = stage.volume()
    assert operator.run("holdfast pod move db-0").exit_code == 6
    operator.type("holdfast pod replace db-0 --yes")
    stage.wait(120.0)
    assert stage.volume() != volume
    operator.type(f"holdfast volumes restore {volume} --yes")
    stage.wait(120.0)
    assert stage.volume() == volume
    assert ConditionCode.MOVE_FAILED not in stage.codes()


@pytest.mark.slow
def test_the_watch_outlives_the_scheduler(stage, operator):
    install(stage)
    stage.world.when(Moment.SEALED, lambda _name: stage.scheduler.die())
    result = operator.run("holdfast pod move db-0 --watch --json")
    assert result.exit_code == 0, result.output
    documents = [json.loads(line) for line in result.stdout.splitlines()]
    assert documents[-1]["moves"][0]["phase"] == "done"
    assert len(stage.world.schedulers) > 1


@pytest.mark.slow
def test_the_watch_tells_of_an_instance_that_crashes_on_the_target(stage, operator):
    install(stage, task=READY)
    volume = stage.volume()
    crash_on_target(stage)
    result = operator.run("holdfast pod move db-0 --watch")
    assert result.exit_code == 6, result.output
    assert "does not serve there" in result.stderr
    assert f"holdfast volumes restore {volume}" in result.stderr


def test_neither_ctrl_c_nor_the_timeout_cancels(stage, operator):
    def interrupt(_seconds):
        raise KeyboardInterrupt

    install(stage)
    assert operator.run("holdfast pod move db-0 --watch --timeout 2").exit_code == 10
    stage.patch.setattr(polling, "sleep", interrupt)
    result = operator.run("holdfast pod move db-0 --watch --max-pause 2m")
    assert (result.exit_code, "The move goes on" in result.stderr) == (1, True)
    assert stage.scheduler.view.moves["db-0"].max_pause == 120
    stage.until(lambda: phase(stage) is MovePhase.DONE)


def test_a_return_to_the_source_says_first_what_it_gives_up(stage, operator):
    install(stage)
    source, volume = host_of(stage), stage.volume()
    operator.type("holdfast pod move db-0 --watch")
    result = operator.run(f"holdfast volumes restore {volume}", answer="n")
    assert f"gives up all that db-0 has written on {host_of(stage)} since" in result.output
    assert f"`holdfast pod move db-0 --to {source}`" in result.output
    assert host_of(stage) != source


def test_a_host_is_emptied_by_one_command_that_can_be_repeated(stage, operator):
    install(stage)
    host, volume, agent = host_of(stage), stage.volume(), stage.agent()
    command = f"holdfast maintenance start {host} --move"
    agent.lacks_rsync = True
    failed = operator.run(command)
    assert (failed.exit_code, f"Do NOT switch {host} off" in failed.stderr) == (6, True)
    assert "stuck" in operator.run("holdfast maintenance show").output
    assert operator.run(f"holdfast maintenance check {host}").exit_code == 1
    agent.lacks_rsync = False
    assert operator.run(f"{command} --timeout 3").exit_code == 10
    for _ in range(2):
        result = operator.run(command)
        assert result.exit_code == 0, result.output
        assert f"holdfast volumes destroy {volume}" in result.stdout
        assert f"{host} is empty, and may be switched off" in result.stdout
    assert not any(task.alive for task in agent.tasks.values())
    assert stage.task().alive
    assert "Safe: " in operator.run(f"holdfast maintenance check {host}").output
    operator.type(f"holdfast maintenance end {host}")
    assert operator.run("holdfast maintenance show").output == "No host is in maintenance.\n"


def test_a_drain_without_a_target_is_shown_as_blocked(stage, operator):
    install(stage)
    for agent in json.loads(operator.run("holdfast agents --json").stdout)["agents"]:
        if agent["host"] != host_of(stage):
            operator.type(f"holdfast maintenance start {agent['host']}")
    operator.run(f"holdfast maintenance start {host_of(stage)} --move --timeout 15")
    shown = operator.run("holdfast maintenance show").output
    assert " blocked " in shown, shown


def test_a_host_whose_name_cannot_be_checked_is_not_called_empty(stage, operator):
    install(stage)
    result = operator.run("holdfast maintenance start typo --move")
    assert (result.exit_code, "may be misspelt" in result.stderr) == (6, True)
    assert not stage.scheduler.view.evacuations
