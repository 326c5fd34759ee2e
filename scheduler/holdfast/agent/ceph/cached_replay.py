"""Has XFS replay its log on the page cache, before the mount that tasks get.

XFS replays record by record, and waits for the storage a few times in each. A busy server leaves
thousands of records. A loop device on top of the volume's device reads ahead, and holds writes back
until XFS flushes them, like a disk with a cache. XFS keeps its log until it has done that.
"""

from __future__ import annotations

import errno
import fcntl
import math
import os
import struct
from contextlib import contextmanager
from pathlib import Path
from typing import Iterator

from holdfast.agent.ceph import mounts
from holdfast.agent.ceph.places import log
from holdfast.agent.ceph.processes import run, wait
from holdfast_executor.linux.descriptors import closing_fd

MOST_TRIES = 20

# Linux: include/uapi/linux/loop.h. LOOP_CONFIGURE is from 5.8.
_GET_FREE, _CONFIGURE, _AUTOCLEAR = 0x4C82, 0x4C0A, 4
_CONFIG = struct.Struct("=I56xI240x")
"""fd and info.lo_flags of struct loop_config."""


def replay(device: str, point: Path, options: str) -> None:
    """Mount and unmount. Raises OSError or StorageError. The caller must limit the time.

    The mount ends with its namespace, and the loop device with the mount, also if this process is
    killed. Until then the loop device has `device` exclusively, so nothing else can mount that.
    """
    with _loop_on(device) as loop:
        run(
            "unshare",
            "--mount",
            "--propagation",
            "private",
            "mount",
            "-t",
            "xfs",
            "-o",
            options,
            loop,
            point,
            seconds=math.inf,
        )


@contextmanager
def _loop_on(device: str) -> Iterator[str]:
    with closing_fd(os.open(device, os.O_RDWR | os.O_EXCL)) as below:
        loop, handle = _new_loop(below)
    try:
        yield loop
    finally:
        os.close(handle)
        if not mounts.becomes_free(device):
            log(f"{device} waits for {loop}: that still writes, or another process has it open")
            wait(lambda: mounts.is_free(device), math.inf)


def _new_loop(below: int) -> tuple[str, int]:
    """Return its path, and the handle without which it would end."""
    for _ in range(MOST_TRIES):
        with closing_fd(os.open("/dev/loop-control", os.O_RDWR)) as control:
            loop = f"/dev/loop{fcntl.ioctl(control, _GET_FREE)}"
        with closing_fd(os.open(loop, os.O_RDWR)) as handle:
            try:
                fcntl.ioctl(handle, _CONFIGURE, _CONFIG.pack(below, _AUTOCLEAR))
                return loop, os.dup(handle)
            except OSError as error:
                if error.errno != errno.EBUSY:
                    raise
    raise OSError(errno.EBUSY, "others take each free loop device")
