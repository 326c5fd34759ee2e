"""Builds the settings with which the clients of an attachment reach Ceph."""

from __future__ import annotations

import hashlib
import re
from pathlib import Path

from holdfast.agent.ceph import monitors
from holdfast.agent.ceph.files import keys_in
from holdfast.agent.ceph.places import keys_folder
from holdfast.agent.ceph.rules.attachment import Attachment
from holdfast.agent.ceph.rules.faults import Fault, StorageError
from holdfast.agent.ceph.topology import ZONE_TYPES

_MODE = re.compile(r"^[^#;\n]*\bms_mode=([\w-]*)", re.MULTILINE)


def keyring_of(storage: str) -> Path:
    """Return the agent's key for that class. Raises StorageError without one."""
    keyring = keys_folder() / f"{storage}.keyring"
    if not keyring.is_file():
        raise StorageError(
            Fault.AGENT,
            f"the agent has no key for storage {storage} in {keyring}. Type `holdfast storage"
            " install` there",
        )
    return keyring


def own_conf(storage: str) -> str:
    """Return the operator's settings for that class on this agent."""
    file = keys_folder() / f"{storage}.conf"
    return file.read_text() if file.exists() else ""


def protocol_in(conf: str) -> str:
    """Return the `ms_mode` that a ceph.conf gives to the kernel's driver; "" without one."""
    return str(["", *_MODE.findall(conf)][-1])


def key_digest(storage: str, user: str) -> str:
    """Return what tells the installed key of that user from another one, and does not reveal it."""
    key = keys_in(keyring_of(storage).read_text(errors="replace")).get(user, "")
    return hashlib.sha256(f"{user} {key}".encode()).hexdigest()


def latest_monitors(wanted: Attachment) -> str:
    """Return the addresses for a volume that was mounted earlier."""
    return monitors.latest(wanted.storage, wanted.cluster) or wanted.monitors


def location(wanted: Attachment) -> list[tuple[str, str]]:
    """Return where the agent is. Ceph ignores the types that its CRUSH map does not use."""
    places = [("host", wanted.host), *((kind, wanted.zone) for kind in ZONE_TYPES)]
    return [(kind, name) for kind, name in places if name]


def conf_text(wanted: Attachment) -> str:
    """Return a ceph.conf: the operator's settings, and then those that must hold."""
    settings = {
        "mon_host": wanted.monitors,
        "keyring": keyring_of(wanted.storage),
        "auth_client_required": "cephx",  # also proves that the cluster is the key's
        "admin_socket": '""',
        "rbd_cache": "false",
        "rados_osd_op_timeout": 0,  # a write waits for the storage, and never fails by a clock
    }
    if places := location(wanted):
        settings["crush_location"] = " ".join(f"{kind}={name}" for kind, name in places)
        settings["rbd_read_from_replica_policy"] = "localize"
    further = own_conf(wanted.storage)
    if protocol_in(further) == "secure":  # a client in user space must not encrypt less
        settings["ms_client_mode"] = "secure"
    lines = [further, f"[client.{wanted.user}]"]
    return "\n".join([*lines, *(f"{key} = {value}" for key, value in settings.items()), ""])
