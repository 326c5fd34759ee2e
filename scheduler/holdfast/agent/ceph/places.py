"""The folders of the driver on an agent. Variables of the agent's process can change them."""

from __future__ import annotations

import os
import socket
import sys
import time
from pathlib import Path
from typing import Mapping

_LOG_BYTES = 1 << 20


def keys_folder(variables: Mapping[str, str] = os.environ) -> Path:
    """Return the folder with CLASS.keyring, and with CLASS.conf for further settings of Ceph."""
    return Path(variables.get("HOLDFAST_STORAGE_KEYS") or "/etc/holdfast/storage")


def run_folder(variables: Mapping[str, str] = os.environ) -> Path:
    """Return the folder with the state of each attachment. A reboot must empty it."""
    return Path(variables.get("HOLDFAST_STORAGE_RUN") or "/run/holdfast-storage").resolve()


def host_name() -> str:
    return os.environ.get("HOLDFAST_STORAGE_HOST") or socket.gethostname()


def own_file() -> Path:
    """Return the file of this program."""
    return Path(sys.argv[0]).resolve()


def log(text: str) -> None:
    """Add to the driver's log. Mesos shows what a driver prints only when a call fails."""
    file = run_folder() / "driver.log"
    try:
        if file.exists() and file.stat().st_size > _LOG_BYTES:
            file.replace(file.with_suffix(".log.1"))
        with file.open("a") as stream:
            stream.write(f"{time.strftime('%Y-%m-%dT%H:%M:%S%z')} {text}\n")
    except OSError as error:
        print(f"cannot write {file}: {error.strerror}", file=sys.stderr)
