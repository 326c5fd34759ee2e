"""Creates, removes and adjusts single files on the target. Functions raise OSError."""

from __future__ import annotations

import os
import stat

from holdfast_executor.contract.transfer import CANNOT_COPY
from holdfast_executor.linux.descriptors import closing_fd
from holdfast_executor.transfer import disk, entries, holes
from holdfast_executor.transfer.entries import Attributes
from holdfast_executor.transfer.faults import Failed, shown

_NAMES = {
    "mode": "mode",
    "user": "owner",
    "group": "group",
    "mtime": "time of modification",
    "target": "link target",
    "extended": "extended attributes",
}


def open_up(path: bytes) -> None:
    """Let the owner write to a file or folder. `settle` puts its mode back."""
    if os.geteuid():
        mode = os.lstat(path).st_mode
        needed = 0o700 if stat.S_ISDIR(mode) else 0o600
        if mode & needed != needed and not stat.S_ISLNK(mode):
            os.chmod(path, stat.S_IMODE(mode) | needed)


def remove(path: bytes) -> None:
    """Remove a file, or a folder with all in it."""
    pending, folders = [path], []
    while pending:
        path = pending.pop()
        if stat.S_ISDIR(os.lstat(path).st_mode):
            open_up(path)
            folders.append(path)
            pending += [path + b"/" + name for name in os.listdir(path)]
        else:
            os.unlink(path)
    for folder in reversed(folders):
        os.rmdir(folder)


def create_special(path: bytes, wanted: Attributes) -> None:
    """Create a symbolic link, a pipe, a socket or a device."""
    if stat.S_ISLNK(wanted.mode):
        os.symlink(wanted.target, path)
    else:
        os.mknod(path, stat.S_IFMT(wanted.mode) | 0o600, wanted.size)


def resize(path: bytes, size: int) -> None:
    """Cut a file, or create it as one hole."""
    with closing_fd(entries.open_file(path, os.O_WRONLY | os.O_CREAT)) as file:
        os.ftruncate(file, size)


def shape(path: bytes, found: os.stat_result, wanted: bytes) -> None:
    """Give a regular file the holes of the source."""
    with closing_fd(entries.open_file(path)) as file:
        if holes.find(file, found.st_size) == wanted:
            return
    disk.require(path, found.st_size - holes.total(wanted) - found.st_blocks * 512)
    open_up(path)
    with closing_fd(entries.open_file(path, os.O_RDWR)) as file:
        holes.make(file, found.st_size, wanted)


def settle(path: bytes, packed: bytes, found: os.stat_result | None = None) -> None:
    """Give a file the owner, extended attributes, mode and time of the source.

    `found` is its present status, if the caller has that.
    """
    wanted, found = entries.attributes_of(packed), found or os.lstat(path)
    changed = (found.st_uid, found.st_gid) != (wanted.user, wanted.group)
    if changed:  # first, because it clears set-user-ID and capabilities
        os.chown(path, wanted.user, wanted.group, follow_symlinks=False)
    if entries.read_extended(path) != wanted.extended:
        changed = True
        _set_extended(path, wanted.extended)
    if (changed or found.st_mode != wanted.mode) and not stat.S_ISLNK(found.st_mode):
        changed = True
        os.chmod(path, stat.S_IMODE(wanted.mode))
    if found.st_mtime_ns != wanted.mtime:
        os.utime(path, ns=(found.st_atime_ns, wanted.mtime), follow_symlinks=False)
    found = os.lstat(path)
    if changed or found.st_mtime_ns != wanted.mtime:
        lost = unequal(packed, entries.read_attributes(path, found))
        if lost:
            raise Failed(
                CANNOT_COPY,
                f"the target does not keep the {lost} of {shown(path)}. Choose a target with the"
                " same type of file system, users and groups",
            )


def unequal(one: bytes, other: bytes) -> str:
    """Name the first of the packed attributes that differs, except the size; "" if none does."""
    first, second = entries.attributes_of(one), entries.attributes_of(other)
    return next((n for key, n in _NAMES.items() if getattr(first, key) != getattr(second, key)), "")


def _set_extended(path: bytes, wanted: dict[bytes, bytes]) -> None:
    open_up(path)
    for name in entries.read_extended(path).keys() - wanted.keys():
        os.removexattr(path, name, follow_symlinks=False)
    # ACLs come last: they can take away the right to write the others.
    for name in sorted(wanted, key=lambda name: name.startswith(b"system.")):
        os.setxattr(path, name, wanted[name], follow_symlinks=False)
