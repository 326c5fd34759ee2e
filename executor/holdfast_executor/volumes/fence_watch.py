"""Notices that the storage has cut this agent off from a replicated volume, and syncs volumes.

A fenced task cannot write, but it can still answer from its memory. Only a write shows the fence.
A write that hangs ends no task, because the storage may be recovering. It is reported.
"""

from __future__ import annotations

import ctypes
import errno
import os
from collections.abc import Callable, Mapping, Sequence
from functools import partial

from holdfast_executor.contract.causes import NO_CAUSES, Causes
from holdfast_executor.contract.replicated import CORRUPT, FENCED
from holdfast_executor.linux.descriptors import folder_fd
from holdfast_executor.reactor import Reactor
from holdfast_executor.volumes.child_call import call_in_child
from holdfast_executor.volumes.probe import write_byte

EVERY_SECONDS = 3.0
AGAIN_SECONDS = 1.0
"""The pause after a process for a sync could not start, or was killed."""

HANGS_SECONDS = 45.0
"""A write that takes so long hangs. Ceph gets over the loss of an OSD in about half of that."""

_CUT_OFF = (
    *(errno.EIO, errno.ESHUTDOWN, errno.EUCLEAN, errno.EROFS),
    *(errno.ENODEV, errno.ENXIO, errno.ENOTCONN),
)
"""The errors of a device that is blocked or gone, and of a file system that has given up."""

_EXT4_DAMAGE = ("4", "5")
"""EXT4_ERR_EFSBADCRC and EXT4_ERR_EFSCORRUPTED (Linux: fs/ext4/ext4.h). A fence gives EIO."""


class FenceWatch:
    """Calls `on_fenced` once. From then on `fenced` and `causes` tell the tasks' end.

    It calls `on_news` when a file system has become larger, when a write hangs, and when that ends.
    """

    def __init__(
        self,
        reactor: Reactor,
        groups: dict[int, str],
        on_fenced: Callable[[], None],
        on_news: Callable[[], None],
    ) -> None:
        """`groups` are the process groups that the executor knows, with their owners."""
        self._reactor = reactor
        self._groups = groups
        self._on_fenced = on_fenced
        self._on_news = on_news
        self._hanging: dict[str, float] = {}
        self._sizes: dict[str, int] = {}
        self.folders: Mapping[str, str] = {}
        self.fenced, self.causes = "", NO_CAUSES

    def start(self, folders: Mapping[str, str]) -> None:
        """Probe these mounts from now on; they are by their paths in the sandbox."""
        self.folders = folders
        for path in folders:
            self._probe(path)

    def hangs_for(self, path: str) -> float:
        """Return for how long a write to that volume hangs; 0 if none does."""
        began = self._hanging.get(path)
        return 0.0 if began is None else round(self._reactor.now() - began, 1)

    def sync(self, then: Callable[[str], None]) -> None:
        """Write all that is in memory to the storage. `then` gets what has failed; "" if nothing.

        That can take for ever.
        """
        waiting, faults = set(self.folders), []

        def begin(path: str) -> None:
            work = partial(_error_of, _sync, self.folders[path])
            if not call_in_child(self._reactor, self._groups, work, partial(ended, path)):
                ended(path, None)

        def ended(path: str, error: int | None) -> None:
            if error is None:
                self._reactor.call_later(AGAIN_SECONDS, partial(begin, path))
                return
            self._judge(path, error)
            if error:
                faults.append(f"volume {path} cannot be synced ({os.strerror(error)})")
            waiting.remove(path)
            if not waiting:
                then("; ".join(faults))

        for each in self.folders:
            begin(each)

    def _probe(self, path: str) -> None:
        def hangs() -> None:
            self._hanging[path] = began
            self._on_news()

        def ended(found: Sequence[int] | None) -> None:
            late.cancel()
            is_news = self._hanging.pop(path, None) is not None
            error, size = found or (0, 0)
            self._judge(path, error)
            if size:
                before, self._sizes[path] = self._sizes.get(path, size), size
                is_news |= size > before
            if is_news:
                self._on_news()
            if not self.fenced:
                self._reactor.call_later(EVERY_SECONDS, partial(self._probe, path))

        began, late = self._reactor.now(), self._reactor.call_later(HANGS_SECONDS, hangs)
        work = partial(_error_and_size, self.folders[path])
        if not call_in_child(self._reactor, self._groups, work, ended):
            ended(None)

    def _judge(self, path: str, error: int) -> None:
        if error in _CUT_OFF and not self.fenced:
            where = f"{path} ({os.strerror(error)})"
            causes = "another agent has taken it over, or it has failed (see `dmesg` on the agent)"
            why = f"{FENCED} {where}: {causes}"
            if error == errno.EUCLEAN:
                why, self.causes = f"{CORRUPT} {where}", Causes(damaged_volume=path)
            self.fenced = f"{why}. All tasks were ended; what they wrote without fsync is lost"
            self._on_fenced()


def _error_of(function: Callable[[str], None], folder: str) -> int:
    try:
        function(folder)
    except OSError as error:
        is_damage = error.errno in _CUT_OFF and _ext4_is_damaged(folder)
        return errno.EUCLEAN if is_damage else error.errno or errno.EINVAL
    return 0


def _ext4_is_damaged(folder: str) -> bool:
    """ext4 becomes read-only after damage as after a fence, and notes an error for both. Since
    Linux 5.6 it tells which kind."""
    try:
        number = os.stat(folder).st_dev
        device = os.readlink(f"/sys/dev/block/{os.major(number)}:{os.minor(number)}")
        for which in ("first", "last"):
            with open(f"/sys/fs/ext4/{os.path.basename(device)}/{which}_error_errcode") as file:
                if file.read().strip() in _EXT4_DAMAGE:
                    return True
    except OSError:  # another file system, or an older kernel
        return False
    return False


def _error_and_size(folder: str) -> tuple[int, int]:
    error = _error_of(_write, folder)
    return error, 0 if error else os.statvfs(folder).f_blocks


def _write(folder: str) -> None:
    """Have the storage take a write. Without room for a file, that is the folder's ctime."""
    try:
        write_byte(folder)
    except OSError as error:
        if error.errno in _CUT_OFF:
            raise
        os.stat(folder)  # XFS fails this once it is shut down, also if the folder is closed to us
        with folder_fd(folder) as opened:
            os.fchown(opened, -1, -1)
            os.fsync(opened)


def _sync(folder: str) -> None:
    """Before Linux 5.8 syncfs reports no errors, so a write follows it."""
    try:
        opened = os.open(folder, os.O_RDONLY | os.O_DIRECTORY)
    except PermissionError:  # a task has closed the folder
        os.sync()
        os.stat(folder)
        return
    try:
        if ctypes.CDLL(None, use_errno=True).syncfs(opened):
            raise OSError(ctypes.get_errno(), "syncfs")
    finally:
        os.close(opened)
    _write(folder)
