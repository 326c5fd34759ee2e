"""What the scheduler tells an executor of encrypted volumes. The kernel encrypts them (fscrypt).

A key travels only in `TaskInfo.data`, which agents do not write to their disks. No two volumes may
have the same key: the kernel has one list of keys for a file system, so the end of one instance
would lock the volume of another.
"""

from __future__ import annotations

import base64
import binascii
import hmac
import re
from collections.abc import Mapping
from typing import Any, NamedTuple

KEY_BYTES = 64

ENCRYPTED_LABEL = "holdfast.encrypted"
"""On each status after the executor has proven the policies of a task's volumes: the identifiers
of their keys, separated by commas."""

SUBFOLDER = "holdfast-encrypted"
"""Has the data of a MOUNT volume, because ext4 does not encrypt the top folder of a disk."""

SCRATCH = ".holdfast-backup/encrypted"
"""In the sandbox: for test restores, and the files of a backup's commands. The executor encrypts it
before each task of a backup."""

ENV_SCRATCH = "HOLDFAST_ENCRYPTED_SCRATCH"
"""Such a task has this variable, also if the sandbox cannot be encrypted. The executor sets it for
an instance with encrypted volumes, and the scheduler for one that has no volumes."""

TEMPORARY = ".holdfast-tmp"
"""In the sandbox: the encrypted TMPDIR of an instance with encrypted volumes."""

_DISK_PREFIX = ".disk-of-"
_IDENTIFIER = re.compile(r"[0-9a-f]{32}")


class VolumeKey(NamedTuple):
    """The key of the volume at `path` in the sandbox.

    `reference` tells the scheduler where the key is, and `identifier` is what `identifier_of`
    returns for it. Only a `new` volume, which no executor has proven yet, gets its policy. `key`
    is None until the scheduler adds it, just before the launch is sent.
    """

    path: str
    reference: str
    identifier: str
    new: bool = False
    key: bytes | None = None

    def __repr__(self) -> str:
        held = "nothing yet" if self.key is None else "hidden"
        return (
            f"VolumeKey({self.path!r}, {self.reference!r}, {self.identifier!r}, {self.new},"
            f" <{held}>)"
        )

    def to_json(self) -> dict[str, Any]:
        key = None if self.key is None else base64.b64encode(self.key).decode("ascii")
        return {**self._asdict(), "key": key}

    @staticmethod
    def from_json(item: Mapping[str, Any]) -> VolumeKey:
        """Raises ValueError, which never contains the key."""
        path, reference, identifier, new, text = map(item.get, VolumeKey._fields)
        if not (isinstance(path, str) and isinstance(reference, str) and isinstance(new, bool)):
            raise ValueError("expected path, reference and new")
        if not (isinstance(identifier, str) and _IDENTIFIER.fullmatch(identifier)):
            raise ValueError("expected an identifier of 32 hexadecimal digits")
        try:
            key = None if text is None else base64.b64decode(text, validate=True)
        except (binascii.Error, TypeError, ValueError):
            key = b""
        if key is not None and len(key) != KEY_BYTES:
            raise ValueError(f"expected a key of {KEY_BYTES} bytes in base64")
        return VolumeKey(path, reference, identifier, new, key)


def identifier_of(key: bytes) -> str:
    """Return the name by which the kernel knows a key. It tells nothing of the key.

    It is HKDF-SHA512 without salt, as in Linux's Documentation/filesystems/fscrypt.rst.
    """
    extracted = hmac.digest(bytes(64), key, "sha512")
    return hmac.digest(extracted, b"fscrypt\0\x01\x01", "sha512")[:16].hex()


def disk_path(path: str) -> str:
    """Return the `container_path` that an encrypted MOUNT volume has in an ExecutorInfo.

    The executor makes `path` a link to the SUBFOLDER in it. Other volumes keep their paths.
    """
    return _DISK_PREFIX + path


def volume_path(container_path: str) -> str:
    """Return the path in svc.yml of any volume of an ExecutorInfo."""
    is_disk = container_path.startswith(_DISK_PREFIX)
    return container_path[len(_DISK_PREFIX) :] if is_disk else container_path
