"""Lets XFS finish the replay of its log after Mesos' time for a mount is over.

A replay that is cut off begins anew, so it might never end. So a process keeps the client. It
waits for the `mount` that was killed, because Linux completes a replay that has begun. If that has
mounted nothing, it mounts once more. Then it unmounts, and the next launch finds a clean log.

The client stays in the claim meanwhile, and a launch on another agent fences it like any other.
"""

from __future__ import annotations

import tempfile
from typing import Callable

from holdfast.core.storage.faults import Fault, StorageError
from holdfast.storage.ceph import mounts
from holdfast.storage.ceph.host import MOUNT_OPTIONS, Folder
from holdfast.storage.ceph.places import run_folder
from holdfast.storage.ceph.processes import start, wait

WAIT_SECONDS = 20.0
"""So long a launch waits for a replay. The rest of its time is for its own mount."""
STALLED_SECONDS = 90.0
"""A replay is given up when its device has completed no request for so long."""
POLL_SECONDS = 0.1


def unfinished() -> StorageError:
    return StorageError(
        Fault.REPLAYING,
        "XFS still replays its log, or Ceph is slow. That continues on this agent, and the instance"
        " starts there afterwards. A failover would begin it anew",
    )


def await_earlier(volume_id: str) -> None:
    """Return when no replay of that volume runs on this agent. A new mount would fence it."""
    folders = [Folder(each.parent.name) for each in run_folder().glob(f"{volume_id}.*/replay.pid")]
    if not wait(lambda: all(each.replay.pid() is None for each in folders), WAIT_SECONDS):
        raise unfinished()


def finish(folder: Folder) -> bool:
    """Return whether a `mount` has come to its end, with or without success."""
    device, point = folder.client().device(), folder.mount_point
    if device is None:
        return False

    def await_(has_ended: Callable[[], bool]) -> bool:
        return mounts.while_busy(device, has_ended, STALLED_SECONDS, every=POLL_SECONDS)

    if not await_(lambda: mounts.is_mounted(point) or mounts.is_free(device)):
        return False
    if mounts.is_mounted(point):
        return True
    with tempfile.TemporaryFile() as output:
        process = start(["mount", "-t", "xfs", "-o", MOUNT_OPTIONS, device, point], output)
    has_ended = await_(lambda: process.poll() is not None)
    process.kill()
    return has_ended
