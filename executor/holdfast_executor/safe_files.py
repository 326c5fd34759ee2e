"""Opens files without following a link that a task could have made.

The executor of a service of root is root, while its server may run as another user. That user can
leave links, hard links and pipes wherever it may write, and on a volume they outlast the task. So
each part of a path is opened on its own, and checked.
"""

from __future__ import annotations

import contextlib
import errno
import os
import stat
from collections.abc import Iterator

from holdfast_executor.volumes.paths import Volumes

MOST_LINKS = 40
_PART = os.O_PATH | os.O_NOFOLLOW
_PLAIN = os.O_NOFOLLOW | os.O_NONBLOCK


class LinkRefused(OSError):
    """A folder on the way is a link that is not followed; the text names it and the remedy."""


def write_problem(destination: str, error: Exception) -> str:
    """Return why a file cannot be written, with its path only once."""
    if isinstance(error, LinkRefused):
        return str(error)
    return f"cannot write {destination}: {getattr(error, 'strerror', None) or error}"


@contextlib.contextmanager
def located(path: str, volumes: Volumes, *, create: bool = True) -> Iterator[tuple[int, str]]:
    """Yield the open folder of an absolute path, and the name in it. Raises OSError.

    `create` makes missing folders. If the name is a link, that must not be followed.
    """
    todo = volumes.in_real_sandbox(path).split("/")
    here, links = "/", 0
    folder = os.open(here, _PART)
    try:
        while True:
            name = todo.pop(0) or "."
            there = os.path.normpath(os.path.join(here, name))
            target = volumes.links.get(there) or _target(folder, name, there, volumes)
            if target:
                links += 1
                if links > MOST_LINKS:
                    raise OSError(errno.ELOOP, os.strerror(errno.ELOOP))
                todo[:0] = target.split("/")
                if not target.startswith("/"):
                    continue
                name = there = "/"
            elif not todo:
                break
            elif create:
                with contextlib.suppress(FileExistsError):
                    os.mkdir(name, dir_fd=folder)
            former, folder, here = folder, os.open(name, _PART, dir_fd=folder), there
            os.close(former)
            if stat.S_ISLNK(os.fstat(folder).st_mode):
                raise LinkRefused(
                    f"{volumes.shortened(there)} is a link that a task could have made, so it is"
                    " not followed. Replace it by a folder, or name its target instead"
                )
        yield folder, name
    finally:
        os.close(folder)


def _target(folder: int, name: str, path: str, volumes: Volumes) -> str:
    """Return the target of a link that may be followed; "" for other links, and all else."""
    try:
        opened = os.open(name, _PART, dir_fd=folder)
    except FileNotFoundError:
        return ""
    try:
        link = os.fstat(opened)
        if not stat.S_ISLNK(link.st_mode) or link.st_uid not in (0, os.geteuid()):
            return ""
        if os.geteuid() == 0:
            above = os.fstat(folder)
            shared = above.st_mode & 0o022 and not above.st_mode & stat.S_ISVTX
            leaves = volumes.is_of_tasks(path) and not volumes.is_of_tasks(os.path.realpath(path))
            if above.st_uid != 0 or shared or leaves:
                return ""
        return os.readlink("", dir_fd=opened)
    finally:
        os.close(opened)


def open_own(name: str, flags: int, mode: int, folder: int | None = None) -> int:
    """Open or create a file to write. Raises OSError.

    A link, a pipe or a file that has a second name is replaced; what it leads to stays as it is.
    """
    with contextlib.suppress(FileNotFoundError):
        if _leads_elsewhere(os.lstat(name, dir_fd=folder)):
            os.unlink(name, dir_fd=folder)
    opened = os.open(name, flags | os.O_CREAT | _PLAIN, mode, dir_fd=folder)
    if _leads_elsewhere(os.fstat(opened)):
        os.close(opened)
        raise OSError(f"another process replaced {name} while it was opened")
    return opened


def _leads_elsewhere(found: os.stat_result) -> bool:
    if stat.S_ISREG(found.st_mode):
        return found.st_nlink > 1
    return stat.S_ISLNK(found.st_mode) or stat.S_ISFIFO(found.st_mode)


def read(path: str, volumes: Volumes, most: int) -> bytes:
    """Return the first bytes of a regular file. Raises OSError."""
    with located(path, volumes, create=False) as (folder, name):
        if not stat.S_ISREG(os.lstat(name, dir_fd=folder).st_mode):
            raise OSError(f"{volumes.shortened(path)} is not a regular file")
        with open(os.open(name, os.O_RDONLY | _PLAIN, dir_fd=folder), "rb") as stream:
            return stream.read(most) or b""
