"""Gives a volume that has just been mounted to the user of its tasks.

The label of the file system has the id of that user. So a clone knows whose files it has, also if
a task has given the top folder to somebody else. The label has no room for a second id, so an
attribute of the top folder names the users who have got only a part of the files.

On an encrypted volume the tasks have a subfolder, so the owner of the top folder tells whose files
it has. Changing owners needs no key.
"""

from __future__ import annotations

import errno
import fcntl
import os
import pwd
import re
import stat
from pathlib import Path
from typing import Container

from holdfast.agent.ceph.rules.faults import Fault, StorageError
from holdfast_executor.linux.descriptors import folder_fd

# Linux: include/uapi/linux/fs.h
_GETFSLABEL, _SETFSLABEL, _LABEL_BYTES = 0x81009431, 0x41009432, 256
_LABEL = re.compile(rb"u(\d+)\0")
_BEGUN = "trusted.holdfast.users"


def user_named(owner: str) -> pwd.struct_passwd:
    try:
        return pwd.getpwnam(owner or "root")
    except KeyError:
        text = f"the agent has no user {owner}, who is to own the volume"
        raise StorageError(Fault.AGENT, text) from None


def label_of(user: pwd.struct_passwd) -> str:
    return f"u{user.pw_uid}"


def hand_over(top: Path, user: pwd.struct_passwd, encrypted: bool = False) -> None:
    """The user gets the top folder, and all files of a former user. Nothing else may use the mount.

    The notes change last, so the next mount completes what was interrupted, for whichever user.
    """
    try:
        with folder_fd(top) as handle:
            facts = os.fstat(handle)
            former = facts.st_uid if encrypted else _former_user(handle)
            is_new = not encrypted and former is not None and former != user.pw_uid
            begun = _begun(handle)
            owners = (former, *(uid for uid, _ in begun))
            users = {uid for uid in owners if uid is not None and uid != user.pw_uid}
            if users:
                begun.add((user.pw_uid, user.pw_gid))
                os.setxattr(handle, _BEGUN, " ".join(f"{u}:{g}" for u, g in begun).encode())
                os.fsync(handle)
                _give_files(top, users, {facts.st_gid, *(gid for _, gid in begun)}, user)
            # A task of root may have given the top folder to the user of its server.
            stays = user.pw_uid == 0 and not users
            if not stays and (facts.st_uid, facts.st_gid) != (user.pw_uid, user.pw_gid):
                os.fchown(handle, user.pw_uid, user.pw_gid)
            if is_new:
                fcntl.ioctl(handle, _SETFSLABEL, label_of(user).encode().ljust(_LABEL_BYTES, b"\0"))
            if begun:
                os.removexattr(handle, _BEGUN)
    except OSError as error:
        text = f"cannot give the volume to {user.pw_name}: {error.strerror}"
        raise StorageError(Fault.AGENT, text) from error


def _former_user(handle: int) -> int | None:
    try:
        found = _LABEL.match(fcntl.ioctl(handle, _GETFSLABEL, bytes(_LABEL_BYTES)))
    except OSError as error:
        if error.errno != errno.ENOTTY:  # before Linux 4.18
            raise
        return None
    return int(found[1]) if found else None


def _begun(handle: int) -> set[tuple[int, int]]:
    """Return user and group of each hand-over that was interrupted."""
    noted = os.getxattr(handle, _BEGUN) if _BEGUN in os.listxattr(handle) else b""
    return {(int(uid), int(gid)) for uid, gid in re.findall(rb"(\d+):(\d+)", noted)}


def _give_files(
    top: Path, users: Container[int], groups: Container[int], user: pwd.struct_passwd
) -> None:
    """Links are not followed. A file keeps its group, unless that is one of `groups`."""
    folders = [str(top)]
    while folders:
        with os.scandir(folders.pop()) as entries:
            for entry in entries:
                facts = entry.stat(follow_symlinks=False)
                if stat.S_ISDIR(facts.st_mode):
                    folders.append(entry.path)
                if facts.st_uid in users:
                    group = user.pw_gid if facts.st_gid in groups else -1
                    os.lchown(entry.path, user.pw_uid, group)
