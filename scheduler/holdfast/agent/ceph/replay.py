"""Lets XFS finish the replay of its log after Mesos' time for a mount is over.

A replay that is cut off begins anew, so it might never end. So a process keeps the client. It
waits for the `mount` that was killed, because Linux completes a replay that has begun. If that has
mounted nothing, it mounts once more. Then it unmounts, and the next launch finds a clean log.
If the replay fails or stalls, the next launch fails with that cause.

The same process finishes giving the files to a new user, if that is what has taken so long.

The client stays in the claim meanwhile, and a launch on another agent fences it like any other.
"""

from __future__ import annotations

import threading
import time
from pathlib import Path
from typing import Callable

from holdfast.agent.ceph import mounts, ownership
from holdfast.agent.ceph.host import HANDS_OVER, Folder, mount_command
from holdfast.agent.ceph.places import run_folder
from holdfast.agent.ceph.processes import last_words, output_file, start, wait
from holdfast.agent.ceph.rules.faults import Fault, StorageError, error_in

WAIT_SECONDS = 20.0
"""So long a launch waits for a replay. The rest of its time is for its own mount."""
STALLED_SECONDS = 90.0
"""A replay is given up when its device has completed no request for so long."""
POLL_SECONDS = 0.1
TOLD_SECONDS = 3600.0
"""An older failure is told to no launch: the volume may have been repaired, or used elsewhere."""


def unfinished(folder: Folder) -> StorageError:
    what = "the file system still replays its log"
    if folder.read("busy") == HANDS_OVER:
        what = "the files are still being given to their new user"
    return StorageError(
        Fault.REPLAYING,
        f"{what}, or Ceph is slow. That continues on this agent, and the instance"
        " starts there afterwards. A failover would begin it anew",
    )


def await_earlier(volume_id: str, unmount: Callable[[str], None]) -> None:
    """Return when no replay of that volume runs on this agent. A new mount would fence it.

    Raises the failure of the last one, once.
    """
    folders = [Folder(each.parent.name) for each in run_folder().glob(f"{volume_id}.*/replay.pid")]
    if not wait(lambda: all(each.replay.pid() is None for each in folders), WAIT_SECONDS):
        raise unfinished(folders[-1])
    for folder in folders:
        if folder.replay.pid_file.exists():  # its process has died before it could unmount
            unmount(folder.name)
    file = _failure_file(volume_id)
    try:
        error, age = error_in(file.read_text()), time.time() - file.stat().st_mtime
        file.unlink()
    except FileNotFoundError:
        return
    if error is not None and age < TOLD_SECONDS:
        raise error


def leave_failure(volume_id: str, error: StorageError) -> None:
    """Keep it for the next launch, which has a folder of its own."""
    _failure_file(volume_id).write_text(error.line())


def _failure_file(volume_id: str) -> Path:
    return run_folder() / f"{volume_id}.replay-failed"


def finish(folder: Folder) -> None:
    """Return when the volume is mounted. Raises StorageError, with DAMAGED if `mount` fails."""
    device, point = folder.client().device(), folder.mount_point
    if device is None:
        raise StorageError(Fault.UNREACHABLE, "the device has disappeared during a slow `mount`")

    def await_(has_ended: Callable[[], bool]) -> None:
        if not mounts.while_busy(device, has_ended, STALLED_SECONDS, every=POLL_SECONDS):
            raise StorageError(
                Fault.UNREACHABLE,
                f"`mount` was given up, because Ceph has not answered it for {STALLED_SECONDS:g} s."
                " Look at `ceph status`, and type `holdfast storage check` on the agent",
            )

    await_(lambda: mounts.is_mounted(point) or mounts.is_free(device))
    if mounts.is_mounted(point):
        if folder.read("busy") == HANDS_OVER:
            _hand_over(folder, await_)
        return
    with output_file() as output:
        process = start([*mount_command(folder.wanted()), device, point], output)
        try:
            await_(lambda: process.poll() is not None)
        finally:
            process.kill()
        output.seek(0)
        words = last_words(output.read().decode(errors="replace"))
    if process.returncode:
        raise StorageError(Fault.DAMAGED, f"mount failed: {words or process.returncode}")


def _hand_over(folder: Folder, await_: Callable[[Callable[[], bool]], None]) -> None:
    """In a thread, because it hangs for as long as Ceph does."""
    user = ownership.user_named(folder.wanted().owner)
    failures: list[StorageError] = []

    def give() -> None:
        try:
            ownership.hand_over(folder.mount_point, user, folder.wanted().encrypted)
        except StorageError as error:
            failures.append(error)

    thread = threading.Thread(target=give, daemon=True)
    thread.start()
    await_(lambda: not thread.is_alive())
    if failures:
        raise failures[0]
