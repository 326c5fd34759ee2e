"""Secrets, keys and certificates of a task, as the scheduler sends them.

The scheduler works with these records without values. The values are added just before the launch
is sent, and are stored nowhere.
"""

from __future__ import annotations

import base64
import binascii
from collections.abc import Mapping
from typing import Any, NamedTuple


class Secret(NamedTuple):
    """A value for the variable `variable`, the sandbox file `file`, or both; "" means none.

    `path` identifies the secret. `content` is None until the scheduler adds it.
    """

    path: str
    variable: str = ""
    file: str = ""
    content: bytes | None = None

    def __repr__(self) -> str:
        held = "nothing yet" if self.content is None else "hidden"
        return f"Secret({self.path!r}, {self.variable!r}, {self.file!r}, <{held}>)"


class Certificate(NamedTuple):
    """A key and certificate for a task, in files named after `name`.

    `form` is TLS (PEM files) or KEYSTORE (Java). `names` are DNS names or IP addresses, `expires`
    is in seconds since the epoch. The scheduler replaces it with the files, as secrets.
    """

    name: str
    form: str
    common_name: str
    names: tuple[str, ...]
    expires: float


def to_json(secrets: tuple[Secret, ...], certificates: tuple[Certificate, ...]) -> dict[str, Any]:
    """Return both as members of a JSON document; `from_json` reads them."""
    return {
        "secrets": [
            {
                **secret._asdict(),
                "content": None
                if secret.content is None
                else base64.b64encode(secret.content).decode("ascii"),
            }
            for secret in secrets
        ],
        "certificates": [certificate._asdict() for certificate in certificates],
    }


def from_json(
    document: Mapping[str, Any],
) -> tuple[tuple[Secret, ...], tuple[Certificate, ...]]:
    """Read both from such a document; they are optional.

    Raises ValueError, which names the member but never contains its value.
    """
    try:
        secrets = tuple(_secret(item) for item in document.get("secrets", ()))
    except (AttributeError, KeyError, TypeError, binascii.Error):
        raise ValueError("secrets: expected path, variable, file and base64 content") from None
    try:
        certificates = tuple(_certificate(item) for item in document.get("certificates", ()))
    except (AttributeError, KeyError, TypeError, ValueError):
        raise ValueError(
            "certificates: expected name, form, common_name, names and expires"
        ) from None
    return secrets, certificates


def _secret(item: Mapping[str, Any]) -> Secret:
    content = item["content"]
    return Secret(
        path=_text(item["path"]),
        variable=_text(item["variable"]),
        file=_text(item["file"]),
        content=None if content is None else base64.b64decode(content, validate=True),
    )


def _certificate(item: Mapping[str, Any]) -> Certificate:
    return Certificate(
        name=_text(item["name"]),
        form=_text(item["form"]),
        common_name=_text(item["common_name"]),
        names=tuple(_text(name) for name in item["names"]),
        expires=float(item["expires"]),
    )


def _text(value: object) -> str:
    if not isinstance(value, str):
        raise TypeError
    return value
