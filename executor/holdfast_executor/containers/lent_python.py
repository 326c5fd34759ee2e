"""Mounts the executor's Python into a container, with all that it needs to run in any image."""

from __future__ import annotations

import ctypes
import json
import os
import stat
import sys
from collections.abc import Iterator, Mapping

from holdfast_executor import safe_files
from holdfast_executor.contract.mounts import LENT, LENT_LOADER, LENT_PYTHON, behind, is_within
from holdfast_executor.operator_api import Message

AGENT_PATHS = "/etc/holdfast-agent-paths.json"
"""Where the agent has each of the executor's folders, if the two have different roots. That is so
in a playground that is like DC/OS."""

TEMPORARY = "tmp"
"""The mount point in LENT for the temporary files of a task."""
_LOADER_PATHS = {b"/etc/ld.so.preload": "preload", b"/etc/ld.so.cache": "cache"}
"""The files from which glibc's loader takes libraries, and names in LENT of the same length."""


class _LinkMap(ctypes.Structure):
    """The start of `struct link_map` (dlinfo(3)), to which a handle of dlopen points."""

    _fields_ = (
        ("address", ctypes.c_void_p),
        ("name", ctypes.c_char_p),
        ("dynamic", ctypes.c_void_p),
        ("next", ctypes.c_void_p),
    )


def lend(own_folder: str) -> tuple[list[Message], list[str]]:
    """Return the read-only volumes, and the command that starts Python from them. Raises OSError.

    Root also creates `own_folder`, and mounts it at LENT. So no user of the image can rename LENT,
    and put a program there for the next check to run as root.
    """
    modules = os.path.dirname(os.__file__)
    files = {"bin/python": sys.executable, os.path.relpath(modules, sys.base_prefix): modules}
    command = [f"{LENT}/bin/python", "-ISB", "-Xutf8"]
    for path in _libraries():
        name = f"lib/{os.path.basename(path)}"
        if os.path.isabs(path) and not path.startswith(f"{modules}/"):
            files[name] = path
        if name.startswith("lib/ld-"):
            files[LENT_LOADER] = files.pop(name)
    if os.path.exists(prepared := os.path.join(sys.base_prefix, LENT_PYTHON)):
        files["bin/python"] = prepared
    elif LENT_LOADER in files:
        command[:0] = [f"{LENT}/{LENT_LOADER}", "--library-path", f"{LENT}/lib", *_no_rpaths(files)]
    folders = {"/": "/"}
    if os.path.exists(AGENT_PATHS):
        with open(AGENT_PATHS) as file:
            folders = json.load(file)
    sources = {name: behind(os.path.realpath(path), folders) for name, path in files.items()}
    if os.geteuid() == 0:
        _write_folder(own_folder, files)
        sources.pop(LENT_LOADER, None)
        sources = {"": own_folder, **sources}
    return [volume_of(name, path, "RO") for name, path in sources.items()], command


def _no_rpaths(files: Mapping[str, str]) -> list[str]:
    """Return the loader's option to ignore each RPATH, which would name a folder of the image and
    come before the library path. The loader knows the program itself by the empty name."""
    folders = {path: f"{LENT}/{name}" for name, path in files.items()}
    loaded = [
        os.path.normpath(behind(path, folders))
        for path in _libraries()
        if any(is_within(path, each) for each in folders)
    ]
    return ["--inhibit-rpath", ":".join(["", f"{LENT}/bin/python", *loaded])]


def volume_of(name: str, path: str, mode: str) -> Message:
    """Return the volume that shows a path of the agent under this name in LENT."""
    source = {"type": "HOST_PATH", "host_path": {"path": path}}
    return {"mode": mode, "container_path": f"{LENT}/{name}".rstrip("/"), "source": source}


def _write_folder(folder: str, files: Mapping[str, str]) -> None:
    """Create the mount points for these files, and a loader that reads nothing of an image."""
    os.mkdir(folder, 0o700)
    for name, source in {**files, TEMPORARY: "/"}.items():
        kind = stat.S_IFDIR if os.path.isdir(source) else stat.S_IFREG
        with safe_files.pinned(folder, name, kind) as created:
            if name == LENT_LOADER:
                with open(source, "rb") as loader, open(created, "wb") as copy:
                    copy.write(without_image_paths(loader.read()))
            os.chmod(created, 0o755)
    for above, _, _ in os.walk(folder):  # every user of the image passes, whatever the umask
        os.chmod(above, 0o755)


def without_image_paths(loader: bytes) -> bytes:
    """Return the loader with other paths for its files in /etc: it has no option for them."""
    for path, name in _LOADER_PATHS.items():
        loader = loader.replace(path, f"{LENT}/{name}".encode())
    return loader


def _libraries() -> Iterator[str]:
    """Yield the loaded libraries under the names that programs ask for, unlike /proc/self/maps."""
    address = ctypes.CDLL(None)._handle
    while address:
        library = _LinkMap.from_address(address)
        yield os.path.normpath(os.fsdecode(library.name or b""))
        address = library.next
