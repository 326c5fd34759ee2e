"""Reads the config of an image on the agent, for images that the scheduler could not look up.

The layouts are those of `provisioner/docker` in Mesos: message.proto, store.cpp and
image_tar_puller.cpp.
"""

from __future__ import annotations

import io
import json
import os
import tarfile
from typing import IO, Any

LONGEST = 16 * 1024 * 1024
ERRORS = (OSError, ValueError, LookupError, TypeError, RecursionError, tarfile.TarError)


def read_config(image: str, store: str, archives: str) -> dict[str, Any]:
    """Return the config of an image that the agent has pulled. Raises one of ERRORS."""
    try:
        with open(_path_in_store(image, store), "rb") as file:
            return dict(_json(file)["config"] or {})
    except PermissionError:  # only root reads the list of the store
        if not archives.startswith("/"):
            raise
    with tarfile.open(os.path.join(archives, f"{image}.tar")) as archive:
        members = {os.path.normpath(each.name): each for each in archive}
        folder, slash, last = image.rpartition("/")
        name, _, tag = last.partition(":")
        tags = _json(archive.extractfile(members["repositories"]))[folder + slash + name]
        top = members[f"{tags[tag or 'latest']}/json"]
        return dict(_json(archive.extractfile(top))["config"] or {})


def _json(file: IO[bytes] | None) -> Any:
    return json.loads(file.read(LONGEST) if file else b"")


def _path_in_store(image: str, store: str) -> str:
    with open(os.path.join(store, "storedImages"), "rb") as file:
        images = _fields(file.read(LONGEST)[4:])  # the message follows its length
    for _, message in images:
        found = dict(_fields(message))  # of the layers, this keeps the top one
        forms = {1: "{}/", 2: "{}", 3: ":{}", 4: "@{}"}  # registry, repository, tag, digest
        if "".join(forms[key].format(part.decode()) for key, part in _fields(found[1])) == image:
            path = found[3] if 3 in found else found[2] + b"/json"
            return os.path.join(store, "layers", path.decode())
    raise LookupError(f"{store} does not have it")


def _fields(message: bytes) -> list[tuple[int, bytes]]:
    """Return the numbers and values of a Protocol Buffers message that has no numeric fields."""
    stream, found = io.BytesIO(message), []
    while key := stream.read(1):
        length = 0
        for shift in range(0, 35, 7):
            (byte,) = stream.read(1)
            length |= (byte & 0x7F) << shift
            if byte < 0x80:
                break
        found.append((key[0] >> 3, stream.read(length)))
    return found
