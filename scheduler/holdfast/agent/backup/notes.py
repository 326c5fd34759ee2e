"""Reads what commands have noted in the file $BACKUP_NOTES, and keeps secrets out of it."""

from __future__ import annotations

import os
import re
from contextlib import suppress
from typing import Callable, Mapping

from holdfast_executor import safe_files
from holdfast_executor.contract import ENV_SECRET_FILES, ENV_SECRET_VARIABLES, ENV_VOLUMES
from holdfast_executor.contract.masking import Mask
from holdfast_executor.volumes.paths import Volumes

VARIABLE = "BACKUP_NOTES"

MOST_BYTES = 2048
"""Of all names and values together: they are in a tag, and in the variable of `prune`."""

MOST_READ = 1 << 16

_NOTE = re.compile(r"([A-Za-z_][A-Za-z0-9_.-]*)=(.*)")


def read(path: str) -> str:
    """Return the whole lines at the beginning of the file; "" without one."""
    with suppress(FileNotFoundError), open(path, "rb") as file:
        text = file.read(MOST_READ)
        return (text[: text.rfind(b"\n") + 1] if file.read(1) else text).decode("utf-8", "replace")
    return ""


def parse(text: str, masked: Callable[[str], str]) -> tuple[dict[str, str], int]:
    """Return the notes, and the number of lines that were left out: those that are no NAME=VALUE,
    or do not fit. A later line replaces one with the same name."""
    notes: dict[str, str] = {}
    left_out = 0
    for line in filter(str.strip, text.split("\n")):
        found = _NOTE.fullmatch(line.strip()[: MOST_BYTES + 1])
        more = {**notes, masked(found[1]): masked(found[2])} if found else notes
        if found and sum(len(f"{name}={more[name]}".encode()) for name in more) <= MOST_BYTES:
            notes = more
        else:
            left_out += 1
    return notes, left_out


def masker(variables: Mapping[str, str], repository: Mapping[str, str]) -> Callable[[str], str]:
    """Return what removes the task's secrets and the repository's credentials from a text."""
    mask = Mask()
    mask.add_repository(repository)
    mask.add_variables(variables)
    for name in variables.get(ENV_SECRET_VARIABLES, "").split(","):
        mask.add(os.fsencode(variables.get(name, "")))
    volumes = Volumes(os.getcwd(), filter(None, os.environ.get(ENV_VOLUMES, "").split(",")))
    for path in filter(None, variables.get(ENV_SECRET_FILES, "").split(",")):
        with suppress(OSError):  # the file is missing, or a task has replaced it
            mask.add(safe_files.read(os.path.abspath(path), volumes, MOST_READ))
    return mask.output
