"""Remembers where the monitors of a class were last. A mount may outlive all that it began with."""

from __future__ import annotations

import socket
from pathlib import Path

from holdfast.agent.ceph.files import replace_file
from holdfast.agent.ceph.places import keys_folder, log

CONNECT_SECONDS = 3.0


def remember(storage: str, cluster: str, monitors: str) -> None:
    """Call it with addresses at which the cluster has just answered."""
    try:
        if latest(storage, cluster) != monitors:
            replace_file(_file(storage), f"{cluster} {monitors}\n".encode(), 0o600)
    except OSError as error:
        log(f"cannot note the monitors of storage {storage}: {error}")


def latest(storage: str, cluster: str = "") -> str:
    """Return the addresses; "" if none are known, or they are of another than that cluster."""
    try:
        found, _, monitors = _file(storage).read_text(errors="replace").strip().partition(" ")
    except FileNotFoundError:
        return ""
    return monitors if cluster in ("", found) else ""


def listens(address: str) -> bool:
    """Return whether HOST:PORT takes a connection from here."""
    host, _, port = address.rpartition(":")
    try:
        socket.create_connection((host.strip("[]"), int(port)), CONNECT_SECONDS).close()
    except OSError:
        return False
    return True


def _file(storage: str) -> Path:
    return keys_folder() / f"{storage}.monitors"
