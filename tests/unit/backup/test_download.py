"""The command of a backup runs only the program that it names, and fetches that once."""

import os

import pytest

from holdfast import programs
from holdfast.agent.backup import download
from holdfast.agent.backup.rules.trouble import Trouble
from tests.unit.backup.archive import Archive, needs_restic

pytestmark = needs_restic

NAME = download.artifact(download.PROGRAM, programs.backup().sha256)
OTHER = programs.pack({"holdfast/__init__.py": b"open('ran', 'w')"})


@pytest.fixture
def archive(tmp_path):
    return Archive(tmp_path)


@pytest.mark.parametrize(("served", "why"), [(None, "No such file"), (OTHER, "it was changed")])
def test_nothing_runs_if_the_scheduler_lacks_the_program(archive, tmp_path, served, why):
    archive.artifacts = tmp_path
    if served:
        served.write(tmp_path / NAME)
    line = archive.run("touch ran")
    assert line.startswith(f"holdfast-backup could not be fetched from the scheduler: {why}")
    assert archive.trouble is Trouble.OTHER
    assert not (tmp_path / "ran").exists()
    assert not os.listdir(tmp_path / download.FOLDER)


@pytest.mark.slow
def test_a_later_backup_needs_no_scheduler(archive, tmp_path):
    assert archive.run("echo one") == ""
    archive.artifacts = tmp_path / "gone"
    assert archive.run("echo two") == ""


@pytest.mark.slow
def test_a_folder_that_others_could_write_to_is_replaced(archive, tmp_path):
    folder = tmp_path / download.FOLDER
    folder.mkdir()
    folder.chmod(0o777)
    OTHER.write(folder / NAME)
    assert archive.run("echo one") == ""
    assert not (tmp_path / "ran").exists()
    assert list(tmp_path.glob(f"{download.FOLDER}*")) == [folder]
