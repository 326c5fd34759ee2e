"""Lays a folder over the sandbox of one process, so that its new files there go to that folder."""

from __future__ import annotations

import os
import stat
from contextlib import suppress

from holdfast.agent.backup.container import CLONE_NEWNS, MS_BIND, MS_REC, MS_SLAVE, mount, unshare
from holdfast_executor.contract.encryption import SCRATCH, TEMPORARY

COVER = "HOLDFAST_COVER"
"""The variable of a command that gets a cover: its folder or IN_MEMORY, and the paths of the
volumes, one in each line."""

IN_MEMORY, MEMORY_MB = "memory", 16
"""Each command has a new cover of this size. It takes of the memory of the backup."""

NOT_COVERED = 125
"""The exit code of a command that was never started, since its files would have been plain."""


def make(place: str) -> None:
    """Give an empty folder the rights of the sandbox, and a folder for temporary files."""
    sandbox = os.stat(".")
    if os.geteuid() == 0:
        os.chown(place, sandbox.st_uid, sandbox.st_gid)
    os.chmod(place, stat.S_IMODE(sandbox.st_mode))
    make_temporary(place)


def make_temporary(place: str) -> None:
    os.mkdir(os.path.join(place, TEMPORARY))
    os.chmod(os.path.join(place, TEMPORARY), 0o1777)


def lay(variable: str) -> None:
    """Call this in a new process. It goes on to see all that the sandbox has now."""
    place, *volumes = variable.split("\n")
    try:
        if not unshare(CLONE_NEWNS) and os.geteuid() == 0:  # it could become no other user
            raise OSError("root lacks CAP_SYS_ADMIN")
        mount("none", "/", MS_REC | MS_SLAVE)  # from now on nobody else sees what is mounted
        if place == IN_MEMORY:
            place = os.path.dirname(SCRATCH) + "/memory"
            os.makedirs(place, exist_ok=True)
            mount("none", place, 0, "tmpfs", f"size={MEMORY_MB}m")
            make(place)
        sandbox, names = os.getcwd(), sorted({*os.listdir()} - {TEMPORARY, *volumes})
        for name in {*os.listdir(place)}.difference(names, volumes):
            _drop_mount_point(os.path.join(place, name))
        for name in (each for each in volumes if "/" not in each):
            # Never as a link: what `tar` or `mkdir` put in its place would end with the cover.
            _show(f"{name}/", os.path.join(place, name))
        for name in names:
            try:
                _show(name, os.path.join(place, name))
            except FileNotFoundError:  # the server has removed it meanwhile
                _drop_mount_point(os.path.join(place, name))
        mount(place, sandbox, MS_BIND | MS_REC)
        os.chdir(sandbox)
    except OSError as error:
        os.write(2, f"{error}\n".encode())
        os._exit(NOT_COVERED)


def _show(source: str, target: str) -> None:
    mode = os.lstat(source).st_mode
    if stat.S_ISLNK(mode):
        with suppress(FileNotFoundError):
            os.unlink(target)
        os.symlink(os.readlink(source), target)
        return
    if not os.path.lexists(target):
        if stat.S_ISDIR(mode):
            os.mkdir(target, 0)
        else:
            os.close(os.open(target, os.O_CREAT | os.O_EXCL, 0))
    mount(source, target, MS_BIND | MS_REC)


def _drop_mount_point(path: str) -> None:
    """Remove what `_show` has made for an earlier command, which it knows by the lack of rights."""
    with suppress(FileNotFoundError):
        mode = os.lstat(path).st_mode
        if not mode & 0o777:
            (os.rmdir if stat.S_ISDIR(mode) else os.unlink)(path)
