"""Reaches the pool of a class with what is installed on this agent, for an operator's commands."""

from __future__ import annotations

import json
from typing import TYPE_CHECKING

from holdfast.agent.ceph import monitors
from holdfast.agent.ceph.places import keys_folder
from holdfast.agent.ceph.rules.faults import Fault, StorageError

if TYPE_CHECKING:
    from holdfast.agent.ceph.images import ManagedCephPool


def connect(name: str) -> tuple[ManagedCephPool, bool]:
    """Return the pool, and whether the class's conf still names a monitor that answers."""
    from holdfast.agent.ceph.connection import Connection
    from holdfast.agent.ceph.images import ManagedCephPool

    files = f"{keys_folder()}/{name}"
    install = f"`holdfast storage install {name} --conf FILE --keyring FILE`"
    try:
        facts = json.loads((keys_folder() / f"{name}.json").read_text())
        access = f"{files}.conf", facts["user"], facts["pool"], f"{files}.keyring"
    except (OSError, ValueError, KeyError, TypeError):
        raise StorageError(Fault.AGENT, f"{files}.json cannot be read. Type {install}") from None
    try:
        return ManagedCephPool(Connection(*access)), True
    except StorageError as error:
        if error.fault is not Fault.UNREACHABLE:
            raise
        text = f"{error.text}. If the monitors have other addresses now, type {install}"
        if not (latest := monitors.latest(name)):
            raise StorageError(error.fault, text) from error
    try:
        return ManagedCephPool(Connection(*access, monitors=latest)), False
    except StorageError as error:
        raise StorageError(Fault.UNREACHABLE, text) from error
