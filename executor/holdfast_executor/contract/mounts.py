"""The mounts at absolute paths of an image, as scheduler, executor and backups know them."""

from __future__ import annotations

import os
from collections.abc import Mapping
from typing import NamedTuple

from holdfast_executor.contract import SANDBOX_IN_CONTAINER

FILES = ".mounted"
"""The folder of the sandbox with the config files and secrets that have absolute paths."""

LENT = "/.holdfast"
"""The folder of a container with what the executor lends to it."""
LENT_LOADER, LENT_PYTHON = "lib/ld.so", "bin/python-for-images"
"""The runtime of Python has that copy of its program, which starts with that loader in LENT."""

ENV_MOUNTS = "HOLDFAST_MOUNTS"
"""In the container of a backup: the mounts that its commands get, as JSON."""

LONGEST_TARGET = 240
"""Bytes. The name of a volume in the sandbox is made of its path, and must fit a file name."""


class Mount(NamedTuple):
    """`source` is a path in the sandbox. For a backup it can also be one of its container."""

    source: str
    target: str
    writable: bool = True


def clean(path: str) -> str:
    """Return an absolute path in its shortest form."""
    return os.path.normpath("/" + path.lstrip("/"))


def behind(path: str, folders: Mapping[str, str]) -> str:
    """Return the source of a path. `folders` has the source of each mount point, also of "/"."""
    top = max((each for each in folders if is_within(path, each)), key=len)
    return os.path.join(folders[top], os.path.relpath(path, top))


def is_within(path: str, folder: str) -> bool:
    """Return whether a normalized path is that folder, or lies below it."""
    return f"{path}/".startswith(os.path.join(folder, ""))


def why_no_target(path: str) -> str:
    """Return why nothing can be mounted at this path of a container; "" if something can."""
    if not path.startswith("/") or ".." in path.split("/") or not path.isprintable():
        return f"expected an absolute path without '..', such as /var/lib/db; found {path!r}"
    if len(path.encode()) > LONGEST_TARGET:
        return f"expected a path of at most {LONGEST_TARGET} bytes"
    is_taken = any(is_within(clean(path), each) for each in ("/proc", LENT))
    if is_taken or clean(path) in ("/", "/dev", "/sys"):
        return f"the container needs {path} itself; choose another path"
    if is_within(clean(path), SANDBOX_IN_CONTAINER) or is_within(SANDBOX_IN_CONTAINER, clean(path)):
        return f"{path} overlaps the sandbox at {SANDBOX_IN_CONTAINER}; choose another path"
    return ""
