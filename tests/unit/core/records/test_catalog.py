"""The listing of backups."""

from holdfast.agent.backup.rules.failure_codes import FailureCode
from holdfast.core.records.catalog import BackupFolder, BackupListing, ListingGap, build_listing
from tests.unit.made_up_backups import backup_of, manifest_of, snapshots_of


def test_incomplete_backups_are_listed_apart_and_the_latest_come_first():
    first = snapshots_of(manifest_of("aaaaaaaa"), 10)
    broken = snapshots_of(manifest_of("bbbbbbbb"), 20, complete=False)
    other = snapshots_of(manifest_of("cccccccc", "db-1"), 30)

    found = build_listing(
        [
            (BackupFolder("archive", "shop/db-0/nightly"), first + broken),
            (BackupFolder("archive", "shop/db-1/nightly"), other),
        ]
    )

    assert [(each.id, each.instance, each.name) for each in found.backups] == [
        ("cccccccc", "db-1", "nightly"),
        ("aaaaaaaa", "db-0", "nightly"),
    ]
    assert found.backups[1].manifest == manifest_of("aaaaaaaa")
    assert found.incomplete == (found.find_by_id("bbbbbbbb"),)


def test_the_last_backup_of_a_replaced_volume_is_the_last_of_its_data():
    volumes = {"aaaaaaaa": "old", "bbbbbbbb": "old", "cccccccc": "new", "dddddddd": "new"}
    backups = [
        backup_of(id_, at=at, manifest=manifest_of(id_, volume=volume))
        for at, (id_, volume) in enumerate(volumes.items())
    ]

    assert BackupListing(tuple(backups)).ids_of_last_copies() == {"bbbbbbbb", "dddddddd"}


def test_what_is_unread_is_told_once_for_all_its_instances():
    unread = [
        ListingGap("archive", FailureCode.UNREACHABLE, "no answer", f"db-{n}") for n in (0, 1)
    ]
    unread.append(ListingGap("second", FailureCode.WRONG_PASSWORD, "wrong password"))

    assert BackupListing(gaps=tuple(unread)).gap_messages == {
        "archive": "db-0, db-1: no answer",
        "second": "wrong password",
    }
