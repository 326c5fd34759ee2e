"""Gives a cluster a storage class, and installs its driver."""

import os
import subprocess
import sys
import tempfile
from pathlib import Path
from typing import Final

from holdfast_playground.cluster import Cluster
from holdfast_playground.errors import PlaygroundError
from holdfast_playground.storage import SECONDS, agent_settings

HOLDFAST: Final = Path(sys.executable).parent / "holdfast"
WITH_WARNINGS: Final = 11


def add_class(cluster: Cluster, name: str, conf: str, *key: str) -> None:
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


def _holdfast(cluster: Cluster, settings: dict[str, str], *words: str) -> None:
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
