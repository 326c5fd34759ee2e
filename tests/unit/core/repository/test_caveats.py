"""A success says by codes what is amiss, and a restore that fills no volume is none."""

import base64
import json

import pytest

from holdfast.agent.backup.rules import caveats, manifest
from holdfast.agent.backup.rules.caveats import Caveat, Noticed
from holdfast.agent.backup.rules.failure_codes import Failed
from holdfast.agent.backup.rules.work import Mode
from holdfast.core.records.catalog import BackupFolder, build_listing
from tests.unit.core.repository.fakes import DAY, Instance

KEEP = {"last": 1}


@pytest.fixture
def db():
    instance = Instance()
    assert codes(instance.do()) == []
    return instance


def codes(line):
    return [each.code for each in caveats.caveats_in(caveats.read(line[:60])[0])]


def test_failures_of_keep_and_prune_have_codes_also_in_a_line_that_is_cut(db):
    assert codes(db.do(keep=KEEP, prune="false")) == ["prune-failed"]
    db.own.deletes, db.amiss = False, [Noticed(Caveat.NOTES_DROPPED, "x" * 300)]
    assert codes(db.do(keep=KEEP)) == ["keep-failed", "notes-dropped"]
    db.own.deletes, db.amiss = True, []
    assert codes(db.do(keep=KEEP, prune="true")) == []


def test_a_masked_or_unknown_code_is_still_a_warning():
    assert codes("backup 0123abcd of db-0: [!(not shown)] why") == ["other"]
    assert codes("backup 0123abcd of db-0: [!1048580] why") == ["other", "keep-failed"]
    assert codes("backup 0123abcd of db-0: 5 bytes: [!4] of a command") == []


def test_links_that_lead_out_of_saved_files_are_in_the_manifest(db):
    db.links = [f"data/{number:02} -> /mnt" for number in range(12)]
    assert codes(db.do()) == []
    assert codes(db.do(command="", restore="")) == ["links-lead-out"]
    assert db.backups()[-1].manifest.links_out == (*db.links[:10], "and 2 more")


def test_a_manifest_may_lack_the_optional_keys(db):
    made = db.backups()[0].manifest
    told = made.to_json()
    del told["had_files"], told["links_out"], told["failed_lines"]
    text = base64.urlsafe_b64encode(json.dumps(told).encode()).decode()
    assert manifest.decode(text) == made._replace(had_files=False)


def test_the_last_backup_of_a_former_volume_stays_though_it_is_damaged(db):
    (former,) = db.backups()
    db.own.blocks.clear()
    db.rows = [b"three"]
    assert codes(db.do(volume="second", keep=KEEP)) == ["older-damaged"]
    db.time += 30 * DAY
    assert codes(db.do(volume="second", keep=KEEP)) == ["no-room-freed"]
    assert db.backups()[0].id == former.id


def test_a_restore_that_leaves_all_volumes_empty_fails(db):
    db.files = False
    for mode in (Mode.RESTORE, Mode.VERIFY):
        with pytest.raises(Failed, match=r"left all volumes empty.*`touch data/\.restored`"):
            db.do(mode)
    assert (db.marked, db.backups()[0].verified) == (True, False)


def test_empty_volumes_may_be_right(db):
    db.files = False
    assert "restored" in db.do(Mode.RESTORE, volumes=())
    assert "restored" in db.do(Mode.RESTORE, external=True)
    db.do()
    assert "restored" in db.do(Mode.RESTORE)
    db.own.save("nightly", ["nightly", db.installation], [b"without a manifest"])
    assert "restored" in db.do(Mode.RESTORE)


def test_the_test_restore_of_empty_volumes_warns(db):
    db.do(command="")
    assert codes(db.do(Mode.VERIFY, command="")) == []
    db.files = False
    db.do(command="")
    assert caveats.read(db.do(Mode.VERIFY, command=""))[0] == Caveat.RESTORED_NOTHING


def test_after_a_failed_line_the_backup_is_stored_and_nothing_is_removed(db):
    db.do()
    db.lines = ["line 2 of `command`"]
    line = db.do(keep=KEEP, prune="drop-logs")
    assert (codes(line), "line 2 of `command`" in line) == (["line-failed"], True)
    assert [each.failed_lines for each in db.backups()] == [(), (), ("line 2 of `command`",)]
    assert db.asked == []
    assert codes(db.do(Mode.RESTORE)) == codes(db.do(Mode.VERIFY)) == ["line-failed"]


def test_a_backup_with_a_failed_line_pushes_out_none_without(db):
    for volume, lines in (("first", ["line 2"]), ("second", []), ("second", ["line 2"])):
        db.lines = lines
        db.do(volume=volume)
    before, db.lines = db.backups(), []
    db.do(volume="second", keep={"last": 2})
    assert db.backups()[:-1] == before
    db.do(volume="second", keep={"last": 2})
    assert db.backups()[:-2] == before[:2]


@pytest.mark.parametrize("change", [{"rows": [b"x"]}, {"files": False}])
def test_a_backup_of_far_less_data_warns_for_a_week_and_never_pushes_out_the_last_full_one(
    db, change
):
    (full,) = db.backups()
    vars(db).update(change)
    db.time += 30 * DAY
    line = db.do(keep=KEEP)
    assert (codes(line), full.short_id in line) == (["much-smaller"], True)
    assert codes(db.do(keep=KEEP)) == []
    assert [each.id == full.id for each in db.backups()] == [True, False]
    db.rows, db.files = [b"as much again"], True
    assert codes(db.do(keep=KEEP)) == []
    assert len(db.backups()) == 1
    vars(db).update(change)
    assert [codes(db.do(keep=KEEP)) for _ in range(2)] == [["much-smaller"]] * 2


@pytest.mark.parametrize("mode", [Mode.RESTORE, Mode.VERIFY])
@pytest.mark.parametrize(("rest", "told"), [(b"row" * 50, ["input-left"]), (bytes(9000), [])])
def test_a_restore_that_leaves_more_than_padding_unread_says_so(db, mode, rest, told):
    db.rows = [b"first", rest]
    db.do()
    assert codes(db.do(mode, restore="head")) == told
    assert codes(db.do(mode)) == []


def test_a_member_compares_its_size_with_that_of_the_others_also_after_its_replacement(db):
    db.rows, other = [b"x"], {"folder": "shop/db-1/nightly", "others": (db.own.folder,)}
    assert codes(db.do(volume="new", for_all=True, **other)) == ["much-smaller"]


@pytest.mark.parametrize("is_tested", [False, True])
def test_the_next_backup_clears_a_mark_when_the_blocks_are_back_unless_a_test_failed(db, is_tested):
    db.own.blocks.remove(b"one")
    db.rows = [b"others"]
    assert codes(db.do()) == ["older-damaged"]
    db.do()
    assert db.backups()[0].damaged
    if is_tested:
        with pytest.raises(Failed):
            db.do(Mode.VERIFY, backup_id=db.backups()[0].id)
    db.own.blocks.add(b"one")
    db.do()
    assert (db.backups()[0].damaged, db.backups()[0].good) == (is_tested, not is_tested)


def test_backups_of_a_killed_server_are_named_and_thinned_beside_the_last_clean_one(db):
    (clean,) = db.backups()
    assert [codes(db.do(keep=KEEP, killed=("server",))) for _ in "12"] == [["server-killed"]] * 2
    assert [(b.id == clean.id, b.killed) for b in db.backups()] == [
        (True, ()),
        (False, ("server",)),
    ]


def test_prune_knows_of_the_backups_of_the_other_sections_of_the_pod(db):
    db.do(name="monthly", folder="shop/db-0/monthly")
    db.do(keep=KEEP, prune="drop-logs", sections={"monthly": {"monthly": 12}})
    kept = json.loads(db.asked[-1][1]["BACKUPS_KEPT"])
    assert [(each["backup"], each["by_keep"]) for each in kept] == [
        ("monthly", True),
        ("nightly", True),
    ]


def test_a_snapshot_that_somebody_made_by_hand_is_neither_listed_nor_tested_nor_removed(db):
    (backup,), id_ = db.backups(), db.own.save("mine", ["mine"], [b"a file"])
    assert backup.short_id in db.do(Mode.VERIFY)
    found = build_listing([(BackupFolder("archive", db.own.folder), db.own.snapshots())])
    assert [each.id for each in (*found.backups, *found.incomplete)] == [backup.short_id]
    db.do(keep=KEEP)
    assert id_ in [each.short_id for each in db.backups()]


@pytest.mark.parametrize("for_all", [False, True])
def test_a_new_backup_does_not_hide_that_the_earlier_ones_are_gone(db, for_all):
    db.do(run=2, for_all=for_all)
    assert codes(db.do(run=3, last_run=2, for_all=for_all)) == []
    db.folders.clear()
    assert codes(db.do(run=4, last_run=3, for_all=for_all)) == ["older-damaged"]


def test_a_command_can_note_that_its_data_may_be_behind(db):
    db.notes = lambda: {"MAY_LACK_WRITES": "no leader could be asked"}
    line = db.do()
    assert (codes(line), "no leader could be asked" in line) == (["may-lack-writes"], True)


def test_a_backup_that_may_lack_writes_pushes_out_only_its_like(db):
    (sure,) = db.backups()
    db.notes = lambda: {"MAY_LACK_WRITES": "no leader could be asked"}
    for _ in range(2):
        db.do(keep={"last": 1})
    assert [each.id == sure.id for each in db.backups()] == [True, False]


@pytest.mark.parametrize(
    ("had_files", "words"), [(True, "The volumes have no file"), (False, "It is much smaller")]
)
def test_only_volumes_that_had_files_are_said_to_have_none(had_files, words):
    db = Instance()
    db.files, db.rows = had_files, [b"row" * 1000]
    db.do()
    db.files, db.rows = False, [b"row"]
    assert f"{words}, so backup" in db.do()


@pytest.mark.parametrize(
    ("before", "after", "is_told"),
    [("a", "b", True), ("a", "a", False), ("", "b", False), ("a", "", False)],
)
def test_a_restore_under_another_host_name_says_so(db, before, after, is_told):
    db.do(hostname=before)
    assert ("hostname" in db.backups()[-1].manifest.to_json()) == bool(before)
    assert codes(db.do(Mode.RESTORE, hostname=after)) == ["other-hostname"] * is_told
