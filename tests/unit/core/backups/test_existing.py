"""The last good backup is one that exists."""

import pytest

from holdfast.agent.backup.rules.failure_codes import FailureCode
from holdfast.core import events as ev
from holdfast.core import operator_commands as od
from holdfast.core.backups.existing import search_recorded_backups
from holdfast.core.backups.unreliable import last_backup_time
from holdfast.core.launch.backup_facts import backup_facts
from holdfast.core.records.backups import BackupRecord, backup_from_json, backup_to_json
from holdfast.core.records.catalog import Backup, ListingGap
from tests.unit.core.backups.saved import INSTALLATION, listed, saved
from tests.unit.core.backups.tasks import DAY, PLAN, deployed, service, started, succeed


def back_up(world, run):
    """Return the backup, made by an agent whose clock is behind."""
    world.order(od.CommandVerb.PLAN_START, PLAN)
    succeed(world, 0, f"{run:08}")
    world.settle(2)
    return saved(f"{run:08}", run=run, at=record(world).made["db-0"] - 0.5)


def record(world):
    return world.core.view(world.now).backup_records[PLAN]


def listing(world, *backups, unread=()):
    view = world.core.view(world.now)
    seen = search_recorded_backups(
        listed(*backups, unread=unread),
        view.service,
        view.backup_records,
        view.results,
        [INSTALLATION],
    )
    return ev.RepositoriesChecked("db", {}, newest_backups=dict(seen))


def faults(world):
    return " ".join(world.core.view(world.now).unreliable_backups.values())


def test_lateness_goes_by_the_newest_backup_that_is_left():
    world = deployed(service("late-after: 26h", count=1))
    older = back_up(world, 1)
    world.now += 2 * DAY
    newer = back_up(world, 2)
    made = dict(record(world).made)
    world.step(listing(world, newer, older))
    assert (record(world).last_existing_by_instance, faults(world)) == (made, "")

    world.step(listing(world, older))
    assert record(world).last_existing_by_instance == {"db-0": older.at}
    assert "is late: the last good one began 2 d" in faults(world)

    world.step(listing(world, newer, older))  # the files are back
    assert (record(world).last_existing_by_instance, faults(world)) == (made, "")


@pytest.mark.parametrize("keys", ["", "late-after: 26h", "member: leads"])
@pytest.mark.parametrize("is_damaged", [False, True])
def test_with_none_left_that_is_said_at_once_and_until_the_next_backup(keys, is_damaged):
    world = deployed(service(keys, count=1))
    only = back_up(world, 1)
    damaged = [saved(only.id, at=only.at, stored={"damaged": True})] if is_damaged else []
    world.step(listing(world, *damaged))
    assert record(world).last_existing_by_instance == {}
    assert "has NO backup left" in faults(world)
    assert backup_from_json(backup_to_json(record(world))) == record(world)

    back_up(world, 2)
    assert (record(world).last_existing_by_instance, faults(world)) == (record(world).made, "")


def test_a_backup_of_another_installation_does_not_hide_that_none_is_left():
    world = deployed(service(count=1))
    lost = back_up(world, 1)
    world.step(listing(world, saved("0f0f0f0f", at=lost.at + 60, installation="another")))
    assert "has NO backup left" in faults(world)


def test_a_listing_from_before_the_last_backup_proves_nothing():
    world = deployed(service(count=1))
    back_up(world, 1)
    outdated = listing(world)
    back_up(world, 2)
    world.step(outdated)
    assert (record(world).last_existing_by_instance, faults(world)) == (record(world).made, "")


@pytest.mark.parametrize("whose", ["", "db-0"])
def test_only_a_folder_that_was_read_proves_a_loss(whose):
    world = deployed(service(count=1))
    back_up(world, 1)
    assert (
        listing(
            world, unread=[ListingGap("archive", FailureCode.UNREACHABLE, "", whose)]
        ).newest_backups
        == {}
    )
    assert listing(
        world, unread=[ListingGap("archive", FailureCode.NO_SUCH_BACKUP, "", whose)]
    ).newest_backups


def test_what_the_keep_of_another_member_removes_is_no_loss():
    world = deployed(service("member: leads, keep: {last: 1}"))
    world.order(od.CommandVerb.PLAN_START, PLAN)
    succeed(world, 0)
    world.settle(2)
    world.order(od.CommandVerb.PLAN_STOP, PLAN)
    world.settle(2)
    world.order(od.CommandVerb.PLAN_START, PLAN, phase="db", step=f"db-1:[{PLAN}]")
    run = started(world, 1).run
    world.step(listing(world, saved(instance="db-1", run=run, at=world.now)))
    assert record(world).last_existing_by_instance.keys() == {"db-0"}

    backup = world.core.ledger.service.backups[PLAN][1]
    later = BackupRecord(PLAN, 1.0, {"db-0": 2.0, "db-1": 3.0}, left={"db-1": 0.0})
    assert last_backup_time(backup, later, "") == 2.0


def test_a_task_does_not_miss_a_backup_that_a_former_repository_has():
    world = deployed(service(count=1))
    first, ledger = back_up(world, 1), world.core.ledger

    def expected_run():
        (spec,) = ledger.service.pods
        return backup_facts(ledger, spec, ledger.pods["db-0"], [PLAN], world.now).last_run

    world.step(listing(world, first))
    assert expected_run() == 1
    world.step(listing(world, Backup("former", first.stored)))
    assert expected_run() == 0
    back_up(world, 2)
    assert expected_run() == 2
