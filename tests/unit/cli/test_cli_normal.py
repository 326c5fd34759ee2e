"""A stop on request looks like no failure: in `pod status`, in the log and in the counters."""

import pytest

from holdfast.agent.backup.rules.failure_codes import FailureCode
from holdfast.core import operator_commands as od
from holdfast.core.tasks.cause import instance_cause
from holdfast.mesos.messages import TaskState
from tests.unit.core.backups.tasks import PLAN, deployed, fail, service, started, succeed


@pytest.fixture
def status(source, run):
    def status(world, *pod):
        source.view = world.core.view(world.now)
        return " ".join(run("pod", "status", *pod).stdout.split())

    return status


def looks_normal(world):
    counters = world.core.view(world.now).counters
    said = " | ".join(world.decisions)
    alarming = [word for word in ("TASK_KILLED", "TASK_FAILED", "wait in place") if word in said]
    return not (alarming or world.warnings or any("failures" in name for name in counters))


def host_of(world, name):
    return world.pod(name).reservation.hostname


def test_a_restart_and_maintenance_are_stops(status, run):
    world = deployed(service())
    world.decisions.clear()
    world.order(od.CommandVerb.POD_RESTART, "db-0")
    world.settle(4)
    world.order(od.CommandVerb.MAINTENANCE_START, host_of(world, "db-0"))
    assert "db-0 stopped server stopped," in status(world.settle(4))
    assert "is in maintenance db-0-backup-nightly" in status(world, "db-0")
    explained = run("explain").stdout
    assert "is in maintenance" in explained
    assert "holdfast recover" not in explained
    assert "db-0: task server has stopped: restarted by the operator" in world.decisions
    assert looks_normal(world), world.decisions


def test_a_pause_is_complete_without_the_task_of_the_backup(status, run):
    world = deployed(service(count=1))
    world.order(od.CommandVerb.PLAN_START, PLAN)
    started(world, 0)
    world.order(od.CommandVerb.PLAN_STOP, PLAN)
    assert "db-0 running server RUNNING, backup-nightly stopped" in status(world.settle(2))
    world.order(od.CommandVerb.POD_PAUSE, "db-0")
    assert "db-0 paused server PAUSED, backup-nightly stopped" in status(world.settle(4))
    assert "PAUSING" not in run("plan", "show", PLAN).stdout
    assert looks_normal(world), world.decisions


def test_a_server_that_stops_for_a_backup_and_one_that_leaves_it_to_another(status):
    world = deployed(service("member: leads", method="snapshot: stop"))
    world.order(od.CommandVerb.PLAN_START, PLAN)
    fail(world, 0, FailureCode.LEFT_TO_ANOTHER, "db-0 leaves this backup to another instance")
    succeed(world, 1), started(world, 1)
    shown = status(world.settle(1))
    assert "db-1 stopped server stopped, backup-nightly RUNNING" in shown
    assert "fail" not in shown.lower()
    assert looks_normal(world), world.decisions


def test_an_earlier_failure_of_a_backup_does_not_make_a_restart_a_failure(status):
    world = deployed(service(count=1))
    world.order(od.CommandVerb.PLAN_START, PLAN)
    fail(world, 0, FailureCode.WRONG_PASSWORD)
    world.settle(2).order(od.CommandVerb.MAINTENANCE_START, host_of(world, "db-0"))
    assert world.settle(3).core.view(world.now).recovery_decisions == {}
    assert "Also: backup-nightly failed" in status(world, "db-0")


def test_a_stop_does_not_bring_back_a_failure_that_is_over():
    world = deployed(service(count=1))
    world.end("db-0-server")
    world.settle(3, after=60.0).order(od.CommandVerb.MAINTENANCE_START, host_of(world, "db-0"))
    assert instance_cause(world.pod("db-0")).over
    assert instance_cause(world.settle(3).pod("db-0")).over


def test_a_task_that_somebody_else_kills_still_looks_killed(status):
    world = deployed(service(count=1))
    world.end("db-0-server", TaskState.KILLED)
    assert "db-0 down server KILLED" in status(world)
    assert not looks_normal(world)


def test_an_uninstall_shows_no_unplaced_instances(status):
    world = deployed(service())
    world.order(od.CommandVerb.UNINSTALL, "db")
    assert status(world).startswith("db is being uninstalled")
