"""Runs Redis on a Ceph image with plain commands, as an operator without Holdfast would."""

import json
import subprocess
from collections.abc import Sequence
from pathlib import Path

from benchmarks.rig import Failed
from holdfast.agent.ceph import xfs
from holdfast_playground import leftovers, processes, storage
from holdfast_playground.ceph import NAME, Ceph
from holdfast_playground.mesos_command import basic_environment

IMAGE = "by-hand"
PORT = 6380
REDIS = (
    "redis-server --dir data --save '' --appendonly yes --appendfsync always --protected-mode no"
    " --set-proc-title no"  # a title would overwrite the variable by which it is found
)
"""The command of the server, by hand and in a task."""


class ByHand:
    """One image. All that is done for it is in `folder`, and ends with `lose_power`."""

    def __init__(self, ceph: Ceph, folder: Path) -> None:
        self._ceph, self._folder = ceph, folder
        self.mount_point = folder / "data"
        self._variables = basic_environment() | {leftovers.DRIVER_VARIABLE.decode(): f"{folder}/"}

    def create(self, size_mb: int, enter: Sequence[str]) -> None:
        """Create the image with its file system, and mount it. `enter` leads into a network."""
        features = "--image-feature=layering", "--image-feature=deep-flatten"
        self._ceph.run("rbd", "create", f"{NAME}/{IMAGE}", f"--size={size_mb}", *features)
        device = self._map(enter)
        xfs.create(device, "root", self._folder / "top")
        self._mount(device)

    def block(self) -> list[str]:
        """Put the former clients on the blocklist, and return their addresses."""
        status = json.loads(self._ceph.run("rbd", "status", f"{NAME}/{IMAGE}", "--format=json"))
        if not status["watchers"]:
            raise Failed("Ceph no longer lists the former client, so there is nobody to fence")
        addresses = [each["address"] for each in status["watchers"]]
        for address in addresses:
            self._ceph.run("ceph", "osd", "blocklist", "add", address, 10 * 365 * 86400)
        return addresses

    def confirm(self, addresses: Sequence[str]) -> None:
        listed = self._ceph.run("ceph", "osd", "blocklist", "ls").split()
        if missing := set(addresses).difference(listed):
            raise Failed(f"the blocklist lacks {missing}")

    def attach(self, enter: Sequence[str]) -> None:
        self._mount(self._map(enter))

    def start(self, enter: Sequence[str], ip: str) -> None:
        self._run(*enter, "sh", "-c", f"exec {REDIS} --bind {ip} --port {PORT} --daemonize yes")

    def lose_power(self) -> None:
        processes.kill(leftovers.marked(leftovers.DRIVER_VARIABLE, self._folder))
        storage.detach_loop_devices(self._folder)
        leftovers.remove_directory(self._folder)

    def _map(self, enter: Sequence[str]) -> str:
        self.mount_point.mkdir(parents=True)
        file = self._folder / "disk"
        file.touch()
        image = f"pool={NAME},image={IMAGE},conf={self._ceph.conf}"
        self._run(
            *(*enter, "qemu-storage-daemon", "--daemonize"),
            f"--blockdev=driver=rbd,node-name=d,{image},cache.direct=on,discard=unmap",
            f"--export=type=fuse,id=e,node-name=d,mountpoint={file},writable=on",
        )
        return self._run("losetup", "--find", "--show", "--direct-io=on", file)

    def _mount(self, device: str) -> None:
        self._run("mount", "-t", "xfs", "-o", "nouuid", device, self.mount_point)

    def _run(self, *command: str | Path) -> str:
        done = subprocess.run(
            command, cwd=self._folder, env=self._variables, capture_output=True, text=True
        )
        if done.returncode:
            raise Failed(f"{' '.join(map(str, command))}: {done.stderr.strip()}")
        return done.stdout.strip()
