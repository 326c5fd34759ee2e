"""Gives a container with a host name of its own an /etc/hosts and an /etc/hostname."""

from __future__ import annotations

import contextlib
import os

from holdfast_executor import safe_files
from holdfast_executor.contract import ENV_CONTAINER_IP
from holdfast_executor.contract.hostname import HOSTNAME_FILE, HOSTS_FILE, hosts_with
from holdfast_executor.contract.mounts import Mount, is_within
from holdfast_executor.operator_api import Message
from holdfast_executor.preparation import TaskPlan


def name_mounts(plan: TaskPlan) -> list[Mount]:
    """Return the files of this launch. As under Docker, a mount of svc.yml takes their place."""
    if not plan.launch.hostname:
        return []
    taken = [each["container_path"] for each in (plan.launch.container or {}).get("volumes", ())]
    return [
        Mount(f".{plan.mark}.{os.path.basename(target)}", target)
        for target in (HOSTS_FILE, HOSTNAME_FILE)
        if not any(is_within(target, path) for path in taken)
    ]


def write_name_files(plan: TaskPlan) -> list[Message]:
    """Write the files into the sandbox, and return their volumes. Raises OSError."""
    hostname, volumes = plan.launch.hostname, []
    for mount in name_mounts(plan):
        if mount.target == HOSTS_FILE:
            content = hosts_with(hostname, plan.environment[ENV_CONTAINER_IP])
        else:
            content = f"{hostname}\n".encode()
        path = os.path.join(os.path.realpath(plan.sandbox), mount.source)
        with open(safe_files.open_own(path, os.O_WRONLY | os.O_TRUNC, 0o644), "wb") as file:
            os.fchmod(file.fileno(), 0o644)  # every user of the image reads it, whatever the umask
            file.write(content)
        source = {"type": "HOST_PATH", "host_path": {"path": path}}
        volumes.append({"container_path": mount.target, "mode": "RW", "source": source})
    return volumes


def remove_name_files(plan: TaskPlan) -> None:
    for mount in name_mounts(plan):
        with contextlib.suppress(FileNotFoundError):  # no command was started
            os.unlink(os.path.join(plan.sandbox, mount.source))
