"""Reads the files of an image before its task starts.

The agent shows them as a volume of a container that does nothing else, and a child of the executor
reads them there.
"""

from __future__ import annotations

import os
import time

from holdfast_executor import proctree
from holdfast_executor.containers.check import command_info
from holdfast_executor.containers.mount_paths import prepared_volumes
from holdfast_executor.containers.surroundings import small_launch
from holdfast_executor.contract import ENV_LAUNCH
from holdfast_executor.linux.processes import read_processes
from holdfast_executor.operator_api import Message
from holdfast_executor.preparation import TaskPlan

START_SECONDS = 60.0
WAIT = "exec sleep 86400"


def launch_of(container: Message, mark: str) -> Message:
    """Return the launch of a container that shows the image of that ContainerInfo."""
    return small_launch(command_info(WAIT, {ENV_LAUNCH: mark}), container["mesos"])


def volumes_or_problem(plan: TaskPlan, mark: str) -> list[Message] | str:
    """Wait for that container, and return the task's volumes, or why it cannot have them."""
    deadline = time.monotonic() + START_SECONDS
    while not (found := proctree.marked(read_processes(), mark, proctree.read_mark)):
        if time.monotonic() > deadline:
            return "the container that shows its image has not started; see the agent's log"
        time.sleep(0.05)
    image = f"/proc/{found[0].pid}/cwd/image"
    try:
        volumes = prepared_volumes(plan, image)
        os.stat(image)  # if that container has ended meanwhile, links were overlooked
    except PermissionError as error:
        return (
            f"cannot prepare the mounts in its image: {str(error).replace(image, '')}."
            " `scheduler.user` must be able to read each folder on the way to a mount point"
        )
    except OSError as error:
        return f"cannot prepare the mounts in its image: {error}"
    return volumes
