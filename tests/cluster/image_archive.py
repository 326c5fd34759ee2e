"""A Docker image without a registry: BusyBox in an archive as `docker save` writes them."""

import hashlib
import json
from collections.abc import Iterable, Mapping
from pathlib import Path
from typing import Any

from tests.images.layers import BUSYBOX as BUSYBOX
from tests.images.layers import busybox_in, system_folders, tar_of

PROGRAMS = ("cat", "date", "env", "grep", "id", "ls", "mkdir", "nslookup", "sh", "sleep", "touch")


def write_image(
    archive: Path,
    files: Mapping[str, bytes] | None = None,
    config: Mapping[str, Any] | None = None,
    programs: Iterable[str] = PROGRAMS,
) -> None:
    """Write the image, one layer, called as the archive is: `busybox.tar` is busybox:latest."""
    layer = layer_of(files or {}, programs)
    name, identity = archive.stem, hashlib.sha256(layer).hexdigest()
    settings = {"Env": ["PATH=/bin", "FROM_IMAGE=yes"], **(config or {})}
    of_layer = {"id": identity, "config": settings, "architecture": "amd64", "os": "linux"}
    of_image = {**of_layer, "rootfs": {"type": "layers", "diff_ids": [f"sha256:{identity}"]}}
    manifest = [
        {
            "Config": "config.json",
            "RepoTags": [f"{name}:latest"],
            "Layers": [f"{identity}/layer.tar"],
        }
    ]
    content = {
        f"{identity}/VERSION": b"1.0",
        f"{identity}/json": json.dumps(of_layer).encode(),
        f"{identity}/layer.tar": layer,
        "config.json": json.dumps(of_image).encode(),
        "manifest.json": json.dumps(manifest).encode(),
        "repositories": json.dumps({name: {"latest": identity}}).encode(),
    }
    archive.write_bytes(tar_of(content))


def layer_of(files: Mapping[str, bytes], programs: Iterable[str] = PROGRAMS) -> bytes:
    """Return a layer with BusyBox and these files."""
    return tar_of({**system_folders(), **busybox_in("bin", programs), **files})
