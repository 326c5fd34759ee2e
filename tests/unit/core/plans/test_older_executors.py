"""A launch never joins an executor that lacks what it needs."""

import base64
import json

import pytest

from holdfast import __version__
from holdfast.api.routes.health import health
from holdfast.api.routes.metrics import Metrics
from holdfast.api.routes.version import version_body
from holdfast.core.launch.executor_release import features_required_by, release_of
from holdfast.core.operator_commands import CommandVerb
from holdfast.core.records.plan import PlanStatus
from holdfast_executor.contract.features import FEATURES
from holdfast_executor.contract.launch import TaskLaunch
from tests.older_executors import executors_of
from tests.unit.core.world import ENDS, World
from tests.unit.service.definitions import model

YAML = """\
name: db
pods:
  db:
    count: 2
    min-ready-secs: 0
    volume: {{path: data, type: ROOT, size: 100{volume}}}
    tasks:
      server: {{goal: RUNNING, cmd: serve, cpus: 1, memory: 32{server}}}
      side: {{goal: RUNNING, cmd: {side}, cpus: 1, memory: 32, essential: false{more}}}
      tidy: {{goal: FINISH, cmd: tidy, cpus: 1, memory: 32{tidy}}}
plans:
  deploy:
    phases:
      db: {{pod: db, steps: [default: [[server], [side]]]}}
  tidy:
    phases:
      db: {{pod: db, steps: [default: [[tidy]]]}}
"""
SIGNAL = ", kill-signal: SIGINT"
BACKUPS = "backups: {nightly: {pod: db, to: archive, command: dump, restore: load}}\n"


def service(backups="", **changes):
    parts = dict.fromkeys(("volume", "server", "more", "tidy"), "")
    return model(YAML.format(**{**parts, "side": "watch", **changes}) + backups)


def upgraded(version, spec):
    """Return a deployed service with executors of that release, under a new scheduler."""
    with executors_of(version):
        world = World(spec, agents=2)
        world.behaviour["tidy"] = ENDS
        world.settle(20)
    assert world.status() is PlanStatus.COMPLETE
    world.forget()
    world.start(spec)
    return world.settle()


def versions(world):
    return [release_of(world.pod(name).executor).version for name in ("db-0", "db-1")]


def why(world, name="db-0"):
    return world.core.view(world.now).explanations[name].reason


@pytest.mark.parametrize("version", ["0.1.0", "0.2.0"])
def test_the_upgrade_restarts_nothing_and_what_ran_before_still_joins(version):
    world = upgraded(version, service())
    assert (world.killed, world.launched) == ([], [])
    world.end("db-0-side")
    assert world.order(CommandVerb.PLAN_START, "tidy") == 200
    world.settle(30)
    assert sorted(world.names_launched()) == ["db-0-side", "db-0-tidy", "db-1-tidy"]
    assert (world.killed, versions(world)) == ([], [version, version])


@pytest.mark.parametrize("change", [{"more": SIGNAL}, {"tidy": SIGNAL}, {"side": "other"}])
def test_an_update_replaces_executors_of_0_1_0_one_after_the_other(change):
    world = upgraded("0.1.0", service())
    world.start(service(**change))
    for _ in range(60):
        world.round()
        assert any(world.task(name, "server").running for name in ("db-0", "db-1"))
    assert world.status() is PlanStatus.COMPLETE
    assert versions(world) == [__version__, __version__]
    assert all(world.task(name, "side").running for name in ("db-0", "db-1"))


def test_an_update_keeps_executors_of_0_2_0_and_they_can_read_the_launch():
    world = upgraded("0.2.0", service())
    world.start(service(more=SIGNAL))
    world.settle(60)
    assert (world.status(), versions(world)) == (PlanStatus.COMPLETE, ["0.2.0", "0.2.0"])
    data = json.loads(base64.b64decode(world._find("db-0-side")[1].info["data"]))
    assert (data["version"], data["requires"]) == (1, ["kill-signal"])


def test_a_plan_waits_with_the_remedy_and_goes_on_after_it():
    world = upgraded("0.1.0", service(tidy=SIGNAL))
    world.order(CommandVerb.PLAN_START, "tidy")
    world.settle()
    assert (world.killed, world.launched) == ([], [])
    assert "(release 0.1.0) lacks kill-signal" in why(world)
    assert "`holdfast pod restart db-0`" in why(world)
    assert world.order(CommandVerb.POD_RESTART, "db-0") == 200
    world.settle(30)
    assert "db-0-tidy" in world.names_launched()
    assert versions(world) == [__version__, "0.1.0"]


def test_a_backup_waits_for_0_1_0_and_runs_in_0_2_0():
    for version, runs in (("0.1.0", False), ("0.2.0", True)):
        world = upgraded(version, service(BACKUPS))
        world.order(CommandVerb.PLAN_START, "backup-nightly")
        world.settle()
        assert (world.killed, "db-0-backup-nightly" in world.names_launched()) == ([], runs)
        assert runs or "lacks reports" in why(world)


def test_a_failed_sidecar_waits_and_does_not_take_the_server_down():
    world = upgraded("0.1.0", service(more=SIGNAL))
    world.end("db-0-side")
    world.settle(30)
    assert (world.killed, world.launched) == ([], [])
    assert "`holdfast pod restart db-0`" in why(world)


def test_a_failed_essential_task_comes_back_although_another_task_holds_the_executor():
    world = upgraded("0.1.0", service(server=SIGNAL))
    del world.behaviour["tidy"]
    world.order(CommandVerb.PLAN_START, "tidy")
    world.settle()
    assert world.task("db-0", "tidy").live
    world.end("db-0-server")
    world.settle(30)
    assert world.task("db-0", "server").running
    assert versions(world) == [__version__, "0.1.0"]


@pytest.mark.parametrize(("version", "status"), [("0.1.0", 409), ("0.2.0", 200)])
def test_exec_is_refused_where_nobody_would_answer(version, status):
    world = upgraded(version, service())
    assert world.order(CommandVerb.POD_EXEC, "db-0", task="server", program="ls") == status
    assert ("`holdfast pod restart db-0`" in world.answer) == (status == 409)


@pytest.mark.parametrize(("version", "noted"), [("0.1.0", True), ("0.2.0", False)])
def test_health_says_that_grow_cannot_act(version, noted):
    world = upgraded(version, service(volume=", grow: {up-to: 200}"))
    notes = [each["text"] for each in health(world.core.view(world.now))[1]["conditions"]]
    assert any("`grow` does nothing" in note and "pod restart" in note for note in notes) == noted


def test_versions_are_counted_and_older_executors_named():
    world = upgraded("0.1.0", service())
    world.order(CommandVerb.POD_RESTART, "db-1")
    view = world.settle(20).core.view(world.now)
    body = version_body([view])
    assert (body["scheduler"], body["executors"]) == (__version__, {"0.1.0": 1, __version__: 1})
    older = {"service": "db", "pod": "db-0", "version": "0.1.0", "lacks": sorted(FEATURES)}
    assert body["older"] == [older]
    lines = Metrics(lambda: [view]).text().decode().splitlines()
    assert f'holdfast_build_info{{version="{__version__}"}} 1.0' in lines
    assert 'holdfast_executors{service="db",version="0.1.0"} 1.0' in lines


def test_an_executor_is_judged_by_evidence():
    assert release_of({"command": {"value": "something else"}}).features == frozenset()
    labels = {"holdfast_version": "0.100.0", "holdfast_features": ",".join((*FEATURES, "teleport"))}
    later = release_of({"labels": {"labels": [{"key": k, "value": v} for k, v in labels.items()]}})
    assert (later.version, later.is_older) == ("0.100.0", False)


def test_what_is_foreseen_of_a_task_is_what_its_launch_requires():
    spec = service(BACKUPS, more=SIGNAL)
    world = World(spec, agents=2).settle(20)
    world.order(CommandVerb.PLAN_START, "backup-nightly")
    world.settle()
    for name in ("server", "side", "backup-nightly"):
        launch = TaskLaunch.decode(world._find(f"db-0-{name}")[1].info["data"])
        # Only an executor that checks stamps is asked to.
        assert launch.requires - {"stamps"} == features_required_by(
            spec.pod("db"), spec.pod("db").task(name)
        )
