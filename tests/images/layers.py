"""Layers of images, from mappings of relative paths to what is there.

A value is the bytes of an executable file, the Path of a file to copy, a Link or a Folder.
"""

import gzip
import hashlib
import io
import re
import subprocess
import tarfile
from dataclasses import dataclass, field
from functools import cache
from pathlib import Path, PurePosixPath

from tests.services import makers

BUSYBOX = Path("/bin/busybox")
"""Of Debian's busybox-static: needs no library."""


@dataclass(frozen=True)
class Link:
    target: str


@dataclass(frozen=True)
class Folder:
    mode: int = 0o755
    owner: int = 0


@dataclass(frozen=True)
class Layer:
    gzipped: bytes = field(repr=False)
    diff_id: str


def digest_of(content):
    return f"sha256:{hashlib.sha256(content).hexdigest()}"


def tar_of(files):
    """Return an archive of the files and of the folders above them."""
    above = {str(each): Folder() for path in files for each in PurePosixPath(path).parents[:-1]}
    content = io.BytesIO()
    with tarfile.open(fileobj=content, mode="w") as archive:
        for path, what in sorted({**above, **files}.items()):
            entry, data = tarfile.TarInfo(path), b""
            match what:
                case Folder(mode, owner):
                    entry.type, entry.mode = tarfile.DIRTYPE, mode
                    entry.uid = entry.gid = owner
                case Link(target):
                    entry.type, entry.linkname = tarfile.SYMTYPE, target
                case Path():
                    entry.mode, data = what.stat().st_mode & 0o777, what.read_bytes()
                case _:
                    entry.mode, data = 0o755, what
            entry.size = len(data)
            archive.addfile(entry, io.BytesIO(data))
    return content.getvalue()


def layer(files):
    content = tar_of(files)
    return Layer(gzip.compress(content, 1, mtime=0), digest_of(content))


def cached_layer(name, files):
    """Return a layer from the user's cache. It is made anew when a file or this module changes."""

    def make(folder):
        made = layer(files)
        (folder / "layer.tar.gz").write_bytes(made.gzipped)
        (folder / "diff_id").write_text(made.diff_id)

    entries = sorted(files.items())
    times = [what.stat().st_mtime for _, what in entries if isinstance(what, Path)]
    folder = makers.cached(f"layer-{name}", (entries, times, Path(__file__).read_text()), make)
    return Layer((folder / "layer.tar.gz").read_bytes(), (folder / "diff_id").read_text())


def installed(*patterns):
    """Return this machine's files that match, each at its own path."""
    files = {}
    for pattern in patterns:
        found = [file for file in Path("/").glob(pattern) if file.is_file()]
        assert found, f"/{pattern} is missing: run ./setup --test"
        files |= {str(file.relative_to("/")): file for file in found}
    return files


def with_libraries(*patterns):
    """Return these programs and their shared libraries, for an image whose /lib is a link."""
    programs = installed(*patterns)
    # An image has no ld.so.cache, so ignore this machine's, which may name other folders.
    loader = ("/lib64/ld-linux-x86-64.so.2", "--inhibit-cache", "--list")
    needed = "".join(
        subprocess.check_output([*loader, program], text=True) for program in programs.values()
    )
    libraries = re.findall(r"(/\S+) \(0x", needed)
    return programs | {f"usr{each.removeprefix('/usr')}": Path(each) for each in libraries}


@cache
def applets():
    return frozenset(subprocess.check_output([BUSYBOX, "--list"], text=True).split())


def busybox_in(folder, programs):
    links = {f"{folder}/{program}": Link("busybox") for program in programs}
    return links | {f"{folder}/busybox": BUSYBOX}


def system_folders():
    folders = dict.fromkeys(("dev", "etc", "proc", "root", "sys"), Folder())
    return folders | {"tmp": Folder(0o1777)}


def accounts(name, home):
    """Return the files that define root, nobody, and `name` with the user and group id 999."""
    users = (("root", 0, "/root"), (name, 999, home), ("nobody", 65534, "/nonexistent"))
    passwd = "".join(f"{user}:x:{uid}:{uid}::{folder}:/bin/sh\n" for user, uid, folder in users)
    group = "".join(f"{user}:x:{uid}:\n" for user, uid, _ in users)
    return {"etc/passwd": passwd.encode(), "etc/group": group.encode()}
