"""Lets the containerizer and the fetcher work in an agent's own root. Standard library only."""

import ctypes
import json
import os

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
    mounts = [{"source": root, "target": root, "flags": BIND}]
    for target, source in sources.items():
        is_file = os.path.isfile(source)
        os.makedirs(root + (os.path.dirname(target) if is_file else target), exist_ok=True)
        if is_file:
            open(root + target, "a").close()
        mounts.append({"source": source, "target": root + target, "flags": BIND})
        if source != target:  # the programs, which are in the user's cache
            mounts.append({"target": root + target, "flags": READ_ONLY})
    operations = info.setdefault("file_operations", [])
    operations += ({"operation": "MOUNT", "mount": mount} for mount in mounts)
    return json.dumps(info | {"rootfs": root})


def use_hosts_file() -> None:
    """Let this process, and no other, resolve names as the agent's tasks do. Raises OSError."""
    libc = ctypes.CDLL(None, use_errno=True)
    if (
        libc.unshare(CLONE_NEWNS)
        or libc.mount(None, b"/", None, PRIVATE, None)
        or libc.mount(os.fsencode(outside("/etc/hosts")), b"/etc/hosts", None, BIND, None)
    ):
        raise OSError(ctypes.get_errno(), "cannot mount the agent's /etc/hosts")


def outside(path: str) -> str:
    """Return where this machine has the file that the agent's tasks see at `path`."""
    for target, source in json.loads(os.environ[AGENT_MOUNTS]).items():
        if f"{path}/".startswith(f"{target}/"):
            return f"{source}{path.removeprefix(target)}"
    return os.environ[AGENT_ROOT] + path
