"""Reads the entries of files, and decides for how long they stay true.

An entry gets a stamp only if every later change must change the file's ctime:

- The ctime is older than a margin, so a change in the same tick of the clock is ruled out.
- While the instance runs, the file system must track writes through mmap, and the content is read
  after a flush that began later than that ctime. The flush write-protects all mappings.
- Direct I/O changes the ctime when it begins, and neither a flush nor a read waits for its end. So
  a file that is open for it has a much longer margin.
"""

from __future__ import annotations

import os
import stat
import struct
import threading
import time
from typing import Sequence

from holdfast_executor.transfer import direct_io, entries, file_systems, holes
from holdfast_executor.transfer.entries import Entry
from holdfast_executor.transfer.faults import Interrupted

QUIET_MARGIN = 0.02
"""Seconds; two ticks of the slowest kernel clock."""
BUSY_MARGIN = 1.0
"""Seconds; while the instance runs."""
DIRECT_MARGIN = 60.0
"""Seconds; twice the time after which Linux gives up a request to a disk by default."""
_WHOLE_SECONDS_MARGIN = 3 * 10**9

_STAMP = struct.Struct("=QQq")


def stamp_of(found: os.stat_result) -> bytes:
    return _STAMP.pack(found.st_ino, found.st_size, found.st_ctime_ns)


class Reader:
    """`quiet` says that no process but this end writes to the volumes.

    While they are not quiet, reading raises Interrupted once `stopped` is set.
    """

    def __init__(self, roots: Sequence[bytes], quiet: bool) -> None:
        self.quiet = quiet
        self.stopped = threading.Event()
        self.bytes_read = 0
        self._tracked = {
            os.stat(root).st_dev: root for root in roots if file_systems.tracks_mappings(root)
        }
        self._known = {os.stat(root).st_dev for root in roots if file_systems.are_known([root])}
        self._direct: set[int] = set()
        self._flushed = 0

    def check(self) -> None:
        if not self.quiet and self.stopped.is_set():
            raise Interrupted

    def flush(self) -> None:
        """Prepare `read` on volumes that are in use."""
        began = time.time_ns()
        if self._tracked:
            self._direct = direct_io.written_inodes(self.check)
        try:
            for root in self._tracked.values():
                file_systems.flush(root)
        except OSError as error:  # it may be of any file there, and a bad disk is a reason to move
            print(f"the source's disk reports a write error: {error.strerror}", flush=True)
            return
        self._flushed = began

    def glance(self, path: bytes, found: os.stat_result, now: int) -> Entry:
        """Return an entry without a checksum. `now` is a time before the status was taken."""
        gaps = b""
        if stat.S_ISREG(found.st_mode) and found.st_blocks * 512 < found.st_size:
            file = entries.open_file(path)
            try:
                gaps = holes.find(file, found.st_size)
            finally:
                os.close(file)
        return self._stamp(found, now), entries.read_attributes(path, found), b"", gaps, b""

    def read(self, path: bytes) -> Entry:
        """Return the entry of a regular file, with its checksum if that is of use."""
        now = time.time_ns() if self.quiet else self._flushed
        file = entries.open_file(path)
        try:
            found = os.fstat(file)
            stamp = self._stamp(found, now)
            attributes = entries.read_attributes(path, found)
            if not stat.S_ISREG(found.st_mode) or not (stamp or self.quiet):
                return b"", attributes, b"", b"", b""
            # Some releases of ZFS report a hole where there is data that is not on the disk yet.
            known = found.st_dev in self._known
            content = entries.checksum(file, found.st_size, self._count, skip_holes=known)
            gaps = holes.find(file, found.st_size)
            return stamp, attributes, content, gaps if known else holes.confirmed(file, gaps), b""
        finally:
            os.close(file)

    def _count(self, size: int) -> None:
        self.bytes_read += size
        self.check()

    def _stamp(self, found: os.stat_result, now: int) -> bytes:
        if not self.quiet and found.st_dev not in self._tracked:
            return b""
        margin = int((QUIET_MARGIN if self.quiet else BUSY_MARGIN) * 1e9)
        if found.st_ctime_ns % 10**9 == 0:
            margin = _WHOLE_SECONDS_MARGIN
        if not self.quiet and found.st_ino in self._direct:
            margin = int(DIRECT_MARGIN * 1e9)
        return stamp_of(found) if found.st_ctime_ns < now - margin else b""
