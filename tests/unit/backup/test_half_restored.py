"""The program on agents names the backup in the mark, and does not repeat a complete restore."""

import json

from holdfast_executor.contract.restore_mark import ENV_RESTORES, read_mark
from tests.restics import restic  # noqa: F401
from tests.unit.backup.archive import Archive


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
