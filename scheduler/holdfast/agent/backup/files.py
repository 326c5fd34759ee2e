"""The commands by which `snapshot` saves the files of volumes and unpacks them, and what they hold.

ACLs are saved as the extended attributes that they are, which have the numbers of users and not
their names. Part of the program on agents: Python 3.8 and the standard library are all it has.
"""

from __future__ import annotations

import os
import re
import shlex
from contextlib import suppress
from typing import Iterable, Iterator, Sequence

from holdfast.agent.backup import clone
from holdfast.agent.backup.container import SANDBOX
from holdfast_executor.contract import restore_mark, stamp
from holdfast_executor.contract.mounts import Mount, is_within

NOT_COPIED = (stamp.ATTRIBUTE, restore_mark.ATTRIBUTE, restore_mark.RESTORED, "security.selinux")
_TAR = ["exec", "tar", "--numeric-owner", "--xattrs", "--xattrs-include=*"]
_TAR += [f"--xattrs-exclude={name}" for name in NOT_COPIED]

NOT_DATA = (restore_mark.OF_THE_DISK, restore_mark.FILE, clone.COPIES)

_SAME_EACH_TIME = "--pax-option=exthdr.name=%d/PaxHeaders/%f,delete=atime,delete=ctime"
"""Without it the headers of files that have not changed would be stored again."""


def pack(volumes: Sequence[str]) -> str:
    """Return the command that writes all files of the volumes, which may be links to folders."""
    words = [*_TAR, "--create", "--sparse", _SAME_EACH_TIME, "--anchored", "--no-wildcards"]
    words += [f"--exclude={volume}/./{name}" for volume in volumes for name in NOT_DATA]
    return shlex.join([*words, "--", *(f"{volume}/." for volume in volumes)])


def unpack(volumes: Sequence[str]) -> str:
    """Return the command that unpacks what `pack` has written, in the current folder.

    A tar with the fix of CVE-2025-45582 follows no link out of its folder, which a volume can be.
    So it works in a folder above all of them, and gets their real paths.
    """
    words = [*_TAR, "--extract", "--same-permissions", "--keep-directory-symlink"]
    here = os.getcwd()
    real = {os.path.join(here, os.path.normpath(each)): os.path.realpath(each) for each in volumes}
    links = {path: target for path, target in real.items() if path != target}
    if links:
        top = os.path.commonpath([os.path.dirname(each) for each in (here, *links.values())])
        words += [f"--directory={top}", _renaming("", os.path.relpath(here, top))]
        for path in sorted(links, reverse=True):  # a volume before the one that it is in
            words.append(
                _renaming(f"{os.path.relpath(path, top)}/", os.path.relpath(links[path], top))
            )
    return shlex.join(words)


def _renaming(beginning: str, folder: str) -> str:
    """Return the option that puts a folder in the place of the beginning of names. The targets of
    symbolic links stay."""
    old, new = re.sub(r"[\\.*[^$]", r"\\\g<0>", beginning), re.sub(r"[\\&]", r"\\\g<0>", folder)
    return f"--transform=s\n^{old}\n{new}/\nS"


def _entries(volume: str) -> Iterator[os.DirEntry[str]]:
    """Yield the files and links of a volume, which a server may change meanwhile."""
    folders = [volume]
    while folders:
        folder = folders.pop()
        gone_or_closed = suppress(FileNotFoundError, NotADirectoryError, PermissionError)
        with gone_or_closed, os.scandir(folder) as entries:
            for entry in entries:
                if folder == volume and entry.name in NOT_DATA:
                    continue
                if entry.is_dir(follow_symlinks=False):
                    folders.append(entry.path)
                elif entry.is_symlink() or entry.is_file():
                    yield entry


def has_files(volumes: Sequence[str]) -> bool:
    """Return whether a volume has a file or a link. Empty folders are no data."""
    return any(True for volume in volumes for _ in _entries(volume))


def links_out(volumes: Sequence[str], mounts: Sequence[Mount] = ()) -> Iterator[str]:
    """Yield `LINK -> TARGET` for the links whose targets are in none of the volumes, except those
    to devices and sockets, such as mysql.sock."""
    for link, target, _ in _leading_out(volumes, _links_in(volumes), mounts):
        if not target.endswith(".sock"):
            yield "".join(c if c.isprintable() else "?" for c in f"{link} -> {target}")


def reached_by_links(volumes: Sequence[str]) -> list[str]:
    """Return the real paths outside the volumes to which links there or in the sandbox lead."""
    links = [*_links_in(volumes), *(each.path for each in os.scandir() if each.is_symlink())]
    return sorted({real for _, _, real in _leading_out(volumes, links)})


def _links_in(volumes: Sequence[str]) -> Iterator[str]:
    return (each.path for volume in volumes for each in _entries(volume) if each.is_symlink())


def _leading_out(
    volumes: Sequence[str], links: Iterable[str], mounts: Sequence[Mount] = ()
) -> Iterator[tuple[str, str, str]]:
    """Yield each such link with its target, as it is written and as a real path."""
    saved = tuple(os.path.join(os.path.realpath(volume), "") for volume in volumes)
    inner_first = sorted([Mount(".", SANDBOX), *mounts], key=lambda each: -len(each.target))
    for link in links:
        with suppress(FileNotFoundError):
            target = os.readlink(link)
            if target.startswith(("/dev/", "/proc/")) and not target.startswith("/dev/shm/"):
                continue
            above = (each for each in inner_first if is_within(target, each.target))
            real = os.path.realpath(next((m.source + target[len(m.target) :] for m in above), link))
            if not os.path.join(real, "").startswith(saved):
                yield link, target, real
