"""Copies the volumes of a running instance as they are at one moment.

Its processes pause while the copies come to share the blocks of all files, which takes no longer
than making empty files. Part of the program on agents: Python 3.8 and the standard library are all
it has.
"""

from __future__ import annotations

import errno
import fcntl
import os
import signal
import stat
import struct
import subprocess
import sys
import time
from contextlib import contextmanager, suppress
from typing import Iterator, Mapping, NamedTuple, Sequence

from holdfast.agent.backup import ending
from holdfast.agent.backup.commands import dismiss, guarded_by, remove
from holdfast.agent.backup.container import libc
from holdfast.agent.backup.rules.failure_codes import Failed
from holdfast_executor import safe_files
from holdfast_executor.contract.restore_mark import OF_THE_DISK
from holdfast_executor.linux.descriptors import closing_fd, folder_fd
from holdfast_executor.linux.processes import AT_REST, Process, read_processes, thread_states

COPIES = ".holdfast-snapshot"
"""In the first volume: the copies, while there are any."""

FICLONE = 0x40049409
"""The request to share the blocks of another file (ioctl_ficlone(2))."""

GET_FLAGS, SET_FLAGS, NO_COW = 0x80086601, 0x40086602, 0x800000
"""btrfs shares blocks only between files that agree in `chattr +C` (ioctl_iflags(2))."""

CANNOT_SHARE = (errno.EOPNOTSUPP, errno.ENOTTY, errno.EINVAL, errno.ENOSYS, errno.EXDEV)

DEFAULT_ACL, LABEL = "system.posix_acl_default", "security.selinux"

LONGEST_PAUSE = 10.0
"""Seconds after which the service goes on in any case."""

GUARD = """\
exec 3<&0
{ pids=; while read -r pid <&3; do [ "$pid" != done ] || exit; pids="$pids $pid"; done
kill -CONT $pids; rm -rf "$0"; } >/dev/null 2>&1 &"""
"""Is told of processes that pause. If its input ends without a last word, the program that paused
them was killed: then it lets them go on, and removes the copies."""


class Copy(NamedTuple):
    """The copy of a file of any kind, and what is to be set on it after the pause."""

    path: str
    former: os.stat_result
    attributes: Mapping[str, bytes]


class Copies(NamedTuple):
    """The copies of all volumes in a `folder`, under their own paths, and the seconds for which the
    service has paused."""

    folder: str
    pause: float


@contextmanager
def cloned(volumes: Sequence[str]) -> Iterator[Copies]:
    """Yield copies of the volumes, which are removed afterwards.

    Raises Failed. If a file cannot be read or cannot share blocks, nothing has paused.
    """
    place = os.path.join(os.path.realpath(volumes[0]), COPIES)
    remove(place)  # of a machine that lost power
    os.mkdir(place, 0o700)
    with _guarded(place) as guard, _held(place) as folder:
        _must_share(volumes, folder)
        for volume in volumes:
            _must_reach(volume, folder)
        for volume in volumes:
            _write_dirty_pages(volume)
        made: list[Copy] = []
        linked: dict[tuple[int, int], str] = {}
        with _paused(guard) as begun:
            for volume in volumes:
                made += _copy(volume, os.path.join(folder, volume), begun + LONGEST_PAUSE, linked)
        pause = time.monotonic() - begun
        # A folder comes after what is in it.
        if foreign := sum(not _finish(*each) for each in reversed(made)):
            sys.stderr.write(f"Files saved without their owner or an attribute: {foreign}\n")
        yield Copies(folder, pause)


def _finish(path: str, former: os.stat_result, attributes: Mapping[str, bytes]) -> bool:
    """Make a copy like its original. Return False if only root could set all of that: a restore by
    this user could not set it either."""
    mode, is_same = stat.S_IMODE(former.st_mode), True
    try:
        os.chown(path, former.st_uid, former.st_gid, follow_symlinks=False)
    except PermissionError:  # it stays this user's, who must read it and lends nobody its rights
        mode, is_same = mode & 0o1777 | (0o500 if stat.S_ISDIR(former.st_mode) else 0o400), False
    # After the owner, whose change removes some. An ACL is last: it may forbid to write.
    for name in sorted(attributes, key=lambda name: name.startswith("system.")):
        try:
            os.setxattr(path, name, attributes[name], follow_symlinks=False)
        except PermissionError:
            is_same = False
    if not stat.S_ISLNK(former.st_mode):
        os.chmod(path, mode)
    os.utime(path, ns=(former.st_atime_ns, former.st_mtime_ns), follow_symlinks=False)
    return is_same


@contextmanager
def _held(place: str) -> Iterator[str]:
    """Yield a path to this folder that holds if the volume's owner puts a link in its place."""
    with folder_fd(place, os.O_NOFOLLOW) as opened:
        found = os.fstat(opened)
        if found.st_uid != os.geteuid() or found.st_mode & 0o077 or os.listdir(opened):
            raise Failed(f"another process replaced {place}")
        if DEFAULT_ACL in _attributes(f"/proc/self/fd/{opened}/."):  # all copies would inherit it
            os.removexattr(opened, DEFAULT_ACL)
        yield f"/proc/self/fd/{opened}"


def _must_share(volumes: Sequence[str], folder: str) -> None:
    """Raise Failed if files of these volumes cannot share blocks with copies in the folder."""
    if len({os.stat(volume).st_dev for volume in volumes}) > 1:
        raise _refusal("its volumes are on several disks, and `snapshot: clone` needs one")
    source, target = (os.path.join(folder, name) for name in ("source", "target"))
    with open(source, "wb") as file:
        file.write(bytes(4096))
    try:
        _share(source, target)
    except OSError as error:
        if error.errno not in CANNOT_SHARE:
            raise
        why = "cannot share blocks between files, as XFS and btrfs do"
        raise _refusal(f"the disk of volume {volumes[0]} {why}") from error
    os.unlink(source)
    os.unlink(target)


def _must_reach(volume: str, copies: str) -> None:
    """Raise Failed unless each file can be read, and one of each mount be copied. The service
    changes them meanwhile."""
    todo, mounts, trial = [volume], set(), os.path.join(copies, ".trial")
    while todo:
        path = todo.pop()
        try:
            mode = (os.stat if path == volume else os.lstat)(path).st_mode
            if stat.S_ISDIR(mode):
                left_out = (COPIES, OF_THE_DISK) if path == volume else ()
                todo += [f"{path}/{name}" for name in os.listdir(path) if name not in left_out]
            elif stat.S_ISREG(mode) and (mount := _mount_of(path)) not in mounts:
                _share(path, trial)
                os.unlink(trial)
                mounts.add(mount)
        except (FileNotFoundError, NotADirectoryError):
            continue
        except PermissionError as error:
            why = f"its user may not read {path!r}"
            raise _refusal(why, "Allow that with chown or chmod, or use a `command`") from error
        except OSError as error:
            if error.errno not in CANNOT_SHARE:
                raise
            raise _refusal(f"{path!r} is on another mount, and cannot be cloned") from error


def _mount_of(path: str) -> tuple[int, ...]:
    """Open the file, and return its device and its mount. Before Linux 5.18 only the files of one
    mount share blocks."""
    with closing_fd(os.open(path, os.O_RDONLY | os.O_NOFOLLOW | os.O_NONBLOCK)) as file:
        with open(f"/proc/self/fdinfo/{file}") as lines:
            ids = [int(line[7:]) for line in lines if line.startswith("mnt_id:")]
        return (os.fstat(file).st_dev, *ids)


def _refusal(why: str, remedy: str = "Use `snapshot: stop`, or a `command`") -> Failed:
    return Failed(f"the service did not pause: {why}. {remedy}")


def _write_dirty_pages(volume: str) -> None:
    """Have the kernel write now what it would have to write during the pause."""
    with closing_fd(os.open(volume, os.O_RDONLY)) as fd:
        libc.syncfs(fd)


def _copy(
    volume: str, target: str, deadline: float, linked: dict[tuple[int, int], str]
) -> list[Copy]:
    """Return what was copied, a folder before what is in it. `linked` has the copies of the files
    with several names, by device and inode."""
    os.makedirs(target)
    top = os.path.realpath(volume)
    made = [Copy(target, os.stat(top), _attributes(top))]
    todo = [("", target)]
    while todo:
        folder, copy = todo.pop()
        with safe_files.pinned(top, folder) as pinned:  # a stray process has not paused
            for entry in os.scandir(pinned):
                if time.monotonic() > deadline:
                    raise Failed(
                        f"the service would have paused for more than {LONGEST_PAUSE:g} s."
                        " It goes on. Use a `command` instead of `snapshot: clone`"
                    )
                path, former = os.path.join(copy, entry.name), entry.stat(follow_symlinks=False)
                inode = (former.st_dev, former.st_ino)
                if stat.S_ISDIR(former.st_mode):
                    if not folder and entry.name in (COPIES, OF_THE_DISK):
                        continue
                    os.mkdir(path, 0o700)
                    todo.append((os.path.join(folder, entry.name), path))
                elif inode in linked:
                    os.link(linked[inode], path, follow_symlinks=False)
                    continue
                elif not _make_like(entry.path, former, path):
                    continue
                elif former.st_nlink > 1:
                    linked[inode] = path
                made.append(Copy(path, former, _attributes(entry.path)))
    return made


def _make_like(source: str, former: os.stat_result, target: str) -> bool:
    """Copy what is no folder. Return False if it is left out."""
    kind = stat.S_IFMT(former.st_mode)
    if kind == stat.S_IFSOCK:  # tar saves none
        return False
    if kind == stat.S_IFREG:
        _share(source, target)
    elif kind == stat.S_IFLNK:
        os.symlink(os.readlink(source), target)
    else:
        try:
            os.mknod(target, kind | 0o600, former.st_rdev)
        except PermissionError:  # a restore could not make it either
            sys.stderr.write(f"Left out, since this user may not make devices: {source!r}\n")
            return False
    return True


def _attributes(path: str) -> dict[str, bytes]:
    """Return the extended attributes, among them ACLs. The label of SELinux is the place's."""
    try:
        names = os.listxattr(path, follow_symlinks=False)
    except OSError as error:
        if error.errno != errno.ENOTSUP:
            raise
        return {}
    return {name: os.getxattr(path, name, follow_symlinks=False) for name in names if name != LABEL}


def _share(source: str, target: str) -> None:
    """Make a file with the same blocks."""
    one = os.open(source, os.O_RDONLY | os.O_NOFOLLOW | os.O_NONBLOCK)
    try:
        other = os.open(target, os.O_WRONLY | os.O_CREAT | os.O_EXCL, 0o600)
        try:
            fcntl.ioctl(other, FICLONE, one)
        except OSError as error:
            if error.errno != errno.EINVAL or not (_flags(one) ^ _flags(other)) & NO_COW:
                raise
            fcntl.ioctl(other, SET_FLAGS, struct.pack("I", _flags(other) ^ NO_COW))
            fcntl.ioctl(other, FICLONE, one)
        finally:
            os.close(other)
    finally:
        os.close(one)


def _flags(file: int) -> int:
    return int.from_bytes(fcntl.ioctl(file, GET_FLAGS, bytes(4)), sys.byteorder)


@contextmanager
def _guarded(copies: str) -> Iterator[subprocess.Popen[bytes]]:
    """Remove the copies afterwards, also if this program is killed. Yield who sees to that."""
    path = {"PATH": os.environ.get("PATH", os.defpath)}  # no mark: it outlives the task
    guard = guarded_by((GUARD, copies), path)
    try:
        yield guard
    finally:
        remove(copies)
        dismiss(guard)


@contextmanager
def _paused(guard: subprocess.Popen[bytes]) -> Iterator[float]:
    """Let the other processes of the instance pause; yield since when."""
    assert guard.stdin is not None
    stopped: list[int] = []
    begun = time.monotonic()
    try:
        while fresh := [pid for pid in _others(guard.pid) if pid not in stopped]:
            for pid in fresh:
                try:
                    _signal(pid, 0)
                except PermissionError as error:
                    raise _refusal(f"its process {pid} is of another user") from error
            guard.stdin.write("".join(f"{pid}\n" for pid in fresh).encode())
            guard.stdin.flush()
            stopped += fresh
            for pid in fresh:
                _signal(pid, signal.SIGSTOP)
        while not all(map(_stands, stopped)):
            if time.monotonic() > begun + LONGEST_PAUSE:
                raise Failed("the service could not pause. It goes on")
            time.sleep(0.001)
        yield begun
    finally:
        with ending.deferred():
            for pid in stopped:
                _signal(pid, signal.SIGCONT)


def _others(guard: int) -> list[int]:
    """Return the processes of the instance that run, without this program and its own."""
    known = {process.pid: process for process in read_processes()}
    executor, this = os.getppid(), os.getpid()

    def belongs(process: Process) -> bool:
        at: Process | None = process
        while at is not None and at.pid != this:
            if at.parent == executor:
                return at.pid != this and process.session != guard
            at = known.get(at.parent)
        return False

    return [each.pid for each in known.values() if each.state not in AT_REST and belongs(each)]


def _stands(pid: int) -> bool:
    """Return whether no thread of a process runs."""
    return thread_states(pid) <= AT_REST


def _signal(pid: int, number: int) -> None:
    with suppress(ProcessLookupError):
        os.kill(pid, number)
