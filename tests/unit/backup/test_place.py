"""A repository that would be lost together with the data is noticed."""

import pytest

from holdfast.agent.backup.rules import caveats
from holdfast.agent.backup.rules.caveats import Caveat
from holdfast.agent.backup.rules.failure_codes import FailureCode
from holdfast.agent.backup.rules.work import Mode
from tests.unit.backup.archive import Archive, needs_restic

pytestmark = [needs_restic, pytest.mark.slow]

SANDBOX = "agent/slaves/s1/frameworks/f1/executors/e1/runs/r1"


def moved(folder, place):
    """Return a repository at that place, which its `url` reaches by a link."""
    archive = Archive(folder)
    archive.sandbox = folder / SANDBOX
    archive.sandbox.mkdir(parents=True)
    (folder / "disk").mkdir()
    (folder / "disk/rows").write_text("rows")
    (archive.sandbox / "data").symlink_to(folder / "disk")
    (folder / place).parent.mkdir(parents=True, exist_ok=True)
    (folder / "archive").rename(folder / place)
    (folder / "archive").symlink_to(folder / place)
    return archive


@pytest.mark.parametrize(
    ("place", "is_at_risk"),
    [
        ("disk/backups", True),
        ("agent/backups", True),
        ("other/volumes/roles/db/v2/backups", True),
        ("agent-backups", False),
        ("disk-2", False),
    ],
)
def test_a_backup_into_a_folder_of_the_agent_has_a_warning(tmp_path, place, is_at_risk):
    archive = moved(tmp_path, place)
    assert archive.run("cat data/rows") == ""
    assert caveats.read(archive.told)[0] == (Caveat.REPOSITORY_ON_AGENT if is_at_risk else 0)


def test_a_volume_is_not_saved_into_itself_but_can_be_restored_from_there(tmp_path):
    archive = moved(tmp_path, "disk/backups")
    for mode in (Mode.CHECK_BACKUP, Mode.BACK_UP):
        assert "inside the volume data" in archive.run(snapshot="stop", mode=mode)
        assert archive.trouble is FailureCode.NOT_SHARED
    assert archive.backups() == []
    assert archive.run("cat data/rows") == archive.restore(mode=Mode.CHECK_RESTORE) == ""
