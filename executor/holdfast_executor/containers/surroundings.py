"""The parts of the executor that the steps for an image use."""

from __future__ import annotations

from collections.abc import Callable
from typing import NamedTuple

from holdfast_executor.operator_api import Message, OperatorApi
from holdfast_executor.reactor import Reactor


class Surroundings(NamedTuple):
    """`parent` returns the id of the executor's container."""

    reactor: Reactor
    api: OperatorApi
    parent: Callable[[], Message | None]
    groups: dict[int, str]
    log: Callable[[str], None]


def small_launch(command: Message, mesos: Message) -> Message:
    """Return the launch of a small container that only makes the agent provide an image.

    The image of that MesosInfo is the folder `image` in its sandbox. It is not checked yet, and in
    the root folder of a container the agent would follow its links.
    """
    volumes = [{"container_path": "image", "mode": "RO", "image": mesos["image"]}]
    return {
        "command": command,
        "container": {"type": "MESOS", "linux_info": {"share_cgroups": False}, "volumes": volumes},
        "resources": [
            {"name": name, "type": "SCALAR", "scalar": {"value": amount}}
            for name, amount in (("cpus", 1), ("mem", 128))
        ],
        "limits": {"cpus": {"value": "Infinity"}},  # cgroups v1 refuses a quota above the pod's
    }
