"""No lock of a backup that has failed outlasts it, or the next one."""

import os
import subprocess

import pytest

from holdfast.agent.backup.restic_urls import URL
from holdfast.agent.backup.rules import upkeep
from tests.restics import restic  # noqa: F401
from tests.unit.backup.archive import Archive, needs_restic, wait_until
from tests.unit.backup.test_restic import rclone, rclone_serving  # noqa: F401

pytestmark = [needs_restic, pytest.mark.slow, pytest.mark.usefixtures("restic")]


def locks(archive):
    return {name for name in os.listdir(archive.place / "locks") if len(name) == 64}


def once_locked(archive, then):
    """Return a command that waits for the lock. restic removes none in its first 0.2 s."""
    return f"until ls {archive.place}/locks | grep -qx '[0-9a-f]*'; do sleep 0.01; done; {then}"


@pytest.mark.parametrize("is_remote", [False, True])
def test_a_failed_command_leaves_no_lock(tmp_path, rclone, is_remote):  # noqa: F811
    archive = Archive(tmp_path)
    assert archive.run("echo one") == ""
    with rclone_serving("restic", tmp_path / "archive") as (number, _):
        if is_remote:
            archive.use(f"rest:http://127.0.0.1:{number}")
        assert "exit code 3" in archive.run(once_locked(archive, "exit 3"))
    assert locks(archive) == set()


def test_a_stopped_backup_leaves_no_lock(tmp_path):
    archive = Archive(tmp_path)
    process = archive.start("sleep 100")
    wait_until(lambda: locks(archive))
    process.terminate()
    assert "it was stopped" in archive.end(process)
    assert locks(archive) == set()


def test_the_next_backup_removes_the_lock_of_a_killed_one_and_no_other(tmp_path):
    archive = Archive(tmp_path)
    assert archive.run("echo one") == ""
    with archive.start("until test -e end; do sleep 0.1; done") as process:
        wait_until(lambda: locks(archive))
        process.kill()
        (tmp_path / "end").touch()
    killed = locks(archive)
    environment = {**os.environ, **archive.settings, URL: str(archive.place)}
    words = ["restic", "backup", "-q", "--stdin", "--no-cache"]
    with subprocess.Popen(words, env=environment, stdin=subprocess.PIPE) as other:
        wait_until(lambda: locks(archive) - killed)
        in_use = locks(archive) - killed
        assert archive.run("echo two") == ""
        assert locks(archive) == in_use
        other.stdin.write(b"rows")
    upkeep.remove(archive.restic(stall=5), archive.backups()[:1])
