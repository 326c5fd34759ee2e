"""A volume without a stamp has vanished. Nothing starts on an empty folder in its place."""

import pytest

from holdfast.core.conditions.codes import ConditionCode
from holdfast.core.launch import task_data
from holdfast.core.tasks import reports
from holdfast_executor.contract.volume_use import VANISHED, VolumeState
from tests.simulation.stamps import Stamps

NOT_MOUNTED = (
    "Failed to launch container: Failed to mount persistent volume from '/work/volumes/roles/r/1'"
    " to '/work/slaves/S0/frameworks/F/executors/E/runs/62358f55/data': No such file or directory"
)


@pytest.fixture(autouse=True)
def disks_without_attributes(monkeypatch):
    monkeypatch.setattr(Stamps, "has_attributes", False)


def exchange(stage):
    """An empty folder takes the place of the volume, its executor tells, and the server crashes."""
    stage.install(pod={"count": 1})
    told = stage.world.reports
    told.states[stage.volume()] = VolumeState(fault=VANISHED, error="its folder was deleted")
    told.emptied.add(stage.volume())
    stage.until(lambda: ConditionCode.VOLUME_VANISHED in stage.codes())
    told.states.clear()  # a new executor does not know the former folder
    stage.agent().end_task(stage.task(), "TASK_FAILED")


def has_vanished(stage):
    return ConditionCode.VOLUME_VANISHED in stage.codes()


def test_the_instance_waits_across_a_restart_until_the_files_are_back(stage, operator):
    exchange(stage)
    stage.wait(60.0)
    stage.restart()
    assert has_vanished(stage)
    stage.wait(120.0)
    assert {ConditionCode.VOLUME_VANISHED, ConditionCode.INSTANCE_CRASHING} <= stage.codes().keys()
    status = operator.run("holdfast status").output
    assert "volume-vanished" in status
    assert "are kept" not in status
    assert "% of 100 MB" not in status
    assert "vanished" in operator.run("holdfast volumes list").output
    assert not stage.world.judge.violations
    stage.world.reports.emptied.clear()
    stage.until(lambda: not has_vanished(stage) and stage.task().alive)


def test_a_replacement_ends_it(stage, operator):
    exchange(stage)
    stage.wait(30.0)
    former = stage.volume()
    operator.type("holdfast pod replace db-0 --force --yes")
    stage.until(lambda: not stage.codes())
    assert stage.volume() != former


def test_a_launch_that_finds_no_folder_tells_it_too(stage):
    stage.install(pod={"count": 1})
    stage.world.reports.emptied.add(stage.volume())
    stage.agent().end_task(stage.task(), "TASK_FAILED", NOT_MOUNTED)
    stage.wait(90.0)
    assert has_vanished(stage)
    assert not stage.world.judge.violations


def test_a_volume_that_is_only_empty_is_started(stage):
    stage.install(pod={"count": 1})
    stage.world.reports.states[stage.volume()] = VolumeState(has_files=0)
    stage.wait(70.0)
    stage.agent().end_task(stage.task(), "TASK_FAILED")
    stage.wait(70.0)
    assert stage.task().alive
    assert not has_vanished(stage)


@pytest.mark.parametrize(
    ("module", "name", "bug"),
    [
        pytest.param(
            task_data, "_vanished_variables", lambda held: {}, id="does_not_tell_the_executor"
        ),
        pytest.param(
            reports, "record_reported_fault", lambda *given: given[2], id="does_not_store_it"
        ),
    ],
)
def test_a_planted_bug_is_found(stage, monkeypatch, module, name, bug):
    monkeypatch.setattr(module, name, bug)
    exchange(stage)
    stage.wait(60.0)
    assert "EMPTIED" in str(stage.world.judge.violations)


def test_a_server_whose_open_files_may_be_the_last_copy_stops_only_by_force(stage, operator):
    stage.install(pod={"count": 1})
    server = stage.task()
    stage.wait(30.0)
    gone = VolumeState(fault=VANISHED, error="its folder was deleted")
    stage.world.reports.states[stage.volume()] = gone
    stage.until(lambda: has_vanished(stage))
    assert "LAST COPY" in operator.run("holdfast pod restart db-0").output
    stage.update(pod={"count": 1}, task={"cpus": 0.4})
    stage.wait(60.0)
    assert server.alive
    operator.type("holdfast pod restart db-0 --force")
    stage.until(lambda: not server.alive)
