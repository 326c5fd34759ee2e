"""What an operator is told about a volume that may be the last copy, in a simulated cluster."""

import json

import pytest

from holdfast.core.conditions.codes import ConditionCode
from tests.simulation.bad_states import test_encryption as encrypted
from tests.simulation.bad_states.of_moves import host_of, install

WARNING = "may be the LAST COPY"


def last_copies(operator):
    listed = json.loads(operator.run("holdfast volumes list --json").stdout)
    return [each["id"] for each in listed if "last_copy" in each]


def test_outdated_records_do_not_give_moved_data_up(stage, operator):
    install(stage, pod={"count": 1})
    records, source = stage.world.records.raw, stage.volume()
    older = dict(records)
    operator.type("holdfast pod move db-0 --watch")
    agent, task, volume = stage.agent(), stage.task(), stage.volume()
    operator.type(f"holdfast volumes destroy {source} --yes-destroy {source}")
    stage.wait(30.0)
    stage.scheduler.die()
    records.clear()
    records.update(older)
    stage.until(lambda: ConditionCode.RECORDS_OUTDATED in stage.codes())
    stage.wait(20.0)
    assert "--rebuild" in operator.run("holdfast status").output
    assert "records are outdated" in stage.scheduler.view.pods["db-0"].tasks[0].last_failure.text
    agent.end_task(task, "TASK_FAILED", "exited with status 1")
    stage.until(lambda: volume in stage.scheduler.view.quarantined)
    stage.wait(40.0)
    for command in ("status", "explain", "volumes list"):
        told = operator.run(f"holdfast {command}").output
        assert ("--rebuild" in told, "agent was lost" in told) == (True, False), told
    for command in ("volumes destroy", "volumes forget", "orphans --apply"):
        assert WARNING in operator.run(f"holdfast {command} {volume}", answer="n").output
    retire = f"holdfast maintenance start {agent.hostname} --move --force --timeout 60"
    result = operator.run(retire)
    assert (result.exit_code, WARNING in result.stderr) == (6, True), result.output
    assert "volumes destroy" not in result.output
    assert operator.run(f"holdfast maintenance check {agent.hostname}").exit_code == 1
    operator.type(f"holdfast volumes forget {volume} --yes")
    result = operator.run(retire)
    assert (result.exit_code, "volumes destroy" in result.output) == (0, False), result.output


def test_a_source_is_the_last_copy_once_its_target_is_lost(stage, operator):
    install(stage, pod={"count": 1})
    source = stage.volume()
    operator.type("holdfast pod move db-0 --watch")
    target = stage.volume()
    assert last_copies(operator) == []
    stage.agent().power_off()
    stage.wait(120.0)
    assert last_copies(operator) == [source]
    operator.type("holdfast pod replace db-0 --yes --yes-empty db-0")
    stage.wait(30.0)
    operator.type(f"holdfast volumes forget {target} --yes")
    assert last_copies(operator) == [source]


@pytest.mark.parametrize("way_out", ["destroy {0} --yes-destroy {0}", "forget {0} --yes"])
def test_a_host_with_replaced_data_may_go_once_that_is_given_up(stage, operator, way_out):
    install(stage, pod={"count": 1})
    host, volume = host_of(stage), stage.volume()
    operator.type("holdfast pod replace db-0 --yes --yes-empty db-0")
    stage.wait(30.0)
    retire = f"holdfast maintenance start {host} --move --timeout 200"
    told = operator.run(f"holdfast maintenance check {host}").output
    assert (volume in told, WARNING in told, "Nothing of" in told) == (True, True, False), told
    told = operator.run(f"{retire} --dry-run").output
    assert f"This keeps {host} from being empty: volume {volume}" in told
    refused = operator.run(retire)
    assert f"`holdfast volumes {way_out.split()[0]} {volume}`" in refused.output
    assert (refused.exit_code, f"volumes restore {volume}" in refused.output) == (6, True)
    operator.type(f"holdfast volumes {way_out.format(volume)}")
    result = operator.run(retire)
    assert result.exit_code == 0, result.output


@pytest.mark.parametrize("way", ["all are replaced", "one goes back"])
@pytest.mark.slow
def test_peers_are_copies_only_while_their_data_descends_from_the_volume(stage, operator, way):
    install(stage, pod={"count": 2, "min-serving-copies": 1})
    first, second = stage.volume("db-0"), stage.volume("db-1")
    for name in ("db-0", "db-1"):
        operator.type(f"holdfast pod replace {name} --yes")
        stage.wait(60.0)
    assert last_copies(operator) == []
    lost = {first, stage.volume("db-1")}
    if way == "one goes back":
        operator.type(f"holdfast volumes restore {second} --yes")
    else:
        lost |= {second, stage.volume("db-0")}
        for name in ("db-0", "db-1"):
            operator.type(f"holdfast pod replace {name} --yes --force --yes-empty {name}")
    stage.wait(60.0)
    assert not stage.scheduler.view.maintenance.down
    assert set(last_copies(operator)) == lost
    for volume in lost - {first}:
        operator.type(f"holdfast volumes destroy {volume} --yes-destroy {volume}")
    stage.wait(30.0)
    assert last_copies(operator) == [first]


def test_a_return_to_a_plain_volume_says_so_before_it_asks(stage, operator):
    encrypted.install(stage, False)
    plain = stage.volume()
    stage.update(**encrypted.one_volume(True))
    stage.wait(10.0)
    operator.type("holdfast pod move db-0")
    stage.until(lambda: stage.volume() != plain)
    told = operator.run(f"holdfast volumes restore {plain}", answer="n").output
    assert f"{plain} is NOT encrypted" in told
    assert "the present data there, and not this volume's" in " ".join(told.split())
