"""Lets commands run in the container of a pod with an image, where this program cannot be."""

from __future__ import annotations

import ctypes
import os
import time
from typing import Mapping

CONTAINER = "HOLDFAST_CONTAINER"
"""The variable with the mark of the container, from the executor. Commands get the id of a process
there instead, and the number of a file that keeps the container."""

LAUNCH_MARK = "HOLDFAST_LAUNCH"
"""The variable by which the executor finds the processes of a task, and ends them with it."""

SANDBOX = "/mnt/mesos/sandbox"
START_SECONDS = 60.0

CLONE_NEWNS, CLONE_NEWUTS, CLONE_NEWUSER = 0x00020000, 0x04000000, 0x10000000
MS_BIND, MS_REC, MS_PRIVATE, MS_SLAVE = 4096, 16384, 1 << 18, 1 << 19
MS_RDONLY, MS_REMOUNT, MS_RELATIME = 1, 32, 1 << 21

libc = ctypes.CDLL(None, use_errno=True)


def variables_inside(environment: Mapping[str, str]) -> dict[str, str]:
    """Return the variables for commands: those of the container, if there is one."""
    container = environment.get(CONTAINER)
    if container is None:
        return dict(environment)
    held = os.open(f".{container}.held", os.O_WRONLY | os.O_NOFOLLOW)
    mark = f"{LAUNCH_MARK}={container}".encode()
    deadline = time.monotonic() + START_SECONDS
    while time.monotonic() < deadline:
        for name in filter(str.isdigit, os.listdir("/proc")):
            found = _variables(name)
            if mark in found:
                pairs = (os.fsdecode(each).partition("=") for each in found if each)
                inside = {name: value for name, _, value in pairs}
                own = {CONTAINER: f"{name} {held}", LAUNCH_MARK: environment[LAUNCH_MARK]}
                return {**inside, **own}
        time.sleep(0.05)
    raise OSError("no process of the container was found")


def _variables(pid: str) -> list[bytes]:
    try:
        with open(f"/proc/{pid}/environ", "rb") as file:
            return file.read().split(b"\0")
    except OSError:  # it has ended, or belongs to somebody else
        return []


def enter(pid: str) -> None:
    """Go on in the files of a process in another container, in its sandbox."""
    there = os.open(f"/proc/{pid}/ns/mnt", os.O_RDONLY)
    root = os.open(f"/proc/{pid}/root", os.O_RDONLY)
    done(libc.setns(there, CLONE_NEWNS), "setns")
    os.fchdir(root)
    os.chroot(".")
    done(libc.unshare(CLONE_NEWNS), "unshare")
    mount("none", "/", MS_REC | MS_PRIVATE)  # from now on nobody else sees what is mounted
    mount("proc", "/proc", 0, "proc")  # this process is not in the container's
    os.chdir(SANDBOX)


def take_hostname(name: str) -> None:
    """Continue under the host name that svc.yml gives the container. Raises OSError."""
    done(libc.unshare(CLONE_NEWUTS), "unshare")
    done(libc.sethostname(name.encode(), len(name)), "sethostname")


def unshare(namespaces: int) -> bool:
    """Go on in new ones. Return whether that was possible without another user namespace, as it is
    only for root. Raises OSError."""
    uid, gid = os.getuid(), os.getgid()
    if libc.unshare(namespaces) == 0:
        return True
    done(libc.unshare(namespaces | CLONE_NEWUSER), "unshare")
    maps = {"setgroups": "deny", "uid_map": f"{uid} {uid} 1", "gid_map": f"{gid} {gid} 1"}
    for name, text in maps.items():
        with open(f"/proc/self/{name}", "w") as file:
            file.write(text)
    return False


def mount(source: str, target: str, flags: int, kind: str = "", options: str = "") -> None:
    """Call mount(2). Raises OSError."""
    words = (source.encode(), target.encode(), kind.encode() or None)
    done(libc.mount(*words, flags, options.encode() or None), f"mount on {target}")


def show(source: str, target: str) -> None:
    """Show a file or folder in another place, where it cannot be changed."""
    mount(source, target, MS_BIND)
    make_read_only(target)


def make_read_only(target: str) -> None:
    """Forbid changes through this bind mount."""
    known = os.statvfs(target).f_flag  # these must stay as they are
    flags = known & (os.ST_NOSUID | os.ST_NODEV | os.ST_NOEXEC | os.ST_NOATIME | os.ST_NODIRATIME)
    flags |= MS_RELATIME if known & os.ST_RELATIME else 0
    mount("none", target, MS_REMOUNT | MS_BIND | MS_RDONLY | flags)


def done(result: int, what: str) -> None:
    """Raise OSError if a call of the C library has failed."""
    if result != 0:
        number = ctypes.get_errno()
        raise OSError(number, f"{what}: {os.strerror(number)}")
