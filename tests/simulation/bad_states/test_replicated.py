"""What an operator types and reads with replicated volumes, against a simulated cluster."""

import json

import pytest
import requests

from holdfast.agent.ceph.rules.faults import Fault, StorageError
from holdfast.core.conditions.codes import INFO, ConditionCode
from holdfast.notify.message import Status
from tests.simulation.bad_states.of_storage import begin, install, volume_of
from tests.simulation.bad_states.stage import NAME
from tests.simulation.parts.replicated.storage import Pool, Trouble

READS = (
    *("status", "pod status", "pod status db-0", "pod list", "explain", "explain db-0", "recover"),
    *("volumes list", "volumes snapshots", "agents", "top", "endpoints", "maintenance show"),
)


def said(operator, line, answer="y"):
    result = operator.run(f"holdfast {line}", answer)
    assert result.exit_code == 0, f"{result.output}{result.exception!r}"
    return result.output


def test_an_instance_that_waits_for_its_volume_is_shown_everywhere(stage, operator):
    begin(stage)
    stage.world.storage.cluster.troubles[Trouble.FULL] = 60.0
    stage.until(lambda: ConditionCode.VOLUME_CHANGE_FAILS in stage.codes())
    assert stage.scheduler.view.pods["db-0"].tasks == ()
    for line in READS:
        result = operator.run(f"holdfast {line}")
        assert result.exit_code == (6 if line == "status" else 0), f"{line}: {result.output}"
    for path in ("metrics", "metrics/prometheus", "pod/status?details=true", "work", "health"):
        assert requests.get(f"{operator.url}/v1/{path}", timeout=30).ok, path
    assert "cannot be created: the pool is full" in said(operator, "explain db-0")
    assert " creating " in said(operator, "volumes list")
    stage.until(lambda: not stage.codes())


@pytest.mark.parametrize("line", ["pod failover db-0 --watch", "recover --yes --watch"])
def test_a_failover_on_command_keeps_the_volume_and_asks_for_no_name(stage, operator, line):
    install(stage)
    lost, volume = stage.agent(), volume_of(stage)
    assert operator.run("holdfast pod failover db-0").exit_code == 5
    lost.cut_off()
    stage.until(lambda: any(each.status is Status.FIRING for each in stage.told))
    for text in (operator.run("holdfast status").output, stage.told[-1].text):
        assert "holdfast pod failover db-0" in text
        assert "replace" not in text
    refused = operator.run("holdfast pod replace db-0 --yes")
    assert (refused.exit_code, "pod failover db-0" in refused.output) == (5, True)
    said(operator, line, answer="")
    assert (stage.agent() is not lost, volume_of(stage)) == (True, volume)
    assert stage.scheduler.view.pods["db-0"].task("server").running
    stage.until(lambda: stage.told[-1].status is Status.RESOLVED)
    assert f"has failed over from {lost.hostname}, with its data" in stage.told[-1].text


def test_an_automatic_failover_happens_when_status_says(stage, operator):
    install(stage, pod={"failover": {"after-secs": 60}})
    lost = stage.agent()
    lost.power_off()
    stage.until(lambda: ConditionCode.AGENT_UNREACHABLE in stage.codes())
    assert "it fails over in " in " ".join(operator.run("holdfast status").output.split())
    left = stage.scheduler.view.recovery_decisions["db-0"].deadline - stage.scheduler.view.taken_at
    stage.wait(left - 6.0)
    assert stage.agent() is lost
    stage.wait(30.0)
    assert stage.agent() is not lost
    stage.until(lambda: not stage.codes())


def test_a_snapshot_is_taken_restored_and_destroyed_with_its_volume(stage, operator):
    install(stage)
    first, images = volume_of(stage), stage.world.storage.cluster.images
    assert said(operator, "volumes snapshot db --name one").startswith(f"Took {first}@one ")
    (taken,) = json.loads(said(operator, "volumes snapshot db-0 --json"))["snapshots"]
    assert [list(image.snapshots) for image in images.values()] == [["one", taken["name"]]]
    assert operator.run("holdfast volumes snapshot db-0 --name one").exit_code == 5
    said(operator, f"volumes destroy {taken['id']}", answer=taken["id"])
    said(operator, f"volumes restore {first}@one --watch")
    assert volume_of(stage) != first
    assert stage.scheduler.view.pods["db-0"].task("server").running
    assert [line.split()[0] for line in said(operator, "volumes snapshots").splitlines()[1:]] == [
        f"{first}@one"
    ]
    assert "snapshots are destroyed with it: 1" in said(operator, f"volumes destroy {first}", first)
    stage.until(lambda: len(images) == 1 and not stage.codes())


@pytest.mark.slow
def test_a_growth_restarts_nothing_and_raises_no_alarm(stage, operator):
    install(stage)
    task = stage.task()
    assert "growth COMPLETE" in said(operator, "volumes grow db-0 2GB --watch")
    assert stage.scheduler.view.volume_use[volume_of(stage)].disk == 2048
    assert " 2048 MB " in said(operator, "pod status db-0")
    assert (stage.task() is task, stage.codes(), stage.told) == (True, {}, [])


def test_moves_say_that_nothing_is_copied(stage, operator):
    install(stage)
    told = said(operator, "pod move db-0 --watch")
    assert "Nothing was copied" in told
    told += said(operator, f"maintenance start {stage.agent().hostname} --move --force")
    assert "nothing was copied" in told
    assert not any(word in told for word in ("proven", "retired", "last pass", "volumes destroy"))
    assert set(stage.codes().values()) <= {INFO}
    assert stage.told == []


def test_an_uninstall_that_the_storage_refuses_needs_somebody_at_once(stage):
    install(stage)
    refused = []

    def remove(*_arguments):
        refused.append(True)
        raise StorageError(Fault.REFUSED, "a clone needs its data")

    stage.patch.setattr(Pool, "remove", remove)
    stage.type(f"holdfast uninstall --yes-uninstall {NAME}")
    stage.until(lambda: refused)
    stage.wait(5.0)
    (found,) = stage.conditions()
    assert (found.code, "a clone needs its data" in found.text) == (ConditionCode.PLAN_STUCK, True)
