"""The commands by which `snapshot` saves the files of volumes, and unpacks them.

ACLs are saved as the extended attributes that they are, which have the numbers of users and not
their names. Part of the program on agents: Python 3.8 and the standard library are all it has.
"""

from __future__ import annotations

import shlex
from typing import Sequence

from holdfast.backup.agent import clone, half_restored
from holdfast_executor.contract import restore_mark

_NOT_COPIED = (restore_mark.ATTRIBUTE, half_restored.RESTORED, "security.selinux")
_TAR = ["exec", "tar", "--numeric-owner", "--xattrs", "--xattrs-include=*"]
_TAR += [f"--xattrs-exclude={name}" for name in _NOT_COPIED]

UNPACK = shlex.join([*_TAR, "--extract", "--same-permissions", "--keep-directory-symlink"])

NOT_DATA = (restore_mark.OF_THE_DISK, restore_mark.FILE, clone.COPIES)

_SAME_EACH_TIME = "--pax-option=exthdr.name=%d/PaxHeaders/%f,delete=atime,delete=ctime"
"""Without it the headers of files that have not changed would be stored again."""


def pack(volumes: Sequence[str]) -> str:
    """Return the command that writes all files of the volumes, which may be links to folders."""
    words = [*_TAR, "--create", "--sparse", _SAME_EACH_TIME, "--anchored", "--no-wildcards"]
    words += [f"--exclude={volume}/./{name}" for volume in volumes for name in NOT_DATA]
    return shlex.join([*words, "--", *(f"{volume}/." for volume in volumes)])
