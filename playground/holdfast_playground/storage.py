"""Prepares the agents of a cluster for replicated volumes.

Agents share the driver and the keys. Each has its own mounts and clients, which end with its power.
"""

import subprocess
from contextlib import suppress
from pathlib import Path
from typing import Final

from holdfast_playground.layout import Layout

ISOLATOR: Final = "docker/volume"
SECONDS: Final = 120.0
# An agent with that isolator does not start without a dvdcli.
NO_DRIVER: Final = """\
#!/bin/sh
[ "$1" = unmount ] || { echo "The playground has no such volume driver." >&2; exit 1; }
"""


def prepare(layout: Layout) -> None:
    """Write what agents and schedulers need at their start, before there is any storage."""
    layout.drivers.mkdir(parents=True)
    (layout.drivers / "dvdcli").write_text(NO_DRIVER)
    (layout.drivers / "dvdcli").chmod(0o755)
    layout.storage_classes.write_text("storage:\n")


def agent_settings(layout: Layout, number: int, host: str) -> dict[str, str]:
    """Return the variables of an agent. A client in the kernel could not be frozen or killed."""
    return {
        "HOLDFAST_STORAGE_CLIENT": "user-space",
        "HOLDFAST_STORAGE_HOST": host,
        "HOLDFAST_STORAGE_KEYS": str(layout.storage / "keys"),
        "HOLDFAST_STORAGE_RUN": str(layout.agent_attachments(number)),
        "MESOS_DOCKER_VOLUME_CHECKPOINT_DIR": str(layout.agent_runtime(number) / "docker-volumes"),
    }


def detach_loop_devices(directory: Path) -> None:
    """Have the loop devices on files below `directory` end as soon as nothing uses them."""
    for file in Path("/sys/block").glob("loop*/loop/backing_file"):
        with suppress(OSError):  # it has ended meanwhile
            if directory in Path(file.read_text().rstrip("\n")).parents:
                device = f"/dev/{file.parent.parent.name}"
                subprocess.run(
                    ["losetup", "--detach", device], capture_output=True, timeout=SECONDS
                )
