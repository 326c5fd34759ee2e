"""What the program on agents sees in volumes, and in the output of commands."""

import subprocess

from holdfast.backup.agent import files
from holdfast.backup.agent.container import SANDBOX
from holdfast.backup.agent.output import Output
from holdfast.core.repository.trouble import Trouble
from tests.unit.backup.archive import Archive, needs_restic


def test_only_links_whose_data_is_not_saved_lead_out(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    for folder in ("disk/sub", "logs", "logs2"):
        (tmp_path / folder).mkdir(parents=True)
    (tmp_path / "data").symlink_to("disk")
    inside = ["..", "../../logs/a", f"{tmp_path}/logs", f"{SANDBOX}/logs", "/dev/null", "0"]
    for number, target in enumerate(inside):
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


@needs_restic
def test_a_restore_beside_the_volume_fails_and_a_failed_one_has_its_last_words(tmp_path):
    archive = Archive(tmp_path)
    (tmp_path / "data/rows").touch()
    assert archive.run("echo rows") == ""
    (tmp_path / "data/rows").unlink()
    assert "left all volumes empty" in archive.restore("mkdir data/pg; cat >rows")
    assert archive.trouble is Trouble.COMMAND_FAILED
    assert archive.restore("echo no room >&2; exit 3").endswith("exit code 3: no room")
    assert archive.restore("cat >rows; touch data/.restored") == ""
