"""Which backups may be restored, in place and for a new service, and which instance gets which."""

from dataclasses import replace

import pytest

from holdfast.agent.backup.rules.contents import NEEDS_MANIFEST
from holdfast.agent.backup.rules.failure_codes import FailureCode
from holdfast.agent.backup.rules.manifest import FILES, SavedVolume
from holdfast.core.backups.choice import choose_for_new_service, choose_for_restore
from holdfast.core.errors import CannotRestore
from holdfast.core.records.catalog import BackupListing, ListingGap
from holdfast.core.records.half_restored import source_from_text, source_to_text
from holdfast.core.records.pods import BackupSource
from tests.unit.core.backups.saved import INSTALLATION, listed, run_of, saved
from tests.unit.service.definitions import model

DAY, AT, NOW = 86400, 1700000000.0, 1700100000.0
SVC_YML = """\
name: copy
pods:
  db:
    count: 2
    volume: {path: data, type: ROOT, size: 100}
    tasks: {server: {goal: RUNNING, cmd: serve, cpus: 1, memory: 32}}
backups:
  nightly:
    {pod: db, to: archive, command: dump, restore: load $RESTORE_TIME, new-identity: rename}
"""
COPIES = SVC_YML.replace("count: 2", "count: 2\n    min-serving-copies: 1")
MEMBER = COPIES.replace("{pod: db", "{pod: db, member: is-standby")
SNAPSHOT = SVC_YML.replace("command: dump, restore: load $RESTORE_TIME", "snapshot: stop")
ONE = SVC_YML.replace("count: 2", "count: 1")


def day(ago, count=2, **said):
    """The run of so many days ago; its ids are the days and the index."""
    return run_of(count, str(ago), AT - ago * DAY, **{"run": 9 - ago, **said})


def begin(given, svc_yml, *backups, time="", unread=()):
    return choose_for_new_service(model(svc_yml), given, time, listed(*backups, unread=unread), NOW)


def restore(id_, svc_yml, *backups, time="", force=False, unread=()):
    found = listed(*backups, unread=unread)
    return choose_for_restore(
        model(svc_yml), found.find_by_id(id_), found, time, force, {INSTALLATION}, NOW
    )


def ids(given, *backups):
    return [source.snapshot for source in begin(given, SVC_YML, *backups).sources.values()]


def test_instances_with_data_of_their_own_begin_with_backups_of_one_run():
    for chosen in ("10", "11"):
        assert begin(f"/team/db/{chosen}", SVC_YML, *day(0), *day(1), *day(2)).sources == {
            "db-0": BackupSource("nightly", "10", service="/team/db", for_all=False),
            "db-1": BackupSource("nightly", "11", service="/team/db", for_all=False),
        }


def test_a_run_right_after_the_damage_is_not_mixed_with_the_one_before():
    both = *day(0), *run_of(2, "x", AT + 1.1, run=10)
    assert (ids("01", *both), ids("x0", *both)) == (["00", "01"], ["x0", "x1"])


def test_one_that_missed_the_run_gets_its_last_good_backup_before_and_is_named():
    failed = day(2, stored={"verified": False})
    found = begin("10", SVC_YML, *day(0), day(1)[0], *failed, *day(5))
    assert [source.snapshot for source in found.sources.values()] == ["10", "51"]
    assert (
        "db-1 has no backup of that run, and gets the OLDER 51 of 2023-11-09" in found.warnings[0]
    )
    with pytest.raises(CannotRestore, match=r"db-1 has no backup of the same run .* first is 01"):
        ids("10", *day(0), day(1)[0])
    with pytest.raises(CannotRestore, match="no earlier one that fits"):
        ids("10", day(1)[0], *day(2, count=3))


def test_a_backup_in_the_folder_of_another_instance_is_refused():
    own, other = day(0)
    misplaced = replace(other, stored=other.stored._replace(manifest=own.manifest))
    with pytest.raises(CannotRestore, match="folder of db-1, but has the data of db-0"):
        restore("00", COPIES, own, misplaced)
    assert restore("00", COPIES, own, misplaced, force=True)


def test_a_backup_of_a_later_run_is_not_taken_for_an_earlier_one_by_a_wrong_clock():
    ahead = saved("a0", "db-0", AT + 600, run=1, count=2)
    with pytest.raises(CannotRestore, match=r"b1 of db-1 .* later run: the clock"):
        ids("a0", ahead, saved("b1", "db-1", AT, run=2, count=2))


@pytest.mark.parametrize("old", [False, True])
def test_the_same_number_under_other_records_or_in_another_installation_is_another_run(old):
    first = day(2, old=old)[0]
    others = *day(0, run=first.run, old=old), *day(1, old=old), *day(3, old=old)
    assert ids("20", first, *others) == ["20", "31"]
    foreign = saved("f1", "db-1", first.at + 1, run=first.run, installation="other", old=old)
    assert ids("20", first, foreign, *others) == ["20", "31"]


@pytest.mark.parametrize("old", [False, True])
@pytest.mark.parametrize("svc_yml", [SVC_YML, COPIES])
@pytest.mark.parametrize(("count", "words"), [(3, "db-2 is LEFT OUT"), (1, "no backup of db-1")])
def test_a_run_is_not_restored_into_another_number_of_instances(old, svc_yml, count, words):
    backups = *day(1, count, old=old), *day(0, old=old)
    for choose in (begin, restore):
        with pytest.raises(CannotRestore, match=f"{words}.* Set `count` of db to {count}"):
            choose("10", svc_yml, *backups)
        assert choose("00", svc_yml, *backups)
    if svc_yml is COPIES and count == 1:  # db-1 would be empty
        with pytest.raises(CannotRestore, match=r"with the backup$"):
            restore("10", svc_yml, *backups, force=True)
    else:
        assert words in restore("10", svc_yml, *backups, force=True).warnings[0]


@pytest.mark.parametrize("other", [3, 1])
def test_a_run_during_which_count_changed_is_not_taken_for_a_whole_one(other):
    """Elsewhere a ring was restored from before a change of its nodes (k8ssandra 631)."""
    mixed = day(0)[0], saved("01", "db-1", AT - 1, run=9, count=other)
    with pytest.raises(CannotRestore, match=r"while `count` changed .* add --force$"):
        restore("00", COPIES, *mixed)
    assert "may be LEFT OUT" in restore("00", COPIES, *mixed, force=True).warnings[0]
    assert "may be LEFT OUT" in begin("00", COPIES, *mixed).warnings[0]
    assert restore("00", SVC_YML, *mixed).warnings == (), "each has its own data"


def test_the_manifest_names_an_instance_whose_backups_are_not_listed():
    with pytest.raises(CannotRestore, match="db-2 is LEFT OUT"):
        restore("00", COPIES, *day(0, 3)[:2])


def test_whether_one_backed_up_for_all_is_what_the_manifest_says():
    for_all = saved("01", "db-4", count=5, for_all=True)
    source = BackupSource("nightly", "01", instance="db-4", for_all=True)
    assert restore("01", COPIES, for_all).sources() == {"db-0": source}
    each = restore("01", MEMBER, *day(0)).sources()
    assert [(one.snapshot, one.for_all) for one in each.values()] == [("00", False), ("01", False)]
    assert list(restore("01", MEMBER, *day(0, old=True)).sources()) == ["db-0"]
    with pytest.raises(CannotRestore, match="Give the pod db `min-serving-copies`"):
        begin("01", SVC_YML, for_all)


def test_a_backup_in_another_format_is_unpacked_or_refused():
    files = day(0, method=FILES, unpacks=True)
    assert restore("00", SVC_YML, *files).backups == {"db-0": files[0]}
    with pytest.raises(CannotRestore, match="is only unpacked"):
        restore("00", SVC_YML, *files, time="2023-11-15T00:00:00Z")
    for choose in (begin, restore):
        with pytest.raises(CannotRestore, match="was made with a `command`"):
            choose("00", SNAPSHOT, *day(0))
    assert "has no manifest" in restore("00", SNAPSHOT, *day(0, old=True)).warnings[0]


def test_the_volumes_of_the_backup_must_be_there_and_large_enough():
    two = day(0, method=FILES, unpacks=True, volumes=(SavedVolume("v", "log", 10),))
    with pytest.raises(CannotRestore, match=r"volume log, which svc\.yml does not have"):
        restore("00", SNAPSHOT, *two, force=True)
    grown = (SavedVolume("v", "data", 600),)
    with pytest.raises(CannotRestore, match=r"has 500 MB, .* had 600 MB and gets 100 MB"):
        begin("00", SVC_YML, *day(0, volumes=grown, length=500 * 2**20))
    assert "may not fit" in begin("00", SVC_YML, *day(0, volumes=grown)).warnings[0]


def test_a_new_service_may_try_files_that_were_beyond_the_size_of_their_volume():
    overfull = day(0, method=FILES, unpacks=True, length=150 << 20)
    assert "may not fit: the backup has 150 MB" in begin("00", SNAPSHOT, *overfull).warnings[0]


def test_a_section_that_was_renamed_or_moved_is_named():
    with pytest.raises(CannotRestore, match=r"made by `backups\.weekly`.* `to: archive`"):
        restore("00", SVC_YML, *day(0, name="weekly"))
    with pytest.raises(CannotRestore, match="Write `to: archive`"):
        restore("00", SVC_YML.replace("to: archive", "to: other"), *day(0))


@pytest.mark.parametrize(
    ("stored", "why"),
    [
        ({"damaged": True, "verified": False}, "is damaged"),
        ({"unsupported": "it needs teleport"}, "teleport"),
    ],
)
def test_what_cannot_be_read_is_not_forced_also_if_it_is_of_another_instance(stored, why):
    backups = day(0)[0], day(0, stored=stored)[1]
    for id_ in ("00", "01"):
        with pytest.raises(CannotRestore, match=why):
            restore(id_, COPIES, *backups, force=True)
        with pytest.raises(CannotRestore, match=why):
            begin(id_, COPIES, *backups)


def test_an_incomplete_backup_is_not_forced():
    broken = saved(old=True, stored={"tags": (NEEDS_MANIFEST,)})
    with pytest.raises(CannotRestore, match="is incomplete"):
        choose_for_restore(
            model(ONE), broken, BackupListing(incomplete=(broken,)), "", True, (), NOW
        )


def test_a_failed_test_needs_force_where_something_stops():
    failed = day(0, stored={"verified": False})
    with pytest.raises(CannotRestore, match=r"FAILED its last test restore.* --force"):
        restore("00", SVC_YML, *failed)
    assert "FAILED" in restore("00", SVC_YML, *failed, force=True).warnings[0]
    assert "FAILED" in begin("00", SVC_YML, *failed).warnings[0]


@pytest.mark.parametrize("old", [False, True])
def test_another_installation_is_named(old):
    foreign = restore("00", SVC_YML, *day(0, installation="before", old=old))
    assert "ANOTHER installation of copy, with the framework id before" in foreign.warnings[0]
    assert "ANOTHER" not in " ".join(restore("00", SVC_YML, *day(0, old=old)).warnings)


def test_no_older_backup_stands_in_for_one_that_cannot_be_listed():
    unread = [ListingGap("archive", FailureCode.UNREACHABLE, "no answer", "db-1")]
    with pytest.raises(CannotRestore, match=r"db-1 cannot be listed.* no answer"):
        restore("00", COPIES, day(0)[0], *day(1), unread=unread)
    assert restore("00", SVC_YML, day(0, old=True)[0], unread=unread).backups.keys() == {"db-0"}


def test_the_point_in_time_holds_for_all_and_is_in_utc():
    for given in ("2023-11-15T01:00:00+01:00", "2023-11-15T00:00:00"):
        found = begin("db/00", SVC_YML, *day(0), time=given).sources
        assert {source.time for source in found.values()} == {"2023-11-15T00:00:00+00:00"}


@pytest.mark.parametrize(
    ("reader", "time", "why"),
    [
        ("load", "2023-11-15T00:00:00Z", r"does not use \$RESTORE_TIME"),
        ("load", "latest", r"does not use \$RESTORE_TIME.*the data of \S+\.000\+00:00"),
        ("RESTORE_TIMEOUT=3 load", "2023-11-15T00:00:00Z", r"does not use \$RESTORE_TIME"),
        ("load $RESTORE_TIME", "yesterday", "expected a time such as"),
        ("load $RESTORE_TIME", "0001-01-01T00:00:00+01:00", "expected a time such as"),
        ("load $RESTORE_TIME", "2999-01-01T00:00:00Z", "in the future"),
        ("load $RESTORE_TIME", "2023-11-14T00:00:00Z", "Use backup 10"),
        ("load $RESTORE_TIME", "2023-11-14T22:20:00Z", "01 of db-1 .*T22:23:20.* Use backup 11"),
        ("load $RESTORE_TIME", "2022-11-14T00:00:00Z", "There is no earlier backup"),
    ],
)
def test_a_time_that_cannot_be_reached_is_refused(reader, time, why):
    backups = day(0)[0], day(0, ended=AT + 600)[1], *day(1), *day(2)
    with pytest.raises(CannotRestore, match=why):
        restore("00", COPIES.replace("load $RESTORE_TIME", reader), *backups, time=time)


def test_a_new_service_is_told_that_its_backup_is_not_checked():
    checked = SVC_YML.replace("new-identity: rename", "new-identity: rename, restore-check: fits")
    assert "`restore-check` is NOT run" in begin("db/00", checked, *day(0)).warnings[0]
    assert "restore-check" not in str(begin("db/00", SVC_YML, *day(0)).warnings)


def test_a_service_that_was_lost_begins_with_its_own_backup():
    found = begin("00", SVC_YML.replace(", new-identity: rename", ""), *day(0, old=True))
    assert found.sources["db-0"] == BackupSource("nightly", "00")


@pytest.mark.parametrize(
    ("given", "svc_yml", "why"),
    [
        ("copy/00", SVC_YML, "needs another name"),
        ("/copy/00", SVC_YML, "needs another name"),
        ("db/77", SVC_YML, "The latest that could be listed are 0"),
        ("db/77", SVC_YML, "Repository second cannot be read: no answer"),
        ("db/00", SVC_YML.replace(", new-identity: rename", ""), "has no `new-identity`"),
    ],
)
def test_it_never_begins_empty_or_as_the_original(given, svc_yml, why):
    with pytest.raises(CannotRestore, match=why):
        begin(
            given, svc_yml, *day(0), unread=[ListingGap("second", FailureCode.OTHER, "no answer")]
        )


def test_a_repository_that_cannot_be_read_is_not_called_empty():
    with pytest.raises(CannotRestore) as refusal:
        begin(
            "db/77", SVC_YML, unread=[ListingGap("archive", FailureCode.UNREACHABLE, "no answer")]
        )
    assert str(refusal.value) == (
        "it is not known whether backup 77 of db exists. Repository archive cannot be read: no"
        " answer"
    )
    with pytest.raises(CannotRestore, match=r"no backup 77 of db\. None was found"):
        begin("db/77", SVC_YML)
    with pytest.raises(CannotRestore, match=r"no backup 77 of db\. The latest are 0"):
        begin("db/77", SVC_YML, *day(0))


def test_the_answer_names_the_volumes_that_the_backup_does_not_have():
    backup = saved(method=FILES, unpacks=True, volumes=())
    mounted = "host-volumes: {log: {host-path: /log, container-path: wal, mode: RW}}\n    volume:"
    assert restore(backup.id, ONE.replace("volume:", mounted, 1), backup).warnings == (
        "Backup 1a2b3c4d was made without the volume data. It starts EMPTY",
        "Backup 1a2b3c4d does not have the host volume wal, which is NOT restored",
    )


def test_the_answer_says_why_a_backup_may_lack_writes():
    backup = saved(notes={"MAY_LACK_WRITES": "no leader answered"})
    told = "Backup 1a2b3c4d of db-0 may LACK writes: no leader answered"
    assert restore(backup.id, ONE, backup).warnings == (told,)


def test_the_answer_names_a_line_that_failed_when_the_backup_was_made():
    backup = saved(failed_lines=("line 2 of `command`",))
    told = "Backup 1a2b3c4d of db-0 may LACK data: line 2 of `command` failed when it was made"
    assert restore(backup.id, ONE, backup).warnings == (told,)
    assert told in begin(backup.id, ONE, backup).warnings


def test_the_latest_time_is_for_a_restore_in_place_a_copy_and_a_lost_service():
    new = [begin(given, SVC_YML, *day(0), time="latest") for given in ("db/00", "00")]
    same = restore("00", SVC_YML, *day(0), time="latest")
    for sources in (same.sources(), *(each.sources for each in new)):
        mark = source_to_text(sources["db-0"], "db", "db-0")
        assert source_from_text(mark, "db", "db-0").time == "latest"
    assert not any(each.warnings for each in new)
    assert "LEFT OUT" in begin("00", SVC_YML, *day(0)).warnings[-1]
