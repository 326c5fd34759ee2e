"""Each way out that the scheduler names for a trouble of a repository works, with real restic."""

import os
import shutil
import subprocess
from contextlib import suppress

import pytest

from holdfast.agent.backup import restic_locks
from holdfast.agent.backup.rules.failure_codes import Failed, FailureCode
from holdfast.backup import restic as scheduler_side
from holdfast.core.records.backups import BackupRecord, BackupSearchResult
from tests.cluster.running_service import wait_until
from tests.restics import restic  # noqa: F401
from tests.unit.backup.archive import needs_restic, needs_root
from tests.unit.backup.shelf import FIRST, Shelf, service

DB0 = "shop/db-0/nightly"

pytestmark = [needs_restic, pytest.mark.slow, pytest.mark.usefixtures("restic")]


@pytest.fixture
def small_disk(tmp_path):
    disk = tmp_path / "archive"
    disk.mkdir()
    if subprocess.run(["mount", "-t", "tmpfs", "-o", "size=24m", "tmpfs", disk]).returncode:
        pytest.skip("needs the right to mount")
    yield disk
    subprocess.run(["umount", "--lazy", disk], check=True)


def watched(folder):
    shelf = Shelf(folder)
    shelf.create("shop/index")
    shelf.run(service())
    return shelf


@needs_root
def test_a_full_disk_is_named_and_a_few_megabytes_are_enough_to_delete(tmp_path, small_disk):
    shelf = watched(tmp_path)
    old, _ = shelf.back_up(DB0, size=10 << 20), shelf.back_up(DB0, size=10 << 20)
    with suppress(OSError):
        (small_disk / "other").write_bytes(bytes(10 << 20))

    assert "is full" in shelf.look()["archive"]
    with pytest.raises(Failed, match="free a few MB") as refused:
        shelf.store.remove(shelf.find().find_by_id(old))
    assert refused.value.trouble is FailureCode.FULL

    (small_disk / "other").unlink()
    assert shelf.store.remove(shelf.find().find_by_id(old)) == ""
    assert shutil.disk_usage(small_disk).free > 10 << 20
    assert shelf.look() == {}


def test_the_lock_of_a_killed_program_is_named_and_ends_in_time(tmp_path, monkeypatch):
    monkeypatch.setattr(scheduler_side, "LOCK_SECONDS", 3.0)
    shelf = watched(tmp_path)
    shelf.back_up(DB0)
    words = ["restic", "backup", "--no-cache", "--stdin", "-r", shelf.root / DB0]
    environment = {**os.environ, "RESTIC_PASSWORD": FIRST}
    with subprocess.Popen(words, env=environment, stdin=subprocess.PIPE) as other:
        wait_until("it has a lock", lambda: any((shelf.root / DB0).glob("locks/" + "?" * 64)))
        other.kill()
    (backup,) = shelf.find().backups

    with pytest.raises(Failed, match="after 30 minutes"):
        shelf.store.remove(backup)
    monkeypatch.setattr(restic_locks, "STALE_SECONDS", 0)
    assert shelf.store.remove(backup) == ""


def test_a_folder_without_its_config_is_named_until_the_file_is_back(tmp_path):
    shelf = watched(tmp_path)
    shelf.back_up(DB0)
    config = shelf.root / DB0 / "config"
    config.rename(tmp_path / "config")

    assert f"db-0: {DB0} of the repository has backups, but has lost" in shelf.look()["archive"]
    (tmp_path / "config").rename(config)
    assert shelf.look() == {}


def test_a_damaged_index_hides_no_backup_and_is_made_again(tmp_path):
    shelf = watched(tmp_path)
    shelf.back_up(DB0)
    (shelf.root / "shop/index/config").write_bytes(bytes(200))

    assert len(shelf.find().backups) == 1
    assert "move shop/index away" in shelf.look()["archive"]
    (shelf.root / "shop/index").rename(tmp_path / "away")
    assert shelf.look() == {}
    assert shelf.opens("shop/index", FIRST)


def test_the_core_learns_of_a_deletion_without_waiting_for_the_next_look(tmp_path):
    shelf = watched(tmp_path)
    only = shelf.back_up(DB0)
    records = {"backup-nightly": BackupRecord("backup-nightly", 1.0, {"db-0": 2.0})}
    shelf.run(service(), backup_records=records)
    shelf.store.watch.step(shelf.events.append, 0.0)
    assert list(shelf.events[-1].newest_backups.values()) == [BackupSearchResult(2.0, 2.0)]

    shelf.store.remove(shelf.find().find_by_id(only))
    shelf.store.watch.step(shelf.events.append, 1.0)
    assert list(shelf.events[-1].newest_backups.values()) == [BackupSearchResult(2.0, 0.0)]


def test_the_core_learns_of_a_trouble_that_a_listing_has_met(tmp_path):
    shelf = watched(tmp_path)
    shelf.back_up(DB0)
    shelf.store.watch.step(shelf.events.append, 0.0)
    (shelf.root / DB0 / "config").unlink()
    assert shelf.store.find(service()).gaps
    shelf.store.watch.step(shelf.events.append, 1.0)
    assert "has lost" in shelf.events[-1].problems["archive"]
