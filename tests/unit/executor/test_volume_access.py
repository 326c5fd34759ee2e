"""Volumes are closed to other users, and stay open to those whose data is in them."""

import os
import stat
import subprocess
import sys
import tempfile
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


@needs_root
@pytest.mark.parametrize(
    ("place", "is_mounted", "closed", "mode"),
    [
        ("volumes/roles/db/id", True, "True", "700"),
        ("volumes/roles/db/id", False, "False", "755"),
        ("disks/disk0", True, "False", "755"),
    ],
)
def test_the_folder_of_the_role_closes_a_mounted_volume(
    place: str, is_mounted: bool, closed: str, mode: str
) -> None:
    show = "import sys, holdfast_executor.volumes.access as a; print(a.close_way_to(sys.argv[1]))"
    provide = 'mkdir "$2"; mount --bind "$1" "$2"' if is_mounted else 'ln -s "$1" "$2"'
    with tempfile.TemporaryDirectory(dir="/tmp") as top:  # pytest's folders are closed
        os.chmod(top, 0o755)
        on_agent = Path(top, place)
        on_agent.mkdir(parents=True)
        words = ["unshare", "--mount", "sh", "-ec", f'{provide}; "$0" -c "$3" "$2"', sys.executable]
        said = subprocess.check_output([*words, on_agent, f"{top}/data", show], text=True)
        assert (said.strip(), access(on_agent.parent)) == (closed, (0, mode))
