"""The mounts of a backup's commands follow no link of the server."""

import json
import os
import subprocess
import sys
from pathlib import Path

import pytest

from holdfast_executor.contract.encryption import SUBFOLDER, disk_path
from holdfast_executor.contract.mounts import ENV_MOUNTS

pytestmark = pytest.mark.skipif(os.geteuid() != 0, reason="only root mounts")

PROGRAM = """
import os, sys
from holdfast.agent.backup.mounts import mount_all
mount_all(os.environ)
os.execvp("sh", ["sh", "-c", sys.argv[1]])
"""
SERVER = 1234


@pytest.fixture
def top(tmp_path: Path) -> Path:
    for folder in ("sandbox/data", "image/db", "image/logs", "only-root"):
        (tmp_path / folder).mkdir(0o700, parents=True)
    os.chown(tmp_path / "image/logs", SERVER, SERVER)
    return tmp_path


def run(top: Path, script: str, *mounts: tuple[str, str, bool], **variables: str) -> str:
    listed = [(source, f"{top}/image/{target}", writable) for source, target, writable in mounts]
    done = subprocess.run(
        ["unshare", "--mount", sys.executable, "-c", PROGRAM, f"cd {top}/image; {script}"],
        cwd=top / "sandbox",
        env={**os.environ, ENV_MOUNTS: json.dumps(listed), **variables},
        capture_output=True,
        text=True,
    )
    return done.stdout + done.stderr


@pytest.mark.parametrize("owner", [0, SERVER])
@pytest.mark.parametrize("target", ["only-root", "sandbox"])
def test_a_source_that_is_a_link_gives_nothing_away(top: Path, target: str, owner: int) -> None:
    link = top / "sandbox/data/logs"
    link.symlink_to(top / target)
    os.lchown(link, owner, owner)
    assert "data/logs is a link" in run(top, "echo ran", ("data/logs", "logs", True))
    assert (top / target).stat().st_uid == 0


def test_a_link_of_the_server_does_not_choose_a_target(top: Path) -> None:
    (top / "sandbox/data/logs").symlink_to(top / "only-root")
    os.lchown(top / "sandbox/data/logs", SERVER, SERVER)
    said = run(top, "echo ran", ("data", "db", True), ("logs", "db/logs", True))
    assert "db/logs is a link" in said


def test_folders_and_files_are_mounted_also_from_an_encrypted_disk(top: Path) -> None:
    (top / "sandbox" / disk_path("secret") / SUBFOLDER).mkdir(parents=True)
    (top / "sandbox/secret").symlink_to(Path(disk_path("secret"), SUBFOLDER))
    (top / "sandbox/key").write_text("key\n")
    mounts = ("secret/logs", "logs", True), ("key", "etc/key", False)
    said = run(top, "echo row > logs/new; cat etc/key; echo > etc/key", *mounts)
    assert said.startswith("key\n")
    assert "Read-only file system" in said
    assert (top / "sandbox/secret/logs/new").read_text() == "row\n"
    assert (top / "sandbox/secret/logs").stat().st_uid == SERVER


def test_a_test_restore_sees_an_empty_folder_for_a_writable_host_volume(top: Path) -> None:
    (top / "only-root/live").touch()
    mount = (str(top / "only-root"), "db", True)
    assert run(top, "ls db", mount) == "live\n"
    assert run(top, "touch db/new; ls db", mount, RESTORE_TRIAL="true") == "new\n"
    assert os.listdir(top / "only-root") == ["live"]
