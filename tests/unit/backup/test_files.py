"""What the program on agents sees in volumes, and in the output of commands."""

import os
import subprocess
import tempfile
from pathlib import Path

import pytest

from holdfast.agent.backup import files
from holdfast.agent.backup.container import SANDBOX
from holdfast.agent.backup.failed_lines import FailedLines
from holdfast.agent.backup.output import Output
from holdfast.agent.backup.rules.failure_codes import FailureCode
from holdfast.agent.backup.rules.work import Commands, Mode, Work
from holdfast.agent.backup.target import Volumes
from tests.unit.backup.archive import Archive, attributes_in, give_attributes, needs_restic


def test_only_links_whose_data_is_not_saved_lead_out(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    for folder in ("disk/sub", "logs", "logs2"):
        (tmp_path / folder).mkdir(parents=True)
    (tmp_path / "data").symlink_to("disk")
    inside = ["..", "../../logs/a", f"{tmp_path}/logs", f"{SANDBOX}/logs", "/dev/null", "0"]
    for number, target in enumerate([*inside, "/var/run/mysqld/mysqld.sock"]):
        (tmp_path / f"data/sub/{number}").symlink_to(target)
    (tmp_path / "data/sub/pg").symlink_to("../../logs2")
    (tmp_path / "logs/new\nline").symlink_to("/gone")
    assert list(files.links_out(["data", "logs"])) == [
        "data/sub/pg -> ../../logs2",
        "logs/new?line -> /gone",
    ]


def test_folders_and_marks_are_no_files(tmp_path):
    for folder in ("pg/base", "lost+found"):
        (tmp_path / folder).mkdir(parents=True)
    for file in ("lost+found/1", ".holdfast-restoring"):
        (tmp_path / file).touch()
    assert not files.has_files([str(tmp_path)])
    (tmp_path / "pg/base/1").touch()
    assert files.has_files([str(tmp_path)])


def test_output_is_passed_on_and_a_lost_attribute_is_not_forgotten(capfd):
    warning = "tar: setxattrat: Cannot set 'user.a' extended attribute for file 'a': Not supported"
    output = Output()
    subprocess.run(["sh", "-c", 'echo "$0"; seq 50000', warning], stdout=output.pipe, check=True)
    assert (output.last_line(), output.last_line()) == ("50000", "")
    assert output.lost_attribute() == warning
    assert len(capfd.readouterr().err.splitlines()) == 50001


def test_a_tar_without_attributes_is_noticed():
    output = Output()
    os.write(output.pipe, b"tar: XATTR support is not available\n")
    assert "XATTR" in output.lost_attribute()


def test_tar_need_not_follow_the_link_to_a_volume(tmp_path, monkeypatch):
    old, new, disk = tmp_path / "old", tmp_path / "runs/[a].*", tmp_path / "roles/a b,&\\1"
    for folder in (old / "data", old / "data2", new / "data2", disk):
        folder.mkdir(parents=True)
    (old / "data/rows").write_text("rows")
    os.truncate(old / "data/rows", 1 << 20)
    os.link(old / "data/rows", old / "data/same")
    (old / "data2/link").symlink_to("data/rows")
    packed = subprocess.check_output(files.pack(["data", "data2"]), shell=True, cwd=old)
    monkeypatch.chdir(new)
    Path("data").symlink_to(disk)
    command = files.unpack(["data", "data2"])
    Path("data").unlink()

    subprocess.run(command, shell=True, input=packed, check=True)

    assert (disk / "rows").read_bytes() == (old / "data/rows").read_bytes()
    assert (disk / "same").samefile(disk / "rows")
    assert (os.listdir(), os.readlink("data2/link")) == (["data2"], "data/rows")


@pytest.fixture
def not_root(monkeypatch):
    """Work as an ordinary user, in a folder of its own."""
    user = os.geteuid()
    with tempfile.TemporaryDirectory() as folder:
        monkeypatch.chdir(folder)
        os.chown(folder, user or 65534, -1)
        os.setresuid(user or 65534, user or 65534, user)
        try:
            yield
        finally:
            os.setresuid(user, user, user)


@pytest.mark.parametrize("block", [100, 1 << 20])
def test_an_ordinary_user_restores_read_only_files_with_attributes(not_root, block):
    old, new, long = Path("old"), Path("data"), "long" * 40
    new.mkdir()
    give_attributes(new)
    (new / "folder").mkdir()
    (new / long).write_text("sparse")
    os.truncate(new / long, 1 << 20)
    (new / "written").write_text("content")
    for each in new.iterdir():
        os.setxattr(each, "user.a=%41", b"\n1 =")
        each.chmod(0o700 if each.name == "written" else 0o550)
    packed = subprocess.check_output(files.pack(["data"]), shell=True)
    new.rename(old)
    new.mkdir()
    output, work = Output(), Work(Mode.RESTORE, "demo", "nightly", "db", 0, 1, "", Commands())

    blocks = (packed[at : at + block] for at in range(0, len(packed), block))
    Volumes(["data"], {}, output, FailedLines(work, ".")).fill("", blocks, {})

    assert (attributes_in(new), output.lost_attribute()) == (attributes_in(old), "")
    for each in old.iterdir():
        assert (new / each.name).stat().st_mode == each.stat().st_mode
        assert each.is_dir() or (new / each.name).read_bytes() == each.read_bytes()


@pytest.mark.slow
@needs_restic
def test_a_restore_beside_the_volume_fails_and_a_failed_one_has_its_last_words(tmp_path):
    archive = Archive(tmp_path)
    (tmp_path / "data/rows").touch()
    assert archive.run("echo rows") == ""
    (tmp_path / "data/rows").unlink()
    assert "left all volumes empty" in archive.restore("mkdir data/pg; cat >rows")
    assert archive.trouble is FailureCode.COMMAND_FAILED
    assert archive.restore("echo no room >&2; exit 3").endswith("exit code 3: no room")
    assert archive.restore("cat >rows; touch data/.restored") == ""
