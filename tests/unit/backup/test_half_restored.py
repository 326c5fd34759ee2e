"""The program on agents names the backup in the mark, and does not repeat a complete restore."""

import json
import subprocess

import pytest

from holdfast_executor.contract.restore_mark import ENV_RESTORES, read_mark
from tests.restics import restic  # noqa: F401
from tests.unit.backup.archive import Archive, needs_restic, needs_root

pytestmark = pytest.mark.slow


def test_a_restore_is_repeated_only_until_it_is_complete(tmp_path, restic):  # noqa: F811
    archive, rows = Archive(tmp_path), tmp_path / "data/rows"
    assert archive.run("echo saved") == ""
    archive.variables[ENV_RESTORES] = '{"id": "1a2b3c4d"}'
    assert archive.restore("cat >>data/rows; exit 1") != ""
    assert json.loads(read_mark(str(rows.parent)))["id"] == "1a2b3c4d"
    assert archive.restore("cat >>data/rows") == ""
    assert rows.read_text() == "saved\n"
    rows.write_text("newer\n")
    assert archive.restore("cat >data/rows") == ""
    assert rows.read_text() == "newer\n"


@needs_root
@needs_restic
def test_what_a_failed_restore_has_mounted_is_not_emptied_with_the_volume(tmp_path):
    archive, place = Archive(tmp_path), tmp_path / "data/old logs"
    (tmp_path / "logs").mkdir()
    (tmp_path / "logs/1").touch()
    assert archive.run("echo saved") == ""
    try:
        mounts = "mkdir 'data/old logs'; mount --bind logs 'data/old logs'; exit 3"
        assert "exit code 3" in archive.restore(mounts)
        assert "data/old logs is still mounted" in archive.restore(mounts)
    finally:
        subprocess.run(["umount", place], check=True)
    assert (tmp_path / "logs/1").exists()
    assert archive.restore("cat >data/rows") == ""
    assert not place.exists()
