"""Looks at mounts and block devices without touching them, and ends a mount."""

from __future__ import annotations

import errno
import math
import os
import time
from pathlib import Path
from typing import Callable

from holdfast.agent.ceph.processes import POLL_SECONDS, output_file, start, wait
from holdfast.agent.ceph.rules.faults import Fault, StorageError
from holdfast_executor.linux.mounts import read_mounts

STALLED_SECONDS = 30.0
"""An unmount is given up when its device has completed no request for so long."""
MOST_SECONDS = 480.0
"""Mesos gives an unmount 10 minutes."""
FREE_SECONDS = 2.0
DETACH_SECONDS = 10.0

# Each container that began meanwhile has a copy of the mount. Removing the folder ends the copies.
_UNMOUNT = 'sync -f "$1"; umount --lazy --no-canonicalize "$1"; rmdir "$1"'


def is_mounted(path: Path) -> bool:
    return any(each.point == str(path) for each in read_mounts())


def detach(path: Path) -> None:
    """Take a mount out of this namespace. Its file system may need much longer to end."""
    if not is_mounted(path):
        return
    with output_file() as output:
        start(["umount", "--lazy", "--no-canonicalize", path], output)
    if not wait(lambda: not is_mounted(path), DETACH_SECONDS):
        raise StorageError(Fault.AGENT, f"cannot unmount {path}")


def device_size(device: str) -> int:
    return int(_facts(device, "size") or 0) * 512


def unmount(path: Path, device: str | None) -> bool:
    """Write what the file system has cached, and end it. Return whether that was done in time."""
    with output_file() as output:
        process = start(["sh", "-c", _UNMOUNT, "sh", path], output)
    if while_busy(device, lambda: process.poll() is not None, STALLED_SECONDS, MOST_SECONDS):
        return True
    process.kill()
    return False


def while_busy(
    device: str | None,
    has_ended: Callable[[], bool],
    stalled: float,
    most: float = math.inf,
    every: float = POLL_SECONDS,
) -> bool:
    """Wait for the end. Return False when the device completes no request for `stalled` seconds."""
    began = progress_at = time.monotonic()
    done = _completed(device)
    while not has_ended():
        now = time.monotonic()
        if (latest := _completed(device)) != done:
            done, progress_at = latest, now
        if now - progress_at > stalled or now - began > most:
            return False
        time.sleep(every)
    return True


def becomes_free(device: str) -> bool:
    """Return whether no file system is left on the device, in any mount namespace."""
    return wait(lambda: is_free(device), FREE_SECONDS)


def is_free(device: str) -> bool:
    try:
        os.close(os.open(device, os.O_RDONLY | os.O_EXCL))
    except OSError as error:
        return error.errno in (errno.ENXIO, errno.ENOENT)
    return True


def _completed(device: str | None) -> list[str]:
    """Return the numbers of reads, writes and discards (Linux: Documentation/block/stat.rst)."""
    numbers = _facts(device, "stat").split() if device else []
    return numbers[0:5:4] + numbers[11:12]


def _facts(device: str, name: str) -> str:
    try:
        return Path("/sys/block", Path(device).name, name).read_text()
    except OSError:  # the device has ended
        return ""
