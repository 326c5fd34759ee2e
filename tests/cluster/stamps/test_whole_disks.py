"""Stamps on MOUNT disks: one that is used again, a full one, and one without attributes."""

import json
import os
import subprocess
from contextlib import ExitStack
from itertools import count

import pytest

from holdfast_playground.cluster import ClusterSpec, running
from tests.cluster.stamps.rows import WATCH, Rows, definition, lines, stamp_on
from tests.cluster.test_disks import PORTS, disk, scalar
from tests.loop_disks import mounted, needs_loop_disks

pytestmark = [pytest.mark.slow, needs_loop_disks]


class OnDisk(Rows):
    """The scheduler of a service whose volume is the whole disk at `top`."""

    def __init__(self, cluster, folder, top):
        volume = {"path": "data", "type": "MOUNT", "size": 16, "profiles": [top.name]}
        super().__init__(cluster, folder, definition(volume=volume))
        self.top = top

    def data(self, name="app-0"):
        return self.top


@pytest.fixture(scope="module")
def disks(tmp_path_factory):
    folder = tmp_path_factory.mktemp("disks")
    with ExitStack() as stack:
        tops = {
            name: stack.enter_context(mounted(folder / f"{name}.image", folder / name)).top
            for name in ("reused", "full")
        }
        tops["ramfs"] = folder / "ramfs"
        tops["ramfs"].mkdir()
        subprocess.run(["mount", "-t", "ramfs", "holdfast-test", tops["ramfs"]], check=True)
        stack.callback(subprocess.run, ["umount", "--lazy", tops["ramfs"]], check=True)
        yield tops


@pytest.fixture(scope="module")
def cluster(disks, tmp_path_factory):
    has = [scalar("cpus", 4), scalar("mem", 2048), scalar("disk", 2048), PORTS]
    has += [disk("MOUNT", top, 20, profile=top.name) for top in disks.values()]
    spec = ClusterSpec(agents=1, resources=json.dumps(has))
    with running(tmp_path_factory.mktemp("stamps") / "cluster", spec, keep_logs=True) as shared:
        yield shared


def fill(file):
    """Allocate each block at once. A plain write only reserves blocks, and some come free later."""
    with file.open("wb") as ballast:
        subprocess.run(["sync", "-f", file], check=True)
        for offset in count(0, 4096):
            os.posix_fallocate(ballast.fileno(), offset, 4096)


def test_a_disk_is_used_again_after_its_volume_was_destroyed(cluster, disks, tmp_path):
    top = disks["reused"]
    with OnDisk(cluster, tmp_path, top).start() as first:
        first.wait_serving()
        first.restart()
        destroyed = first.volume()["id"]
        first.type("uninstall", "--yes-uninstall", first.name, *WATCH)
        first.kill()
    assert stamp_on(top)["volume"] == destroyed, "Mesos deletes only the files"

    with OnDisk(cluster, tmp_path, top).start() as second:
        second.wait_serving()
        second.restart()
        assert len(lines(top / "starts")) == 2
        second.assert_stamped()
        second.assert_no_alarm()


def test_a_server_starts_on_a_disk_that_has_no_space_for_a_stamp(cluster, disks, tmp_path):
    top = disks["full"]
    (top / "starts").write_text("this block has space for more lines\n")
    with pytest.raises(OSError, match="No space left"):
        fill(top / "ballast")

    with OnDisk(cluster, tmp_path, top).start() as rows:
        rows.wait_serving()
        assert stamp_on(top) is None
        said = "it has no stamp: No space left on device"
        rows.wait("it says so", lambda: rows.volume()["stamp"]["reason"] == said)
        (top / "ballast").unlink()
        rows.restart()
        rows.assert_stamped()
        rows.assert_no_alarm()


def test_a_server_starts_on_a_disk_without_extended_attributes(cluster, disks, tmp_path):
    with OnDisk(cluster, tmp_path, disks["ramfs"]).start() as rows:
        rows.wait_serving()
        rows.restart()
        rows.wait("it has a reason", lambda: rows.volume()["stamp"]["reason"])
        assert rows.volume()["stamp"]["state"] == "none"
        listed = " ".join(rows.type("volumes", "list").split())
        assert "it has no stamp: its file system has no extended attributes" in listed
        rows.assert_no_alarm()
