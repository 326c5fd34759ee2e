"""Makes the folders of volumes private: other users of the machine could read and lock them.

Mesos creates them with mode 0755, and gives them to a user other than root at each start.
"""

from __future__ import annotations

import os

from holdfast_executor.linux.descriptors import folder_fd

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


def _users(folder: int) -> set[int]:
    """Return the users, except root, who own files in an open folder."""
    with os.scandir(folder) as entries:
        return {entry.stat(follow_symlinks=False).st_uid for entry in entries} - {0}
