"""Most of a large backup goes from the real restic to `restore` without being read."""

import filecmp
import os

import pytest

from holdfast.agent.backup.pipes import BlockInPipe
from holdfast.agent.backup.rules.caveats import Caveat
from holdfast.agent.backup.rules.failure_codes import FailureCode
from holdfast.agent.backup.rules.restoring import ALWAYS_READ
from tests.restics import restic  # noqa: F401
from tests.unit.backup.archive import Archive, corrupt, needs_restic

LENGTH = 3 * ALWAYS_READ + 123


@pytest.fixture
def archive(tmp_path, restic):  # noqa: F811
    (tmp_path / "rows").write_bytes(os.urandom(LENGTH))
    archive = Archive(tmp_path)
    assert archive.run("cat rows") == ""
    return archive


def test_a_block_is_moved_as_far_as_there_is_room_and_the_rest_can_be_read():
    source, into_source = os.pipe()
    target, into_target = os.pipe()
    os.set_blocking(into_target, False)
    filled = os.write(into_target, bytes(1 << 20))
    data = os.urandom(3 * 4096)
    os.write(into_source, data + b"next")
    block = BlockInPipe(source, len(data))

    assert block.move_to(into_target) == 0
    os.read(target, 4096)
    moved = block.move_to(into_target)

    assert 0 < moved < len(data)
    assert os.read(target, 1 << 20)[filled - 4096 :] == data[:moved]
    assert bytes(block) == data[moved:]
    assert os.read(source, 100) == b"next"
    for pipe in (source, into_source, target, into_target):
        os.close(pipe)


@needs_restic
@pytest.mark.slow
def test_all_of_it_arrives_and_what_is_not_taken_is_counted(archive):
    assert archive.restore() == ""
    assert filecmp.cmp(archive.folder / "rows", archive.folder / "back", shallow=False)
    assert archive.restore("head -c 7000000 >back") == ""
    told = f"[!{Caveat.INPUT_LEFT:d}] `restore` has read 7000000 bytes of {LENGTH}"
    assert told in archive.told


@needs_restic
@pytest.mark.slow
def test_a_damaged_block_ends_restore_before_the_end_of_its_input(archive):
    for pack in archive.packs(at_least=1 << 20):
        corrupt(pack)
    assert "lost or damaged" in archive.restore("cat >back; touch ended")
    assert archive.trouble is FailureCode.DAMAGED
    assert not (archive.folder / "ended").exists()


@needs_restic
@pytest.mark.slow
def test_the_files_of_a_volume_are_unpacked(tmp_path):
    archive, data = Archive(tmp_path), os.urandom(LENGTH)
    (tmp_path / "data/rows").write_bytes(data)
    assert archive.run(snapshot="stop") == ""
    (tmp_path / "data/rows").unlink()
    assert archive.restore("", command="", snapshot="stop") == ""
    assert (tmp_path / "data/rows").read_bytes() == data
    assert "[!" not in archive.told
