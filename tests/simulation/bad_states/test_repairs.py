"""A repair never waits behind what it repairs."""

import pytest

from tests.simulation.bad_states.of_scheduler import with_triggers
from tests.simulation.bad_states.test_triggers import (
    edition_of,
    ended,
    install_with_password,
    with_password,
)
from tests.simulation.machine import CRASHES_AFTER

CRASHES = {"cmd": "needs MISSING"}
NEVER_READY = {"readiness-check": {"cmd": "exit 1", "interval": 5, "timeout": 5}}


@pytest.mark.parametrize("server", [CRASHES, NEVER_READY], ids=["crashes", "never ready"])
def test_a_corrected_declaration_passes_the_update_that_fails(stage, server):
    install_with_password(stage)
    stage.update(**with_password(**server))
    stage.wait(60.0)
    untouched = stage.scheduler.view.pods["db-1"].task("job").id
    stage.update(**with_password("2", **server))
    stage.until(lambda: edition_of(stage, "db-0") == "2", 60.0)
    stage.wait(30.0)
    assert stage.scheduler.view.pods["db-1"].task("job").id == untouched, "it would undo that"


def test_a_corrected_declaration_passes_a_restart_that_fails(stage):
    install_with_password(stage)
    stage.agent().worn["db-0", "db-0-server"] = ""
    stage.type("holdfast plan restart deploy")
    stage.until(lambda: stage.scheduler.view.pods["db-0"].task("server").failure_count > 1)
    stage.update(**with_password("2"))
    stage.until(lambda: {edition_of(stage, name) for name in ("db-0", "db-1")} == {"2"}, 60.0)


def test_a_changed_declaration_waits_for_an_update_that_goes_well(stage):
    install_with_password(stage)
    stage.update(**with_password("2", cpus=0.2))
    assert ended(stage, 2).current
    assert {edition_of(stage, name) for name in ("db-0", "db-1")} == {"2"}


@pytest.mark.parametrize(
    ("triggers", "env", "size_mb"),
    [
        ({"schedule": "@yearly"}, {CRASHES_AFTER: "8"}, 200),
        ({"schedule": "@yearly"}, {}, 100),
        ({}, {CRASHES_AFTER: "8"}, 100),
    ],
    ids=["the server fails", "the server is well", "the task may not survive it"],
)
def test_whether_a_volume_grows_in_spite_of_a_task_that_hangs(stage, triggers, env, size_mb):
    keys = with_triggers(triggers, "run", count=1, **{"min-ready-secs": 15})
    stage.install(**keys)
    stage.update(**keys, task={"env": env})
    stage.wait(30.0)
    stage.type("holdfast plan start job")
    stage.until(lambda: (job := stage.scheduler.view.pods["db-0"].task("job")) and job.live)
    stage.type("holdfast volumes grow db-0 200")
    stage.wait(150.0)
    assert stage.scheduler.view.pods["db-0"].local_volumes[0].size_mb == size_mb


def sized(size_mb):
    return {"task": {"volume": {"path": "data", "type": "ROOT", "size": size_mb}}}


def has_room(stage, name):
    return stage.scheduler.view.pods[name].local_volumes[0].size_mb == 200


def keeps_crashing(stage, name):
    stage.agent(name).worn[name, f"{name}-server"] = ""
    stage.agent(name).end_task(stage.task(name), "TASK_FAILED")
    stage.until(lambda: stage.scheduler.view.pods[name].task("server").failure_count > 1)


@pytest.mark.parametrize("peer", ["well", "unreachable", "crashes, too"])
def test_a_larger_size_reaches_an_instance_that_crashes_on_its_full_volume(stage, peer):
    """The servers go on crashing with more room, as members do that lack their majority."""
    stage.install(**sized(100))
    keeps_crashing(stage, "db-1")
    if peer == "unreachable":
        stage.agent("db-0").cut_off()
        stage.wait(100.0)
    elif peer == "crashes, too":
        keeps_crashing(stage, "db-0")
    stage.update(**sized(200))
    stage.until(lambda: has_room(stage, "db-1"))
    if peer == "crashes, too":
        stage.until(lambda: has_room(stage, "db-0"))
    assert not has_room(stage, "db-2"), "the last server must not stop"


@pytest.mark.parametrize("is_paused", [False, True])
def test_only_the_size_of_a_failing_update_reaches_a_full_instance(stage, is_paused):
    stage.install(**sized(100))
    broken = sized(200)
    broken["task"] |= CRASHES
    stage.update(**broken)
    stage.until(lambda: stage.scheduler.view.update_failures)
    if is_paused:
        stage.type("holdfast update pause")
    keeps_crashing(stage, "db-1")
    stage.wait(90.0)
    view = stage.scheduler.view
    assert has_room(stage, "db-1") != is_paused
    assert view.pods["db-1"].task("server").config_id != view.target_id
    assert not has_room(stage, "db-2")
