"""Which backups an operator may delete, and what the core says of repositories."""

from dataclasses import replace

import pytest

from holdfast.agent.backup.rules.contents import NEEDS_MANIFEST
from holdfast.agent.backup.rules.failure_codes import FailureCode
from holdfast.backup.listing import RECENT_SECONDS
from holdfast.backup.restic import REMOVE_SECONDS
from holdfast.core import events as ev
from holdfast.core import operator_commands as od
from holdfast.core.backups.deletion import DELETING_SECONDS
from holdfast.core.backups.repositories import (
    emptied_folders,
    missing_last_backups,
    with_vanished_folders,
)
from holdfast.core.records.catalog import BackupFolder, BackupListing, ListingGap
from holdfast.core.records.journal import JournalEntry
from holdfast.core.records.pods import BackupSource, Predecessor
from tests.unit.core.backups import tasks
from tests.unit.core.backups.saved import listed, restore_backup, saved
from tests.unit.core.world import RUNS, World
from tests.unit.made_up_backups import backup_of, manifest_of
from tests.unit.service.definitions import model

SVC_YML = """\
name: db
pods:
  db:
    count: 2
    min-ready-secs: 0
    volume: {path: data, type: ROOT, size: 100}
    tasks: {server: {goal: RUNNING, cmd: serve, cpus: 0.1, memory: 32}}
backups: {nightly: {pod: db, to: archive, command: dump, restore: load}}
"""
ID = "aaaaaaaa"


@pytest.fixture
def world():
    return World(model(SVC_YML), agents=3).settle(20)


def made(id_, at, instance="db-0", volume=None, shared=False, **stored):
    data = {"for_all": True, "data": ("one", "two")} if shared else {}
    manifest = manifest_of(id_, instance, volume=volume, **data)
    return backup_of(id_, instance=instance, at=at, manifest=manifest, **stored)


def delete(world, found, last=""):
    return world.order(od.CommandVerb.BACKUP_DELETE, ID, instance="db-0", last=last, found=found)


@pytest.mark.parametrize(
    ("backups", "is_last"),
    [
        ([made(ID, 2)], True),
        ([made(ID, 2), made("b", 3)], False),
        ([made(ID, 2), made("b", 1)], False),
        ([made(ID, 2), made("b", 3, volume="empty"), made("c", 4, volume="empty")], True),
        ([made(ID, 2), made("b", 3, "db-1")], True),
        ([made(ID, 2, shared=True), made("b", 3, "db-1", shared=True)], False),
        ([made(ID, 2), made("b", 3, verified=False)], True),
        ([made(ID, 2), made("b", 3, unsupported="later")], True),
        ([made(ID, 2, unsupported="later")], True),
        ([made(ID, 2, verified=False, damaged=True)], False),
        ([backup_of(ID, at=2), backup_of("b", at=1)], False),
        ([backup_of(ID, at=2), made("b", 3)], True),
    ],
)
def test_the_last_good_backup_of_some_data_goes_only_if_its_instance_is_named(
    world, backups, is_last
):
    found = BackupListing(tuple(backups))
    for wrong in ("", "db-1"):
        assert delete(world, found, wrong) == (409 if is_last else 200)
        assert (f"{ID} --confirm db-0" in world.answer) == is_last
    assert delete(world, found, "db-0") == 200


def test_what_cannot_be_read_counts_as_no_other_backup_and_as_no_proof_of_none(world):
    unread = (ListingGap("archive", FailureCode.UNREACHABLE, "no answer", "db-1"),)
    assert delete(world, BackupListing((made(ID, 2, shared=True),), unread)) == 409
    assert "as far as archive can be read" in world.answer
    assert delete(world, BackupListing((), unread)) == 404
    assert "not all backups could be listed. Repository archive: db-1: no answer" in world.answer


def test_a_backup_that_is_being_restored_stays(world):
    restored = Predecessor("", "", BackupSource("nightly", ID, instance="db-0"))
    world.core.ledger.put_pod(replace(world.pod("db-1"), predecessor=restored))

    assert delete(world, BackupListing((made(ID, 1), made("b", 2))), "db-0") == 409
    assert "db-1 is being restored" in world.answer


def test_an_incomplete_backup_goes_unless_it_may_be_in_the_making(world):
    found = BackupListing(incomplete=(backup_of(ID, tags=(NEEDS_MANIFEST,)),))
    assert delete(world, found) == 200

    world.behaviour = {"nightly": RUNS}
    world.order(od.CommandVerb.PLAN_START, "backup-nightly")
    world.until(lambda: "db-0-backup-nightly" in world.running())

    assert delete(world, found) == 409


def test_troubles_of_repositories_are_shown_until_they_end(world):
    troubles = {"archive": "wrong password", "safe": "it is full"}
    world.step(ev.RepositoriesChecked("db", troubles))
    view = world.core.view(world.now)
    assert list(view.unreliable_backups.values()) == [view.operator_notes[0]]
    assert view.operator_notes == (
        "backup-nightly of db is at risk: repository archive: wrong password",
        "repository safe: it is full",
    )
    assert "repository archive: wrong password" in world.warnings

    world.step(ev.RepositoriesChecked("db", {}, env_file_warnings={"archive": "mind"}))
    assert world.core.view(world.now).operator_notes == (
        "the env-file of repository archive: mind",
    )
    world.step(ev.RepositoriesChecked("db", {}))
    assert not world.core.view(world.now).operator_notes


def test_backups_that_the_records_know_and_no_repository_has_are_missed():
    places = [BackupFolder("archive", f"shop/db-{n}/nightly") for n in range(4)]
    found = BackupListing(
        backups=(backup_of(ID, repository="former"),),
        gaps=(ListingGap("archive", FailureCode.WRONG_PASSWORD, "wrong password", "db-1"),),
        folders=frozenset({replace(places[0], repository="former"), places[2]}),
    )

    (vanished,) = with_vanished_folders(found, set(places)).gaps[1:]

    assert (vanished.instance, vanished.failure_kind) == ("db-3", FailureCode.NO_SUCH_BACKUP)
    assert emptied_folders(found, set(places)) == [places[2]]


def test_a_last_backup_that_is_gone_is_named_unless_an_operator_deleted_it():
    world = tasks.deployed(tasks.service(count=1))
    for id_ in ("11111111", ID):
        world.order(od.CommandVerb.PLAN_START, tasks.PLAN)
        tasks.succeed(world, 0, id_)
        world.settle(2)
    older, last = saved("11111111", run=1), saved(ID, run=2, at=2e9)

    def missed(*backups):
        view = world.core.view(world.now)
        found = BackupListing(backups, folders=frozenset({older.place}))
        return [
            each.why.partition(".")[0]
            for each in missing_last_backups(found, view.service, view.results)
        ]

    assert missed(last, older) == []
    assert missed(older) == missed() == [f"its last backup {ID} is GONE"]
    (moved,) = missed(replace(last, repository="former"))
    assert "a restore of it needs `to: former`" in moved
    assert delete(world, BackupListing((last, older)), last="db-0") == 200
    assert missed(older) == []


def test_of_two_copies_of_a_backup_the_preferred_one_is_meant():
    first = saved(ID)
    found = BackupListing((first, replace(first, repository="second")))
    for name in ("archive", "second"):
        assert (
            found.preferring(lambda each, name=name: each.repository == name)
            .find_by_id(ID)
            .repository
            == name
        )


@pytest.mark.parametrize("by_former_leader", [False, True])
@pytest.mark.parametrize("force", [False, True])
def test_a_backup_that_is_being_deleted_is_neither_restored_nor_tested(force, by_former_leader):
    world = tasks.deployed(tasks.service(count=1))
    assert delete(world, listed(saved(ID)), last="db-0") == 200
    if by_former_leader:
        world.start(world.core.ledger.service)
    world.settle(5)
    assert restore_backup(world, saved(ID), force=force) == 409
    assert f"backup {ID} is being deleted" in world.answer
    assert world.order(od.CommandVerb.BACKUP_VERIFY, "db-0", backup="nightly", snapshot=ID) == 409
    assert f"backup {ID} is being deleted" in world.answer
    assert world.settle(2).killed == []


def test_a_deletion_counts_while_it_can_last_also_if_a_second_one_fails():
    world = tasks.deployed(tasks.service(count=1))
    for _ in range(2):
        assert delete(world, listed(saved(ID)), last="db-0") == 200
    world.order(od.CommandVerb.BACKUP_DELETE, ID, failure="locked")
    world.now += REMOVE_SECONDS + RECENT_SECONDS
    assert restore_backup(world.settle(2), saved(ID)) == 409
    assert "If that still has it in 3 min" in world.answer


def test_a_deletion_that_release_0_5_0_has_journalled_counts():
    world = tasks.deployed(tasks.service(count=1))
    what, text = f"backup delete {ID} with instance", f"Backup {ID} of db-0 is being deleted"
    world.core.ledger.journal.entries.append(JournalEntry(99, world.now, "", what, 200, text))
    assert restore_backup(world, saved(ID)) == 409


@pytest.mark.parametrize("by_former_leader", [False, True])
@pytest.mark.parametrize("why", ["it failed", "it is long ago", "refused"])
def test_a_backup_that_is_there_after_a_deletion_can_be_restored(why, by_former_leader):
    world = tasks.deployed(tasks.service(count=1))
    last, status = ("", 409) if why == "refused" else ("db-0", 200)
    assert delete(world, listed(saved(ID)), last) == status
    if why == "it failed":
        world.order(od.CommandVerb.BACKUP_DELETE, ID, failure="locked")
    if why == "it is long ago":
        world.now += DELETING_SECONDS
    if by_former_leader:
        world.start(world.core.ledger.service)
    assert restore_backup(world.settle(2), saved(ID)) == 200
