"""Backups, restores and test restores of an encrypted volume leave no plain text on the disk."""

import os
import subprocess
import tempfile
from contextlib import contextmanager
from pathlib import Path

import pytest

from holdfast.agent.backup.rules.failure_codes import FailureCode
from holdfast.agent.backup.rules.work import Mode
from holdfast_executor.contract.encryption import ENV_SCRATCH, SCRATCH, SUBFOLDER, disk_path
from holdfast_executor.volumes import fscrypt, subfolders
from tests.loop_disks import mounted, needs_loop_disks, opened
from tests.unit.backup.archive import Archive, needs_restic, wait_until

pytestmark = [needs_loop_disks, needs_restic, pytest.mark.slow]


def encrypt(path):
    path.mkdir(parents=True, mode=0o700)
    with opened(path) as folder:
        fscrypt.set_policy(folder, fscrypt.add_key(folder, os.urandom(64)))


def test_a_test_restore_is_encrypted_or_does_not_run(tmp_path):
    archive, marker = Archive(tmp_path), os.urandom(12).hex()
    with mounted(tmp_path / "image", tmp_path / "disk", 256) as disk:
        sandbox = archive.sandbox = disk.top
        encrypt(sandbox / disk_path("data") / SUBFOLDER)
        subfolders.link(str(sandbox), ["data"])
        (sandbox / "data/rows").write_text(marker)
        assert archive.run(snapshot="stop") == ""
        (sandbox / "data/live").touch()
        verify = "test -s data/rows; sync -f data; test -z $(find -L . -name live)"
        trial = {"mode": Mode.VERIFY, "snapshot": "stop", "verify": verify}

        archive.variables[ENV_SCRATCH] = SCRATCH
        assert "tune2fs -O encrypt" in archive.run(**trial)
        assert archive.trouble is FailureCode.UNDECIDED
        assert [each.verified for each in archive.backups()] == [None]

        encrypt(sandbox / SCRATCH)
        assert archive.run(**trial) == ""
        assert [each.verified for each in archive.backups()] == [True]
        assert not os.listdir(sandbox / SCRATCH)
        assert not disk.shows(marker.encode())

        # A disk that only its operator has encrypted is a plain one to Holdfast.
        del archive.variables[ENV_SCRATCH]
        assert archive.run(**trial) == ""
        assert disk.shows(marker.encode())


@contextmanager
def instance(tmp_path, can_encrypt=True):
    """Yield an archive whose sandbox gets each write at once, its disk, and what the volume has."""
    archive, marker = Archive(tmp_path), os.urandom(12).hex()
    with mounted(tmp_path / "image", tmp_path / "disk", 256) as disk:
        subprocess.run(["mount", "-o", "remount,sync,nobarrier", disk.top], check=True)
        archive.sandbox = disk.top / "sandbox"
        encrypt(archive.sandbox / "data")
        (archive.sandbox / "data/rows").write_text(marker)
        if can_encrypt:
            encrypt(archive.sandbox / SCRATCH)
        archive.variables |= {ENV_SCRATCH: SCRATCH, "TMPDIR": str(disk.top)}
        yield archive, disk, marker.encode()


SPILLING = {
    "before": "mkdir out; cp data/rows out; echo A=b >>$BACKUP_NOTES; echo begun >>journal",
    "command": 'cp out/rows copy; cp copy "$(mktemp)"; cat copy',
    "after": "cp copy $PWD/last; rm -r copy out",
}
RESTORE = 'cat >copy; cp copy "$(mktemp)"; mv copy data/back'


@pytest.mark.long
def test_the_files_of_commands_are_encrypted_and_removed(tmp_path):
    with instance(tmp_path) as (archive, disk, marker):
        sandbox = archive.sandbox
        (sandbox / "journal").touch()
        assert archive.run(**SPILLING, prune="cp data/rows copy; touch data/pruned") == ""
        assert (sandbox / "data/pruned").exists()
        assert archive.verify(RESTORE, verify='cp data/back copy; cp copy "$(mktemp)"') == ""
        assert archive.restore(mode=Mode.CHECK_RESTORE, restore_check="cp data/rows copy") == ""
        assert archive.restore(RESTORE, new_identity="cp data/back more") == ""
        assert (sandbox / "data/back").read_bytes() == marker
        assert archive.backups()[0].manifest.notes == {"A": "b"}
        assert (sandbox / "journal").read_text() == "begun\n"
        assert sorted(os.listdir(sandbox)) == [".holdfast-backup", "data", "journal"]
        assert not os.listdir(sandbox / SCRATCH)
        assert not disk.shows(marker)

        del archive.variables[ENV_SCRATCH]
        assert archive.run(**SPILLING) == ""
        assert disk.shows(marker)


@pytest.mark.long
def test_without_an_encrypted_folder_the_files_are_in_memory(tmp_path):
    with instance(tmp_path, can_encrypt=False) as (archive, disk, marker):
        assert archive.run('cp data/rows copy; cp copy "$(mktemp)"; cat copy') == ""
        assert archive.restore(RESTORE) == ""
        assert (archive.sandbox / "data/back").read_bytes() == marker
        assert archive.run("cat data/rows /dev/zero >copy; cat copy")
        assert "No space left on device. Each command has only 16 MB" in archive.log
        assert not disk.shows(marker)


@pytest.mark.long
@pytest.mark.parametrize("can_encrypt", [True, False])
def test_a_restore_cannot_replace_the_link_of_a_volume(tmp_path, can_encrypt):
    with instance(tmp_path, can_encrypt) as (archive, disk, marker):
        link = archive.sandbox / "data"
        link.symlink_to(volume := link.rename(disk.top / "volume"))
        assert archive.run("tar -c data") == ""
        (volume / "rows").unlink()
        assert archive.restore("tar -x") == ""
        assert (volume / "rows").read_bytes() == marker
        assert "busy" in archive.restore("rm -rf data; mkdir data; tar -x")
        assert link.is_symlink()


@pytest.mark.long
def test_root_that_may_not_mount_is_refused_before_a_server_stops(tmp_path):
    with instance(tmp_path) as (archive, _, _):
        assert archive.run("cat data/rows") == ""
        limited = ("setpriv", "--bounding-set=-sys_admin")
        assert "root lacks CAP_SYS_ADMIN" in archive.restore(
            mode=Mode.CHECK_RESTORE, wrapper=limited
        )


@pytest.mark.long
def test_member_can_leave_a_link_by_which_a_command_reaches_the_server(tmp_path):
    """So etcd tells its readiness check of a snapshot that it could not check."""
    with instance(tmp_path) as (archive, _, _):
        command = "echo why >unproven; cat data/rows"
        assert archive.run(command, member="ln -sf data/unproven .") == ""
        assert (archive.sandbox / "unproven").read_text() == "why\n"


@pytest.mark.long
def test_each_command_sees_the_sandbox_of_its_start(tmp_path):
    with instance(tmp_path) as (archive, _, _):
        sandbox = archive.sandbox
        (sandbox / "former").touch()
        before = "touch data/waits; until test -e data/go; do sleep 0.05; done"
        process = archive.start("test ! -e former; cat later", before=before)
        wait_until((sandbox / "data/waits").exists)
        (sandbox / "former").unlink()
        (sandbox / "later").write_text("rows")
        (sandbox / "data/go").touch()
        assert archive.end(process) == ""


@pytest.mark.long
def test_after_finds_the_files_of_a_killed_backup_and_the_next_one_removes_them(tmp_path):
    with instance(tmp_path) as (archive, disk, marker):
        data = archive.sandbox / "data"
        command = (
            "cp data/rows copy; touch data/waits; until test -e data/seen; do sleep 0.05; done"
        )
        process = archive.start(command, after="cp copy data/seen")
        wait_until((data / "waits").exists)
        process.kill()
        process.communicate()
        assert archive.run("test ! -e copy; cat data/rows") == ""
        assert (data / "seen").read_bytes() == (data / "rows").read_bytes() == marker
        assert not os.listdir(archive.sandbox / SCRATCH)
        assert not disk.shows(marker)


@pytest.mark.long
def test_another_user_than_root_needs_user_namespaces(monkeypatch):
    monkeypatch.setattr("sys.executable", "/usr/bin/python3")
    nobody = ("setpriv", "--reuid=65534", "--regid=65534", "--clear-groups")
    forbid = 'echo 0 >/proc/sys/user/max_user_namespaces; exec setpriv --bounding-set=-all "$@"'
    confined = (*nobody, "unshare", "--map-root-user", "sh", "-ec", forbid, "sh")
    with tempfile.TemporaryDirectory() as name, instance(Path(name)) as (archive, disk, marker):
        subprocess.run(["chown", "-R", "65534:65534", name], check=True)
        assert archive.run(**SPILLING, wrapper=nobody) == ""
        assert "allows user namespaces" in archive.run(**SPILLING, wrapper=confined)
        assert not disk.shows(marker)
