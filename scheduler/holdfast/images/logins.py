"""Finds the login for a registry in Docker's config.json, the file of agents' --docker_config."""

import base64
from pathlib import Path

from holdfast.images.errors import ImageRefused
from holdfast.inputs.json_document import parse_json
from holdfast.inputs.limits import SETTINGS
from holdfast.inputs.problems import InputError
from holdfast.inputs.text import read_text
from holdfast_executor.contract.pull import registry_host


def login_for(host: str, file: str, secret: str = "") -> str:
    """Return the header `Authorization` for the host, or "". A `secret`'s text replaces the file.

    Raises ImageRefused, which repeats nothing of either.
    """
    if not (file or secret):
        return ""
    key, file = ("image-pull-secret", "the secret") if secret else ("images.docker-config", file)
    try:
        text = secret or read_text(Path(file), SETTINGS, regular=True)
        document = parse_json(text, file, SETTINGS)
        auths = document.value
        auths = auths.get("auths", auths) if isinstance(auths, dict) else None
        if not isinstance(auths, dict):
            raise InputError(file, 1, 'expected {"auths": {"HOST": {"auth": "BASE64"}}}')
        for name, entry in auths.items():
            if registry_host(name) == registry_host(host):
                line = document.lines.get(("auths", name)) or document.lines.get((name,), 0)
                return _header(entry, file, line)
    except InputError as error:
        raise ImageRefused(f"`{key}` cannot be used: {error}") from None
    return ""


def _header(entry: object, file: str, line: int) -> str:
    login = b""
    match entry:
        case {"auth": str(encoded)} if encoded:
            try:
                login = base64.b64decode(encoded.strip(), validate=True)
            except ValueError:
                raise InputError(file, line, "`auth` is not base64; encode USER:PASSWORD") from None
        case {"username": str(user), "password": str(password)}:
            login = f"{user}:{password}".encode()
    if b":" not in login:
        why = "expected `auth` with USER:PASSWORD in base64; credential helpers are not run"
        raise InputError(file, line, why)
    return f"Basic {base64.b64encode(login).decode()}"
