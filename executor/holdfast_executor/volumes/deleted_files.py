"""Finds the deleted files of a volume that processes still hold, in /proc (proc(5)).

They take room until they are closed, and `du` does not see them. These calls can hang with a disk,
so they run in a process of their own.
"""

from __future__ import annotations

import os
import stat
from collections.abc import Iterator

from holdfast_executor import proctree
from holdfast_executor.linux.processes import read_processes

BALLAST_MODE = stat.S_ISVTX
"""The mode of the file with which a drill fills a volume. The meter adds that one by itself."""

_DELETED = " (deleted)"


def held_mb(volume: str, executor: int, skipped: str) -> float:
    """Return the MB that such files take, except those from the folder `skipped` of the volume.

    The kernel hides the processes of other users, and shows only root a file that is mapped but
    closed.
    """
    folder = os.stat(volume)
    blocks = {}
    for pid in _processes(executor):
        for path, file in _deleted_by(pid):
            if file.st_dev == folder.st_dev and file.st_ino not in blocks:
                inside = _path_in(folder, pid, path)
                if inside and skipped not in inside:
                    blocks[file.st_ino] = file.st_blocks
    return sum(blocks.values()) / 2048


def _processes(executor: int) -> Iterator[int]:
    """Yield the descendants of the executor, and all that run in an image: the agent starts those.

    To read the files of all processes of a machine would take each executor too long.
    """
    processes, root = read_processes(), os.stat("/")
    ours = proctree.attribute(processes, executor, {}, lambda _pid: None)
    for pid in (each.pid for each in processes):
        try:
            if pid in ours or not os.path.samestat(os.stat(f"/proc/{pid}/root"), root):
                yield pid
        except OSError:
            continue  # it has ended, or belongs to another user


def _deleted_by(pid: int) -> Iterator[tuple[str, os.stat_result]]:
    """Yield the files without a name that a process has open or mapped, with their last paths."""
    for links in (f"/proc/{pid}/fd", f"/proc/{pid}/map_files"):
        try:
            names = os.listdir(links)
        except OSError:
            continue
        for name in names:
            try:
                path = os.readlink(f"{links}/{name}")
                file = os.stat(f"{links}/{name}") if path.endswith(_DELETED) else None
            except OSError:
                continue  # closed meanwhile, or hidden
            if (
                file is not None
                and not file.st_nlink
                and stat.S_IMODE(file.st_mode) != BALLAST_MODE
            ):
                yield path, file


def _path_in(folder: os.stat_result, pid: int, path: str) -> list[str]:
    """Return the parts of a path that follow the folder; none if it is not in there.

    The path is that of the process, which may have the volume mounted elsewhere.
    """
    try:
        root = os.readlink(f"/proc/{pid}/root").rstrip("/")  # after chroot it is part of each path
    except OSError:
        return []
    parts = (path[len(root) :] if path.startswith(f"{root}/") else path).split("/")
    for depth in range(len(parts) - 1, 0, -1):
        try:
            if os.path.samestat(os.stat("/".join([f"/proc/{pid}/root", *parts[1:depth]])), folder):
                return parts[depth:]
        except OSError:
            continue  # this folder was deleted, too
    return []
