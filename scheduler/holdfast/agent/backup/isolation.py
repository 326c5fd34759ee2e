"""Runs a command where it reaches nothing of the living service: no network, no process of it, and
another folder in place of its sandbox and volumes.
"""

from __future__ import annotations

import fcntl
import os
import socket
import stat
import struct
import tempfile
from typing import Callable, Sequence

from holdfast.agent.backup.commands import die_with_parent
from holdfast.agent.backup.container import (
    MS_BIND,
    MS_PRIVATE,
    MS_REC,
    SANDBOX,
    mount,
    show,
    unshare,
)
from holdfast.agent.backup.download import FOLDER
from holdfast_executor import safe_files
from holdfast_executor.contract.encryption import TEMPORARY, disk_path
from holdfast_executor.contract.hostname import HOSTS_FILE, hosts_with

NAMESPACES = 0x00020000 | 0x08000000 | 0x20000000
"""CLONE_NEWNS, CLONE_NEWIPC and CLONE_NEWPID."""

CLONE_NEWNET = 0x40000000

PLACES_OF_SOCKETS = ("/run", "/tmp")
"""Folders with Unix sockets, by which programs of the same machine reach servers."""

NOT_ISOLATED = 125
"""The exit code of a command that was never started, since it would have reached the service."""

LARGEST_COPY = 1 << 20
"""Bytes of the largest file or folder that is copied."""

BLOCK = 4096
"""Bytes that a file takes at least."""

SIOCSIFFLAGS, IFF_UP = 0x8914, 1


def stand_in(place: str, volumes: Sequence[str]) -> None:
    """Make a folder that can take the place of this one: with empty volumes, and copies of files
    and small folders, such as those with settings.

    `isolated` shows what is large in it, where it cannot be changed.
    """
    os.makedirs(place, exist_ok=True)
    for volume in volumes:
        os.makedirs(os.path.join(place, volume))
    for entry in os.scandir():
        copy = os.path.join(place, entry.name)
        if entry.is_symlink():
            is_copied = not os.path.lexists(copy)
        else:
            is_copied = entry.name not in _own(volumes) and _is_copied(entry)
        if is_copied:  # with its owner: a command may give up root, and must reach its own files
            safe_files.copy(entry.path, copy)


def _own(volumes: Sequence[str]) -> set[str]:
    """Return what the stand-in has in its own way."""
    tops = (volume.split("/")[0] for volume in volumes)
    return {FOLDER, TEMPORARY, *tops, *map(disk_path, volumes)}


def _is_copied(entry: os.DirEntry[str]) -> bool:
    """Return whether it is small, and has only files, folders and links."""
    if not entry.is_dir():
        return entry.is_file() and entry.stat().st_size <= LARGEST_COPY
    size = 0
    for folder, folders, files in os.walk(entry.path):
        found = [os.lstat(os.path.join(folder, name)) for name in (*folders, *files)]
        size += sum(BLOCK + each.st_size for each in found)
        if size > LARGEST_COPY or not all(map(_is_plain, found)):
            return False
    return True


def _is_plain(found: os.stat_result) -> bool:
    return any(kind(found.st_mode) for kind in (stat.S_ISREG, stat.S_ISDIR, stat.S_ISLNK))


def isolated(
    place: str, volumes: Sequence[str], linked: Sequence[str], online: bool, hostname: str = ""
) -> Callable[[], None]:
    """Return what to call in a new process before it becomes the command.

    It has the folder `place`, made by `stand_in`, instead of this one, and cannot change the
    `linked` paths, where the service has files, too. All that it starts ends with it. If the
    machine does not allow that, the process ends with the exit code NOT_ISOLATED. A command that is
    `online` keeps the network, and the PLACES_OF_SOCKETS, which resolvers of names need. For any
    other command, the `hostname` that svc.yml gives its container resolves to the loopback address.
    """

    def isolate() -> None:
        try:
            is_root = _isolate(place, volumes, linked, online)
            if hostname and not online:
                _resolve_to_loopback(hostname)
            _become_first()
            _own_proc(is_root)
        except OSError as error:
            os.write(2, f"{error}\n".encode())
            os._exit(NOT_ISOLATED)

    return isolate


def _resolve_to_loopback(hostname: str) -> None:
    """Replace /etc/hosts by a file in the stand-in: the instance's address cannot be reached."""
    handle, path = tempfile.mkstemp(prefix=".hosts-", dir=".")
    with open(handle, "wb") as file:
        os.fchmod(handle, 0o644)
        file.write(hosts_with(hostname, "127.0.0.1"))
    mount(path, HOSTS_FILE, MS_BIND)


def _own_proc(is_root: bool) -> None:
    """Hide the processes of the service: /proc has their folders and their open files."""
    try:
        mount("proc", "/proc", 0, "proc")
    except PermissionError:
        if is_root:  # else the kernel denies them: they are in another user namespace
            raise


def _isolate(place: str, volumes: Sequence[str], linked: Sequence[str], online: bool) -> bool:
    """Return whether this was possible without another user namespace, as it is only for root."""
    is_root = unshare(NAMESPACES if online else NAMESPACES | CLONE_NEWNET)
    mount("none", "/", MS_REC | MS_PRIVATE)  # from now on nobody else sees what is mounted
    sandbox, place = os.getcwd(), os.path.abspath(place)
    for path in linked:
        overlaps = os.path.commonpath((path, sandbox)) in (path, sandbox)  # the stand-in is there
        if os.path.exists(path) and not overlaps and path not in PLACES_OF_SOCKETS:
            show(path, path)
    for entry in os.scandir(sandbox):
        copy = os.path.join(place, entry.name)
        if entry.name in _own(volumes) or entry.is_symlink() or _is_copied(entry):
            continue
        if entry.is_dir():
            os.makedirs(copy, exist_ok=True)
            show(entry.path, copy)
        elif entry.is_file():
            open(copy, "w").close()
            show(entry.path, copy)
    for volume in volumes:  # which may be a link to a folder elsewhere
        mount(os.path.join(place, volume), os.path.realpath(volume), MS_BIND | MS_REC)
    for socket_place in () if online else PLACES_OF_SOCKETS:
        if os.path.isdir(socket_place) and not sandbox.startswith(f"{socket_place}/"):
            _empty(socket_place, keeps_folders=socket_place == "/run" and sandbox == SANDBOX)
    mount(place, sandbox, MS_BIND | MS_REC)
    os.chdir(sandbox)
    if not online:
        _bring_up_loopback()
    return is_root


def _empty(place: str, keeps_folders: bool) -> None:
    """Hide the files of a folder. A server of an image expects its folder, such as /run/mysqld."""
    entries = os.scandir(place) if keeps_folders else ()
    folders = {each.path: each.stat() for each in entries if each.is_dir(follow_symlinks=False)}
    mount("none", place, 0, "tmpfs", "mode=1777")
    for path, found in folders.items():
        os.mkdir(path)
        os.chown(path, found.st_uid, found.st_gid)
        os.chmod(path, stat.S_IMODE(found.st_mode))


def _become_first() -> None:
    """Go on as the first process of the new namespace: with it, the kernel ends the others."""
    child = os.fork()
    if child == 0:
        die_with_parent()
        return
    os.closerange(0, 1024)  # whoever waits for the end of a stream waits for the child alone
    _, status = os.waitpid(child, 0)
    code = os.WEXITSTATUS(status) if os.WIFEXITED(status) else 128 + os.WTERMSIG(status)
    os._exit(code)


def _bring_up_loopback() -> None:
    with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as any_socket:
        fcntl.ioctl(any_socket, SIOCSIFFLAGS, struct.pack("16sH14s", b"lo", IFF_UP, b""))
