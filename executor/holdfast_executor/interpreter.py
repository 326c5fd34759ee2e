"""Explains why a shell could not start a script that exists: the kernel only says "not found"."""

from __future__ import annotations

import os
import re

from holdfast_executor import safe_files
from holdfast_executor.volumes.paths import Volumes

_NAMED = re.compile(r"(\S+): (?:cannot execute|not found|No such file|bad interpreter)")
"""Matches the program in what shells say."""
LONGEST = 256


def missing(said: str, folder: str, volumes: Volumes | None = None) -> str:
    """Return what the first line of a script names that is not there; "" if that is not the reason.

    `said` is the line of the shell that ran it in the folder.
    """
    named = _NAMED.search(said)
    if named is None:
        return ""
    try:
        path = os.path.join(folder, named[1])
        start = safe_files.read(path, volumes or Volumes(folder, ()), LONGEST)
    except (OSError, ValueError):  # it is missing itself, as the shell says
        return ""
    line = start.partition(b"\n")[0].decode("utf-8", "replace")
    if not line.startswith("#!"):
        return ""
    if line.endswith("\r"):
        return "the script has Windows line ends: save it with those of Unix"
    program = line[2:].split()[:1]
    if program and not os.path.exists(program[0]):
        return f"the first line of the script names {program[0]}, which is not on the agent"
    return ""
