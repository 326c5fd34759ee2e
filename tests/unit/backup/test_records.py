"""Copies of the scheduler's own records, with the real restic and a folder as repository."""

import shutil
from datetime import UTC, datetime, timedelta
from pathlib import Path
from threading import Event

import pytest

from holdfast.agent.backup.restic import Restic
from holdfast.agent.backup.rules.failure_codes import Failed
from holdfast.backup import records
from holdfast.backup.folders import mark
from holdfast.backup.records import LATEST, NoCopy, RecordsArchive, keep_copies
from holdfast.backup.repositories import BadRepositories, read_repositories
from holdfast.service.hosted import records_folder
from holdfast.state.store import Record, StoreUnavailable
from tests.restics import quick_init, write_snapshot

pytestmark = pytest.mark.skipif(shutil.which("restic") is None, reason="needs restic")

FILE = "repositories: {safe: {url: %s/safe, env-file: safe.env}}\nrecords: %s\n"


def archive(folder: Path, password: str = "a-secret", name: str = "safe") -> RecordsArchive:
    mark(folder / "safe")
    (folder / "safe.env").write_text(f"RESTIC_PASSWORD={password}\n")
    (folder / "repositories.yml").write_text(FILE % (folder, name))
    return RecordsArchive(read_repositories(folder / "repositories.yml"), "/team/db")


@pytest.fixture
def created(tmp_path):
    """The key of a folder that exists already: `restic init` takes seconds."""
    return quick_init(tmp_path / "safe" / records_folder("/team/db"), "a-secret")


@pytest.mark.slow
def test_records_come_back_as_they_were(tmp_path: Path) -> None:
    copies = archive(tmp_path)
    assert copies.times() == {}
    with pytest.raises(NoCopy, match="there is no copy of the records of /team/db"):
        copies.load(LATEST)
    first: dict[str, Record] = {"framework": {"id": "f"}, "db:pods/db-0": {"name": "\u00e9"}}
    copies.save(first)
    copies.save({})
    latest, earlier = copies.times()
    assert copies.load(LATEST) == copies.load(latest) == {}
    assert copies.load(earlier) == first
    with pytest.raises(NoCopy, match=f"expected `latest` or one of {latest}"):
        copies.load("12345678")


@pytest.mark.usefixtures("created")
def test_a_wrong_password_or_repository_is_told(tmp_path: Path) -> None:
    archive(tmp_path).save({})
    with pytest.raises(NoCopy, match="wrong password"):
        archive(tmp_path, "another").load(LATEST)
    with pytest.raises(BadRepositories, match="found 'sfae'"):
        archive(tmp_path, name="sfae")


def test_a_disk_that_is_not_mounted_is_not_said_to_have_no_copy(tmp_path: Path) -> None:
    copies = archive(tmp_path)
    shutil.rmtree(tmp_path / "safe")
    with pytest.raises(NoCopy, match=r"repository safe cannot be read: .*Is its disk mounted"):
        copies.load(LATEST)


@pytest.mark.slow
@pytest.mark.usefixtures("created")
def test_old_copies_go_without_a_home_and_their_blocks_only_after_them(tmp_path, monkeypatch):
    for name in ("HOME", "XDG_CACHE_HOME"):
        monkeypatch.delenv(name, raising=False)
    monkeypatch.setattr(records, "KEEP", {"last": 1})
    copies = archive(tmp_path)
    copies.save({})
    with monkeypatch.context() as undeletable:
        undeletable.setattr(Restic, "forget", lambda *_: None)
        undeletable.setattr(Restic, "prune", lambda *_: pytest.fail("their blocks would go"))
        with pytest.raises(Failed, match="did not delete"):
            copies.save({})
    copies.save({"framework": {"id": "f"}})
    (only,) = copies.times()
    assert copies.load(only) == {"framework": {"id": "f"}}


@pytest.mark.slow
def test_a_new_copy_stays_beside_those_of_a_clock_that_was_ahead(tmp_path, monkeypatch, created):
    monkeypatch.setattr(records, "KEEP", {"last": 1})
    copies, place = archive(tmp_path), tmp_path / "safe" / records_folder("/team/db")
    write_snapshot(place, created, datetime.now(UTC) + timedelta(days=1))
    copies.save({})
    assert len(copies.times()) == 2


@pytest.mark.usefixtures("created")
def test_a_copy_that_fails_is_made_again(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    for name in ("FIRST_SECONDS", "AGAIN_SECONDS", "EVERY_SECONDS"):
        monkeypatch.setattr(records, name, 0.01)
    copies, stop, asked = archive(tmp_path), Event(), []

    def read() -> dict[str, Record]:
        asked.append(1)
        if len(asked) == 1:
            raise StoreUnavailable("away")
        if len(asked) == 2:  # those of a scheduler that is about to find that they are lost
            return {"leaders": {}}
        stop.set()
        return {"framework": {"id": "f"}}

    keep_copies(copies, read, stop)
    assert len(copies.times()) == 1
    assert copies.load(LATEST) == {"framework": {"id": "f"}}
