"""The file system of its own that an agent can have."""

import os
import signal
import subprocess
import time
from contextlib import ExitStack

import pytest

from holdfast_playground import disks
from tests.cluster.running_service import wait_until

pytestmark = [
    pytest.mark.slow,
    pytest.mark.skipif(
        os.geteuid() != 0 or not os.access("/dev/fuse", os.W_OK), reason="mounts a file system"
    ),
]


def run(*command):
    return subprocess.check_output(command, text=True).strip()


def freeze_a_loop_device(stack, file):
    """As the replicated volume of a frozen agent does, in any playground of the machine."""
    file.write_bytes(bytes(1 << 20))
    export = f"type=fuse,id=export,node-name=file,mountpoint={file}"
    source = f"driver=file,node-name=file,filename={file}"
    device_before = file.stat().st_dev
    daemon = subprocess.Popen(["qemu-storage-daemon", "--blockdev", source, "--export", export])
    stack.callback(daemon.wait)
    stack.callback(daemon.terminate)
    wait_until("the file is exported", lambda: file.stat().st_dev != device_before)
    stack.callback(run, "losetup", "--detach", run("losetup", "--find", "--show", "-r", str(file)))
    daemon.send_signal(signal.SIGSTOP)
    stack.callback(daemon.send_signal, signal.SIGCONT)
    time.sleep(1.5)  # the kernel keeps the file's attributes for a second


def test_a_disk_is_mounted_while_another_loop_device_hangs(tmp_path):
    image, folder = tmp_path / "disk.ext4", tmp_path / "agent"
    again = tmp_path / "again"
    folder.mkdir()
    again.mkdir()
    with ExitStack() as stack:
        freeze_a_loop_device(stack, tmp_path / "volume")
        disks.mount(image, 16, folder)
        disks.mount(image, 16, again)
    assert (folder.is_mount(), again.is_mount()) == (True, True)
    run("umount", str(folder), str(again))
    disks.release(image, folder)  # fails if the loop device stays


def test_a_disk_that_is_still_mounted_elsewhere_is_shared_and_not_mounted_twice(tmp_path):
    image, folders = tmp_path / "disk.ext4", [tmp_path / "container", tmp_path / "agent"]
    with ExitStack() as stack:
        for folder in folders:
            folder.mkdir()
            disks.mount(image, 16, folder)
            stack.callback(run, "umount", str(folder))
        assert folders[0].stat().st_dev == folders[1].stat().st_dev
