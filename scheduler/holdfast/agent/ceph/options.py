"""Checks the options of a mount. Any framework can send them, and they go into paths, commands and
Ceph's settings."""

from __future__ import annotations

import re
from typing import Mapping

from holdfast.agent.ceph.names import CEPH_NAME, CLASS_NAME
from holdfast.agent.ceph.rules.attachment import Attachment, attachment_of
from holdfast.agent.ceph.rules.faults import Fault, StorageError

MOUNT_NAME = re.compile(r"[A-Za-z0-9][A-Za-z0-9-]{0,63}\.[0-9]{1,18}")
MOST_PATIENCE = 25

_ADDRESS = r"(v[12]:)?([0-9.]{7,15}|\[[0-9A-Fa-f:.]{2,45}\]):[0-9]{1,5}"
_MONITOR = rf"({_ADDRESS}|\[{_ADDRESS}(,{_ADDRESS}){{0,3}}\])"
_PATTERNS = {
    "image": CEPH_NAME.pattern,
    "launch": r"[!-~]{1,1000}",
    "storage": CLASS_NAME.pattern,
    "cluster": r"[0-9a-f-]{36}",
    "monitors": rf"{_MONITOR}( {_MONITOR}){{0,31}}",
    "pool": CEPH_NAME.pattern,
    "user": CEPH_NAME.pattern,
    "host": r"[A-Za-z0-9_.-]{0,255}",
    "zone": r"[A-Za-z0-9_.-]{0,255}",
    "owner": r"([A-Za-z0-9_][A-Za-z0-9_.@$-]{0,254})?",
}


def checked_name(name: str) -> str:
    """Return the name of a mount. Raises StorageError."""
    if not MOUNT_NAME.fullmatch(name):
        raise StorageError(Fault.REFUSED, f"{name[:80]!r} is not the name of a replicated volume")
    return name


def checked(name: str, options: Mapping[str, str]) -> Attachment:
    """Return what the options ask for. Raises StorageError."""
    wanted = attachment_of(checked_name(name), options)
    wrong = [key for key, form in _PATTERNS.items() if not re.fullmatch(form, getattr(wanted, key))]
    if not 0 <= wanted.patience <= MOST_PATIENCE:
        wrong.append("patience")
    if not wanted.image.endswith(f".{wanted.volume_id}"):
        wrong.append("image")
    if wrong:
        found = str(getattr(wanted, wrong[0]))[:80]
        raise StorageError(Fault.REFUSED, f"the option {wrong[0]} of {name} is invalid: {found!r}")
    if wanted.name != name:
        raise StorageError(Fault.REFUSED, f"the epoch in {name} begins with 0")
    return wanted
