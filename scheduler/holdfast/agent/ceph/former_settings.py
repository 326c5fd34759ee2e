"""Keeps what an operator has added to a ceph.conf, when a new one replaces it."""

from __future__ import annotations

import re
from pathlib import Path
from typing import Iterator

_SECTION = re.compile(r"\s*\[\s*([^\]]*?)\s*\]")
_SETTING = re.compile(r"\s*([\w -]+?)\s*=")
_OF_THE_CLUSTER = ("fsid", "mon_", "key", "public_", "cluster_")
"""The beginnings of the names that lead to the cluster. They may be the reason for the new file."""


def with_former_settings(file: Path, conf: str) -> tuple[str, list[str]]:
    """Return `conf` with the settings for clients that only `file` has, and their names."""
    former = file.read_text(errors="replace") if file.exists() else ""
    named = {name for _, name, _ in _for_clients(conf)}
    kept = [
        (section, name, line)
        for section, name, line in _for_clients(former)
        if name not in named and not name.startswith(_OF_THE_CLUSTER)
    ]
    more = "".join(f"[{section}]\n{line}\n" for section, _, line in kept)
    text = f"{conf.rstrip()}\n# Kept from the former file:\n{more}" if kept else conf
    return text, sorted({name for _, name, _ in kept})


def _for_clients(conf: str) -> Iterator[tuple[str, str, str]]:
    """Yield section, name and line. In names, Ceph takes spaces and dashes for underscores."""
    section = ""
    for line in conf.replace("\\\n", "").splitlines():
        if heading := _SECTION.match(line):
            section = heading[1]
        elif (found := _SETTING.match(line)) and section.partition(".")[0] in ("global", "client"):
            yield section, re.sub(r"[ _-]+", "_", found[1]), line.strip()
