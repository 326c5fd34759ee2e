"""One command changes the password of all folders, and can be repeated at any point."""

import json
import shutil
import subprocess
import time
from dataclasses import replace

import pytest

from holdfast.agent.backup.restic import Restic
from holdfast.agent.backup.restic_call import Call
from holdfast.agent.backup.rules.failure_codes import Failed
from holdfast.backup import password
from holdfast.backup.password import Change, State
from holdfast.backup.records import LATEST, RecordsArchive
from holdfast.core.records.pods import Pod
from holdfast.core.records.task_records import Task
from holdfast.mesos.messages import TaskState
from tests.restics import restic  # noqa: F401
from tests.unit.backup.archive import PASSWORD, Archive
from tests.unit.backup.shelf import FIRST, Shelf, service

NEW = " second password "
DB0, DB1 = "shop/db-0/nightly", "shop/db-1/nightly"

pytestmark = pytest.mark.skipif(shutil.which("restic") is None, reason="needs restic")


class Crash(Exception):
    pass


def change(shelf, framework="shop", say=lambda _: None):
    shelf.passwords(f'"{NEW}"', FIRST)
    assert shelf.store.passwords.refusal("archive") == ""
    return Change(shelf.store.lister, "archive", framework, lambda: shelf.views, say).run()


@pytest.mark.parametrize("former", ["", FIRST])
def test_it_needs_two_passwords_in_the_file(tmp_path, former):
    shelf = Shelf(tmp_path)
    shelf.passwords(FIRST, former)

    assert "archive.env must have two passwords" in shelf.store.passwords.refusal("archive")


def test_a_password_from_another_file_is_named_and_not_changed(tmp_path):
    (file := tmp_path / "password").write_text(FIRST)
    shelf = Shelf(tmp_path, RESTIC_PASSWORD_FILE=file)
    shelf.create("shop/index")
    shelf.passwords(NEW, FIRST)
    shelf.run(service())

    assert "uses RESTIC_PASSWORD_FILE" in shelf.store.passwords.refusal("archive")
    assert shelf.look() == {}
    assert "uses RESTIC_PASSWORD_FILE" in shelf.events[-1].env_file_warnings["archive"]


@pytest.mark.long
@pytest.mark.usefixtures("restic")
def test_all_folders_of_all_services_get_it_and_those_of_others_do_not(tmp_path, monkeypatch):
    shelf = Shelf(tmp_path)
    shelf.start("all", many=True)
    own = [DB0, "removed/db-0/nightly", "all/index", "all/records", "shop/index", "removed/index"]
    for folder in (*own, "stranger/db-0/nightly"):
        shelf.create(folder)
    shutil.rmtree(shelf.root / "removed/index")
    shelf.run(service(name="removed"))
    shelf.look()
    shelf.views.clear()
    shelf.run(service(2))
    shelf.create(DB1, NEW)  # so it has two passwords
    archive = RecordsArchive(shelf.store.repositories, "all")
    archive.save({"framework": {"id": "f"}})
    lines, start = [], subprocess.Popen
    monkeypatch.setattr(subprocess, "Popen", lambda w, **k: lines.append(w) or start(w, **k))

    result = change(shelf, "all", lines.append)

    assert (result.state, result.message[:13]) == (State.DONE, "All 7 folders")
    assert result.message.endswith("keep their password: stranger")
    assert all(word not in str([lines, result]) for word in (FIRST, NEW.strip()))
    for folder in (*own, DB1):
        assert (shelf.opens(folder, NEW), shelf.opens(folder, FIRST)) == (True, False), folder
    assert shelf.opens("stranger/db-0/nightly", FIRST)
    assert archive.load(LATEST) == {"framework": {"id": "f"}}


@pytest.mark.slow
@pytest.mark.usefixtures("restic")
def test_after_a_crash_all_is_readable_and_the_command_can_be_repeated(tmp_path, monkeypatch):
    shelf = Shelf(tmp_path)
    backup = shelf.back_up(DB0, manifest=False)
    locks, end = shelf.root / DB0 / "locks", Call.end

    def killed_with_its_lock(call):
        if "add" not in call._process.args:
            return end(call)
        call._input.close()
        deadline = time.monotonic() + 60
        while not any(len(each.name) == 64 for each in locks.glob("*")):
            assert time.monotonic() < deadline
            time.sleep(0.01)
        call._process.kill()
        raise Crash

    def before_the_removal(text):
        if text.startswith("removing"):
            raise Crash

    with monkeypatch.context() as crashing:
        crashing.setattr(Call, "end", killed_with_its_lock)
        with pytest.raises(Crash):
            change(shelf)
    shelf.start()
    assert [each.id for each in shelf.find().backups] == [backup]
    with pytest.raises(Crash):
        change(shelf, say=before_the_removal)
    assert shelf.opens(DB0, FIRST)

    assert change(shelf).state is State.DONE
    assert (shelf.opens(DB0, NEW), shelf.opens(DB0, FIRST)) == (True, False)


@pytest.mark.slow
def test_no_key_goes_unless_the_new_one_is_proven(tmp_path, monkeypatch):
    shelf = Shelf(tmp_path)
    shelf.create(DB0)
    shelf.create(DB1, "a-third-password")
    monkeypatch.setattr(Restic, "run", lambda _, *words, **__: words == ("key", "add") or 1 / 0)

    result = change(shelf)

    assert result.state is State.FAILED
    assert f"{DB0}: restic has added a key, but the new password does not open it" in result.message
    assert f"{DB1}: neither password opens it" in result.message


@pytest.mark.slow
def test_the_former_password_stays_while_a_backup_may_use_it(tmp_path, monkeypatch):
    monkeypatch.setattr(password, "WAIT_SECONDS", 0)
    shelf = Shelf(tmp_path)
    shelf.create(DB0)
    shelf.run(service())
    pod = Pod("db", 0, tasks=(Task("backup-nightly", "t", "c", TaskState.RUNNING),))
    shelf.views["shop"] = replace(shelf.views["shop"], pods={"db-0": pod})

    assert "of db-0 may still need the former password" in change(shelf).message
    assert (shelf.opens(DB0, NEW), shelf.opens(DB0, FIRST)) == (True, True)


@pytest.mark.slow
def test_agents_back_up_and_restore_while_both_passwords_are_there(tmp_path):
    archive = Archive(tmp_path)
    both = {"RESTIC_PASSWORD": NEW, "FORMER_RESTIC_PASSWORD": PASSWORD}
    archive.use(f"{tmp_path}/archive", **both)

    assert archive.run("echo rows") == ""
    assert archive.restore() == ""
    assert (tmp_path / "back").read_text() == "rows\n"


def test_a_new_service_of_many_needs_the_password_of_the_others(tmp_path):
    told = Shelf(tmp_path).store.repositories.for_agents("http://scheduler", "/team/all")

    assert json.loads(told["archive"].told)["witnesses"] == ["team__all/index"]


def test_the_records_get_no_folder_with_a_password_that_opens_no_other(tmp_path):
    shelf = Shelf(tmp_path)
    shelf.create(DB1)
    shelf.passwords("mistyped-password")
    shelf.start()

    with pytest.raises(Failed, match="wrong password"):
        RecordsArchive(shelf.store.repositories, "shop").save({}, [DB0, DB1])
    assert not (shelf.root / "shop/records").exists()
