"""Refuses an image that would make the agent create files outside it.

The agent creates mount points as root, before it enters the image. It would follow an absolute
link of the image to its own files.
"""

from __future__ import annotations

import os
from collections.abc import Iterable

from holdfast_executor import safe_files
from holdfast_executor.containers.name_files import name_mounts
from holdfast_executor.contract import SANDBOX_IN_CONTAINER
from holdfast_executor.contract.mounts import LENT
from holdfast_executor.preparation import TaskPlan

OF_MESOS = (SANDBOX_IN_CONTAINER, "/proc", "/sys", "/dev", "/etc")
"""The folders that the agent mounts in each image, or in which it mounts files."""


def check_image(plan: TaskPlan, image: str) -> None:
    """Raise OSError unless the mounts that svc.yml does not name are safe in the folder `image`."""
    for name in os.listdir(image):
        if f"/{name}".startswith(LENT) and not _is_plain_folder(os.path.join(image, name)):
            raise OSError(
                f"the image has a link or a file in the place of /{name}, or a link in it. Holdfast"
                " mounts its own files there. Build the image without that path"
            )
    check_targets([*OF_MESOS, *(each.target for each in name_mounts(plan))], image)


def _is_plain_folder(path: str) -> bool:
    """Return whether it is a folder without links. Holdfast's mounts hide what it has."""
    if os.path.islink(path) or not os.path.isdir(path):
        return False
    return not any(
        os.path.islink(os.path.join(above, name))
        for above, folders, files in os.walk(path)
        for name in (*folders, *files)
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
