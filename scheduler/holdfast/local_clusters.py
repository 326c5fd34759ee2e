"""Credentials of the clusters that this user's playground runs, so that nobody has to type them.

The playground writes them into a folder of its user, a file of NAME=VALUE lines for each cluster,
named after what the addresses of all of its servers begin with: 127.X.Y, or with network namespaces
198.18.Y or 198.19.Y.
"""

import os
import re
from collections.abc import Mapping, Sequence
from itertools import pairwise
from pathlib import Path

from holdfast.inputs.env_file import read_env_file

_BLOCK = re.compile(r"((?:127\.\d{1,3}|198\.1[89])\.\d{1,3})\.\d{1,3}")


def state_folder(environment: Mapping[str, str]) -> Path:
    """Return this user's state folder (XDG Base Directory Specification)."""
    home = environment.get("XDG_STATE_HOME") or os.path.expanduser("~/.local/state")
    return Path(home, "holdfast")


def variables(address: str, environment: Mapping[str, str]) -> dict[str, str]:
    """Return what a framework or `holdfast` needs at that address; empty for other clusters.

    Raises InputError when the playground's file cannot be read.
    """
    found = _BLOCK.search(address)
    file = state_folder(environment) / "clusters" / (found[1] if found else "none")
    if found is None or not file.is_file() or file.stat().st_uid != os.geteuid():
        return {}
    known = read_env_file(file)
    files = [value for name, value in known.items() if name.endswith("_FILE")]
    return known if all(map(os.path.exists, files)) else {}  # else that cluster has gone


def missing(arguments: Sequence[str], environment: Mapping[str, str]) -> dict[str, str]:
    """Return those that a scheduler started with these arguments has not been given."""
    names = ("FRAMEWORK_ZOOKEEPER", "HOLDFAST_ZOOKEEPER")
    addresses = [environment[name] for name in names if name in environment]
    for option, value in pairwise([*arguments, ""]):
        if option.startswith("--zookeeper"):
            addresses.append(option.partition("=")[2] or value)
    known = variables(addresses[-1], environment) if addresses else {}
    return {name: value for name, value in known.items() if name not in environment}
