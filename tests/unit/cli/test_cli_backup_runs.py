"""`backup now --watch` and `backup verify --watch` follow their own run; `backup runs` shows it."""

import itertools
import json

import pytest

from holdfast.agent.backup.rules.backing_up import made_line
from holdfast.agent.backup.rules.caveats import Caveat, Noticed
from holdfast.agent.backup.rules.failure_codes import FailureCode
from holdfast.core import events as ev
from holdfast.core import operator_commands as od
from holdfast_cli.display import watch
from holdfast_executor.contract.progress import Progress
from tests.unit.api.serving import client_of
from tests.unit.core.backups.tasks import (
    PLAN,
    VERIFY,
    deployed,
    end_with,
    fail,
    notes,
    service,
    started,
    succeed,
    task,
)


@pytest.fixture
def method():
    return "command: dump, restore: load"


@pytest.fixture
def world(method):
    return deployed(service('schedule: "* * * * *"', method=method))


@pytest.fixture
def then(world, source, monkeypatch):
    """Return a function that lets one thing happen between two looks of a watch."""

    def happen(*things):
        left = list(things)

        def sleep(_seconds):
            if left:
                left.pop(0)()
            source.view = world.core.view(world.now)

        source.view = world.core.view(world.now)
        monkeypatch.setattr(watch, "sleep", sleep)
        return left

    return happen


def test_it_waits_for_backups_that_began_after_it_and_prints_their_ids(world, then, run):
    world.now += 60
    succeed(world, 0, "0000000a"), started(world, 1)
    world.order(od.CommandVerb.PLAN_START, PLAN, by="ann")
    left = then(
        lambda: succeed(world, 0, "aaaaaaaa"),
        lambda: world.step(after=60.0),  # the schedule's next run takes the place of this one
        lambda: succeed(world, 1, "0000000b"),
        lambda: succeed(world, 0, "cccccccc"),
        lambda: succeed(world, 1, "bbbbbbbb"),
    )
    result = run("backup", "now", "--watch", "--timeout", "60")
    assert (result.exit_code, result.stderr, left) == (0, "", [])
    assert "db-0: backup aaaaaaaa\ndb-1: backup bbbbbbbb" in result.stdout


@pytest.mark.parametrize("method", ["snapshot: stop"])
def test_it_waits_for_the_servers_that_the_backup_has_stopped(world, then, run):
    world.order(od.CommandVerb.PLAN_START, PLAN, by="ann")
    for index in (0, 0, 1, 1):  # each checks the repository before its server stops
        succeed(world, index)
    left = then(lambda: None, lambda: None, world.settle)
    assert (run("backup", "now", "--watch", "--timeout", "9").exit_code, left) == (0, [])


@pytest.mark.parametrize("method", ["snapshot: stop"])
def test_a_run_says_why_it_waits(world, then, run):
    world.lose(world.agent_of("db-1-server").number)
    world.order(od.CommandVerb.PLAN_START, PLAN, by="ann")
    world.settle(2)
    then()
    assert "waiting  it has its turn when db-1 serves again" in run("backup", "runs").stdout


def test_bytes_rate_and_time_left_are_shown_now_and_then(world, then, run, monkeypatch):
    world.order(od.CommandVerb.PLAN_START, PLAN, by="ann")
    started(world, 0)
    progress = Progress("save", 4_000_000, 9_000_000, 500_000.0, 0.0)
    world.step(ev.ProgressReported(world.task("db-0", PLAN).id, progress))
    then()
    told = "4.0 MB of an estimated 9.0 MB, 500 kB/s, about 10 s left"
    assert f"{told}; it must end by" in run("backup", "runs").stdout
    assert f"backup nightly of db-0: {told}" in run("plan", "show", PLAN).stdout
    monkeypatch.setattr(watch, "monotonic", itertools.count(0, 3).__next__)
    result = run("backup", "now", "--watch", "--timeout", "30")
    assert result.stdout.count(f"backup nightly of db-0: {told}") == 3, "after 6, 12 and 24 s"


def test_it_fails_with_instance_and_cause(world, then, run, source):
    world.order(od.CommandVerb.PLAN_START, PLAN, by="ann")
    then(
        lambda: fail(world, 0, FailureCode.WRONG_PASSWORD, "wrong password"),
        lambda: succeed(world, 1, "bbbbbbbb"),
    )
    result = run("backup", "now", "--watch", "--timeout", "60")
    assert result.exit_code == 6
    assert "db-0: it failed: wrong password" in result.stderr
    assert "db-1: backup bbbbbbbb" in result.stdout

    (shown,) = json.loads(run("backup", "runs", "--json").stdout)["runs"]
    assert (shown["run"], shown["by"], shown["status"]) == (1, "ann", "failed")
    assert [(each["result"], each["trouble"], each["backup"]) for each in shown["instances"]] == [
        ("failed", "wrong-password", None),
        ("made", None, "bbbbbbbb"),
    ]
    assert "bbbbbbbb" in run("backup", "runs").stdout
    for path in (f"{PLAN}/2", f"{PLAN}/x", f"{VERIFY}/1", "deploy/1"):
        assert client_of(source).get(f"/v1/backup-runs/{path}").status_code == 404


def test_a_test_restore_that_was_not_carried_out_has_not_passed(world, then, run):
    world.order(od.CommandVerb.PLAN_INTERRUPT, PLAN)
    world.order(od.CommandVerb.PLAN_START, VERIFY, by="ann")
    then(lambda: succeed(world, 0), lambda: fail(world, 1, FailureCode.FULL, "no room"))
    result = run("backup", "verify", "--watch", "--timeout", "60")
    assert (result.exit_code, "db-1: it failed: no room" in result.stderr) == (6, True)
    assert "backup-nightly is suspended" in run("backup", "runs").stderr


def test_a_warning_is_shown_until_a_later_backup_is_without_it(world, then, run):
    line = made_line("aaaaaaaa", "db-0", "5 bytes", [Noticed(Caveat.KEEP_FAILED, "denied")])
    world.order(od.CommandVerb.PLAN_START, PLAN, by="ann")
    started(world, 0)
    then(lambda: end_with(world, task(0), 0, line), lambda: succeed(world, 1))
    watched = run("backup", "now", "--watch", "--timeout", "60")
    assert watched.exit_code == 0
    for shown in (watched, run("backup", "runs"), run("health"), run("explain")):
        assert "WARNING keep-failed" in shown.output
        assert "denied" in shown.output
    (shown,) = json.loads(run("backup", "runs", "--json").stdout)["runs"]
    codes = [[each["code"] for each in result["warnings"]] for result in shown["instances"]]
    assert codes == [["keep-failed"], []]
    world.order(od.CommandVerb.PLAN_START, PLAN, by="ann")
    fail(world, 0, FailureCode.WRONG_PASSWORD), succeed(world, 1)
    assert "keep-failed" in notes(world)
    world.order(od.CommandVerb.PLAN_START, PLAN, by="ann")
    succeed(world, 0)
    assert "keep-failed" not in notes(world)
