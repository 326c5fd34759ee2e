"""Adds to a launch what its task sees at absolute paths of its image."""

import json
from posixpath import isabs

from holdfast.service.model import AccessMode, PodSpec
from holdfast_executor.contract.launch import TaskLaunch
from holdfast_executor.contract.mounts import ENV_MOUNTS, FILES, Mount, clean

_ASIDE = "/.holdfast-volumes"


def in_sandbox(path: str, task: str = "_agent") -> str:
    """Return where a config file or a secret is written.

    Each task has its own copy of a mounted file, so no launch rewrites it under a running task.
    """
    return f"{FILES}/{task}{clean(path)}" if isabs(path) else path


def with_mounts(launch: TaskLaunch, pod: PodSpec, task: str) -> TaskLaunch:
    """Return the launch with the pod's mounts, and with one for each file at an absolute path."""
    if not pod.mounts_into_image:
        return launch
    files = {each.destination: True for each in launch.templates}
    files |= {each.file: False for each in launch.secrets}
    mounts = [Mount(each.source, each.target, each.mode is AccessMode.RW) for each in pod.mounts]
    mounts += (Mount(in_sandbox(f, task), clean(f), files[f]) for f in filter(isabs, files))
    templates = (t._replace(destination=in_sandbox(t.destination, task)) for t in launch.templates)
    secrets = (each._replace(file=in_sandbox(each.file, task)) for each in launch.secrets)
    return launch._replace(mounts=tuple(mounts), templates=tuple(templates), secrets=tuple(secrets))


def left_to_backup(launch: TaskLaunch) -> TaskLaunch:
    """Return a launch whose container has nothing at the absolute paths.

    The backup program mounts them for each command, so a test restore never has live data there.
    """
    container, mounts, volumes = launch.container or {}, list(launch.mounts or ()), []
    for number, volume in enumerate(container.get("volumes", ())):
        if isabs(path := volume["container_path"]):
            mounts.append(Mount(f"{_ASIDE}/{number}", clean(path), volume["mode"] == "RW"))
            path = mounts[-1].source
        volumes.append({**volume, "container_path": path})
    if not mounts:
        return launch
    return launch._replace(
        mounts=None,
        container={**container, "volumes": volumes},
        environment={**launch.environment, ENV_MOUNTS: json.dumps(mounts)},
    )
