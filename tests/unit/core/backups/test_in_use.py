"""`keep` and `prune` remove nothing that a restore needs."""

import pytest

from holdfast.agent.backup.rules.failure_codes import FailureCode
from holdfast.agent.backup.rules.work import Mode
from holdfast.core import operator_commands as od
from holdfast.core.backups.restore_checks import REPEAT_SECONDS
from holdfast.core.errors import CommandOutcome
from holdfast.core.records.backup_runs import ResultCode
from holdfast.core.records.pods import BackupSource
from holdfast.service.hosted import Hosted
from tests.unit.core.backups.saved import listed, restore_backup, run_of, saved
from tests.unit.core.backups.tasks import (
    PLAN,
    VERIFY,
    deployed,
    fail,
    notes,
    result,
    service,
    started,
    succeed,
    task,
)
from tests.unit.core.backups.test_restore_order import answer, give
from tests.unit.core.framework.test_scheduler import MultiWorld

KEEP = "keep: {last: 2}, prune: trim"
MEMBER = f"{KEEP}, member: leads"
FOR_ALL = saved(count=2, for_all=True)


def back_up(world, index=0):
    world.order(od.CommandVerb.PLAN_START, PLAN)
    return started(world, index)


def removal(work):
    assert work.mode is Mode.BACK_UP
    return dict(work.keep), work.commands.prune


AS_USUAL, NOTHING = ({"last": 2}, "trim"), ({}, "")


@pytest.mark.parametrize("keys", ["keep: {last: 2}", "prune: trim"])
def test_a_restore_ends_the_backup_that_could_remove_its_source(keys):
    world = deployed(service(keys, count=1))
    back_up(world)
    give(world)
    world.settle(2)
    assert world.killed == [task(0)]
    assert succeed(world, 0).mode is Mode.CHECK_RESTORE
    assert answer(world)[0] is CommandOutcome.DONE
    assert result(world, 0).code is ResultCode.CANCELLED


def test_a_server_that_was_stopped_for_the_backup_returns_and_the_restore_is_checked():
    world = deployed(service(KEEP, count=1, method="snapshot: stop"))
    assert back_up(world).mode is Mode.CHECK_BACKUP
    succeed(world, 0)
    assert removal(started(world, 0)) == AS_USUAL
    give(world, saved(method="files", unpacks=True))
    world.until(lambda: "db-0-server" in world.running(), 10)
    assert started(world, 0).mode is Mode.CHECK_RESTORE
    fail(world, 0, FailureCode.DAMAGED)
    assert answer(world)[0] is CommandOutcome.CONFLICT
    assert "db-0-server" in world.running()


def test_a_forced_restore_ends_the_backup_before_the_shutdown_delay():
    world = deployed(service(KEEP, count=1).replace("count: 1", "count: 1\n    shutdown-delay: 60"))
    back_up(world)
    restore_backup(world)
    world.settle(2)
    assert world.killed == [task(0)]


def test_nothing_is_removed_while_a_restore_fails_and_all_is_as_usual_after_it():
    world = deployed(service(MEMBER))
    restore_backup(world, FOR_ALL)
    fail(world, 0, FailureCode.COMMAND_FAILED)
    assert removal(back_up(world, 1)) == NOTHING
    world.settle(12)
    assert task(1) not in world.killed
    assert "removes no old backups until the restore of db-0 ends" in notes(world)
    succeed(world, 1)
    assert succeed(world, 0).mode is Mode.RESTORE
    world.until(lambda: world.pod("db-0").predecessor is None)
    world.settle(12)
    assert "removes no old backups" not in notes(world)
    assert removal(back_up(world)) == AS_USUAL


@pytest.mark.parametrize("force", [False, True])
def test_the_backup_of_another_member_is_ended_and_repeated_without_keep(force):
    world = deployed(service(MEMBER))
    back_up(world)
    give(world, saved(instance="db-1", count=2, for_all=True), force=force)
    world.until(lambda: task(0) in world.killed, 3)
    world.until(lambda: result(world, 0).tries == 2 or result(world, 1).tries, 40)
    assert removal(started(world, 0)) == NOTHING


def test_the_backup_of_an_instance_with_other_data_goes_on():
    world = deployed(service(KEEP))
    back_up(world)
    give(world, run_of(2)[1])
    assert succeed(world, 1).mode is Mode.CHECK_RESTORE
    assert answer(world)[0] is CommandOutcome.DONE
    assert task(0) not in world.killed


def test_backups_stay_between_two_requests_but_not_for_ever():
    world = deployed(service(MEMBER))
    give(world, FOR_ALL, seconds=2)
    assert answer(world)[0] is CommandOutcome.CONFLICT
    assert succeed(world, 0).mode is Mode.CHECK_RESTORE
    assert removal(back_up(world, 1)) == NOTHING
    found = listed(FOR_ALL)
    assert world.order(od.CommandVerb.BACKUP_DELETE, FOR_ALL.id, last="db-0", found=found) == 409
    succeed(world, 1)
    world.settle(2, after=REPEAT_SECONDS)
    assert removal(back_up(world)) == AS_USUAL


def test_a_refused_restore_holds_nothing():
    world = deployed(service(KEEP, count=1))
    give(world)
    fail(world, 0, FailureCode.DAMAGED)
    assert answer(world)[0] is CommandOutcome.CONFLICT
    assert removal(back_up(world)) == AS_USUAL


def test_nothing_is_removed_during_a_test_restore():
    world = deployed(service(f"{MEMBER}, verify: {{every: 30d}}"))
    world.order(od.CommandVerb.BACKUP_VERIFY, "db-0", backup="nightly", snapshot="1a2b3c4d")
    assert started(world, 0).mode is Mode.VERIFY
    assert removal(back_up(world, 1)) == NOTHING


def test_a_test_restore_waits_for_a_backup_that_applies_keep():
    world = deployed(service(f"{MEMBER}, verify: {{every: 30d}}"))
    back_up(world)
    world.order(od.CommandVerb.BACKUP_VERIFY, "db-1", backup="nightly", snapshot="1a2b3c4d")
    world.settle(15)
    assert result(world, 1, plan=VERIFY).code is ResultCode.WAITING
    succeed(world, 0)
    assert started(world, 1).mode is Mode.VERIFY


def test_nothing_is_removed_while_another_service_begins_with_a_backup():
    world = MultiWorld()

    def add(name, **more):
        text = service(f"{KEEP}, new-identity: 'true'", count=1).replace(
            "name: db", f"name: {name}"
        )
        what = Hosted(name, text, {}, {})
        world.step(od.DefineService("h", what, what.spec("ours"), **more))

    def backups():
        """Return the launches of the original's backups that run."""
        tasks = (each for agent in world.agents.values() for each in agent.tasks.items())
        return [each.info for id_, each in tasks if id_.startswith("db_") and PLAN in id_]

    add("db")
    world.settle(8)
    assert world.command(od.CommandVerb.PLAN_START, PLAN, "db") == 200
    world.until(backups, 10)
    (first,) = backups()
    add("copy", sources={"db-0": BackupSource("nightly", "1a2b3c4d", service="/db")})
    world.until(lambda: backups() and first not in backups(), 30)
    assert any(
        "without `keep` and `prune`: the restore of db-0 of copy" in t for t in world.decisions
    )


def test_no_service_begins_with_a_backup_that_is_being_deleted():
    world, backup = MultiWorld(), saved()
    original, copy = (
        Hosted(name, service(count=1).replace("name: db", f"name: {name}"), {}, {})
        for name in ("db", "copy")
    )
    world.step(od.DefineService("h", original, original.spec("ours")))
    world.settle(8)
    world.step(od.DeleteBackup(backup.id, last="db-0", found=listed(backup), service="db"))
    sources = {"db-0": BackupSource("nightly", backup.id, service="db")}
    world.step(od.DefineService("c", copy, copy.spec("ours"), sources=sources))
    assert f"backup {backup.id} is being deleted" in world.replied["c"].body["message"]
