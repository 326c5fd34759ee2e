"""Writes the stamps of an executor's volumes, in a child process because a disk can hang."""

from __future__ import annotations

import errno
import os
import stat
import time
from collections.abc import Callable
from typing import Any, NamedTuple

from holdfast_executor.contract.stamp import IN_USE, NO_ATTRIBUTES, Stamp, decode_stamp
from holdfast_executor.linux.stamp_attribute import read_stamp, write_stamp
from holdfast_executor.reactor import Reactor
from holdfast_executor.stamps.rules import UNFINISHED, raised
from holdfast_executor.transfer import file_systems
from holdfast_executor.volumes.child_call import call_in_child

NO_PROCESS = "the executor could not run the process that writes it"
REMOVED = "its directory was removed"

SETTLE_SECONDS = 50.0
"""On a file system that may not honour fsync for attributes, a stamp counts as durable after so
many seconds. ZFS commits every 5 s."""


class Outcome(NamedTuple):
    """The result of the write of one stamp."""

    error: str = ""
    is_durable: bool = False
    older: str = ""
    """The older stamp that the folder has. Nothing was written then."""


class StampedVolume:
    """A volume that has passed the check of its stamp."""

    def __init__(self, folder: str, stamp: Stamp) -> None:
        self.folder = os.open(folder, os.O_RDONLY | os.O_DIRECTORY)
        """It stays open, so that a folder which later takes its place never gets the stamp."""
        self.stamp = stamp
        """The stamp that the folder has, or is about to get."""
        self.is_changed = True
        """Whether the next write includes this volume."""
        self.written: Stamp | None = None
        """The last stamp that this executor has written."""
        self.durable: Stamp | None = None
        """The last stamp that is surely on the disk. Only that is reported, so a power cut never
        leaves a stamp behind the scheduler's records."""
        self.is_set_back = False
        """The folder has an older stamp, which is not overwritten until a task passes its check."""
        self.error = ""
        """Why the last write has failed."""

    def is_at(self, folder: str) -> bool:
        return os.path.samestat(os.fstat(self.folder), os.stat(folder))

    def older_stamp(self) -> Stamp | None:
        """Return the folder's stamp if it has gone back, as in `zfs rollback`. Raises OSError."""
        found, written = read_stamp(self.folder), self.written
        if found is None or written is None or found.volume != written.volume:
            return None
        return found if found.generation < written.generation else None

    def set_back_to(self, found: Stamp) -> None:
        self.stamp = self.written = self.durable = found
        self.is_set_back = True


class StampKeeper:
    """The stamps of the volumes on which tasks have started. One write is under way at a time."""

    def __init__(
        self, reactor: Reactor, groups: dict[int, str], log: Callable[[str], None]
    ) -> None:
        """`groups` are the process groups that the executor knows, with their owners."""
        self._reactor = reactor
        self._groups = groups
        self._log = log
        self.volumes: dict[str, StampedVolume] = {}
        """By their paths in the sandbox."""
        self._is_writing = False
        self._after_this_write: list[Callable[[], None]] = []
        self._after_next_write: list[Callable[[], None]] = []

    def read(self, path: str, folder: str) -> Stamp | None:
        """Return the stamp of the folder that is now at the path of a volume. Raises OSError.

        A task can remove the attribute, or overwrite it with that of another volume, for example
        with `cp -a`. For a folder that it has checked, the executor then trusts its own memory.
        """
        known = self.volumes.get(path)
        if known is None or not known.is_at(folder):
            return read_stamp(folder)
        if (older := known.older_stamp()) is not None:
            known.set_back_to(older)
        return known.stamp

    def keep(self, path: str, folder: str, stamp: Stamp) -> None:
        """Give the folder this stamp with the next write. Raises OSError."""
        known = self.volumes.get(path)
        if known is not None and known.is_at(folder):
            known.is_set_back = False
            self.change(known, stamp)
            return
        self.volumes[path] = StampedVolume(folder, stamp)
        if known is not None:
            os.close(known.folder)

    def change(self, volume: StampedVolume, stamp: Stamp) -> None:
        """Give the volume this stamp with the next write."""
        volume.is_changed = volume.is_changed or stamp != volume.stamp
        volume.stamp = stamp

    def raise_counters(self, then: Callable[[], None]) -> None:
        """Write all stamps, also those that have not changed, and call `then`."""
        for volume in self.volumes.values():
            volume.is_changed = True
        self.write(then)

    def write(self, then: Callable[[], None]) -> None:
        """Write the changed stamps with their next counters. `then` is also called on failure."""
        if any(each.is_changed and not each.is_set_back for each in self.volumes.values()):
            self._after_next_write.append(then)
            self._begin_write()
        elif self._is_writing:
            self._after_this_write.append(then)
        else:
            then()

    def _begin_write(self) -> None:
        if self._is_writing or not self._after_next_write:
            return
        self._is_writing = True
        self._after_this_write, self._after_next_write = self._after_next_write, []
        changed = {
            path: each
            for path, each in self.volumes.items()
            if each.is_changed and not each.is_set_back
        }
        for volume in changed.values():
            volume.stamp, volume.is_changed = raised(volume.stamp, time.time()), False
        stamps = {path: volume.stamp for path, volume in changed.items()}

        def write_all() -> dict[str, Outcome]:
            return {path: _write(volume) for path, volume in changed.items()}

        def on_written(outcomes: Any) -> None:
            for path, volume in changed.items():
                outcome = Outcome(NO_PROCESS) if outcomes is None else Outcome(*outcomes[path])
                self._note_outcome(path, volume, stamps[path], outcome)
            self._end_write()

        folders = [volume.folder for volume in changed.values()]
        if not call_in_child(self._reactor, self._groups, write_all, on_written, *folders):
            on_written(None)

    def _note_outcome(
        self, path: str, volume: StampedVolume, stamp: Stamp, outcome: Outcome
    ) -> None:
        if outcome.error and outcome.error != volume.error:
            self._log(f"volume {path} does not get its stamp: {outcome.error}")
        volume.error = outcome.error
        if (older := decode_stamp(outcome.older)) is not None:
            self._log(f"volume {path} was set back: its stamp is older than it was")
            volume.set_back_to(older)
        if outcome.error or volume.is_set_back:
            return
        volume.written = stamp

        def settle() -> None:
            if not volume.is_set_back:
                volume.durable = stamp

        if outcome.is_durable:
            settle()
        else:
            self._reactor.call_later(SETTLE_SECONDS, settle)

    def _end_write(self) -> None:
        waiting, self._after_this_write = self._after_this_write, []
        self._is_writing = False
        self._begin_write()
        for then in waiting:
            then()


def _write(volume: StampedVolume) -> Outcome:
    """Write the stamp of the volume, unless the folder has an older one than it had."""
    was_unfinished = volume.written is not None and volume.written.state in UNFINISHED
    try:
        if os.fstat(volume.folder).st_nlink == 0:
            return Outcome(REMOVED)  # as by `mv` to another disk, whose copy has the last stamp
        if (older := volume.older_stamp()) is not None:
            return Outcome(older=older.encode())
        try:
            write_stamp(volume.folder, volume.stamp)
        except PermissionError:
            if not was_unfinished:
                raise
            _write_to_read_only_folder(volume)
        is_durable = file_systems.logs_attributes(volume.folder)
        if not is_durable and (was_unfinished or volume.stamp.state != IN_USE):
            file_systems.flush(b"/proc/self/fd/%d" % volume.folder)  # a state cannot wait
    except OSError as error:
        is_unsupported = error.errno == errno.ENOTSUP
        return Outcome(NO_ATTRIBUTES if is_unsupported else error.strerror or str(error))
    return Outcome(is_durable=is_durable)


def _write_to_read_only_folder(volume: StampedVolume) -> None:
    """A copy or a restore has given the folder the mode of the original. No server runs yet."""
    mode = stat.S_IMODE(os.fstat(volume.folder).st_mode)
    os.fchmod(volume.folder, mode | stat.S_IWUSR)
    try:
        write_stamp(volume.folder, volume.stamp)
    finally:
        os.fchmod(volume.folder, mode)
