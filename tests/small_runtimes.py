"""Runtimes of one shell script each, and a PATH like that of an agent with nothing installed."""

import hashlib
import io
import os
import shutil
import sys
import tarfile

PYTHON = f'SHIPPED=shipped exec {os.path.realpath(sys.executable)} "$@"'
BARE = (
    "cat chmod curl du flock gzip head id ln mkdir mktemp mv rm sh sha256sum sleep sync tar touch"
)


def write_runtimes(folder, scripts):
    """Write a folder for --runtimes. `scripts` has the text of each program, by NAME-VERSION."""
    folder.mkdir()
    with (folder / "SHA256SUMS").open("w") as sums:
        for runtime, script in scripts.items():
            path, content = folder / f"{runtime}.tar.gz", f"#!/bin/sh\n{script}\n".encode()
            entry = tarfile.TarInfo(f"bin/{runtime.partition('-')[0].replace('python', 'python3')}")
            entry.size, entry.mode = len(content), 0o755
            with tarfile.open(path, "w:gz") as archive:
                archive.addfile(entry, io.BytesIO(content))
            sums.write(f"{hashlib.sha256(path.read_bytes()).hexdigest()}  {path.name}\n")
    return folder


def bare_path(folder):
    folder.mkdir()
    for name in BARE.split():
        (folder / name).symlink_to(shutil.which(name))
    return folder
