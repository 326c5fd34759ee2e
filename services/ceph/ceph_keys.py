"""Makes cephx keys from the secrets of the service.

Usage: python3 ceph_keys.py                  prints the keyring of client.holdfast
       python3 ceph_keys.py PROGRAM WORD...  runs ceph, rbd or rados as client.admin

It needs Python 3.8 or later and nothing else.
"""

import base64
import hashlib
import os
import re
import struct
import sys
from pathlib import Path
from typing import Dict, Mapping

ADMIN, CLIENT, MONITOR = "client.admin", "client.holdfast", "mon."
SECRETS = {ADMIN: "ADMIN_SECRET", CLIENT: "CLIENT_SECRET", MONITOR: "MONITOR_SECRET"}
AES = 1


def encoded(secret: bytes) -> str:
    """Return 16 bytes as a key, with its type and without a time of creation."""
    return base64.b64encode(struct.pack("<HIIH", AES, 0, 0, len(secret)) + secret).decode()


def key_of(name: str) -> str:
    """Return the key of ADMIN, CLIENT or MONITOR. Its secret can be any text."""
    return encoded(hashlib.sha256(os.fsencode(os.environ[SECRETS[name]])).digest()[:16])


def keyring(name: str, key: str, **rights: str) -> str:
    """`#` and `;` would begin a comment, also in quotes."""
    escaped = {daemon: re.sub(r'[\\"#;]', r"\\\g<0>", right) for daemon, right in rights.items()}
    lines = (f'caps {daemon} = "{right}"\n' for daemon, right in escaped.items())
    return f"[{name}]\nkey = {key}\n{''.join(lines)}"


def write_private(file: Path, text: str) -> None:
    file.unlink(missing_ok=True)
    file.touch(0o600)
    file.write_text(text)


def without_secrets() -> Dict[str, str]:
    """Return the variables for a daemon, which needs only its own key."""
    return {name: value for name, value in os.environ.items() if name not in SECRETS.values()}


def variables_of(name: str) -> Mapping[str, str]:
    """Return the variables with which Ceph's tools log in. No list of processes shows them."""
    login = f"--name={name} --key={key_of(name)} --keyring=/dev/null"
    return {**without_secrets(), "CEPH_CONF": "ceph.conf", "CEPH_ARGS": login}


if __name__ == "__main__":
    if sys.argv[1:]:
        os.execvpe(sys.argv[1], sys.argv[1:], variables_of(ADMIN))
    print(keyring(CLIENT, key_of(CLIENT)), end="")
