"""Makes an image a block device without the kernel's driver.

librbd runs in qemu-storage-daemon, which shows the image as a FUSE file below a loop device.
"""

from __future__ import annotations

import os
import re
import signal
from contextlib import suppress
from pathlib import Path
from typing import Callable, Mapping

from holdfast.agent.ceph import mounts
from holdfast.agent.ceph.places import log
from holdfast.agent.ceph.processes import Daemon, as_daemon, run, wait
from holdfast.agent.ceph.rules.attachment import Attachment
from holdfast.agent.ceph.rules.faults import Fault, StorageError

TOOLS = {"qemu-storage-daemon": "qemu-system-common", "losetup": "mount"}
"""With their Debian packages."""
END_SECONDS = 5.0

_ID = re.compile(r"authenticate success, global_id (\d+)")


class UserClient:
    KIND = "user-space"

    def __init__(self, folder: Path) -> None:
        self._folder, self._file = folder, folder / "disk"
        self._daemon, self._log = Daemon(folder / "client.pid"), folder / "client.log"

    def open(self, wanted: Attachment, watchers: Callable[[], Mapping[int, str]]) -> str:
        """Start the daemon. Return its address: its log tells which of the `watchers` it is.

        It has no cache, and reads no data before it has a device.
        """
        conf = self._folder / "client.conf"
        settings = f"log_file = {self._log}\nlog_to_file = true\ndebug_monc = 5/5\n"
        conf.write_text((self._folder / "ceph.conf").read_text() + settings)
        self._file.touch()
        image = f"pool={wanted.pool},image={wanted.image},user={wanted.user},conf={conf}"
        command = as_daemon(
            "qemu-storage-daemon",
            "--daemonize",
            "--pidfile",
            self._daemon.pid_file,
            "--blockdev",
            f"driver=rbd,node-name=d,{image},cache.direct=on,discard=unmap",
            "--export",
            f"type=fuse,id=e,node-name=d,mountpoint={self._file},writable=on",
        )
        run(*command)

        def addresses() -> list[str]:
            ids = _ID.findall(self._log.read_text(errors="replace") if self._log.exists() else "")
            return [address for id_, address in watchers().items() if str(id_) in ids]

        if not (found := addresses()) and wait(addresses, END_SECONDS):
            found = addresses()
        if len(found) != 1:
            raise StorageError(Fault.AGENT, f"Ceph does not list the new client of {wanted.image}")
        return found[0]

    def add_device(self) -> None:
        run("losetup", "--find", "--direct-io=on", self._file)

    def device(self) -> str | None:
        for name in (each for each in os.listdir("/sys/block") if each.startswith("loop")):
            # Only a device that is attached has the file.
            with suppress(OSError), open(f"/sys/block/{name}/loop/backing_file") as file:
                if file.read().rstrip("\n") == str(self._file):
                    return f"/dev/{name}"
        return None

    def mounted(self) -> None:
        """Have the loop device end with its file system, however that ends."""
        run("losetup", "--detach", self.device())

    def follow(self, image_size: Callable[[], int | None]) -> None:
        """Make the device as large as the image. The daemon knows only sizes that it has set."""
        size, device = image_size(), self.device()
        if size is not None and device is not None and size > mounts.device_size(device):
            os.truncate(self._file, size)
            run("losetup", "--set-capacity", device)

    def stop(self, is_idle: bool) -> bool:
        """End the client. Return whether it has completed all its writes, and said so."""
        if device := self.device():
            try:
                run("losetup", "--detach", device, seconds=END_SECONDS)
            except StorageError as error:
                log(f"{self._folder.name}: {error.text}")
        is_idle = is_idle and wait(lambda: self.device() is None, END_SECONDS)
        has_ended = is_idle and self._daemon.end(signal.SIGTERM, END_SECONDS)
        self._daemon.end(signal.SIGKILL, END_SECONDS)
        mounts.detach(self._file)
        return has_ended
