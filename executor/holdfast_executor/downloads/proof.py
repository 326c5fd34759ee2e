"""Writes a file to the sandbox, and decides whether it is the one that was asked for."""

from __future__ import annotations

import errno
import hashlib
import os
from collections.abc import Callable, Iterable, Iterator
from typing import NamedTuple

from holdfast_executor.contract.downloads import Download

MB = 1 << 20
RESERVE = 32 * MB
"""What stays free beside the sandbox: a Mesos agent exits when it cannot write a checkpoint."""
SHOWN_DIGITS = 12


class Unusable(Exception):
    """A source does not give the file. The text says why, and has no part of its address."""


class NoRoom(Unusable):
    """The file does not fit on the disk of the sandbox."""


class Content(NamedTuple):
    """The checksums of a file. `sha512` is computed only if the download has one."""

    sha256: str
    sha512: str
    size: int


def measure(download: Download, chunks: Iterable[bytes]) -> Content:
    """Return the checksums of the chunks."""
    short, long, size = hashlib.sha256(), hashlib.sha512(), 0
    for chunk in chunks:
        size += len(chunk)
        short.update(chunk)
        if download.sha512:
            long.update(chunk)
    return Content(short.hexdigest(), long.hexdigest() if download.sha512 else "", size)


def chunks_of(path: str) -> Iterator[bytes]:
    """Yield the content of a file. Raises Unusable."""
    try:
        with open(path, "rb") as file:
            yield from iter(lambda: file.read(MB), b"")
    except OSError as error:
        raise Unusable(f"it cannot be read: {error.strerror}") from None


def written(path: str, chunks: Iterable[bytes], free_up: Callable[[], bool]) -> Iterator[bytes]:
    """Write the chunks to a new file, and yield each. Raises NoRoom, or another OSError.

    `free_up` is called when room is short, until it returns False.
    """
    try:
        with open(path, "wb") as file:
            for chunk in chunks:
                need_room(os.path.dirname(path), len(chunk), free_up)
                file.write(chunk)
                yield chunk
    except OSError as error:
        if error.errno in (errno.ENOSPC, errno.EDQUOT):
            raise NoRoom(f"the disk of the agent is full ({error.strerror})") from None
        raise


def need_room(folder: str, size: int, free_up: Callable[[], bool]) -> None:
    """Raise NoRoom unless so many more bytes fit into the folder."""
    while True:
        disk = os.statvfs(folder)
        free = disk.f_bavail * disk.f_frsize
        if free - size >= RESERVE or not disk.f_blocks:
            return
        if not free_up():
            raise NoRoom(f"the disk of the agent is full ({free // MB} MB are free)")


def check_checksums(download: Download, found: Content) -> None:
    """Raise Unusable unless the content has each checksum of the download."""
    pairs = (("sha256", download.sha256, found.sha256), ("sha512", download.sha512, found.sha512))
    for kind, wanted, has in pairs:
        if wanted and wanted != has:
            first = next(at for at in range(len(has)) if wanted[at] != has[at])
            digits = max(SHOWN_DIGITS, first + 1)
            raise Unusable(
                f"wrong {kind} ({has[:digits]}... of {found.size} bytes, and svc.yml has"
                f" {wanted[:digits]}...)"
            )


def check_form(name: str, path: str) -> None:
    """Raise Unusable if the file is an error page or a damaged archive, as far as that shows.

    Without a checksum, this keeps such a file from replacing a good one in the cache.
    """
    from holdfast_executor import unpack

    if name.endswith((*unpack.ARCHIVES, unpack.PACKED)):
        if not unpack.is_whole(path, name):
            raise Unusable("the file is damaged, or not an archive")
    elif not name.lower().endswith((".htm", ".html", ".xhtml")):
        with open(path, "rb") as file:
            if file.read(1024).lstrip().lower().startswith((b"<!doctype html", b"<html")):
                raise Unusable("the file is a web page")
