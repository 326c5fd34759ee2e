"""Answers the calls of Mesos' isolator `docker/volume`, and passes on those for other drivers.

dvdcli mount --volumedriver=DRIVER --volumename=NAME --volumeopts=KEY=VALUE ...
dvdcli unmount --volumedriver=DRIVER --volumename=NAME
"""

from __future__ import annotations

import os
import time
from pathlib import Path
from typing import NoReturn, Sequence

from holdfast.agent.ceph import ext4, kernel_client, monitors, mounts, options, replay
from holdfast.agent.ceph.host import HANDS_OVER, REPLAYS, AgentHost, Folder
from holdfast.agent.ceph.limited import within
from holdfast.agent.ceph.places import log, own_file
from holdfast.agent.ceph.rules.attach import attach, leave_claim
from holdfast.agent.ceph.rules.attachment import Attachment
from holdfast.agent.ceph.rules.faults import Fault, StorageError
from holdfast_executor.contract.replicated import DRIVER

FORMER = "dvdcli.before-holdfast"
"""The name under which `install` keeps another dvdcli of the same folder."""
MARK = b"holdfast/storage/ceph/dvdcli.py"
"""Every release of this program contains these bytes, so they must not change."""

MOUNT_SECONDS = 45.0
"""An agent gives an executor a minute to register, and the scheduler is to learn the cause."""
LEAVE_SECONDS = 10.0
LATE_LEAVE_SECONDS = 2.0
UNMOUNT_LOCK_SECONDS = 90.0


def run(arguments: Sequence[str]) -> int:
    def values(flag: str) -> list[str]:
        return [each.partition("=")[2] for each in arguments if each.startswith(f"{flag}=")]

    if values("--volumedriver") != [DRIVER]:
        _pass_on(arguments)
    name = options.checked_name("".join(values("--volumename")))
    try:
        if arguments[0] == "mount":
            given = dict(each.partition("=")[::2] for each in values("--volumeopts"))
            print(mount(options.checked(name, given)))
        elif arguments[0] == "unmount":
            unmount(name)
        else:
            raise StorageError(Fault.AGENT, f"expected mount or unmount, found {arguments[0]!r}")
    except OSError as error:
        raise StorageError(Fault.AGENT, f"cannot {arguments[0]} {name}: {error}") from error
    return 0


def mount(wanted: Attachment) -> Path:
    """Return where the volume is mounted."""
    folder, began = Folder(wanted.name), time.monotonic()

    def steps() -> None:
        pool = folder.connect(wanted.monitors if is_new else "")
        host = AgentHost(folder, pool)
        try:
            for seconds in attach(wanted, pool, host):
                time.sleep(seconds)
        finally:
            host.await_opening()

    if wanted.encrypted and (why := ext4.why_unusable(kernel_client.kernel())):
        raise StorageError(Fault.AGENT, why)
    replay.await_earlier(wanted.volume_id, unmount)
    with folder.locked(MOUNT_SECONDS):
        if folder.replay.pid() is not None:  # the call that had the lock has just begun it
            raise replay.unfinished(folder)
        is_new = not mounts.is_mounted(folder.mount_point)
        if not is_new and folder.wanted().launch != wanted.launch:
            raise StorageError(Fault.STALE, f"another launch has mounted {wanted.name} here")
        try:
            if is_new:
                folder.note(wanted)
            left = max(began + MOUNT_SECONDS - time.monotonic(), 1)
            within(left, "mount the volume", steps, lambda: folder.read("busy") if is_new else "")
        except StorageError as error:
            log(f"{wanted.name}: not mounted: {error.fault.value}: {error.text}")
            is_slow = folder.read("busy") in (REPLAYS, HANDS_OVER)
            if is_new and error.fault is Fault.UNREACHABLE and is_slow:
                folder.continue_replay()
                raise replay.unfinished(folder) from error
            if is_new:
                if (address := folder.release()) is not None:
                    log(f"{wanted.name}: {_leave(folder, address, LATE_LEAVE_SECONDS)}")
                folder.remove()
            raise
        if is_new:
            monitors.remember(wanted.storage, wanted.cluster, wanted.monitors)
        folder.start_watcher()
    log(f"{wanted.name}: mounted {wanted.image} in {time.monotonic() - began:.2f} s")
    return folder.mount_point


def unmount(name: str) -> None:
    """End the attachment, also without Ceph. A client that stays in the claim is blocked later."""
    folder = Folder(name)
    with folder.locked(UNMOUNT_LOCK_SECONDS):
        if not folder.path.exists():
            return
        if folder.replay.pid() not in (None, os.getpid()):
            log(f"{name}: it is unmounted when the file system has replayed its log")
            return
        address = folder.release()
        outcome = "the next launch blocks its client, which did not end cleanly"
        if address is not None:
            outcome = _leave(folder, address, LEAVE_SECONDS)
        folder.remove()
    log(f"{name}: unmounted; {outcome}")


def _leave(folder: Folder, address: str, seconds: float) -> str:
    """Take a client that has ended cleanly out of the claim. Return the outcome, for the log."""
    try:
        within(
            seconds,
            "leave the claim",
            lambda: leave_claim(folder.wanted().image, address, folder.connect()),
        )
    except StorageError as error:
        return f"the next launch blocks its client: {error.text}"
    return "its client has ended"


def is_ours(file: Path) -> bool:
    with file.open("rb") as stream:
        return MARK in stream.read(1 << 20)


def other_dvdcli(folder: Path) -> Path | None:
    """Return the dvdcli for other drivers: the one that was in `folder`, or one in the PATH."""
    in_path = (Path(each, "dvdcli") for each in os.get_exec_path() if each)
    found = (each for each in (folder / FORMER, *in_path) if each.is_file())
    return next((each for each in found if os.access(each, os.X_OK) and not is_ours(each)), None)


def _pass_on(arguments: Sequence[str]) -> NoReturn:
    other = other_dvdcli(own_file().parent)
    if other is None:
        raise SystemExit(
            f"This is Holdfast's dvdcli, for the driver {DRIVER}. It passes calls for other drivers"
            " on to another dvdcli in the PATH, but there is none. Its own commands are `install`,"
            " `check` and `accept`."
        )
    os.execv(other, [str(other), *arguments])
