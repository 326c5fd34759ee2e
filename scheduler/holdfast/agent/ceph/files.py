"""Reads keyrings, and writes the files of a class."""

from __future__ import annotations

import base64
import os
import re
from pathlib import Path

from holdfast.agent.ceph.names import DEFAULT

_KEY = re.compile(r"\s*key\s*=\s*\"?([A-Za-z0-9+/]{20,200}={0,2})\"?\s*")
_AES256K = 2
"""The first byte of such a key. New clusters make them since Ceph 19.2.6 and 20.2.4."""

KEY_CHANGED = (
    "The key differs from the former one. A mounted volume keeps the former key, and hangs when it"
    " must log in again, within an hour by default. As soon as the agents have the new key, type"
    " `holdfast pod restart POD --watch` for each instance with a volume of this class."
)


def keyring_with(user: str, key: str) -> str:
    return f"[client.{user}]\nkey = {key}\n"


def user_for(given: str | None, former: str | None, keyring: str) -> str:
    """Return the user whose key is meant. A class keeps its `former` one unless one is `given`, or
    the keyring has only the key of the default user."""
    if given is not None:
        return given[len("client.") :] if given.startswith("client.") else given
    keys = keys_in(keyring)
    return former if former and (former in keys or DEFAULT not in keys) else DEFAULT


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


def keys_in(keyring: str) -> dict[str, str]:
    """Return the keys of clients, by their users."""
    found, section = {}, ""
    for line in keyring.splitlines():
        if line.strip().startswith("["):
            section = line.strip().strip("[]")
        elif section.startswith("client.") and (key := _KEY.fullmatch(line)):
            found[section[len("client.") :]] = key[1]
    return found


def renewed(file: Path, keyring: str) -> tuple[str, bool]:
    """Return what is to replace the keyring `file`, and whether a user gets another key by that.

    The keys of other users stay: while a class changes its user, both are needed.
    """
    former, new = (
        keys_in(file.read_text(errors="replace") if file.exists() else ""),
        keys_in(keyring),
    )
    text = "".join(keyring_with(user, key) for user, key in {**former, **new}.items())
    return text, any(former.get(user, key) != key for user, key in new.items())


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
