"""Prepares the agents of a cluster for replicated volumes, and gives the cluster a storage class.

Agents share the driver and the keys. Each has its own mounts and clients, which end with its power.
"""

import os
import subprocess
import sys
import tempfile
from contextlib import suppress
from pathlib import Path
from typing import TYPE_CHECKING, Final

from holdfast_playground.errors import PlaygroundError
from holdfast_playground.layout import Layout

if TYPE_CHECKING:
    from holdfast_playground.cluster import Cluster

ISOLATOR: Final = "docker/volume"
HOLDFAST: Final = Path(sys.executable).parent / "holdfast"
SECONDS: Final = 120.0
WITH_WARNINGS: Final = 11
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


def add_class(cluster: "Cluster", name: str, conf: str, *key: str) -> None:
    """Add a class that all services may use to `layout.storage_classes`, and install the driver.

    `conf` is the text of a ceph.conf, and `key` are options of `holdfast storage add`.
    """
    layout = cluster.layout
    agent = next((each for each in cluster.agents if each.state == "running"), None)
    if cluster.state.launcher != "linux" or not layout.storage.exists() or agent is None:
        raise PlaygroundError(
            "The agents of this playground cannot attach replicated volumes. That needs a"
            " playground that root has started with this release, with the linux launcher."
        )
    settings = agent_settings(layout, agent.number, agent.ip)
    with tempfile.NamedTemporaryFile("w") as file:
        file.write(conf)
        file.flush()
        where = f"--file={layout.storage_classes}", f"--conf={file.name}"
        _holdfast(cluster, settings, "add", name, *where, *key, "--service=*", "--renew")
    files = (f"--{kind}={layout.storage / name}.{kind}" for kind in ("conf", "keyring"))
    where = f"--folder={layout.drivers}", f"--agent-pid={agent.pid}"
    _holdfast(cluster, settings, "install", name, *files, *where)


def _holdfast(cluster: "Cluster", settings: dict[str, str], *words: str) -> None:
    url = f"--url=http://{cluster.state.block.zookeeper}"  # these commands ask no scheduler
    try:
        done = subprocess.run(
            [HOLDFAST, url, "storage", *words],
            env=os.environ | settings,
            capture_output=True,
            text=True,
            check=False,
            timeout=SECONDS,
        )
    except subprocess.TimeoutExpired as error:
        raise PlaygroundError(f"`holdfast storage {words[0]}` did not end in time.") from error
    if done.returncode not in (0, WITH_WARNINGS):
        raise PlaygroundError(f"`holdfast storage {words[0]}` failed:\n{done.stdout}{done.stderr}")


def detach_loop_devices(directory: Path) -> None:
    """Have the loop devices on files below `directory` end as soon as nothing uses them."""
    for file in Path("/sys/block").glob("loop*/loop/backing_file"):
        with suppress(OSError):  # it has ended meanwhile
            if directory in Path(file.read_text().rstrip("\n")).parents:
                device = f"/dev/{file.parent.parent.name}"
                subprocess.run(
                    ["losetup", "--detach", device], capture_output=True, timeout=SECONDS
                )
