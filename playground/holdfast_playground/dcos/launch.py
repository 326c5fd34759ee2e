"""Lets the containerizer and the fetcher work in an agent's own root. Standard library only."""

import ctypes
import json
import os
import sys

AGENT_ROOT = "PLAYGROUND_AGENT_ROOT"
AGENT_MOUNTS = "PLAYGROUND_AGENT_MOUNTS"
"""The variable with the folders of this machine that the root has, as JSON: target to source."""
CLONE_NEWNS = 0x20000
BIND = 0x5000
"""MS_BIND | MS_REC"""
PRIVATE = 0x44000
"""MS_PRIVATE | MS_REC"""
READ_ONLY = 0x1021
"""MS_BIND | MS_REMOUNT | MS_RDONLY"""
DETACH = 2
"""MNT_DETACH"""
LIBC = ctypes.CDLL(None, use_errno=True)


def in_root(launch_info: str) -> str:
    """Return launch information with which Mesos enters the root after all its own mounts."""
    info, root = json.loads(launch_info), os.environ[AGENT_ROOT]
    user = info.get("user", "root")
    with open(f"{root}/etc/passwd") as users:
        if not any(line.startswith(f"{user}:") for line in users):
            raise SystemExit(f"Failed to get the uid of user '{user}': not found")
    if "rootfs" in info or CLONE_NEWNS not in info.get("clone_namespaces", ()):
        return launch_info  # it has an image, or joins another container
    sources = json.loads(os.environ[AGENT_MOUNTS])
    volumes = (mount["target"] for mount in info.get("mounts", ()))
    sources |= {path: path for path in volumes if outside(path) != path}
    arguments = [sys.executable, "-IS", __file__, root, json.dumps(sources)]
    enter = {"shell": False, "value": sys.executable, "arguments": arguments}
    info.setdefault("pre_exec_commands", []).append(enter)
    return json.dumps(info)


def enter_root(root: str, sources: dict[str, str]) -> None:
    """Mount the `sources` by their targets in the root, and make it this mount namespace's root.

    That also moves the launcher, whose child this process is. Mesos' own `rootfs` would not do:
    before 1.9 it takes no mounts at this point, and before 1.8 it needs /proc/sysrq-trigger.
    """
    _mount(root, root, BIND)
    for target, source in sources.items():
        is_file = os.path.isfile(source)
        os.makedirs(root + (os.path.dirname(target) if is_file else target), exist_ok=True)
        if is_file:
            open(root + target, "a").close()
        _mount(source, root + target, BIND)
        if source != target:  # the programs, which are in the user's cache
            _mount(None, root + target, READ_ONLY)
    os.chdir(root)
    # The previous root ends up mounted over the new one, and is detached: see pivot_root(2).
    if LIBC.pivot_root(b".", b".") or LIBC.umount2(b".", DETACH):
        raise OSError(ctypes.get_errno(), f"cannot enter {root}")


def _mount(source: str | None, target: str, flags: int) -> None:
    if LIBC.mount(source and os.fsencode(source), os.fsencode(target), None, flags, None):
        raise OSError(ctypes.get_errno(), f"cannot mount {target}")


def use_hosts_file() -> None:
    """Let this process, and no other, resolve names as the agent's tasks do. Raises OSError."""
    if (
        LIBC.unshare(CLONE_NEWNS)
        or LIBC.mount(None, b"/", None, PRIVATE, None)
        or LIBC.mount(os.fsencode(outside("/etc/hosts")), b"/etc/hosts", None, BIND, None)
    ):
        raise OSError(ctypes.get_errno(), "cannot mount the agent's /etc/hosts")


def outside(path: str) -> str:
    """Return where this machine has the file that the agent's tasks see at `path`."""
    for target, source in json.loads(os.environ[AGENT_MOUNTS]).items():
        if f"{path}/".startswith(f"{target}/"):
            return f"{source}{path.removeprefix(target)}"
    return os.environ[AGENT_ROOT] + path


if __name__ == "__main__":
    enter_root(sys.argv[1], json.loads(sys.argv[2]))
