"""Installs this program as the `dvdcli` of an agent, with the key of a class."""

from __future__ import annotations

import argparse
import codecs
import json
import os
from pathlib import Path
from typing import Sequence

from holdfast.agent.ceph import check, names
from holdfast.agent.ceph.dvdcli import FORMER, is_ours
from holdfast.agent.ceph.files import KEY_CHANGED, only_key_of, renewed, replace_file, user_for
from holdfast.agent.ceph.former_settings import with_former_settings
from holdfast.agent.ceph.places import keys_folder, own_file
from holdfast.agent.ceph.rules.faults import Fault, StorageError

MOST_BYTES = 1 << 20


def run(arguments: Sequence[str]) -> int:
    parser = check.parser("install", "Install the driver, and the key of the storage class NAME.")
    parser.add_argument("name", metavar="NAME", nargs="?")
    parser.add_argument("--conf", type=Path, help="the ceph.conf of the cluster")
    parser.add_argument("--keyring", type=Path, help="a keyring with the key of the user")
    parser.add_argument("--user", help=f"default: the installed one, or {names.DEFAULT}")
    parser.add_argument("--pool", help=f"default: the installed one, or {names.DEFAULT}")
    given = parser.parse_args(arguments)
    if len({each is None for each in (given.name, given.conf, given.keyring)}) > 1:
        parser.error("NAME, --conf and --keyring must be given together")
    check.require_root()
    files = _files_of_class(given) if given.name is not None else {}
    keyring, has_changed = f"{given.name}.keyring", False
    conf = keys_folder() / f"{given.name}.conf"
    kept: list[str] = []
    try:
        if files:
            files[keyring], has_changed = renewed(keys_folder() / keyring, files[keyring])
            files[conf.name], kept = with_former_settings(conf, files[conf.name])
        _install_driver(given.folder)
        keys_folder().mkdir(mode=0o700, parents=True, exist_ok=True)
        for name, text in files.items():
            replace_file(keys_folder() / name, text.encode(), 0o600)
    except OSError as error:
        raise StorageError(Fault.AGENT, f"cannot install: {error}") from error
    if files:
        print(f"Installed the key of storage {given.name} in {keys_folder()}.")
    if kept:
        print(f"Kept these settings in {conf}, which {given.conf} lacks: {', '.join(kept)}.")
    if has_changed:
        print(KEY_CHANGED)
    return check.report(given.folder, given.agent_pid)


def _files_of_class(given: argparse.Namespace) -> dict[str, str]:
    former = _installed(given.name) if names.CLASS_NAME.fullmatch(given.name) else {}
    keys = _text(given.keyring)
    user = user_for(given.user, former.get("user"), keys)
    pool = former.get("pool", names.DEFAULT) if given.pool is None else given.pool
    forms = ((given.name, names.CLASS_NAME), (user, names.CEPH_NAME), (pool, names.CEPH_NAME))
    for name in (name for name, form in forms if not form.fullmatch(name)):
        raise StorageError(Fault.REFUSED, f"{name!r} is no name: expected {names.ALLOWED}")
    try:
        keyring = only_key_of(user, keys)
    except ValueError as error:
        raise StorageError(Fault.REFUSED, f"{given.keyring} {error}") from None
    return {
        f"{given.name}.conf": _text(given.conf),
        f"{given.name}.json": json.dumps({"user": user, "pool": pool}),
        f"{given.name}.keyring": keyring,
    }


def _installed(name: str) -> dict[str, str]:
    """Return user and pool of the class. `install` is also the remedy for a damaged file."""
    try:
        facts = json.loads((keys_folder() / f"{name}.json").read_text())
        return {key: str(facts[key]) for key in ("user", "pool")}
    except (OSError, ValueError, KeyError, TypeError):
        return {}


def _text(file: Path) -> str:
    try:
        with file.open("rb") as stream:
            content = stream.read(MOST_BYTES + 1)
        is_wide = content.startswith((codecs.BOM_UTF16_LE, codecs.BOM_UTF16_BE))
        if len(content) <= MOST_BYTES:
            return "\n".join(
                [*content.decode("utf-16" if is_wide else "utf-8-sig").splitlines(), ""]
            )
        why = "it is too large. Check that it is the right file"
    except OSError as error:
        why = str(error.strerror)
    except UnicodeDecodeError:
        why = "it is not UTF-8 text"
    raise StorageError(Fault.REFUSED, f"{file} cannot be read: {why}")


def _install_driver(folder: Path) -> None:
    """There is a dvdcli at every moment, because the agent may call it."""
    target, former = folder / "dvdcli", folder / FORMER
    folder.mkdir(parents=True, exist_ok=True)
    if target.exists() and not is_ours(target):
        former.unlink(missing_ok=True)
        os.link(target, former, follow_symlinks=False)
        print(f"Kept the former dvdcli as {former}. It still serves the other drivers.")
    replace_file(target, own_file().read_bytes(), 0o755)
    print(f"Installed the driver as {target}.")
