"""Makes the target's folders equal to the source's listings, in one pass.

rsync only carries the content of regular files. All deletions come before it, and a name that is
no longer a hard link is deleted too, so writing in place never changes another file.
"""

from __future__ import annotations

import os
import stat
import time
from typing import NamedTuple

from holdfast_executor.linux.descriptors import closing_fd
from holdfast_executor.transfer import entries, file_systems, holes, target_files
from holdfast_executor.transfer.entries import (
    ATTRIBUTES,
    CHECKSUM,
    FIRST_NAME,
    HOLES,
    ITSELF,
    Entry,
    Listing,
)
from holdfast_executor.transfer.faults import cannot_store, connection_lost, shown
from holdfast_executor.transfer.inventory import Inventory
from holdfast_executor.transfer.reader import QUIET_MARGIN

BATCH_FILES = 10_000
BATCH_BYTES = 256 << 20
"""The receiver reads one batch while rsync copies the next."""


class Batch(NamedTuple):
    """The files for one run of rsync: a packed listing by path, all below one `root`.

    Their `size` is without holes. `new`: none of them exists yet, and none has holes.
    """

    root: bytes
    packed: bytes
    size: int
    new: bool

    def growth(self) -> int:
        """Return about how many more bytes the files will take than they do now."""
        if self.new:
            return self.size
        taken = 0
        for path, _ in entries.unpack_listing(self.packed):
            try:
                taken += os.lstat(path).st_blocks * 512
            except FileNotFoundError:  # it is new
                continue
            except OSError as error:
                raise cannot_store(path, error) from None
        return self.size - taken


class Repair:
    """Call `compare` for each folder that differs, copy the `batches`, then call `finish`."""

    def __init__(self, inventory: Inventory) -> None:
        self._inventory = inventory
        self._batches: list[Batch] = []
        self._wanted: Listing = {}
        self._root, self._size, self._new = b"", 0, True
        self._links: list[tuple[bytes, bytes]] = []
        self._folders: list[tuple[bytes, bytes]] = []

    def compare(self, folder: bytes, packed: bytes) -> None:
        """Given the source's listing, change all that needs no content, and note the rest."""
        root = self._root_of(folder)
        if root != self._root:
            self._close_batch()
            self._root = root
        ours, path = self._inventory.listing(folder), folder
        gone = set(ours)
        gone.difference_update(name for name, _ in entries.unpack_listing(packed))
        try:
            target_files.open_up(folder)
            for name in gone:
                path = folder + b"/" + name
                target_files.remove(path)
            for name, entry in entries.unpack_listing(packed):
                own, path = ours.pop(name, None), folder + b"/" + name
                if b"/" in name or name in (b"", b".."):
                    raise connection_lost(f"it sent the invalid name {shown(name)}")
                if name == ITSELF:
                    self._folders.append((folder, entry[ATTRIBUTES]))
                elif own is None or own[1:] != entry[1:]:
                    self._change(path, own, entry)
        except OSError as error:
            raise cannot_store(path, error) from None

    def batches(self) -> list[Batch]:
        self._close_batch()
        batches, self._batches = self._batches, []
        return batches

    def accept(self, batch: Batch) -> None:
        """Finish the files that rsync has written, and compute their checksums."""
        arrived = []
        for path, entry in entries.unpack_listing(batch.packed):
            try:
                found = os.lstat(path)
                if stat.S_ISREG(found.st_mode):
                    shapes = found.st_size >= holes.BLOCK and not batch.new
                    if shapes:
                        target_files.shape(path, found, entry[HOLES])
                    target_files.settle(path, entry[ATTRIBUTES], None if shapes else found)
                    arrived.append(path)
            except FileNotFoundError:  # the instance deleted it before rsync got there
                continue
            except OSError as error:
                raise cannot_store(path, error) from None
        if not file_systems.flush_reports_errors():
            _sync_each(batch.root, arrived)
        time.sleep(QUIET_MARGIN)
        self._inventory.learn(arrived)

    def finish(self) -> None:
        """Make the hard links, and give the folders their attributes."""
        try:
            for path, first in self._links:
                self._root_of(first.rpartition(b"/")[0])
                if os.path.lexists(first):  # else the next pass finds what has become of it
                    os.link(first, path, follow_symlinks=False)
            for path, attributes in reversed(self._folders):
                target_files.settle(path, attributes)
        except OSError as error:
            raise cannot_store(path, error) from None

    def _change(self, path: bytes, own: Entry | None, entry: Entry) -> None:
        kind, size = entries.type_and_size(entry)
        if own is not None and not kind == stat.S_IFREG == entries.type_and_size(own)[0]:
            target_files.remove(path)
            own = None
        if entry[FIRST_NAME]:
            self._links.append((path, entry[FIRST_NAME]))
        elif kind == stat.S_IFDIR:
            os.mkdir(path, 0o700)
        elif kind != stat.S_IFREG:
            target_files.create_special(path, entries.attributes_of(entry[ATTRIBUTES]))
            target_files.settle(path, entry[ATTRIBUTES])
        elif own is None:
            if entry[HOLES]:  # rsync then finds the zeros there, and neither sends nor writes them
                target_files.resize(path, size)
            self._want(path, entry, new=not entry[HOLES])
        elif self._needs_content(own, entry):
            target_files.open_up(path)
            if entry[HOLES] or size < entries.type_and_size(own)[1]:
                target_files.resize(path, size)
            self._want(path, entry, new=False)
        elif own[ATTRIBUTES] != entry[ATTRIBUTES]:
            target_files.settle(path, entry[ATTRIBUTES])

    def _needs_content(self, own: Entry, entry: Entry) -> bool:
        """Judge by checksums; until both ends have theirs, by size and time."""
        ours, theirs = (entries.attributes_of(each[ATTRIBUTES]) for each in (own, entry))
        if ours.size != theirs.size:
            return True
        if not (own[CHECKSUM] and entry[CHECKSUM]):
            return ours.mtime != theirs.mtime
        other_holes = self._inventory.with_holes and own[HOLES] != entry[HOLES]
        return other_holes or own[CHECKSUM] != entry[CHECKSUM]

    def _want(self, path: bytes, entry: Entry, new: bool) -> None:
        self._wanted[path] = entry
        self._new &= new
        self._size += entries.data_size(entry)
        if len(self._wanted) >= BATCH_FILES or self._size >= BATCH_BYTES:
            self._close_batch()

    def _close_batch(self) -> None:
        if self._wanted:
            packed = entries.pack_listing(self._wanted)
            self._batches.append(Batch(self._root, packed, self._size, self._new))
            self._wanted, self._size, self._new = {}, 0, True

    def _root_of(self, folder: bytes) -> bytes:
        """Return the top folder above a folder. No link may lead out of it."""
        for root in self._inventory.roots:
            below = (folder + b"/").startswith(root + b"/")
            if below and os.path.realpath(folder) == os.path.realpath(root) + folder[len(root) :]:
                return root
        raise connection_lost(f"it named {shown(folder)}, which is not a folder of a volume")


def _sync_each(root: bytes, paths: list[bytes]) -> None:
    """Ask each file for write errors. Its checksum comes from the cache, and would hide them."""
    path = root
    try:
        file_systems.flush(root)  # much faster than to write the files one by one
        for path in paths:
            with closing_fd(entries.open_file(path)) as file:
                os.fdatasync(file)
    except OSError as error:
        raise cannot_store(path, error) from None


def first_difference(folder: bytes, ours: Listing, theirs: Listing, with_holes: bool) -> str:
    """Name a file that differs, and in what."""
    for name in sorted(ours.keys() | theirs.keys()):
        path = shown(folder if name == ITSELF else folder + b"/" + name)
        if name not in ours or name not in theirs:
            return f"{path} is only on the {'target' if name in ours else 'source'}"
        own, entry = ours[name], theirs[name]
        what = (
            ("hard links" if own[FIRST_NAME] != entry[FIRST_NAME] else "")
            or ("content" if own[CHECKSUM] != entry[CHECKSUM] else "")
            or target_files.unequal(own[ATTRIBUTES], entry[ATTRIBUTES])
            or ("size" if own[ATTRIBUTES] != entry[ATTRIBUTES] else "")
            or ("holes" if with_holes and own[HOLES] != entry[HOLES] else "")
        )
        if what:
            return f"{path} differs in its {what}"
    return f"{shown(folder)} differs"
