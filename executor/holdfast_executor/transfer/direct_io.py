"""Finds the files that processes write to with O_DIRECT."""

from __future__ import annotations

import contextlib
import os
import stat
from typing import Callable


def written_inodes(check: Callable[[], None]) -> set[int]:
    """Return their inode numbers, as far as /proc shows them. `check` may raise to interrupt."""
    inodes = set()
    for pid in filter(str.isdigit, os.listdir("/proc")):
        try:
            numbers = os.listdir(f"/proc/{pid}/fd")
        except OSError:  # it has ended, or belongs to another user
            continue
        for number in numbers:
            check()
            with contextlib.suppress(OSError):  # it was closed meanwhile
                if _is_direct(pid, number):
                    inodes.add(os.stat(f"/proc/{pid}/fd/{number}").st_ino)
    return inodes


def _is_direct(pid: str, number: str) -> bool:
    link = f"/proc/{pid}/fd/{number}"
    if not (os.lstat(link).st_mode & stat.S_IWUSR and os.readlink(link).startswith("/")):
        return False
    with open(f"/proc/{pid}/fdinfo/{number}", "rb") as info:
        flags = next((line.split()[1] for line in info if line.startswith(b"flags:")), b"0")
    return bool(int(flags, 8) & os.O_DIRECT)
