"""Unpacks tar and zip files as Mesos' fetcher does with libarchive. Standard library only.

It follows stout/archiver.hpp: members keep their times, but neither their owners nor set-id bits,
and the umask applies. Unlike libarchive, it writes nothing through a link that leaves the sandbox.
"""

import encodings.cp437  # noqa: F401 - zipfile would import it after the change of the user
import gzip  # noqa: F401 - and tarfile would import this
import lzma
import os
import shutil
import stat
import tarfile
import time
import zipfile
import zlib
from collections.abc import Callable, Iterator
from functools import partial
from typing import IO, Final, NamedTuple

_DAMAGE = (OSError, EOFError, zlib.error, lzma.LZMAError, tarfile.TarError, zipfile.BadZipFile)
_TAR_KINDS: Final = {
    tarfile.DIRTYPE: stat.S_IFDIR,
    tarfile.SYMTYPE: stat.S_IFLNK,
    tarfile.FIFOTYPE: stat.S_IFIFO,
    tarfile.CHRTYPE: stat.S_IFCHR,
    tarfile.BLKTYPE: stat.S_IFBLK,
}
_ZIP_OF_UNIX: Final = 3
_READ_HEADER: Final = "Failed to read archive header: "
_WRITE_HEADER: Final = "Failed to write archive header: "


class ArchiveError(Exception):
    """The archive is damaged, or a member cannot be written. The text is the reason."""


class Member(NamedTuple):
    """An entry of an archive. `link` is the target of a symbolic or hard link."""

    name: str
    kind: int
    mode: int
    time: float
    content: Callable[[], IO[bytes] | None]
    link: str = ""
    device: int = 0


def extract(archive: str, sandbox: str) -> None:
    """Unpack an archive, whose content determines its format. Raises ArchiveError."""
    umask = os.umask(0)
    os.umask(umask)
    new_directories = []
    try:
        for member in _members(archive):
            _require_ascii(member)
            target = _place_of(member.name, sandbox)
            try:
                if _create(member, target, sandbox) and member.kind == stat.S_IFDIR:
                    new_directories.append((os.path.realpath(target), member))
                os.utime(target, (member.time, member.time), follow_symlinks=False)
            except OSError as error:
                raise ArchiveError(f"{_WRITE_HEADER}Can't create '{target}'") from error
    except _DAMAGE as error:
        raise ArchiveError(f"{_READ_HEADER}{error}") from error
    finally:
        for directory, member in reversed(new_directories):
            if os.path.realpath(directory) == directory and os.path.isdir(directory):
                os.chmod(directory, member.mode & 0o777 & ~umask)
                os.utime(directory, (member.time, member.time))


def _members(archive: str) -> Iterator[Member]:
    if not os.path.getsize(archive):
        return
    if tarfile.is_tarfile(archive):
        yield from _tar_members(archive)
    elif zipfile.is_zipfile(archive):
        yield from _zip_members(archive)
    else:
        raise ArchiveError("Unrecognized archive format")


def _tar_members(archive: str) -> Iterator[Member]:
    with tarfile.open(archive) as tar:
        for each in tar:
            kind = _TAR_KINDS.get(each.type, stat.S_IFREG)
            content = partial(tar.extractfile, each)
            device = os.makedev(each.devmajor, each.devminor)
            yield Member(each.name, kind, each.mode, each.mtime, content, each.linkname, device)


def _zip_members(archive: str) -> Iterator[Member]:
    with zipfile.ZipFile(archive) as packed:
        for each in packed.infolist():
            mode = each.external_attr >> 16 if each.create_system == _ZIP_OF_UNIX else 0
            kind, link = stat.S_IFREG, ""
            if each.is_dir() or stat.S_ISDIR(mode):
                kind, mode = stat.S_IFDIR, mode or 0o775
            elif stat.S_ISLNK(mode):
                kind, link = stat.S_IFLNK, os.fsdecode(packed.read(each))
            changed = time.mktime((*each.date_time, 0, 0, -1))
            content = partial(packed.open, each)
            yield Member(each.filename, kind, mode or 0o664, changed, content, link)


def _require_ascii(member: Member) -> None:
    """Refuse other characters: Mesos' fetcher has the locale C, whatever its variables say."""
    for field, name in (("Pathname", member.name), ("Linkname", member.link)):
        if not name.isascii():
            raise ArchiveError(
                f"{_READ_HEADER}{field} can't be converted from UTF-8 to current locale."
            )


def _place_of(name: str, sandbox: str) -> str:
    """Return the path for a name in the archive. Raises ArchiveError."""
    if ".." in name.split("/"):
        raise ArchiveError(f"{_WRITE_HEADER}Path contains '..'")
    target = os.path.normpath(f"{sandbox}/{name}")
    parent, inside = os.path.realpath(os.path.dirname(target)), os.path.realpath(sandbox)
    if target != os.path.normpath(sandbox) and not f"{parent}/".startswith(f"{inside}/"):
        raise ArchiveError(f"{_WRITE_HEADER}'{name}' leads out of the sandbox")
    return target


def _create(member: Member, target: str, sandbox: str) -> bool:
    """Put the member in the place of what is there. Return False for a directory that exists."""
    if member.kind == stat.S_IFDIR and os.path.isdir(target):
        return False
    os.makedirs(os.path.dirname(target), exist_ok=True)
    if os.path.lexists(target):
        (os.rmdir if stat.S_ISDIR(os.lstat(target).st_mode) else os.unlink)(target)
    mode = member.mode & 0o777
    if member.kind == stat.S_IFDIR:
        os.mkdir(target, mode | stat.S_IRWXU)
    elif member.kind == stat.S_IFLNK:
        os.symlink(member.link, target)
    elif member.kind != stat.S_IFREG:
        os.mknod(target, member.kind | mode, member.device)
    elif member.link:
        original = _place_of(member.link, sandbox)
        if not os.path.lexists(original):
            raise ArchiveError(f"{_WRITE_HEADER}Hard-link target '{original}' does not exist.")
        os.link(original, target, follow_symlinks=False)
    else:
        with open(os.open(target, os.O_WRONLY | os.O_CREAT | os.O_EXCL, mode), "wb") as file:
            _copy_content(member, file)
    return True


def _copy_content(member: Member, file: IO[bytes]) -> None:
    try:
        if content := member.content():
            shutil.copyfileobj(content, file)
    except _DAMAGE as error:
        raise ArchiveError(f"Failed to read archive data block: {error}") from error
