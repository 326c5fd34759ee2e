"""Provides the programs of a stock agent from conda-forge, in the user's cache."""

import re
from pathlib import Path
from typing import Final

from holdfast.conda import cache, packages, relocate
from holdfast_playground.dcos.paths import AUTHORITIES, SYSROOT, TOOLS
from holdfast_playground.errors import PlaygroundError

LOCK: Final = Path(__file__).with_name("programs.lock.json")
WHOLE: Final = "coreutils diffutils findutils gawk grep gzip procps-ng sed tar unzip which xz-tools"
SINGLE: Final = "bash chattr curl findmnt flock getopt lsattr mount mountpoint setsid umount"
FILES: Final = (
    *(f"{package}:bin/*" for package in WHOLE.split()),
    *(f"bin/{program}" for program in SINGLE.split()),
    *(f"{SYSROOT}/{path}" for path in ("lib64/*.so*", "usr/bin/get*", "usr/bin/locale")),
    f"{SYSROOT}/usr/include/asm/unistd_64.h",
    *("share/zoneinfo/*", "ssl/cacert.pem"),
    *("bin/python3", "python:lib/python3.*", "lib/libgcc_s.so.1", "!*/config-3*", "!*tkinter*"),
)
BUILD_FOLDER: Final = rb"/home/conda/[\w/.-]*placehold\w*"


def provide() -> Path:
    """Return the folder of the programs. The first call downloads them. Raises PlaygroundError."""
    try:
        return cache.cached("dcos-agent", (LOCK.read_text(), FILES), _fill)
    except cache.FetchError as error:
        raise PlaygroundError(str(error)) from error


def _fill(folder: Path) -> None:
    relocate.copy(packages.read_lock(LOCK), FILES, folder)
    # Scripts and curl name the folder in which they were built. A binary must keep its length.
    for file in (*folder.glob("bin/*"), *folder.glob("lib/libcurl.so*")):
        content = file.read_bytes()
        if content.startswith(b"#!"):
            content = re.sub(BUILD_FOLDER, TOOLS.encode(), content)
        for path in re.findall(BUILD_FOLDER + rb"/ssl/cacert\.pem", content):
            content = content.replace(path, AUTHORITIES.encode().rjust(len(path), b"/"))
        file.write_bytes(content)
