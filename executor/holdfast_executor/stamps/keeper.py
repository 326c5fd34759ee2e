"""Writes the stamps of an executor's volumes, in a child process because a disk can hang."""

from __future__ import annotations

import errno
import os
import stat
import time
from collections.abc import Callable
from typing import Any

from holdfast_executor.contract.stamp import NO_ATTRIBUTES, Stamp
from holdfast_executor.linux.stamp_attribute import read_stamp, write_stamp
from holdfast_executor.reactor import Reactor
from holdfast_executor.stamps.rules import UNFINISHED, raised
from holdfast_executor.volumes.child_call import call_in_child

NO_PROCESS = "the executor could not run the process that writes it"


class StampedVolume:
    """A volume that has passed the check of its stamp."""

    def __init__(self, folder: str, stamp: Stamp) -> None:
        self.folder = os.open(folder, os.O_RDONLY | os.O_DIRECTORY)
        """It stays open, so that a folder which later takes its place never gets the stamp."""
        self.stamp = stamp
        """The stamp that the folder has, or is about to get."""
        self.is_changed = True
        """Whether the next write includes this volume."""
        self.durable: Stamp | None = None
        """The last stamp that this executor has written to the disk. Only that is reported, so a
        power cut never leaves a stamp behind the scheduler's records."""
        self.error = ""
        """Why the last write has failed."""

    def is_at(self, folder: str) -> bool:
        return os.path.samestat(os.fstat(self.folder), os.stat(folder))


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

        A task can remove or overwrite the attribute, for example with `cp -a`. So the executor
        trusts its own memory for a folder that it has checked, and writes that stamp again.
        """
        known = self.volumes.get(path)
        return known.stamp if known is not None and known.is_at(folder) else read_stamp(folder)

    def keep(self, path: str, folder: str, stamp: Stamp) -> None:
        """Give the folder this stamp with the next write. Raises OSError."""
        known = self.volumes.get(path)
        if known is not None and known.is_at(folder):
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
        if any(volume.is_changed for volume in self.volumes.values()):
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
        changed = {path: each for path, each in self.volumes.items() if each.is_changed}
        for volume in changed.values():
            volume.stamp, volume.is_changed = raised(volume.stamp, time.time()), False
        stamps = {path: volume.stamp for path, volume in changed.items()}

        def write_all() -> dict[str, str]:
            return {path: _write(volume) for path, volume in changed.items()}

        def on_written(errors: Any) -> None:
            for path, volume in changed.items():
                error = NO_PROCESS if errors is None else errors[path]
                if error and error != volume.error:
                    self._log(f"volume {path} does not get its stamp: {error}")
                volume.error = error
                if not error:
                    volume.durable = stamps[path]
            self._end_write()

        folders = [volume.folder for volume in changed.values()]
        if not call_in_child(self._reactor, self._groups, write_all, on_written, *folders):
            on_written(None)

    def _end_write(self) -> None:
        waiting, self._after_this_write = self._after_this_write, []
        self._is_writing = False
        self._begin_write()
        for then in waiting:
            then()


def _write(volume: StampedVolume) -> str:
    """Write the stamp of the volume. Return why that has failed, or ""."""
    try:
        try:
            write_stamp(volume.folder, volume.stamp)
        except PermissionError:
            if volume.durable is None or volume.durable.state not in UNFINISHED:
                raise
            _write_to_read_only_folder(volume)
    except OSError as error:
        return NO_ATTRIBUTES if error.errno == errno.ENOTSUP else error.strerror or str(error)
    return ""


def _write_to_read_only_folder(volume: StampedVolume) -> None:
    """A copy or a restore has given the folder the mode of the original. No server runs yet."""
    mode = stat.S_IMODE(os.fstat(volume.folder).st_mode)
    os.fchmod(volume.folder, mode | stat.S_IWUSR)
    try:
        write_stamp(volume.folder, volume.stamp)
    finally:
        os.fchmod(volume.folder, mode)
