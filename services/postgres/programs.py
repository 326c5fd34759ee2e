"""Chooses the programs of PostgreSQL that fit the data, and refuses those that do not.

With UPGRADE_FROM there are two folders of programs. UPGRADE_TO then has the setting POSTGRES_BIN,
and the variable POSTGRES_BIN of each process names the folder that it uses. The settings can
also name runtimes: importing this module puts the folder into that variable.

It needs Python 3.8 or later and nothing else.
"""

import mmap
import os
import re
import subprocess
from contextlib import suppress
from functools import lru_cache
from pathlib import Path
from typing import Mapping, Optional, Tuple

from wal_rules import Refused

VERSION = re.compile(rb"postgres \(PostgreSQL\) (\d+)")
RUNTIME = re.compile(r"(\d+)\.[\d.]+")
"""The version of a runtime, where a setting or a disruption check could also have a folder."""


def _folder_of(setting: str) -> str:
    if setting == "runtime":
        setting = os.environ["POSTGRES_VERSION"]
    is_runtime = RUNTIME.fullmatch(setting)
    return os.path.abspath(f".runtimes/postgresql-{setting}/bin") if is_runtime else setting


if "POSTGRES_VERSION" in os.environ:
    os.environ["POSTGRES_BIN"] = _folder_of(os.environ["POSTGRES_BIN"])


def folders() -> Tuple[str, str]:
    """Return the folders of the settings POSTGRES_BIN and UPGRADE_FROM. The second may be empty."""
    newest = os.environ.get("UPGRADE_TO") or os.environ["POSTGRES_BIN"]
    return _folder_of(newest), _folder_of(os.environ.get("UPGRADE_FROM", ""))


@lru_cache(maxsize=None)
def major_of(folder: str) -> int:
    """Return the major version of the programs in a folder of the settings. Raises Refused."""
    try:
        found = VERSION.search(subprocess.check_output((f"{folder}/postgres", "--version")))
    except (OSError, subprocess.SubprocessError) as error:
        raise Refused(f"{_lacks(folder)}: {error}") from None
    if not found:
        raise Refused(_lacks(folder))
    return int(found[1])


def _lacks(folder: str) -> str:
    return (
        f"the agent {os.environ['MESOS_CONTAINER_IP']} has no programs of PostgreSQL in {folder}."
        " Install the package postgresql there, or name their folder"
    )


def _read_major(folder: str) -> Optional[int]:
    """Return the version that the server's file names; None for a script. Raises Refused.

    Anyone can send a disruption check, so the program must not be run.
    """
    if runtime := RUNTIME.fullmatch(folder):  # the agent gets it with the next launch
        return int(runtime[1])
    file = Path(folder, "postgres")
    try:
        if file.is_file():
            with file.open("rb") as raw, mmap.mmap(raw.fileno(), 0, prot=mmap.PROT_READ) as content:
                found = VERSION.search(content)
                return int(found[1]) if found else None
    except (OSError, ValueError):  # closed to this user, or empty
        pass
    raise Refused(_lacks(folder))


def of_data(database: Path) -> int:
    return int((database / "PG_VERSION").read_text())


def setting_name() -> str:
    """Return the setting that chooses the programs of this member."""
    return "POSTGRES_VERSION" if "POSTGRES_VERSION" in os.environ else "POSTGRES_BIN"


def _misfit(data: int, programs: int, setting: str) -> str:
    if programs < data:
        way = f"set {setting} to the programs of {data}"
    elif os.environ.get("CHECK_PORT"):
        way = f"with STORAGE there is no upgrade, so set {setting} to the programs of {data}"
    else:
        way = (
            f"to upgrade, also set UPGRADE_FROM to the programs of {data}, and then type"
            " `holdfast plan start upgrade`"
        )
    return f"the data is of PostgreSQL {data}, and {setting} has {programs}: {way}"


def folder_for(major: int) -> str:
    """Return the folder with the programs of that version. Raises Refused."""
    newest, former = folders()
    for folder in filter(None, (newest, former)):
        with suppress(Refused):  # the other one may do
            if major_of(folder) == major:
                return folder
    if former:
        major_of(former)  # raises if it is missing
    raise Refused(_misfit(major, major_of(newest), setting_name()))


def use_for(database: Path) -> None:
    """Have this process and its children use the programs for that data. Raises Refused."""
    os.environ["POSTGRES_BIN"] = folder_for(of_data(database))


def use_for_backup(major: int) -> None:
    """Do the same for a backup of that version. Raises Refused."""
    installed = {major_of(folder): folder for folder in reversed(folders()) if folder}
    if major not in installed:
        here = major_of(folders()[0])
        way = f"Set UPGRADE_FROM to the programs of {major}, or begin" if major < here else "Begin"
        raise Refused(
            f"the backup is of PostgreSQL {major}, and {setting_name()} has {here}. {way} a new"
            f" service with it and with {setting_name()} of version {major}"
        )
    os.environ["POSTGRES_BIN"] = installed[major]


def obstacle(query: Mapping[str, str], database: Path) -> str:
    """Return why the data would not start with the folders in a check's URL; "" if it would."""
    wanted = query.get("programs", ""), query.get("former", "")
    if not wanted[0] or wanted == folders() or not (database / "PG_VERSION").exists():
        return ""
    try:
        majors = [_read_major(folder) for folder in wanted if folder]
    except Refused as refusal:
        return str(refusal)
    data = of_data(database)
    known = [major for major in majors if major is not None]
    setting = "POSTGRES_VERSION" if RUNTIME.fullmatch(wanted[0]) else "POSTGRES_BIN"
    return "" if known != majors or data in known else _misfit(data, known[0], setting)
