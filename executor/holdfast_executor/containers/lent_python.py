"""Mounts the executor's Python into a container, with all that it needs to run in any image."""

from __future__ import annotations

import ctypes
import json
import os
import sys
from collections.abc import Iterator

from holdfast_executor.contract.mounts import LENT, LENT_LOADER, LENT_PYTHON, behind
from holdfast_executor.operator_api import Message

AGENT_PATHS = "/etc/holdfast-agent-paths.json"
"""Where the agent has each of the executor's folders, if the two have different roots. That is so
in a playground that is like DC/OS."""


class _LinkMap(ctypes.Structure):
    """The start of `struct link_map` (dlinfo(3)), to which a handle of dlopen points."""

    _fields_ = (
        ("address", ctypes.c_void_p),
        ("name", ctypes.c_char_p),
        ("dynamic", ctypes.c_void_p),
        ("next", ctypes.c_void_p),
    )


def lend() -> tuple[list[Message], list[str]]:
    """Return the read-only volumes, and the command that starts Python from them."""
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
        command[:0] = [f"{LENT}/{LENT_LOADER}", "--library-path", f"{LENT}/lib"]
    folders = {"/": "/"}
    if os.path.exists(AGENT_PATHS):
        with open(AGENT_PATHS) as file:
            folders = json.load(file)
    volumes = [
        {
            "mode": "RO",
            "container_path": f"{LENT}/{name}",
            "source": {"type": "HOST_PATH", "host_path": {"path": behind(path, folders)}},
        }
        for name, path in zip(files, map(os.path.realpath, files.values()))
    ]
    return volumes, command


def _libraries() -> Iterator[str]:
    """Yield the loaded libraries under the names that programs ask for, unlike /proc/self/maps."""
    address = ctypes.CDLL(None)._handle
    while address:
        library = _LinkMap.from_address(address)
        yield os.path.normpath(os.fsdecode(library.name or b""))
        address = library.next
