"""The proof that a process on this machine has ended."""

import os
import shutil
import tempfile
from dataclasses import asdict, replace
from pathlib import Path
from typing import Any

import pytest

from holdfast.state.process_lock import Found, LockFile, ProcessLock, has_ended, lock_folder

FILE = LockFile("boot", "holdfast-1.lock", device=1, inode=2, owner=3)


def crashed(folder: Path, group: str = "db") -> dict[str, Any]:
    """Return the claim of a lock that was freed as the kernel frees it: the file stays."""
    lock = ProcessLock(folder, group)
    os.close(lock._file)
    return lock.claim


def test_the_same_file_without_a_lock_is_the_only_proof() -> None:
    assert has_ended(asdict(FILE), Found(FILE, is_free=True))
    assert not has_ended(asdict(FILE), Found(FILE, is_free=False))
    assert not has_ended(asdict(FILE), None)


@pytest.mark.parametrize(
    "other",
    [{"boot": "of a clone"}, {"name": "another"}, {"device": 9}, {"inode": 9}, {"owner": 9}],
)
def test_a_copy_of_the_file_proves_nothing(other: dict[str, Any]) -> None:
    assert not has_ended(asdict(FILE), Found(replace(FILE, **other), is_free=True))


@pytest.mark.parametrize("claimed", [None, "", {}, [], {**asdict(FILE), "of_a_later_release": 1}])
def test_an_unknown_claim_proves_nothing(claimed: Any) -> None:
    assert not has_ended(claimed, Found(FILE, is_free=True))


def test_with_real_files(tmp_path: Path) -> None:
    here, copy = tmp_path / "here", tmp_path / "copy"
    here.mkdir()
    running, looking, ended = ProcessLock(here, "db"), ProcessLock(here, "db"), crashed(here)
    shutil.copytree(here, copy)
    container = ProcessLock(copy, "db")
    assert has_ended(ended, looking.look(ended))
    assert not has_ended(running.claim, looking.look(running.claim))
    assert not has_ended(running.claim, container.look(running.claim))
    (here / running.claim["name"]).unlink()  # as a cleaner of temporary files does
    assert looking.look(running.claim) is None
    for each in (running, looking, container):
        each.close()


def test_it_opens_nothing_but_lock_files_in_its_folder(tmp_path: Path) -> None:
    (tmp_path / "own").mkdir()
    outside, lock = crashed(tmp_path)["name"], ProcessLock(tmp_path / "own", "db")
    (tmp_path / "own" / outside).symlink_to(tmp_path / outside)
    for name in (outside, f"../{outside}", str(tmp_path / outside), 7, None):
        assert lock.look({"name": name}) is None
    lock.close()


def test_no_file_of_its_framework_is_left(tmp_path: Path) -> None:
    crashed(tmp_path)
    foreign = crashed(tmp_path, "another")
    standby, leader = ProcessLock(tmp_path, "db"), ProcessLock(tmp_path, "db")
    leader.sweep()
    leader.close()
    assert set(os.listdir(tmp_path)) == {foreign["name"], standby.claim["name"]}
    standby.close()


def test_the_folder_of_systemd_comes_first() -> None:
    assert lock_folder({"RUNTIME_DIRECTORY": "/run/a:/run/b"}) == Path("/run/a")
    assert lock_folder({}) == Path(tempfile.gettempdir())
