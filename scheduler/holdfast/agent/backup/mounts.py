"""Gives a command in an image the mounts that the pod's tasks have at absolute paths."""

from __future__ import annotations

import json
import os
import stat
from pathlib import Path
from typing import Mapping

from holdfast.agent.backup.container import MS_BIND, MS_REC, SANDBOX, make_read_only, mount
from holdfast_executor import safe_files
from holdfast_executor.contract.encryption import SUBFOLDER, disk_path
from holdfast_executor.contract.mounts import ENV_MOUNTS, FILES, Mount
from holdfast_executor.linux.descriptors import folder_fd
from holdfast_executor.linux.mounted_folder import drop_lost_and_found, give_to_image, open_to_all

ON_TRIAL = "RESTORE_TRIAL"
"""The variable that tells `restore` and `verify` that nobody will use what they restore."""


def mounts_of(environment: Mapping[str, str]) -> list[Mount]:
    return [Mount(*each) for each in json.loads(environment.get(ENV_MOUNTS, "[]"))]


def mount_all(environment: Mapping[str, str]) -> None:
    """Call this in a new process that is in the image, and in its sandbox or in the stand-in."""
    folders = {"/": "/", SANDBOX: SANDBOX}
    try:
        mounts = mounts_of(environment)
        for each in sorted(mounts, key=lambda m: safe_files.resolve(m.target, folders)):
            target = safe_files.resolve(each.target, folders)
            _mount(each._replace(target=target), ON_TRIAL in environment)
            folders[target] = target
    except OSError as error:
        os.write(2, f"cannot mount the volumes and files of the pod: {error}\n".encode())
        os._exit(1)


def _mount(each: Mount, on_trial: bool) -> None:
    """Mount a source at a target without links. The server can change both paths meanwhile."""
    is_foreign = os.path.isabs(each.source)  # a volume of the host, or an external one
    top, path = ("/", each.source) if is_foreign else (".", _without_volume_link(each.source))
    with safe_files.pinned(top, path, 0 if is_foreign else stat.S_IFDIR) as source:
        kind = stat.S_IFDIR if os.path.isdir(source) else stat.S_IFREG
        is_hidden = on_trial and (each.writable if is_foreign else _has_live_socket(source))
        if is_hidden:
            with safe_files.pinned(".", f"{FILES}-empty/{each.source}", kind) as empty:
                mount(empty, source, MS_BIND)
    with safe_files.pinned(top, path) as source:  # only a new name leads into a new mount
        if is_hidden or not is_foreign:
            _fit_to_image(source, each)
        with safe_files.pinned("/", each.target, kind) as target:
            mount(source, target, MS_BIND | (MS_REC if each.writable else 0))
    if not each.writable:
        with safe_files.pinned("/", each.target) as target:
            make_read_only(target)


def _without_volume_link(source: str) -> str:
    """Return a path of the sandbox without the link that an encrypted disk has as its name."""
    name, *rest = source.split("/")
    is_on_disk = os.path.islink(name) and os.path.isdir(disk_path(name))
    return os.path.join(disk_path(name), SUBFOLDER, *rest) if is_on_disk else source


def _fit_to_image(source: str, each: Mount) -> None:
    if os.statvfs(source).f_flag & os.ST_RDONLY:
        return
    if each.source.startswith(f"{FILES}/") and os.path.isfile(source):
        with open(source, "rb") as file:
            open_to_all(file.fileno(), each.writable)
    elif each.writable and os.path.isdir(source) and os.stat(source).st_uid == 0:
        drop_lost_and_found(source)
        with folder_fd(source) as folder:
            give_to_image(folder, each.target)


def _has_live_socket(folder: str) -> bool:
    """A test restore sees such a folder of the sandbox read-only, but a client could connect."""
    if not (os.path.isdir(folder) and os.statvfs(folder).f_flag & os.ST_RDONLY):
        return False
    files = (os.path.join(above, name) for above, _, names in os.walk(folder) for name in names)
    return any(Path(file).is_socket() for file in files)
