"""A check runs beside the server, stops nothing, and answers within its limit."""

import pytest

from holdfast.agent.backup.rules.failure_codes import FailureCode
from holdfast.agent.backup.rules.work import Mode
from holdfast.core import operator_commands as od
from holdfast.core.backups.checks import LIMIT_SECONDS, VALID_SECONDS, BackupCheckStatus
from holdfast.core.launch.backup import work_of
from holdfast.core.records.pods import BackupSource
from holdfast.mesos.messages import TaskState
from tests.unit.core.backups.tasks import end_with
from tests.unit.core.world import CRASHES, World
from tests.unit.service.definitions import model

SVC_YML = """\
name: db
pods:
  db:
    count: 1
    min-ready-secs: 0
    volume: {path: data, type: ROOT, size: 100}
    tasks: {server: {goal: RUNNING, cmd: serve, cpus: 0.1, memory: 32}}
backups:
  nightly: {pod: db, to: archive, command: dump, restore: load}
"""
TASK = "db-0-backup-nightly"
SOURCE = BackupSource("nightly", "1a2b3c4d", "2026-11-24T07:30:00+00:00", "db-3")


@pytest.fixture
def world():
    made = World(model(SVC_YML)).settle(5)
    made.forget()
    return made


def ask(world):
    return world.core._parts.backup_checks.ask("db-0", "nightly", world.now, SOURCE)


def asked(world):
    assert ask(world).status is BackupCheckStatus.PENDING
    world.until(lambda: TASK in world.running())


def test_a_yes_is_valid_for_a_short_time(world):
    asked(world)
    work = work_of(world.launch_of(TASK).command)
    assert (work.mode, work.backup_id, work.time) == (Mode.CHECK_RESTORE, "1a2b3c4d", SOURCE.time)
    assert work.folder == "db/db-3/nightly"
    assert 0 < work.timeout < LIMIT_SECONDS
    world.end(TASK, TaskState.FINISHED)
    world.settle(3)
    assert ask(world).status is BackupCheckStatus.YES
    assert (world.names_launched(), world.killed) == ([TASK], [])
    assert world.core.ledger.backups["backup-nightly"].made == {}
    world.step(after=LIMIT_SECONDS + VALID_SECONDS)
    assert ask(world).status is BackupCheckStatus.PENDING


def test_a_no_has_the_code_and_is_no_failure_of_the_instance(world):
    asked(world)
    end_with(world, TASK, FailureCode.RESTORE_REFUSED, "no WAL")
    world.settle(3)
    assert ask(world) == (BackupCheckStatus.NO, FailureCode.RESTORE_REFUSED, "no WAL")
    assert world.names_launched() == [TASK]
    assert world.task("db-0", "backup-nightly").last_failure is None


def test_a_check_that_hangs_is_ended(world):
    asked(world)
    world.step(after=LIMIT_SECONDS)
    assert ask(world).failure_code is FailureCode.TIMED_OUT
    assert world.killed == [TASK]


def test_a_new_scheduler_ends_the_check_and_asks_again(world):
    asked(world)
    world.start(model(SVC_YML))
    assert ask(world).status is BackupCheckStatus.PENDING
    world.settle(4)
    assert (world.killed, world.names_launched()) == ([TASK], [TASK, TASK])


def test_it_runs_also_while_the_server_crashes(world):
    world.behaviour["server"] = CRASHES
    world.end("db-0-server")
    world.settle(4)
    asked(world)
    world.end(TASK, TaskState.FINISHED)
    assert ask(world).status is BackupCheckStatus.YES


def test_it_waits_for_a_backup_and_does_not_end_it(world):
    world.order(od.CommandVerb.PLAN_START, "backup-nightly")
    world.until(lambda: TASK in world.running())
    ask(world)
    world.settle(3)
    assert (world.killed, world.names_launched()) == ([], [TASK])
    world.end(TASK, TaskState.FINISHED)
    world.settle(3)
    assert work_of(world.launch_of(TASK).command).mode is Mode.CHECK_RESTORE
    assert list(world.core.ledger.backups["backup-nightly"].made) == ["db-0"]


def test_an_unreachable_agent_says_nothing_about_the_backup(world):
    world.lose(1)
    assert ask(world) == (
        BackupCheckStatus.NO,
        FailureCode.UNDECIDED,
        "db-0 is on an unreachable agent",
    )
