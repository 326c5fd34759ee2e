"""Gives a command in an image the mounts that the pod's tasks have at absolute paths."""

from __future__ import annotations

import json
import os
from pathlib import Path
from typing import Mapping

from holdfast.agent.backup.container import MS_BIND, MS_REC, mount, show
from holdfast_executor.contract.mounts import ENV_MOUNTS, FILES, Mount
from holdfast_executor.linux.mounted_folder import drop_lost_and_found, give_to_image, open_to_all

ON_TRIAL = "RESTORE_TRIAL"
"""The variable that tells `restore` and `verify` that nobody will use what they restore."""


def mounts_of(environment: Mapping[str, str]) -> list[Mount]:
    return [Mount(*each) for each in json.loads(environment.get(ENV_MOUNTS, "[]"))]


def mount_all(environment: Mapping[str, str]) -> None:
    """Call this in a new process that is in the image, and in its sandbox or in the stand-in."""
    try:
        for each in sorted(mounts_of(environment), key=lambda m: os.path.realpath(m.target)):
            _prepare_source(each, ON_TRIAL in environment)
            _create(each.target, like=each.source)
            if each.writable:
                mount(each.source, each.target, MS_BIND | MS_REC)
            else:
                show(each.source, each.target)
    except OSError as error:
        os.write(2, f"cannot mount the volumes and files of the pod: {error}\n".encode())
        os._exit(1)


def _prepare_source(each: Mount, on_trial: bool) -> None:
    source = each.source
    is_foreign = os.path.isabs(source)  # a volume of the host, or an external one
    if on_trial and (each.writable if is_foreign else _has_live_socket(source)):
        empty = f"{FILES}-empty/{source}"
        _create(empty, like=source)
        mount(empty, source, MS_BIND)
    elif is_foreign:
        return
    _create(source, like=".")
    if os.statvfs(source).f_flag & os.ST_RDONLY:
        return
    if source.startswith(f"{FILES}/") and os.path.isfile(source):
        with open(source, "rb") as file:
            open_to_all(file.fileno(), each.writable)
    elif each.writable and os.path.isdir(source) and os.stat(source).st_uid == 0:
        folder = os.open(source, os.O_RDONLY | os.O_DIRECTORY)  # it closes when the command starts
        drop_lost_and_found(source)
        give_to_image(folder, each.target)


def _has_live_socket(folder: str) -> bool:
    """A test restore sees such a folder of the sandbox read-only, but a client could connect."""
    is_live = os.path.isdir(folder) and os.statvfs(folder).f_flag & os.ST_RDONLY
    return bool(is_live) and any(path.is_socket() for path in Path(folder).rglob("*"))


def _create(path: str, like: str) -> None:
    """Create a missing path as an empty folder or file, whichever `like` is."""
    real, is_folder = os.path.realpath(path), os.path.isdir(like)
    if not os.path.exists(real):
        os.makedirs(real if is_folder else os.path.dirname(real), exist_ok=True)
        if not is_folder:
            open(real, "a").close()
