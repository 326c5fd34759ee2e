"""Refuses an image that would make the agent create files outside it.

The agent creates mount points as root, before it enters the image. It would follow an absolute
link of the image to its own files, and so it would a link into the /proc that it has just mounted.
What the executor may not read counts as such a link.
"""

from __future__ import annotations

import os
from collections.abc import Iterable, Mapping

from holdfast_executor import safe_files
from holdfast_executor.containers.name_files import name_mounts
from holdfast_executor.contract import SANDBOX_IN_CONTAINER
from holdfast_executor.contract.mounts import LENT, is_within
from holdfast_executor.preparation import TaskPlan

OF_KERNEL = ("/proc", "/sys", "/dev")
"""The agent mounts these first. They then have links that the image does not show."""
OF_MESOS = (SANDBOX_IN_CONTAINER, *OF_KERNEL, "/etc")
"""The folders that the agent mounts in each image, or in which it mounts files."""


def check_image(plan: TaskPlan, image: str) -> None:
    """Raise OSError unless the mounts that svc.yml does not name are safe in the folder `image`."""
    for name in os.listdir(image):
        if f"/{name}".startswith(LENT) and not _is_plain_folder(os.path.join(image, name)):
            raise OSError(
                f"the image has a link or a file in the place of /{name}, or a link in it. Holdfast"
                " mounts its own files there. Build the image without that path"
            )
        if f"/{name}" in OF_KERNEL and safe_files.is_link(os.path.join(image, name)):
            raise OSError(
                f"the image has a link in the place of /{name}, which the agent mounts. Build the"
                " image without that link"
            )
    check_targets(_unresolved_targets(plan), image)


def _unresolved_targets(plan: TaskPlan) -> list[str]:
    """Return the mount points that the agent reaches through the links of the image."""
    return [*OF_MESOS, *(each.target for each in name_mounts(plan))]


def _is_plain_folder(path: str) -> bool:
    """Return whether it is a folder without links. Holdfast's mounts hide what it has."""
    if safe_files.is_link(path) or not os.path.isdir(path):
        return False
    return not any(
        safe_files.is_link(os.path.join(above, name))
        for above, folders, files in os.walk(path, onerror=raise_error)
        for name in (*folders, *files)
    )


def raise_error(error: OSError) -> None:
    """Make a walk fail at a folder that it would leave out."""
    raise error


def is_of_kernel(place: str) -> bool:
    """Return whether this path may be a link in the container, whatever the image has there."""
    return place not in ("/dev", "/dev/shm") and any(is_within(place, top) for top in OF_KERNEL)


def check_crossings(plan: TaskPlan, image: str, volumes: list[str]) -> None:
    """Raise OSError if a link leads from one mount point into another mount.

    What is behind it would change between the checks and the start. `volumes` are resolved targets.
    """
    sandbox = safe_files.resolve(SANDBOX_IN_CONTAINER, {"/": image})
    for target in volumes:
        if is_within(target, sandbox):
            raise OSError(f"a link of the image leads from the sandbox to the mount at {target}")
    for target in _unresolved_targets(plan):
        others = [*OF_KERNEL, LENT, *volumes]
        if target != SANDBOX_IN_CONTAINER:
            others.append(sandbox)
        for place in safe_files.way(target, {"/": image}):
            if not is_within(target, place) and any(is_within(place, each) for each in others):
                raise OSError(
                    f"a link of the image leads from {target} into the mount at {place}. Build the"
                    " image without that link"
                )


def check_workdir(plan: TaskPlan, workdir: str, folders: Mapping[str, str]) -> None:
    """Raise OSError if the WORKDIR leads through /proc, in a container with these mounts.

    The agent creates and enters it as root. In a shared PID namespace, /proc/1/root has the agent's
    files. Only then must the executor be able to read the whole way.
    """
    hidden = dict.fromkeys((*OF_KERNEL, LENT), os.devnull)
    sandbox = safe_files.resolve(SANDBOX_IN_CONTAINER, folders)
    try:
        places = safe_files.way(
            workdir, {**folders, **hidden, sandbox: plan.sandbox}, any_owner=True
        )
    except PermissionError:
        if (plan.launch.container or {}).get("linux_info", {}).get("share_pid_namespace"):
            raise
        return
    if place := next(filter(is_of_kernel, places), ""):
        raise OSError(
            f"the image's WORKDIR {workdir} leads through {place}, and so may leave the container."
            " Build the image with another WORKDIR"
        )


def check_targets(targets: Iterable[str], image: str) -> None:
    """Raise OSError if the agent would leave the image on its way to one of these mount points.

    A relative one is in the sandbox.
    """
    for target in targets:
        path = os.path.join(SANDBOX_IN_CONTAINER, target)
        if safe_files.leads_out(image, path):
            raise OSError(
                f"a link of the image leads from {path} to the agent's own files. Build the image"
                " without that link, or make the link relative"
            )
