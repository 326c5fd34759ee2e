"""Copies files of packages, with the libraries that they link, into a folder that can be moved.

The files are taken as they are in the packages, where they find their libraries by relative paths.
An installation would write its own folder into them.
"""

import io
import json
import os
from collections import deque
from collections.abc import Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from fnmatch import fnmatchcase
from pathlib import Path
from typing import NamedTuple

from elftools.elf.dynamic import DynamicSegment
from elftools.elf.elffile import ELFFile

from holdfast.conda.cache import FetchError
from holdfast.conda.packages import Package, fetch

_OF_THE_MACHINE = (b"/share/zoneinfo", b"/share/terminfo")
"""Data that programs look for by an absolute path. They get the machine's, below /usr."""


class _File(NamedTuple):
    package: Package
    path: Path
    placeholder: str


def copy(packages: Sequence[Package], patterns: Sequence[str], folder: Path) -> list[Package]:
    """Copy the files that match, and their libraries. Return the packages that gave a file.

    A pattern is `PATH` or `PACKAGE:PATH`, and `*` also matches slashes. `!PATTERN` leaves files
    out. A link becomes a file, unless the same file has been copied under another name.
    """
    files = dict(_files(packages))

    def matching(pattern: str) -> set[str]:
        whole = pattern if ":" in pattern else f"*:{pattern}"
        return {name for name in files if fnmatchcase(f"{files[name].package.name}:{name}", whole)}

    chosen: set[str] = set()
    for pattern in patterns:
        if pattern.startswith("!"):
            chosen -= matching(pattern[1:])
        elif found := matching(pattern):
            chosen |= found
        else:
            raise FetchError(f"No file of the locked packages matches {pattern}.")
    waiting, copies = deque(sorted(chosen)), dict[str, Path]()
    while waiting:
        name = waiting.popleft()
        target = folder / name
        while name in files and files[name].path.is_symlink():
            name = os.path.normpath(Path(name).parent / files[name].path.readlink())
        if target.exists() or name not in files:  # a library of glibc, or a link to a folder
            continue
        target.parent.mkdir(parents=True, exist_ok=True)
        if name in copies:
            target.symlink_to(os.path.relpath(copies[name], target.parent))
        else:
            copies[name] = target
            waiting += (f"lib/{library}" for library in _write(files[name], target))
    return sorted({files[name].package for name in copies})


def _files(packages: Sequence[Package]) -> Iterator[tuple[str, _File]]:
    with ThreadPoolExecutor(4) as pool:
        for package, folder in zip(packages, pool.map(fetch, packages), strict=True):
            for entry in json.loads((folder / "info/paths.json").read_text())["paths"]:
                name = entry["_path"]
                yield name, _File(package, folder / name, entry.get("prefix_placeholder", ""))


def _write(file: _File, target: Path) -> list[str]:
    """Copy one file, and return the names of the libraries that it links."""
    content, libraries = file.path.read_bytes(), list[str]()
    prefix = file.placeholder.encode()
    for data in _OF_THE_MACHINE if prefix else ():
        # In a binary file the path must keep its length.
        usr = b"/usr".rjust(len(prefix) if b"\0" in content else 0, b"/")
        content = content.replace(prefix + data, usr + data)
    if content.startswith(b"\x7fELF"):
        bare = bytearray(content)  # without the table of sections, which is damaged in Go programs
        bare[0x28:0x30], bare[0x3C:0x40] = bytes(8), bytes(4)  # e_shoff, e_shnum, e_shstrndx
        elf = ELFFile(io.BytesIO(bare))
        for segment in elf.iter_segments():
            if isinstance(segment, DynamicSegment):
                libraries += (vars(tag)["needed"] for tag in segment.iter_tags("DT_NEEDED"))
        if libraries and b"\0.debug_info\0" in content:
            content = _stripped(elf, bare)
    target.write_bytes(content)
    target.chmod(0o755 if file.path.stat().st_mode & 0o100 else 0o644)
    return libraries


def _stripped(elf: ELFFile, content: bytearray) -> bytes:
    """Keep only what the loader reads. Debugging information is most of Python and libstdc++."""
    parts = [(0, elf["e_ehsize"]), (elf["e_phoff"], elf["e_phnum"] * elf["e_phentsize"])]
    parts += [(segment["p_offset"], segment["p_filesz"]) for segment in elf.iter_segments()]
    kept = bytearray(max(start + size for start, size in parts))
    for start, size in parts:
        kept[start : start + size] = content[start : start + size]
    return bytes(kept)
