"""Unpacks fetched archives like the agent's fetcher, but never over a volume.

Mesos fetches into a sandbox that already contains the volumes, and would unpack archives over them
at every start. So agents are told to only save the archives, in a folder of ours. The executor
starts this program to do the rest: `unpack SANDBOX [VOLUME...]`.
"""

from __future__ import annotations

import contextlib
import io
import os
import shutil
import stat
import sys
from collections.abc import Callable, Sequence
from typing import IO, TYPE_CHECKING

from holdfast_executor.contract import ARCHIVE_NAME, FETCHED_FOLDER, RUNTIMES_FOLDER
from holdfast_executor.volumes.paths import Volumes

if TYPE_CHECKING:
    import tarfile
    import zipfile

ARCHIVES = (".tar", ".tgz", ".tar.gz", ".tbz2", ".tar.bz2", ".txz", ".tar.xz", ".zip")
"""File names that Mesos' fetcher unpacks; the content determines the format."""
PACKED = ".gz"
"""The ending of a single compressed file."""
OURS = (ARCHIVE_NAME, FETCHED_FOLDER, RUNTIMES_FOLDER, "stdout", "stderr")
"""Reserved names at the top of the sandbox."""
CHUNK = 1 << 20
SHOWN = 3
"""How many of the omitted files are named in a message."""


class UnpackError(Exception):
    """A fetched file cannot be unpacked; the text names it."""


def main(arguments: Sequence[str]) -> int:
    """Unpack everything. Return 0, or 1 with the reason as the last line on stderr."""
    sandbox, *volumes = arguments
    try:
        place_all(sandbox, Volumes(sandbox, volumes), _say)
    except UnpackError as error:
        _say(str(error))
        return 1
    return 0


def _say(text: str) -> None:
    sys.stderr.write(f"{text}\n")


def place_all(sandbox: str, volumes: Volumes, say: Callable[[str], None]) -> None:
    """Move each fetched file to the sandbox and unpack it there, in the order of `uris`."""
    folder = os.path.join(sandbox, FETCHED_FOLDER)
    damaged: tuple[type[Exception], ...] = (OSError, EOFError, ValueError, *_decoding_errors())
    for number in sorted(os.listdir(folder), key=int):
        for name in os.listdir(os.path.join(folder, number)):
            ground = Ground(sandbox, volumes, name)
            try:
                _place(os.path.join(folder, number, name), name, ground)
            except damaged as error:
                raise UnpackError(f"cannot unpack {name}: {error}") from error
            for text in ground.complaints():
                say(text)
        with contextlib.suppress(OSError):  # omitted files stay there
            os.removedirs(os.path.join(folder, number))


def is_whole(path: str, name: str) -> bool:
    """Return whether an archive or a compressed file of that name can be read to its end."""
    import gzip
    import tarfile
    import zipfile

    damaged: tuple[type[Exception], ...] = (
        *(OSError, EOFError, ValueError, RuntimeError, tarfile.TarError, zipfile.BadZipFile),
        *_decoding_errors(),
    )
    try:
        if not name.endswith(ARCHIVES):
            with gzip.open(path) as packed:
                while packed.read(CHUNK):
                    pass
            return os.path.getsize(path) > 0
        if tarfile.is_tarfile(path):
            with tarfile.open(path) as archive:
                archive.getmembers()
                if isinstance(archive.fileobj, io.BufferedReader):  # not compressed
                    # tarfile takes a cut between two members, or in a header, for the end.
                    archive.fileobj.seek(archive.offset)
                    return archive.fileobj.read(tarfile.BLOCKSIZE) == bytes(tarfile.BLOCKSIZE)
                while archive.fileobj and archive.fileobj.read(CHUNK):
                    pass
            return True
        with zipfile.ZipFile(path) as zipped:
            return zipped.testzip() is None
    except damaged:
        return False


def _decoding_errors() -> tuple[type[Exception], ...]:
    """Return the exceptions for damaged content; lzma may be missing in Python."""
    import zlib

    try:
        from lzma import LZMAError
    except ImportError:
        return (zlib.error,)
    return zlib.error, LZMAError


def _place(fetched: str, name: str, ground: Ground) -> None:
    path = ground.clear(name)
    if path is None:
        return
    os.replace(fetched, path)
    if name.endswith(ARCHIVES):
        _unpack(path, ground)
    elif name.endswith(PACKED):
        import gzip

        target = ground.clear(name[: -len(PACKED)])
        if target is not None:
            with gzip.open(path) as packed, open(target, "xb") as file:
                shutil.copyfileobj(packed, file, CHUNK)


def _unpack(path: str, ground: Ground) -> None:
    import tarfile
    import zipfile

    try:
        if tarfile.is_tarfile(path):
            with tarfile.open(path) as archive:
                for member in archive:
                    _unpack_member(archive, member, ground)
                while archive.fileobj and archive.fileobj.read(CHUNK):
                    pass  # the checksum is at the end
        elif zipfile.is_zipfile(path):
            with zipfile.ZipFile(path) as packed:
                for entry in packed.infolist():
                    _unpack_zipped(packed, entry, ground)
        else:
            raise UnpackError(f"{ground.name} is not an archive, despite its name")
    except (tarfile.TarError, zipfile.BadZipFile, RuntimeError, NotImplementedError) as error:
        raise UnpackError(f"cannot unpack {ground.name}: {error}") from error
    ground.finish()


def _unpack_member(archive: tarfile.TarFile, member: tarfile.TarInfo, ground: Ground) -> None:
    if member.isdir():
        ground.folder(member.name, member.mode, member.mtime)
    elif member.issym():
        ground.link(member.name, member.linkname)
    elif member.islnk() and ground.twin(member.name, member.linkname):
        pass
    elif member.isreg() or member.islnk():
        try:
            content = archive.extractfile(member)
        except KeyError:  # the target of the link is not in the archive
            content = None
        if content is None:
            ground.leave_out(member.name, f"{member.linkname} does not exist")
            return
        with content:
            ground.file(member.name, content, member.mode, member.mtime)
    else:
        ground.leave_out(member.name, "it is a device or a pipe")


def _unpack_zipped(archive: zipfile.ZipFile, entry: zipfile.ZipInfo, ground: Ground) -> None:
    import time

    mode = entry.external_attr >> 16
    changed = time.mktime((*entry.date_time, 0, 0, -1))
    if entry.is_dir():
        ground.folder(entry.filename, mode or 0o777, changed)
    elif stat.S_ISLNK(mode):
        ground.link(entry.filename, os.fsdecode(archive.read(entry)))
    else:
        with archive.open(entry) as content:
            ground.file(entry.filename, content, mode or 0o666, changed)


class Ground:
    """The destination of one archive or file: the sandbox without its volumes.

    Owners are not kept; permissions are limited by the umask.
    """

    def __init__(self, sandbox: str, volumes: Volumes, name: str) -> None:
        self.name = name
        self._sandbox = os.path.realpath(sandbox)
        self._volumes = volumes
        self._allowed = 0o777 & ~_umask()
        self._volumes_at = {
            os.path.join(os.path.realpath(os.path.join(sandbox, folder)), last): volume
            for volume in volumes.paths
            for folder, last in [os.path.split(volume)]
        }
        self._known: dict[str, tuple[str, str]] = {}
        self._folders: list[tuple[str, int, float]] = []
        self._left_out: dict[str, list[str]] = {}

    def file(self, name: str, content: IO[bytes], mode: int, changed: float) -> None:
        path = self.clear(name)
        if path is None:
            return
        with open(path, "xb") as file:
            shutil.copyfileobj(content, file, CHUNK)
            os.fchmod(file.fileno(), mode & self._allowed)
        os.utime(path, (changed, changed))

    def folder(self, name: str, mode: int, changed: float) -> None:
        path = self._path(name)
        if path is None or os.path.isdir(path):
            return  # also if a link leads to it
        if os.path.lexists(path):
            os.unlink(path)
            self._known.clear()
        os.mkdir(path)
        self._folders.append((path, mode & self._allowed, changed))

    def link(self, name: str, target: str) -> None:
        """Create a symbolic link to any target: nothing is written through it."""
        path = self.clear(name)
        if path is not None:
            os.symlink(target, path)
            self._known.clear()

    def twin(self, name: str, other: str) -> bool:
        """Create a second name for an existing file; return False if it does not exist."""
        folder, last = os.path.split(os.path.normpath(other.lstrip("/")))
        inside, reason = self._folder_for(folder)
        source = os.path.join(inside, last)
        if reason or os.path.islink(source) or not os.path.isfile(source):
            return False
        path = self._path(name)
        if path is not None and path != source:
            self.clear(name)
            os.link(source, path)
        return True

    def finish(self) -> None:
        """Set the permissions of folders last, because they can forbid writing."""
        for path, mode, changed in reversed(self._folders):
            os.chmod(path, mode)
            os.utime(path, (changed, changed))

    def leave_out(self, name: str, reason: str) -> None:
        self._left_out.setdefault(reason, []).append(name)

    def complaints(self) -> list[str]:
        """Return messages about omitted files, with the reasons."""
        return [
            f"{self.name}: {_some(names)} not unpacked, because {reason}"
            for reason, names in self._left_out.items()
        ]

    def clear(self, name: str) -> str | None:
        """Return the path for a new file, after removing any link or file there."""
        path = self._path(name)
        if path is not None and os.path.lexists(path):
            os.unlink(path)
            self._known.clear()
        return path

    def _path(self, name: str) -> str | None:
        """Return the path of a member, and create its folder; None if the member is omitted."""
        clean = os.path.normpath(name.lstrip("/"))
        if clean in (".", ".."):
            return None
        folder, _, last = clean.rpartition("/")
        if folder not in self._known:
            self._known[folder] = self._folder_for(folder)
        inside, reason = self._known[folder]
        path = os.path.join(inside, last)
        if path in self._volumes_at:
            reason = _is_volume(self._volumes_at[path])
        elif not reason and path[len(self._sandbox) + 1 :].partition("/")[0] in OURS:
            reason = "the sandbox has its own file of that name"
        if reason:
            self.leave_out(name, reason)
            return None
        os.makedirs(inside, exist_ok=True)
        return path

    def _folder_for(self, folder: str) -> tuple[str, str]:
        """Return the real path of a folder in the archive, and why nothing may be written there."""
        real = os.path.realpath(os.path.join(self._sandbox, folder))
        volume = self._volumes.holding(real)
        if volume is not None:
            return real, _is_volume(volume)
        if not os.path.join(real, "").startswith(os.path.join(self._sandbox, "")):
            return real, "it leads out of the sandbox"
        return real, ""


def _is_volume(volume: str) -> str:
    return (
        f"{volume} is a volume, and archives are never unpacked over its data (use a `create` "
        "hook to fill a new volume)"
    )


def _some(names: Sequence[str]) -> str:
    shown = ", ".join(names[:SHOWN])
    return shown if len(names) <= SHOWN else f"{shown} and {len(names) - SHOWN} more"


def _umask() -> int:
    mask = os.umask(0o022)
    os.umask(mask)
    return mask
