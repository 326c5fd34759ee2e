"""The listing of all volumes of one end, from which its proof is computed.

Paths are relative to the sandbox, and have the form `volume/./folder/file`. The dot makes the top
folder a folder also where the volume is a symbolic link.
"""

from __future__ import annotations

import errno
import hashlib
import marshal
import os
import stat
import time
from typing import Iterable, Sequence

from holdfast_executor.contract.restore_mark import OF_THE_DISK
from holdfast_executor.contract.transfer import HALF_COPY_MARK, Proof
from holdfast_executor.linux.descriptors import folder_fd
from holdfast_executor.transfer import entries
from holdfast_executor.transfer.entries import (
    CHECKSUM,
    HOLES,
    ITSELF,
    STAMP,
    SUBFOLDER,
    Entry,
    Listing,
)
from holdfast_executor.transfer.faults import cannot_read
from holdfast_executor.transfer.reader import Reader, stamp_of

RECENT_SECONDS = 20
NOT_DATA = (OF_THE_DISK.encode(), HALF_COPY_MARK.encode())
"""Names in the top folder that are neither copied nor compared."""
_MARSHAL = 2
"""The version that keeps no table of all objects."""
_CHANGED_MEANWHILE = (
    errno.ENOENT,
    errno.ENOTDIR,
    errno.ELOOP,
    errno.ENODATA,
    errno.EINVAL,
    errno.ENXIO,
    errno.ESTALE,
)


def root_of(volume: str) -> bytes:
    return os.fsencode(volume) + b"/."


class Totals:
    """Counts of a scan, which grow while it runs. `recent` is what has changed lately.

    `data` is the `size` without holes: the bytes that have to be sent.
    """

    def __init__(self) -> None:
        self.files = self.size = self.data = self.recent_files = self.recent_size = 0


class _Folder:
    """A listing in compact form. `unread` counts the bytes and files without a checksum."""

    __slots__ = ("digest", "stored", "unread")

    def __init__(self, listing: Listing) -> None:
        self.stored = marshal.dumps(listing, _MARSHAL)
        self.digest = b""
        lacking = (
            entries.type_and_size(entry) for entry in listing.values() if not entry[CHECKSUM]
        )
        self.unread = sum(size + 1 for kind, size in lacking if kind == stat.S_IFREG)


class Inventory:
    """`with_holes` says whether digests cover holes; set it before the first is computed."""

    def __init__(self, volumes: Sequence[str], quiet: bool) -> None:
        self.roots = [root_of(volume) for volume in volumes]
        self.reader = Reader(self.roots, quiet)
        self.with_holes = True
        self.totals = Totals()
        self._folders: dict[bytes, _Folder] = {}
        self._learned: dict[bytes, list[bytes]] = {}

    def listing(self, folder: bytes) -> Listing:
        known = self._folders.get(folder)
        return marshal.loads(known.stored) if known else {}

    def unread(self) -> int:
        """Return about how many bytes have no checksum."""
        return sum(folder.unread for folder in self._folders.values())

    def forget(self) -> None:
        """Drop all that is known, so that every file is read again."""
        self._folders, self._learned = {}, {}

    def scan(self) -> None:
        """List all folders. Entries whose stamp is unchanged are kept; no content is read."""
        self.totals = Totals()
        folders = {}
        for root in self.roots:
            first_names: dict[tuple[int, int], bytes] = {}
            pending = [root]
            while pending:
                folder = pending.pop()
                try:
                    listing = self._list(folder, first_names)
                except OSError as error:
                    self._tolerate(folder, error, folder != root)
                    continue
                known = self._folders.get(folder)
                if known is None or known.stored != marshal.dumps(listing, _MARSHAL):
                    self._folders[folder] = _Folder(listing)
                folders[folder] = self._folders[folder]
                names = [name for name, entry in listing.items() if entry is SUBFOLDER]
                pending += [folder + b"/" + name for name in reversed(names)]
        self._folders = folders

    def complete(self) -> None:
        """Compute the missing checksums; on volumes in use only those that can be used later."""
        flushed = self.reader.quiet
        for folder in [path for path, known in self._folders.items() if known.unread]:
            listing = self.listing(folder)
            try:
                for name, entry in listing.items():
                    if entry[CHECKSUM] or entries.type_and_size(entry)[0] != stat.S_IFREG:
                        continue
                    if not (entry[STAMP] or self.reader.quiet):
                        continue
                    if not flushed:
                        self.reader.flush()
                        flushed = True
                    listing[name] = self._read(folder + b"/" + name, entry)
            finally:
                self._folders[folder] = _Folder(listing)

    def learn(self, paths: Iterable[bytes]) -> None:
        """Read regular files ahead of the next scan."""
        listings: dict[bytes, Listing] = {}
        for path in paths:
            folder, _, name = path.rpartition(b"/")
            try:
                listings.setdefault(folder, {})[name] = self.reader.read(path)
            except OSError as error:
                raise cannot_read(path, error) from None
        for folder, listing in listings.items():
            self._learned.setdefault(folder, []).append(marshal.dumps(listing, _MARSHAL))

    def digests(self) -> dict[bytes, bytes]:
        """Return the digest of each folder's listing; parents come before their folders."""
        for path, folder in self._folders.items():
            if not folder.digest:
                packed = entries.pack_listing(self.listing(path), self.with_holes)
                folder.digest = hashlib.sha256(packed).digest()
        return {path: folder.digest for path, folder in self._folders.items()}

    def proof(self) -> Proof:
        """Return the proof of the last scan, which must be complete."""
        assert not self.unread(), "a proof covers the content of every file"
        digest = hashlib.sha256()
        for pair in sorted(self.digests().items()):
            digest.update(entries.pack(pair))
        return Proof(digest.hexdigest(), self.totals.files, self.totals.size)

    def _list(self, folder: bytes, first_names: dict[tuple[int, int], bytes]) -> Listing:
        known = self.listing(folder)
        for stored in self._learned.pop(folder, ()):
            known.update(marshal.loads(stored))
        now = time.time_ns()
        with folder_fd(folder, os.O_NOFOLLOW) as opened:
            own = entries.read_attributes(folder, os.fstat(opened))
            listing = {ITSELF: (b"", own, b"", b"", b"")}
            names = sorted(os.listdir(folder))
            if folder in self.roots:
                names = [name for name in names if name not in NOT_DATA]
            for name in names:
                try:
                    found = os.lstat(name, dir_fd=opened)
                    if stat.S_ISDIR(found.st_mode):
                        listing[name] = SUBFOLDER
                        continue
                    if found.st_nlink > 1 and (found.st_dev, found.st_ino) in first_names:
                        listing[name] = entries.hard_link(first_names[found.st_dev, found.st_ino])
                        self.totals.files += 1
                        continue
                    entry = known.pop(name, None)
                    if entry is None or entry[STAMP] != stamp_of(found):
                        self.reader.check()
                        entry = self.reader.glance(folder + b"/" + name, found, now)
                except OSError as error:
                    self._tolerate(folder + b"/" + name, error)
                    continue
                if found.st_nlink > 1:
                    first_names[found.st_dev, found.st_ino] = folder + b"/" + name
                listing[name] = entry
                self._count(found, entry, now)
        self.reader.check()
        return listing

    def _count(self, found: os.stat_result, entry: Entry, now: int) -> None:
        totals = self.totals
        totals.files += 1
        if stat.S_ISREG(found.st_mode):
            totals.size += found.st_size
            totals.data += entries.data_size(entry) if entry[HOLES] else found.st_size
            if found.st_ctime_ns > now - RECENT_SECONDS * 10**9:
                totals.recent_files += 1
                totals.recent_size += min(found.st_size, found.st_blocks * 512)

    def _read(self, path: bytes, entry: Entry) -> Entry:
        try:
            return self.reader.read(path)
        except OSError as error:
            self._tolerate(path, error)
            return entry

    def _tolerate(self, path: bytes, error: OSError, may_change: bool = True) -> None:
        """Raise a failure, unless the running instance has just changed the file."""
        if self.reader.quiet or not may_change or error.errno not in _CHANGED_MEANWHILE:
            raise cannot_read(path, error) from None
