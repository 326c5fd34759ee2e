"""Adds a storage class to the operator's file, with the two files that lead to its cluster."""

import base64
import hashlib
import json
import os
import re
import struct
import tempfile
from collections.abc import Mapping, Sequence
from dataclasses import replace
from pathlib import Path

from holdfast.agent.ceph.files import renewed, replace_file
from holdfast.agent.ceph.former_settings import with_former_settings
from holdfast.inputs.limits import SETTINGS
from holdfast.inputs.text import read_text
from holdfast.storage.classes import ENGINE, BadClasses, StorageClass, read_classes

CREDENTIAL = "holdfast_"
"""systemd puts this before the name of each file that it passes to the scheduler."""

_TOP = re.compile(r"^storage:[ \t]*(\{\})?[ \t]*(#.*)?$\n?", re.MULTILINE)
_FIRST_CHILD = re.compile(r"^( +)[^\s#]", re.MULTILINE)


class NotAdded(Exception):
    """Nothing was changed. The text has the remedy."""


def key_of_secret(secret: str) -> str:
    """Return the key that the ready-made service `ceph` makes of its secret `client`."""
    digest = hashlib.sha256(secret.removesuffix("\n").encode()).digest()
    return base64.b64encode(struct.pack("<HIIH", 1, 0, 0, 16) + digest[:16]).decode()


def add_class(
    file: Path,
    name: str,
    *,
    conf: str,
    keyring: str,
    user: str,
    pool: str,
    services: Sequence[str],
    renew: bool,
) -> tuple[StorageClass, bool]:
    """Write NAME.conf and NAME.keyring beside the file, and the class into it. With `renew` a class
    that exists gets only the two files. Return the class, and whether the user's key has changed.

    Raises NotAdded, BadClasses, InputError and OSError.
    """
    file = file.resolve()
    known = read_classes(file)[0] if file.exists() else {}
    own = {"conf": file.with_name(f"{name}.conf"), "keyring": file.with_name(f"{name}.keyring")}
    text = None
    if name not in known:
        entry = {"engine": ENGINE, **{key: path.name for key, path in own.items()}}
        values = {**entry, "user": user, "pool": pool, "services": list(services)}
        text = _with_entry(file, known, name, values)
    elif not renew:
        raise NotAdded(f"{file} has the class {name}. To renew its conf and key, add --renew")
    elif not all(
        map(_is_file, (known[name].conf, known[name].keyring), own.values(), strict=False)
    ):
        raise NotAdded(f"the class {name} uses other files than {own['conf']}. Change those")
    has_changed = False
    if name in known:
        keyring, has_changed = renewed(own["keyring"], keyring)
        conf, _ = with_former_settings(own["conf"], conf)
    contents = {own["conf"]: conf, own["keyring"]: keyring}
    for path, content in contents.items() if not renew else ():
        if path.exists() and read_text(path, SETTINGS) != content:
            raise NotAdded(f"{path} exists with another content. To overwrite it, add --renew")
    for path, content in contents.items():
        _write(path, content, like=file, mode=0o600)
    if text is not None:
        _write(file, text, like=file, mode=file.stat().st_mode & 0o777 if file.exists() else 0o644)
    added = read_classes(file)[0][name]
    return replace(added, conf=own["conf"], keyring=own["keyring"]), has_changed


def class_in(file: Path, name: str) -> StorageClass | None:
    """Return the class as the file has it now. Raises BadClasses."""
    return read_classes(file.resolve())[0].get(name) if file.exists() else None


def _is_file(named: Path | None, own: Path) -> bool:
    """Return whether the scheduler reads `own` where its file has `named`."""
    passed = own.with_name(CREDENTIAL + own.name)
    return named == own or (named == passed and not passed.exists())


def _with_entry(
    file: Path, known: Mapping[str, StorageClass], name: str, values: Mapping[str, object]
) -> str:
    """Return the text of the file with the class as its first. Comments stay."""
    text = read_text(file, SETTINGS) if file.exists() else "storage:\n"
    top = _TOP.search(text)
    child = _FIRST_CHILD.search(text, top.end()) if top else None
    indent = child[1] if child else "  "
    lines = [f"{indent * 2}{key}: {json.dumps(value)}\n" for key, value in values.items()]
    entry = "".join([f"{indent}{name}:\n", *lines])
    if top is not None:
        head = f"storage: {top[2] or ''}".rstrip()
        text = f"{text[: top.start()]}{head}\n{entry}{text[top.end() :]}"
        with tempfile.NamedTemporaryFile("w", dir=file.parent) as trial:
            trial.write(text)
            trial.flush()
            try:
                found = dict(read_classes(Path(trial.name))[0])
            except BadClasses:
                found = {}
        if found.pop(name, None) and found == known:
            return text
    raise NotAdded(
        f"{file} has no line `storage:` to add the class below. Add this yourself, and repeat the"
        f" command with --renew:\n{entry}"
    )


def _write(path: Path, text: str, like: Path, mode: int) -> None:
    """The owner of the file of classes is the user of the scheduler, who must read all three."""
    owner = like.stat() if like.exists() and os.geteuid() == 0 else None
    replace_file(path, text.encode(), mode)
    if owner is not None:
        os.chown(path, owner.st_uid, owner.st_gid)
