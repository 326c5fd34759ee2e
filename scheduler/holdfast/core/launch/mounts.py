"""Adds to a launch the mounts that put volumes and files at absolute paths of a task's image.

Mesos puts persistent volumes into the sandbox, and Holdfast's executor writes config files and
secrets there. A server in an image expects them at paths such as /var/lib/postgresql. So the launch
lists *mounts*, and the executor bind-mounts each one from the sandbox into the image.
"""

import json
from posixpath import isabs

from holdfast.service.model import AccessMode, PodSpec
from holdfast_executor.contract.launch import TaskLaunch
from holdfast_executor.contract.mounts import ENV_MOUNTS, FILES, Mount, clean

_PARKING_DIRECTORY = "/.holdfast-volumes"
"""Where the container of a backup task gets the volumes that belong at absolute paths."""


def in_sandbox(path: str, task: str = "_agent") -> str:
    """Return the path in the sandbox where a config file or a secret with this `path` is written.

    A file with an absolute path is mounted from there. Each task has its own copy, so that no
    launch rewrites the file under a running task. The default is for files that the agent writes.
    """
    return f"{FILES}/{task}{clean(path)}" if isabs(path) else path


def with_mounts(launch: TaskLaunch, pod: PodSpec, task: str) -> TaskLaunch:
    """Return the launch with the pod's mounts, and with one for each file at an absolute path."""
    if not pod.mounts_into_image:
        return launch
    mounts = [Mount(spec.source, spec.target, spec.mode is AccessMode.RW) for spec in pod.mounts]

    # Config files are mounted writable, and secrets read-only.
    is_writable = {template.destination: True for template in launch.templates}
    is_writable |= {secret.file: False for secret in launch.secrets}
    for path, writable in is_writable.items():
        if isabs(path):
            mounts.append(Mount(in_sandbox(path, task), clean(path), writable))

    templates = tuple(
        template._replace(destination=in_sandbox(template.destination, task))
        for template in launch.templates
    )
    secrets = tuple(
        secret._replace(file=in_sandbox(secret.file, task)) for secret in launch.secrets
    )
    return launch._replace(mounts=tuple(mounts), templates=templates, secrets=secrets)


def without_absolute_mounts(launch: TaskLaunch) -> TaskLaunch:
    """Return the launch of a backup task with nothing mounted at the absolute paths.

    A test restore must find a scratch copy at /var/lib/postgresql, for example, and never the live
    data. So the container gets such volumes in a parking directory instead. The backup program gets
    the list of mounts in a variable, and mounts the right data for each command that it runs.
    """
    container = launch.container or {}
    mounts = list(launch.mounts or ())
    volumes = []
    for number, volume in enumerate(container.get("volumes", ())):
        path = volume["container_path"]
        if isabs(path):
            parked_path = f"{_PARKING_DIRECTORY}/{number}"
            mounts.append(Mount(parked_path, clean(path), volume["mode"] == "RW"))
            path = parked_path
        volumes.append({**volume, "container_path": path})
    if not mounts:
        return launch
    return launch._replace(
        mounts=None,
        container={**container, "volumes": volumes},
        environment={**launch.environment, ENV_MOUNTS: json.dumps(mounts)},
    )
