"""Gives each agent a host name of its own, which its containers can resolve. Standard library only.

An agent gets a UTS namespace, but no mount namespace, because it must see the disks that are
mounted after its start. So the containerizer mounts the cluster's hosts file into each container.
"""

from __future__ import annotations

import contextlib
import ctypes
import json
import os
import zlib

TYPE_CHECKING = False  # without the import of `typing`, which would slow down every launch
if TYPE_CHECKING:
    from collections.abc import Sequence

HOSTNAME = "PLAYGROUND_HOSTNAME"
HOSTS_FILE = "PLAYGROUND_HOSTS_FILE"
"""The variables of an agent that has a name of its own."""

MACHINE_HOSTS = "/etc/hosts"
CLONE_NEWNS, CLONE_NEWUTS = 0x20000, 0x4000000
MS_BIND = 0x1000


def are_possible() -> bool:
    """Return whether this process may create a UTS namespace and name it."""
    import subprocess

    # `unshare` runs the program only after it has created the namespace.
    probe = ["unshare", "--uts", "sh", "-c", "echo probe >/proc/sys/kernel/hostname"]
    return subprocess.run(probe, capture_output=True, check=False, timeout=10).returncode == 0


def take_name(name: str) -> None:
    """Give this process and its future children a host name. Raises OSError."""
    libc = ctypes.CDLL(None, use_errno=True)
    if libc.unshare(CLONE_NEWUTS) or libc.sethostname(name.encode(), len(name)):
        raise OSError(ctypes.get_errno(), f"cannot give the agent the host name {name}")


def with_hosts_file(launch_info: str) -> str:
    """Return the launch information with the cluster's hosts file in place of the machine's.

    Mesos itself provides the file for a container with an image or in a CNI network.
    """
    info = json.loads(launch_info)
    cloned = info.get("clone_namespaces", ())
    has_network = CLONE_NEWUTS in (*cloned, *info.get("enter_namespaces", ()))
    if "rootfs" in info or has_network or CLONE_NEWNS not in cloned:
        return launch_info
    mount = {"source": current_hosts_file(), "target": MACHINE_HOSTS, "flags": MS_BIND}
    info.setdefault("mounts", []).append(mount)
    return json.dumps(info)


def with_hosts_flag(arguments: Sequence[str]) -> list[str]:
    """Return the flags of `network-cni-setup`, so that an image gets the cluster's hosts file."""
    flag = "--etc_hosts_path="
    return [flag + current_hosts_file() if f == flag + MACHINE_HOSTS else f for f in arguments]


def current_hosts_file() -> str:
    """Return a file with the agents' names, and with what the machine's hosts file has now."""
    with open(os.environ[HOSTS_FILE], "rb") as agents, open(MACHINE_HOSTS, "rb") as machine:
        content = agents.read() + machine.read()
    path = f"{os.environ[HOSTS_FILE]}.{zlib.crc32(content):08x}"
    if not os.path.exists(path):
        draft = f"{path}.{os.urandom(4).hex()}"  # other containers may start at the same time
        with open(draft, "wb") as file:
            file.write(content)
        os.chmod(draft, 0o644)
        with contextlib.suppress(FileExistsError):
            os.link(draft, path)
        os.unlink(draft)
    return path
