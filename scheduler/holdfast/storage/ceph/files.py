"""Reads keyrings, and writes the files of a class."""

from __future__ import annotations

import base64
import os
import re
from pathlib import Path

_KEY = re.compile(r"\s*key\s*=\s*\"?([A-Za-z0-9+/]{20,200}={0,2})\"?\s*")
_AES256K = 2
"""The first byte of such a key. New clusters make them since Ceph 19.2.6 and 20.2.4."""


def keyring_with(user: str, key: str) -> str:
    return f"[client.{user}]\nkey = {key}\n"


def only_key_of(user: str, keyring: str) -> str:
    """Return a keyring without the keys of others, such as the administrator. Raises ValueError."""
    section, others = "", []
    for line in keyring.splitlines():
        if line.strip().startswith("["):
            section = line.strip().strip("[]")
            others.append(section)
        elif section == f"client.{user}" and (found := _KEY.fullmatch(line)):
            return keyring_with(user, found[1])
    named = (
        f", only of {', '.join(others[:5])}" if others and f"client.{user}" not in others else ""
    )
    raise ValueError(
        f"has no key of client.{user}{named}. `ceph auth get client.{user}` prints its keyring"
    )


def has_long_key(keyring: str) -> bool:
    keys = filter(None, map(_KEY.fullmatch, keyring.splitlines()))
    return any(base64.b64decode(key[1][:4])[0] == _AES256K for key in keys)


def replace_file(path: Path, content: bytes, mode: int) -> None:
    """Readers find the former content or the new one, also after a crash."""
    fresh = path.with_name(f".{path.name}.{os.getpid()}")
    with open(os.open(fresh, os.O_WRONLY | os.O_CREAT | os.O_EXCL, 0o600), "wb") as stream:
        stream.write(content)
        stream.flush()
        os.fchmod(stream.fileno(), mode)
        os.fsync(stream.fileno())
    fresh.replace(path)
