"""Volumes are closed to other users, and stay open to those whose data is in them."""

import os
import stat
from pathlib import Path

import pytest

from holdfast_executor.volumes.access import close_to_others

needs_root = pytest.mark.skipif(os.geteuid() != 0, reason="only root gives files away")


@pytest.fixture
def volume(tmp_path: Path) -> Path:
    folder = tmp_path / "volume"
    folder.mkdir()
    folder.chmod(0o2755)
    return folder


def access(folder: Path) -> tuple[int, str]:
    found = folder.stat()
    return found.st_uid, f"{stat.S_IMODE(found.st_mode):o}"


def test_a_volume_is_its_owners_alone(volume: Path) -> None:
    (volume / "data").touch()
    close_to_others(str(volume))
    assert access(volume) == (os.geteuid(), "2700")


@needs_root
def test_it_is_given_to_the_user_that_a_command_of_root_switches_to(volume: Path) -> None:
    """Mesos gives the folder to root at each start."""
    for name, owner in (("lost+found", 0), ("db", 999), ("wal", 999)):
        (volume / name).mkdir()
        os.chown(volume / name, owner, owner)
    (volume / "link").symlink_to("/nowhere")
    close_to_others(str(volume))
    assert access(volume) == (999, "2700")


@needs_root
def test_several_users_pass_through_it(volume: Path) -> None:
    for owner in (998, 999):
        (volume / str(owner)).mkdir()
        os.chown(volume / str(owner), owner, owner)
    close_to_others(str(volume))
    assert access(volume) == (0, "2711")


@needs_root
def test_what_another_left_in_the_folder_of_a_user_changes_nothing(volume: Path) -> None:
    os.chown(volume, 999, 999)
    (volume / "of-root").touch()
    os.chown(volume / "of-root", 998, 998)
    close_to_others(str(volume))
    assert access(volume) == (999, "2700")
