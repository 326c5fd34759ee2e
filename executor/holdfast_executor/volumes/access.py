"""Makes the folders of volumes private: other users of the machine could read and lock them.

Mesos creates them with mode 0755, and gives them to a user other than root at each start.
"""

from __future__ import annotations

import os

from holdfast_executor import safe_files
from holdfast_executor.contract.mounts import is_within
from holdfast_executor.linux.descriptors import folder_fd
from holdfast_executor.linux.mounts import mount_id, read_mounts

GROUP_AND_OTHERS = 0o077
PASS_THROUGH = 0o011


def close_to_others(folder: str, keeps_mode: bool = False) -> None:
    """Allow only the user who owns the data to access a volume. Raises OSError.

    A command started as root may switch to another user, whose data is then in root's folder: that
    user becomes the owner of the folder. If several users own data in it, they can pass through the
    folder, but only root can list or lock it. With `keeps_mode` nobody loses access.
    """
    with folder_fd(folder) as opened:
        found = os.fstat(opened)
        users = _users(opened) if found.st_uid == 0 else set()
        if len(users) == 1:
            os.fchown(opened, users.pop(), -1)
        mode = found.st_mode & 0o7777 & ~(0 if keeps_mode else GROUP_AND_OTHERS)
        os.fchmod(opened, mode | PASS_THROUGH if users else mode)


def close_way_to(volume: str) -> bool:
    """Let only root reach a mounted volume by its path on the agent. Raises OSError.

    The users of an image may need the volume's own folder open. So this closes the folder above it,
    in which Mesos keeps the volumes of a role. Tasks do not pass there: the agent mounts their
    volumes in their sandboxes. Return whether the volume is closed now; the top of a MOUNT disk has
    no such folder.
    """
    paths = _paths_on_agent(volume)
    for path in () if os.path.islink(volume) else paths:  # with links, all tasks do pass there
        role = os.path.dirname(path)
        if os.path.dirname(role).endswith("/volumes/roles"):
            with safe_files.pinned("/", role) as pinned:
                os.chmod(pinned, os.stat(pinned).st_mode & 0o7777 & ~GROUP_AND_OTHERS)
    return bool(paths) and all(map(_has_closed_parent, paths))


def _paths_on_agent(volume: str) -> list[str]:
    """Return the paths that lead to a folder, except its mount point in the sandbox."""
    real, mounts = os.path.realpath(volume), read_mounts()
    with folder_fd(real) as opened:
        id_, found = mount_id(opened), os.fstat(opened)
    paths = []
    for own in (each for each in mounts if each.id == id_):
        if own.point != real:
            paths.append(real)
        inner = os.path.normpath(os.path.join(own.root, os.path.relpath(real, own.point)))
        for other in mounts:
            if other is not own and other.device == own.device and is_within(inner, other.root):
                paths.append(os.path.join(other.point, os.path.relpath(inner, other.root)))
    normal = map(os.path.normpath, paths)
    return [
        path for path in normal if os.path.isdir(path) and os.path.samestat(os.stat(path), found)
    ]


def _has_closed_parent(path: str) -> bool:
    while path != "/":
        path = os.path.dirname(path)
        if not os.stat(path).st_mode & 0o001:
            return True
    return False


def _users(folder: int) -> set[int]:
    """Return the users, except root, who own files in an open folder."""
    with os.scandir(folder) as entries:
        return {entry.stat(follow_symlinks=False).st_uid for entry in entries} - {0}
