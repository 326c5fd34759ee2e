"""Describes one file, and packs descriptions for the other end."""

from __future__ import annotations

import errno
import hashlib
import io
import os
import stat
import struct
from itertools import chain
from typing import Callable, Dict, Final, Iterable, Iterator, NamedTuple, Tuple

from holdfast_executor.transfer import holes

Entry = Tuple[bytes, bytes, bytes, bytes, bytes]
"""A plain tuple, as there are millions: stamp, attributes, checksum, holes, first name.

The stamp stays on this end: while it is the same, so is the rest. The checksum is empty until the
file is read. The first name is empty unless this is a further hard link.
"""
STAMP: Final = 0
ATTRIBUTES: Final = 1
CHECKSUM: Final = 2
HOLES: Final = 3
FIRST_NAME: Final = 4

Listing = Dict[bytes, Entry]
"""The entries of a folder by name, sorted. The folder's own attributes are under ITSELF."""
ITSELF = b"."

_FIXED = struct.Struct("!IIIqIQ")
_LENGTH, _LENGTHS = struct.Struct("!I"), struct.Struct("!5I")
_CHUNK = 1 << 18
_ZEROS = bytes(_CHUNK)
_OF_THE_MACHINE = (
    "security.selinux",
    "security.SMACK64",
    "security.ima",
    "security.evm",
    "system.nfs4_acl",
    "trusted.SGI_ACL_",
    "btrfs.",
)
"""Extended attributes that the kernel or the file system sets. They are not copied."""
_left_out: set[str] = set()
"""Further extended attributes that this end neither lists nor changes."""

SUBFOLDER: Entry = (b"", _FIXED.pack(stat.S_IFDIR, 0, 0, 0, 0, 0), b"", b"", b"")
"""A folder as its parent lists it."""


class Attributes(NamedTuple):
    """`size` is the device number of a device; `target` is that of a symbolic link."""

    mode: int
    user: int
    group: int
    mtime: int
    size: int
    target: bytes
    extended: dict[bytes, bytes]


def hard_link(first_name: bytes) -> Entry:
    """Return the entry of a further name of a file. All else is in the entry of the first."""
    return b"", bytes(_FIXED.size), b"", b"", first_name


def pack(fields: Iterable[bytes]) -> bytes:
    packed = io.BytesIO()
    for field in fields:
        packed.write(_LENGTH.pack(len(field)))
        packed.write(field)
    return packed.getvalue()


def unpack(data: bytes) -> Iterator[bytes]:
    end = 0
    while end < len(data):
        start = end + _LENGTH.size
        end = start + _LENGTH.unpack_from(data, end)[0]
        yield data[start:end]


def pack_listing(listing: Listing, with_holes: bool = True) -> bytes:
    """Return a listing without its stamps."""
    packed = io.BytesIO()
    for name, (_, attributes, content, gaps, first) in listing.items():
        gaps = gaps if with_holes else b""
        lengths = _LENGTHS.pack(len(name), len(attributes), len(content), len(gaps), len(first))
        packed.write(b"".join((lengths, name, attributes, content, gaps, first)))
    return packed.getvalue()


def unpack_listing(data: bytes) -> Iterator[tuple[bytes, Entry]]:
    """Yield the names and entries one by one: a folder may have very many."""
    read = io.BytesIO(data).read
    while lengths := read(_LENGTHS.size):
        name, attributes, content, gaps, first = map(read, _LENGTHS.unpack(lengths))
        yield name, (b"", attributes, content, gaps, first)


def read_attributes(path: bytes, found: os.stat_result) -> bytes:
    """Return the packed attributes of a file with that status. Raises OSError."""
    mode = found.st_mode
    size = found.st_size if stat.S_ISREG(mode) else found.st_rdev
    fixed = _FIXED.pack(mode, found.st_uid, found.st_gid, *divmod(found.st_mtime_ns, 10**9), size)
    target = os.readlink(path) if stat.S_ISLNK(mode) else b""
    extended = read_extended(path)
    if not (target or extended):
        return fixed
    return fixed + pack([target, *chain.from_iterable(sorted(extended.items()))])


def attributes_of(packed: bytes) -> Attributes:
    mode, user, group, seconds, nanoseconds, size = _FIXED.unpack_from(packed)
    target, *pairs = unpack(packed[_FIXED.size :]) if len(packed) > _FIXED.size else [b""]
    extended = dict(zip(pairs[::2], pairs[1::2]))
    return Attributes(mode, user, group, seconds * 10**9 + nanoseconds, size, target, extended)


def type_and_size(entry: Entry) -> tuple[int, int]:
    fixed = _FIXED.unpack_from(entry[ATTRIBUTES])
    return stat.S_IFMT(fixed[0]), fixed[5]


def data_size(entry: Entry) -> int:
    """Return the bytes of a regular file without its holes, which are neither sent nor stored."""
    return max(0, type_and_size(entry)[1] - holes.total(entry[HOLES]))


def leave_out(attribute: str) -> None:
    """Ignore an extended attribute from now on, on all files."""
    _left_out.add(attribute)


def read_extended(path: bytes) -> dict[bytes, bytes]:
    """Return the extended attributes of a file, which include its ACLs."""
    try:
        names = os.listxattr(path, follow_symlinks=False)
    except OSError as error:
        if error.errno != errno.ENOTSUP:
            raise
        return {}
    return {
        os.fsencode(name): os.getxattr(path, name, follow_symlinks=False)
        for name in names
        if not name.startswith(_OF_THE_MACHINE) and name not in _left_out
    }


def open_file(path: bytes, flags: int = os.O_RDONLY) -> int:
    """Open a file, which a link or a pipe may have replaced meanwhile."""
    return os.open(path, flags | os.O_NOFOLLOW | os.O_NONBLOCK | os.O_NOCTTY)


def checksum(file: int, size: int, on_chunk: Callable[[int], None], skip_holes: bool) -> bytes:
    """Return the SHA-256 of the chunks that are not all zeros, with their positions."""
    digest = hashlib.sha256()
    offset = 0
    while offset < size:
        # A buffered write(2) may have changed the ctime and still be under way. On ext4 and btrfs
        # the seek waits for it, and on XFS the read does.
        data = holes.next_data(file, offset, size) if skip_holes else offset
        if data >= size:
            break
        offset = data - data % _CHUNK
        length = min(_CHUNK, size - offset)
        chunk = os.pread(file, length, offset)
        while len(chunk) < length and (
            more := os.pread(file, length - len(chunk), offset + len(chunk))
        ):
            chunk += more
        if not _ZEROS.startswith(chunk):
            digest.update(offset.to_bytes(8, "big"))
            digest.update(chunk)
        offset += _CHUNK
        on_chunk(length)
    return digest.digest()
