"""Opens files without following a link that a task could have made.

The executor of a service of root is root, while its server may run as another user. That user can
leave links, hard links and pipes wherever it may write, and on a volume they outlast the task. So
each part of a path is opened on its own, and checked. The backup program has this module too.
"""

from __future__ import annotations

import contextlib
import errno
import os
import stat
from collections.abc import Iterator, Mapping

from holdfast_executor.contract.mounts import behind, is_within
from holdfast_executor.linux.descriptors import closing_fd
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
                raise _refusal(volumes.shortened(there))
        yield folder, name
    finally:
        os.close(folder)


def _refusal(link: str) -> LinkRefused:
    return LinkRefused(
        f"{link} is a link that a task could have made, so it is not followed. Replace it by a"
        " folder, or name its target instead"
    )


@contextlib.contextmanager
def pinned(top: str, path: str, create: int = 0) -> Iterator[str]:
    """Yield a name for a path below the folder `top`, which no task can lead elsewhere.

    No link below `top` is followed, whoever owns it. With S_IFDIR or S_IFREG as `create`, a missing
    path becomes an empty folder or file. Raises OSError.
    """
    names = [name for name in path.split("/") if name not in ("", ".")]
    if ".." in names:
        raise OSError(f"{path} may lead out of {top}")
    opened = os.open(top, os.O_PATH | os.O_DIRECTORY)
    try:
        for depth, name in enumerate(names, 1):
            with contextlib.suppress(FileExistsError):
                if create == stat.S_IFREG and depth == len(names):
                    os.close(os.open(name, os.O_CREAT | os.O_EXCL, 0o666, dir_fd=opened))
                elif create:
                    os.mkdir(name, dir_fd=opened)
            former, opened = opened, os.open(name, _PART, dir_fd=opened)
            os.close(former)
            if stat.S_ISLNK(os.fstat(opened).st_mode):
                raise _refusal("/".join(names[:depth]))
        yield f"/proc/self/fd/{opened}"
    finally:
        os.close(opened)


def is_link(path: str) -> bool:
    """Unlike `os.path.islink`, raise OSError if that is unknown, as behind a closed folder."""
    try:
        return stat.S_ISLNK(os.lstat(path).st_mode)
    except (FileNotFoundError, NotADirectoryError):
        return False


def resolve(path: str, folders: Mapping[str, str]) -> str:
    """Return the path without links, in a container that has `folders` at these mount points.

    The links of the image, which is at "/", are followed. In a mounted folder, a link of another
    user is refused: a server could make its files cover those that root runs. Raises OSError.
    """
    return way(path, folders)[-1]


def way(path: str, folders: Mapping[str, str], *, any_owner: bool = False) -> list[str]:
    """Return each place that `resolve` passes. With `any_owner`, it refuses no link."""
    places, todo, links = ["/"], path.split("/"), 0
    while todo:
        there = os.path.normpath(os.path.join(places[-1], todo.pop(0)))
        if there in folders or not is_link(file := behind(there, folders)):
            places.append(there)
            continue
        links += 1
        if links > MOST_LINKS:
            raise OSError(f"the links on the path {path} form a loop")
        with closing_fd(os.open(file, _PART)) as link:
            is_mounted = any(is_within(there, point) for point in folders if point != "/")
            if is_mounted and not any_owner and os.fstat(link).st_uid not in (0, os.geteuid()):
                raise _refusal(there)
            target = os.readlink("", dir_fd=link)
        if os.path.isabs(target):
            places.append("/")
        todo[:0] = target.split("/")
    return places


def leads_out(top: str, path: str) -> bool:
    """Return whether a process outside the root folder `top` would leave it on this path in it."""
    here: list[str] = []
    todo, links = path.split("/"), 0
    while todo:
        name = todo.pop(0)
        if name == "..":
            if not here:
                return True
            here.pop()
        elif name in ("", "."):
            continue
        elif is_link(file := os.path.join(top, *here, name)):
            links += 1
            target = os.readlink(file)
            if os.path.isabs(target) or links > MOST_LINKS:
                return True
            todo[:0] = target.split("/")
        else:
            here.append(name)
    return False


def copy(source: str, target: str, above: int | None = None) -> None:
    """Copy a file, link or folder into a folder that no task can change. Raises OSError.

    Modes and times are kept, and root also keeps the owners. Links are copied as links. Pipes,
    sockets and devices are left out, and so is what a task removes meanwhile.
    """
    try:
        opened = os.open(source, _PART, dir_fd=above)
    except FileNotFoundError:
        return
    with closing_fd(opened):
        found, original = os.fstat(opened), f"/proc/self/fd/{opened}"
        if stat.S_ISLNK(found.st_mode):
            os.symlink(os.readlink("", dir_fd=opened), target)
        elif stat.S_ISDIR(found.st_mode):
            os.mkdir(target, 0o700)
            for name in os.listdir(original):
                copy(name, os.path.join(target, name), opened)
        elif stat.S_ISREG(found.st_mode):
            with open(original, "rb") as content, open(target, "xb") as file:
                file.write(content.read(found.st_size))
        else:
            return
    if os.geteuid() == 0:
        os.lchown(target, found.st_uid, found.st_gid)
    if not stat.S_ISLNK(found.st_mode):
        os.chmod(target, stat.S_IMODE(found.st_mode))
        os.utime(target, ns=(found.st_atime_ns, found.st_mtime_ns))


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
