"""`backup list`, `show`, `delete` and `change-password`, through the API."""

import json
from concurrent.futures import Future

import pytest

from holdfast.agent.backup.rules.contents import NEEDS_MANIFEST
from holdfast.agent.backup.rules.failure_codes import Failed, FailureCode
from holdfast.backup import restic
from holdfast.backup.password import Change, Progress, State
from holdfast.core import operator_commands as od
from holdfast.core.records.catalog import BackupListing, ListingGap
from holdfast_cli.data import backup_password
from holdfast_cli.errors import NotFound
from tests.cluster.running_service import wait_until
from tests.unit.api.many import ManySource
from tests.unit.api.pictures import answered
from tests.unit.api.serving import multi_app, serving, single_app
from tests.unit.backup.shelf import FIRST, Shelf
from tests.unit.made_up_backups import backup_of, manifest_of

SAID = {"volume": "new", "notes": {"VERSION": "15"}, "failed_lines": ("line 2 of `command`",)}
NEW = backup_of("cccccccc", at=3, manifest=manifest_of("c", **SAID))
DAMAGED = backup_of("bbbbbbbb", at=2, manifest=manifest_of("b"), verified=False, damaged=True)
OLD = backup_of("aaaaaaaa", at=1, manifest=manifest_of("a"))
BROKEN = backup_of("dddddddd", at=4, tags=(NEEDS_MANIFEST,))
ALL = BackupListing((NEW, DAMAGED, OLD), incomplete=(BROKEN,))


@pytest.fixture
def shelf(tmp_path):
    made = Shelf(tmp_path)
    made.found = ALL
    return made


@pytest.fixture
def holdfast(run, source, shelf):
    app = single_app(source, find_backups=lambda *_: shelf.found, backup_store=shelf.store)
    with serving(app) as url:
        yield lambda *words, **more: run("backup", *words, at=url, **more)


def test_the_list_tells_what_is_damaged_incomplete_or_the_last_of_its_data(holdfast):
    result = holdfast("list")

    rows = {words[0]: " ".join(words[9:]) for words in map(str.split, result.stdout.splitlines())}
    assert result.exit_code == 0
    assert rows["cccccccc"] == rows["aaaaaaaa"] == "not tried archive 1.0 kB files yes"
    assert rows["bbbbbbbb"] == "NO: damaged archive 1.0 kB files -"
    assert "dddddddd" not in rows
    assert "Backup aaaaaaaa of db-0 has data that no later one is known to have" in result.stderr
    assert "dddddddd of db-0 from 1970-01-01 00:00:04 UTC is INCOMPLETE" in result.stderr


def test_what_cannot_be_read_is_no_success_and_no_empty_list(holdfast, shelf):
    shelf.found = BackupListing(
        gaps=(ListingGap("archive", FailureCode.WRONG_PASSWORD, "wrong password", "db-1"),)
    )

    plain, as_json = holdfast("list"), holdfast("list", "--json")

    assert (plain.exit_code, plain.stdout, as_json.exit_code) == (6, "", 6)
    assert plain.stderr == "Repository archive cannot be read: db-1: wrong password\n"
    assert json.loads(as_json.stdout)["unread"] == [
        {"repository": "archive", "instance": "db-1", "trouble": "wrong-password"}
    ]
    for words in (("show", OLD.id), ("delete", OLD.id)):
        assert "not all backups could be listed" in holdfast(*words).stderr


def test_the_backups_of_another_service_need_its_name(holdfast):
    assert holdfast("list", "--of", "/team/lost").stdout == "There are no backups.\n"
    assert "expected the name of a service" in holdfast("list", "--of", "..").stderr


def test_a_backup_is_shown_with_its_manifest(holdfast, monkeypatch):
    monkeypatch.setattr(restic, "measure", lambda *_: restic.Size(1000, None))

    lines = [" ".join(line.split()) for line in holdfast("show", NEW.id).stdout.splitlines()]

    assert {
        "size 1.0 kB, - in the repository archive",
        "method the files of the volumes",
        "volume data, 100 MB, new",
        "note VERSION=15",
        "FAILED line 2 of `command`, so data may be missing",
    } <= set(lines)


def test_a_backup_is_deleted_after_the_core_has_seen_the_listing(holdfast, source, monkeypatch):
    removed, never = [], Future()
    never.cancel()
    monkeypatch.setattr(restic, "remove", lambda _, backup: removed.append(backup))
    for source.reply in (lambda _: never, answered(409)):
        assert holdfast("delete", OLD.id, "--yes-last", "db-0").exit_code != 0
    assert source.commands[0] == od.DeleteBackup(OLD.id, "db-0", last="db-0", found=ALL)
    assert not removed

    source.reply = answered(200)
    assert holdfast("delete", BROKEN.id, "--yes-delete", BROKEN.id).exit_code == 0
    assert removed == [BROKEN]


def test_a_deletion_that_fails_is_in_the_journal_too(holdfast, source, monkeypatch):
    def refuse(*_):
        raise Failed("it is locked")

    monkeypatch.setattr(restic, "remove", refuse)

    assert holdfast("delete", OLD.id, "--yes-delete", OLD.id).exit_code == 5
    assert "was not deleted: it is locked" in source.commands[1].failure


@pytest.mark.parametrize(("state", "code"), [(State.DONE, 0), (State.FAILED, 6)])
def test_a_change_of_the_password_is_journalled_with_its_end(
    holdfast, source, shelf, monkeypatch, state, code
):
    monkeypatch.setattr(backup_password, "LOOK_SECONDS", 0.01)
    monkeypatch.setattr(Change, "run", lambda _: Progress(state, "its end"))
    shelf.passwords("second-password", FIRST)

    result = holdfast("change-password", "archive")

    assert (result.exit_code, "its end" in result.output) == (code, True)
    wait_until("its end is journalled", lambda: len(source.commands) == 2)
    ended = {"result" if state is State.DONE else "failure": "its end"}
    assert source.commands == [od.ChangePassword("archive"), od.ChangePassword("archive", **ended)]


def test_no_password_is_changed_unless_the_core_agrees(holdfast, source, shelf):
    source.reply = answered(409)

    assert holdfast("change-password", "other").exit_code == 4
    assert holdfast("change-password", "archive").exit_code == 5
    assert "must have two passwords" in source.commands[0].failure
    assert shelf.store.passwords.progress("archive") is None


def test_a_scheduler_with_many_services_needs_none_to_be_chosen(run, shelf, monkeypatch):
    monkeypatch.setattr(Change, "run", lambda _: Progress(State.DONE, "its end"))
    shelf.passwords("second-password", FIRST)
    many = ManySource()

    with serving(multi_app(many, backup_store=shelf.store)) as url:
        assert run("backup", "list", "--of", "lost", at=url).stdout == "There are no backups.\n"
        assert run("backup", "change-password", "archive", at=url).stdout == "its end\n"

    wait_until("its end is journalled", lambda: len(many.commands) == 2)


@pytest.mark.parametrize(
    "words", ["restore --yes", "backup show", "backup verify", "backup delete"]
)
def test_an_id_with_a_service_is_explained(run, source, words):
    with serving(single_app(source)) as url:
        result = run(*words.split(), "shop/aaaaaaaa", at=url)
    assert result.exit_code == NotFound.exit_code
    assert "There is no backup shop/aaaaaaaa: give only the id" in result.output


def test_a_repository_that_answers_is_not_called_unreadable(holdfast, shelf):
    shelf.found = BackupListing(
        gaps=(ListingGap("archive", FailureCode.NO_SUCH_BACKUP, "it has none", "db-1"),)
    )
    result = holdfast("list")
    assert result.stderr == "Repository archive lacks backups: db-1: it has none\n"
    assert result.exit_code == 6
